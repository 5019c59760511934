//! Builds a replica's store from etcd's database and log.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;

use disk::{Disk, ReplicaIdentity, StoreError, claim, encode};
use etcd_files::{DataDirectory, Database, RaftState};
use etcd_proto::{Code, Error};
use mvcc::{Digests, Seed};
use prost::Message;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::raft::{Admission, Member, Origin, Seeding};

/// The operator's consent to convert without etcd's v2 keys.
const SKIP_V2: &str = "GRYADKA_SKIP_V2_KEYS";

/// Returns this member's ID, and the peer URLs of all.
pub fn convert(
    source: &DataDirectory,
    store: &Path,
    cluster: &str,
) -> Result<(u64, BTreeMap<u64, String>), String> {
    let state = source.raft_state().map_err(unreadable)?;
    check(&state)?;
    let disk = Disk::open(store).map_err(|error| error.to_string())?;
    let owner = ReplicaIdentity { cluster: cluster.into(), id: state.id };
    claim(&disk, store, owner.into()).map_err(|error| error.to_string())?;
    let mut seeding = Seeding::new(disk).map_err(unwritable)?;
    let (Digests { all: data, recent }, revision) =
        source.read(|database| copy(database, &mut seeding)).map_err(unreadable)?;
    if !seeding.reflects(&state.unrecorded).map_err(unwritable)? {
        return Err(lacks_entries());
    }
    let RaftState { id, members: etcd, .. } = state;
    let (mut urls, mut members, mut voters) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
    for (id, member) in etcd.current {
        let url = member.peer_urls.into_iter().min().unwrap_or_default();
        let admission = if member.is_learner { Admission::Learner } else { Admission::Automatic };
        members.insert(id, Member::new(url.clone(), admission));
        urls.insert(id, url);
        voters.extend((!member.is_learner).then_some(id));
    }
    let origin = Origin {
        cluster: xxh3_64(&encode(&(state.cluster, &urls, &voters))),
        data,
        revision: revision.unsigned_abs(),
        applied: state.commit_index,
        last: state.last_index,
        is_voter: voters.contains(&id),
        is_discarded: false,
        undecided: state.undecided,
        recent,
    };
    seeding.finish(&origin, members, voters, etcd.removed).map_err(unwritable)?;
    log::info!("etcd's member {id:x} is one of {}, and at revision {revision}", urls.len());
    Ok((id, urls))
}

fn check(state: &RaftState) -> Result<(), String> {
    let RaftState { id, members, v2_keys, .. } = state;
    if state.lacks_changes {
        return Err(lacks_entries());
    }
    if members.removed.contains(id) {
        return Err(format!(
            "member {id:x} was removed from etcd's cluster; to use this host, add a new member \
             and delete member/ in the data directory"
        ));
    }
    if !members.current.contains_key(id) || members.current.values().all(|it| it.is_learner) {
        return Err(format!(
            "member {id:x} has not finished joining etcd's cluster; run etcd until it is healthy, \
             stop it with SIGTERM, and start this server again"
        ));
    }
    match v2_keys {
        0 => {}
        _ if std::env::var(SKIP_V2).is_ok_and(|value| value == "true") => {
            log::warn!("{SKIP_V2} is set: up to {v2_keys} v2 keys and users are left out");
        }
        _ => {
            return Err(format!(
                "etcd's v2 store holds up to {v2_keys} keys and users, which are not converted. \
                 If you need the keys, run etcd with --enable-v2 and save them with `gryadkactl \
                 backup --etcd URL FILE`, for `gryadkactl restore --merge keep`. Then start this \
                 server with {SKIP_V2}=true"
            ));
        }
    }
    Ok(())
}

/// Returns the digests and the revision of the data.
fn copy(database: &Database, seeding: &mut Seeding) -> io::Result<(Digests, i64)> {
    let (mut seed, mut rows) = (Seed::new(database.compacted()?), Vec::new());
    let mut write = |rows: &mut _| seeding.add(rows).map_err(|it| io::Error::other(unwritable(it)));
    database.records(|record| {
        seed.add(record, &mut rows).map_err(rejected)?;
        write(&mut rows)
    })?;
    let revision = seed.revision();
    let mut auth = database.auth()?;
    rows.extend(auth.clone().rows().map_err(rejected)?);
    let mut digests = seed.finish(&database.leases()?, &mut rows).map_err(rejected)?;
    write(&mut rows)?;
    if let count @ 1.. = database.alarm_count()? {
        log::warn!("etcd has {count} active alarms, which are not carried over");
    }
    // In etcd 3.4, each member salts passwords itself. A new password shows in the auth revision.
    auth.users.iter_mut().for_each(|user| user.password.clear());
    digests.all = xxh3_64_with_seed(&auth.encode_to_vec(), digests.all);
    Ok((digests, revision))
}

fn rejected(error: Error) -> io::Error {
    let kind =
        if error.code() == Code::OutOfRange { ErrorKind::Other } else { ErrorKind::InvalidData };
    io::Error::new(kind, error)
}

fn lacks_entries() -> String {
    "etcd's WAL holds committed entries that its database lacks, as after a crash. Start etcd \
     again on all members, wait until it is healthy, write any key, stop it with SIGTERM, and \
     start this server again"
        .into()
}

fn unwritable(error: StoreError) -> String {
    format!(
        "the converted store cannot be written: {error}; it needs as much space as etcd's database"
    )
}

/// Explains a failure to read etcd's files.
pub fn unreadable(error: io::Error) -> String {
    let remedy = match error.kind() {
        ErrorKind::InvalidData | ErrorKind::NotFound => {
            ". Nothing was changed. If etcd starts on this directory, let it repair it, and stop \
             it with SIGTERM. Otherwise replace this member in etcd, or restore a snapshot with \
             `etcdutl snapshot restore`"
        }
        _ => "",
    };
    format!("etcd's data cannot be converted: {error}{remedy}")
}
