//! Converts a Raft replica from the first release (commit 900dea8) to store format 5: its vote,
//! its applied state and every entry of its Raft log. The new format adds each member's *nonce*, an
//! ID that distinguishes its store from a replacement.
//!
//! An entry converts to the same bytes on every host, so the log matching property holds and
//! the next leader commits or truncates the tail. The types mirror the postcard layouts of
//! both releases and must not follow later changes of the `raft` crate.

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, Nonce, ReplicaId};
use kv::{Command, Key, RequestId, Submission};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use storage::Space;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::encoding::{decode, encode, relabel};
use crate::error::{Context, Result};
use crate::source::Source;
use crate::target::Target;

const META: &str = "raft_meta";
/// The key of a dummy row, which 900dea8 wrote to make its storage engine, fjall, release its
/// journals. It is skipped.
const JOURNAL_MARK: &[u8] = b"\xff\xff";

#[derive(Serialize, Deserialize)]
struct LogId {
    term: u64,
    index: u64,
}

/// A Raft log entry. `R` and `N` are the request and node types of one of the two releases.
#[derive(Serialize, Deserialize)]
struct Entry<R, N> {
    log_id: LogId,
    payload: Payload<R, N>,
}

#[derive(Serialize, Deserialize)]
enum Payload<R, N> {
    Blank,
    Normal(R),
    Membership(Membership<N>),
}

#[derive(Serialize, Deserialize)]
struct Membership<N> {
    /// The set of voters, or two sets during joint consensus.
    voters: Vec<BTreeSet<ReplicaId>>,
    nodes: BTreeMap<ReplicaId, N>,
}

/// What a member announces about itself when it starts, with a `Publish` request.
#[derive(Serialize, Deserialize)]
struct Profile {
    name: String,
    client_url: String,
}

#[derive(Deserialize)]
struct OldNode {
    peer_url: String,
}

#[derive(Serialize)]
struct NewNode {
    peer_url: String,
    nonce: Option<Nonce>,
}

#[derive(Deserialize)]
enum OldRequest {
    Command(Key, Command),
    Publish(ReplicaId, Profile),
    Once(Key, Command, RequestId),
    Several(Vec<(Key, Submission)>),
}

#[derive(Serialize)]
enum NewRequest {
    Submit(Vec<(Key, Submission)>),
    Publish(ReplicaId, Nonce, Profile),
}

#[derive(Deserialize)]
struct OldMembers {
    log_id: Option<LogId>,
    membership: Membership<OldNode>,
    profiles: BTreeMap<ReplicaId, Profile>,
    retired: BTreeSet<ReplicaId>,
}

#[derive(Serialize)]
struct NewMembers {
    log_id: Option<LogId>,
    membership: Membership<NewNode>,
    profiles: BTreeMap<ReplicaId, Profile>,
    nonces: BTreeMap<ReplicaId, Nonce>,
    retired: BTreeSet<ReplicaId>,
}

/// Converts the store's replica, if it has one, and returns a summary.
pub fn convert(source: &Source, target: &mut Target, cluster: ClusterId) -> Result<Option<String>> {
    if !source.has_keyspace("raft_identity") {
        return Ok(None);
    }
    let (name, id) = source.owner("raft_identity", "replica")?;
    target.set_owner(&name, "replica", &id)?;
    let entries = convert_log(source, target, cluster)?;
    let rows = convert_state(source, target)?;
    let mut has_history = entries > 0;
    for name in ["vote", "purged", "applied"] {
        if let Some(bytes) = source.get(META, name)? {
            target.put(Space::Meta, name.as_bytes(), relabel(&bytes).context(name)?)?;
            has_history = true;
        }
    }
    if let Some(members) = fact(source, "members")? {
        target.put(Space::Meta, b"members", encode(&convert_members(members, cluster)))?;
    }
    // Record the cluster only in a store with history. An empty store may replace a lost one.
    if has_history {
        // The record also has room for the nonces of the cluster's initial members.
        let no_founders = BTreeMap::<ReplicaId, Nonce>::new();
        target.put(Space::Meta, b"cluster", encode(&(cluster, no_founders)))?;
        target.put(Space::Meta, b"nonce", encode(&nonce(cluster, id.parse()?)))?;
    }
    Ok(Some(format!("replica {id} ({rows} rows, {entries} Raft log entries)")))
}

/// Reads one named value of the replica's metadata.
fn fact<T: DeserializeOwned>(source: &Source, name: &str) -> Result<Option<T>> {
    source.get(META, name)?.map(|bytes| decode(&bytes)).transpose().context(name)
}

fn convert_log(source: &Source, target: &mut Target, cluster: ClusterId) -> Result<u64> {
    // Skip entries up to `purged`, which may remain because 900dea8 deleted them lazily.
    let purged = fact::<LogId>(source, "purged")?.map(|id| id.index);
    let mut entries = 0;
    source.scan("raft_log", |key, bytes| {
        let Entry { log_id, payload } = decode(bytes)?;
        if Some(log_id.index) <= purged {
            return Ok(());
        }
        let payload = match payload {
            Payload::Blank => Payload::Blank,
            Payload::Normal(request) => Payload::Normal(convert_request(request, cluster)),
            Payload::Membership(old) => Payload::Membership(convert_membership(old, cluster)),
        };
        entries += 1;
        target.put(Space::Log, key, encode(&Entry { log_id, payload }))
    })?;
    Ok(entries)
}

fn convert_state(source: &Source, target: &mut Target) -> Result<u64> {
    // Copy only the current generation of the state. Others are left over from snapshot installs.
    let generation: u32 = fact(source, "generation")?.unwrap_or(0);
    let (state, mut rows) = (target.create_state()?, 0);
    source.scan(&format!("raft_state_{generation}"), |key, bytes| {
        if key == JOURNAL_MARK {
            return Ok(());
        }
        rows += 1;
        target.put(state, key, relabel(bytes)?)
    })?;
    Ok(rows)
}

/// Derives a migrated store's nonce. Every host can compute it, so the others detect a member's
/// lost disk even at the first start.
fn nonce(cluster: ClusterId, id: ReplicaId) -> Nonce {
    Nonce(xxh3_64_with_seed(&id.to_be_bytes(), cluster.number()))
}

fn convert_request(old: OldRequest, cluster: ClusterId) -> NewRequest {
    let single = |key, command, id| NewRequest::Submit(vec![(key, Submission::new(command, id))]);
    match old {
        OldRequest::Command(key, command) => single(key, command, None),
        OldRequest::Once(key, command, id) => single(key, command, Some(id)),
        OldRequest::Several(commands) => NewRequest::Submit(commands),
        OldRequest::Publish(id, profile) => NewRequest::Publish(id, nonce(cluster, id), profile),
    }
}

/// Adds each voter's nonce to a membership. Learners get none, as they may not have a store yet.
fn convert_membership(old: Membership<OldNode>, cluster: ClusterId) -> Membership<NewNode> {
    let Membership { voters, nodes } = old;
    let convert = |(id, OldNode { peer_url })| {
        let is_voter = voters.iter().any(|set| set.contains(&id));
        (id, NewNode { peer_url, nonce: is_voter.then(|| nonce(cluster, id)) })
    };
    Membership { nodes: nodes.into_iter().map(convert).collect(), voters }
}

/// Converts the applied members. The result equals what replaying the converted entries would give.
fn convert_members(old: OldMembers, cluster: ClusterId) -> NewMembers {
    let OldMembers { log_id, membership, profiles, retired } = old;
    let started = membership.voters.iter().flatten().chain(profiles.keys());
    let nonces = started.map(|&id| (id, nonce(cluster, id))).collect();
    let membership = convert_membership(membership, cluster);
    NewMembers { log_id, membership, profiles, nonces, retired }
}
