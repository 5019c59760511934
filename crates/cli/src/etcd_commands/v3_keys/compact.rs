//! `gryadkactl v3 compact`: discards history.

use client::v3::{etcd_error, prefix_range};
use etcd_proto::{CompactionRequest, CompactionResponse, Error};
use os::terminal::warn;

use crate::error::KeyError;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::times::resolve;
use crate::keyspace::v3::when::When;

/// How often `all` tries its write. A member with a full quota accepts the write only after
/// reclaiming the compacted versions, and each attempt waits for that at the member.
const WRITE_ATTEMPTS: usize = 3;

/// Discards the history before a point. Returns the oldest revision that stays.
pub async fn before(nodes: &mut Nodes, when: When) -> Result<(i64, CompactionResponse), KeyError> {
    let (lowest_key, _) = prefix_range("");
    let revision = match resolve(nodes, &lowest_key, when, "").await? {
        0 => nodes.revision(&lowest_key).await?,
        revision => revision,
    };
    let compact = CompactionRequest { revision, physical: false };
    let is_explicit = matches!(when, When::Revision(_));
    let response = match nodes.try_write(&lowest_key, compact).await? {
        // Not an error: on an idle cluster, a scheduled compaction has nothing new to discard.
        Err(status) if !is_explicit && etcd_error(&status) == Error::Compacted => {
            CompactionResponse { header: Some(nodes.header(&lowest_key).await?) }
        }
        outcome => outcome.map_err(|status| nodes.failure(&status))?,
    };
    Ok((revision, response))
}

/// Discards all history, including the names of the keys that the current revision has deleted. A
/// compaction keeps the events of its own revision for watchers, so this compacts, writes a new
/// revision, and compacts again. A full cluster accepts that write only after the first compaction.
pub async fn all(nodes: &mut Nodes) -> Result<(i64, CompactionResponse), KeyError> {
    let (lowest_key, _) = prefix_range("");
    let (first, _) = before(nodes, When::Current).await?;
    for _ in 0..WRITE_ATTEMPTS {
        match nodes.try_write(&lowest_key, mvcc::passing_write(rand::random())).await? {
            Ok(_) => break,
            Err(status) if etcd_error(&status) == Error::NoSpace => {}
            Err(status) => {
                return Err(KeyError::Silent(format!(
                    "compacted to revision {first}, but the write that frees the names of deleted \
                     keys has failed: {}",
                    nodes.describe(&status)
                )));
            }
        }
    }
    // Compact even if the write failed: another client may have created the later revision.
    let (revision, response) = before(nodes, When::Current).await?;
    if revision == first {
        warn(
            "note: the cluster accepts no write, so the names of any keys that its last revision \
             deleted stay. If it has a full disk or an alarm, clear that and run the command again",
        );
    }
    Ok((revision, response))
}
