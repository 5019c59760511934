//! Checks whether a snapshot contains all of a member's data.

use std::io;

use backup::etcd::{Database, Provenance};
use etcd_proto::KeyValue;
use prost::Message;
use raft::OfflineState;
use xxhash_rust::xxh3::xxh3_64;

/// Describes data of the member (`held`) that the snapshot lacks, or returns `None` if it has all.
/// `own` has the member's cluster and the position at which its Raft log ends.
pub fn lacking(
    held: &OfflineState,
    own: &Provenance,
    snapshot: &Database,
) -> io::Result<Option<String>> {
    // Nothing is lacking if the snapshot's log is as up to date, by Raft's election rule.
    let saved = snapshot.provenance()?;
    if saved.is_some_and(|it| it.cluster == own.cluster && it.position >= own.position) {
        return Ok(None);
    }
    // The member's extra entries may be only lease renewals or elections, so compare the data.
    let held = held.load_v3().map_err(io::Error::other)?;
    let digest = |kv: &KeyValue| xxh3_64(&kv.encode_to_vec());
    let mut keys = 0_u64;
    let revision = snapshot.live_keys(|kv| {
        keys = keys.wrapping_add(digest(&kv));
        Ok(())
    })?;
    let export = held.export().map_err(io::Error::other)?;
    if export.revision != revision {
        return Ok(Some(format!(
            "it is at revision {}, and the snapshot at {revision}",
            export.revision
        )));
    }
    let leases = snapshot.leases()?;
    if let Some(lease) = export.leases.iter().find(|it| !leases.contains_key(&it.id)) {
        return Ok(Some(format!("lease {:x}", lease.id)));
    }
    for part in export {
        keys = part.map_err(io::Error::other)?.iter().map(digest).fold(keys, u64::wrapping_sub);
    }
    let (own, saved) = (held.export_auth().map_err(io::Error::other)?, snapshot.auth()?);
    let has_same_auth =
        (own.enabled, own.users, own.roles) == (saved.enabled, saved.users, saved.roles);
    Ok(match (keys, has_same_auth) {
        (0, true) => None,
        (0, false) => Some("its users or roles differ".into()),
        _ => Some("its keys differ".into()),
    })
}
