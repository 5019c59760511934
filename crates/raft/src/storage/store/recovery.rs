//! Disaster recovery: creates a new cluster from the store of one replica. The operator runs it on
//! a stopped node, after a majority of the members is permanently lost.
//!
//! It appends entries to the Raft log that make this replica the only member, and that raise the
//! counters which clients see: the modified index of etcd's v2 API, and the v3 revision. The lost
//! members may have handed out higher numbers than this replica knows of.

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, FeatureLevel, Raise, ReplicaId};
use os::lock;
use storage::{Durability, StoreError, Writes};

use super::Store;
use super::records::{fact, put_fact};
use crate::format::Formatted;
use crate::storage::log::{CHUNK_BYTES, ClusterRecord};
use crate::types::command::LogCommand;
use crate::types::{Entry, LogId, Membership, Payload, Request};

impl Store {
    /// Durably makes replica `id` the only member of a new cluster. The cluster keeps the whole
    /// log, including entries that may never have been acknowledged. Returns the other members,
    /// whose IDs are never reused, or `None` if `id` is not a member.
    ///
    /// The member moves to `peer_url` if one is given. Later v2 changes get indices above
    /// `index_floor`, which must not exceed [`MAX_INDEX_FLOOR`](crate::MAX_INDEX_FLOOR). With a
    /// `revision_floor`, the v3 revision continues `skip` above both it and the whole log's writes,
    /// and the history is compacted.
    pub fn recover(
        &mut self,
        id: ReplicaId,
        peer_url: Option<String>,
        cluster: ClusterId,
        index_floor: u64,
        revision_floor: Option<i64>,
        skip: i64,
    ) -> Result<Option<BTreeSet<ReplicaId>>, StoreError> {
        let (written, vote) = {
            let log = lock(&self.log);
            (log.last, log.vote)
        };
        // The applied state may be ahead of the log, if a snapshot has just been installed.
        let last = written.max(self.state.summary().applied.last);
        let members = self.latest_members()?;
        let Some(mut own) = members.get_node(&id).cloned() else { return Ok(None) };
        own.peer_url = peer_url.unwrap_or(own.peer_url);
        let alone = Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, own)]));
        let alone = alone.expect("the voter is a member");
        let last_term = last.map_or(0, |last| **last.committed_leader_id());
        let term = vote.map_or(0, |vote| vote.leader_id().term).max(last_term);
        let index = last.map_or(0, |last| last.index + 1);
        // Like any new cluster, this one gets the newest feature level (the version of its
        // formats).
        let raises = [Raise::FeatureLevel(FeatureLevel::NEWEST), Raise::IndexFloor(index_floor)];
        let raises = raises.map(|raise| Payload::Normal(Request::Raise(raise)));
        // `Skip` is relative, so it adds to the skip of an earlier recovery that is not applied
        // yet. That is harmless: it only skips more revisions.
        let skip = revision_floor.map(|floor| {
            let commands = [mvcc::Command::Floor(floor), mvcc::Command::Skip(skip)];
            let proposals = commands.iter().filter_map(|it| mvcc::Proposal::new(it).ok());
            Payload::Normal(Request::Execute(proposals.map(LogCommand::V3).collect()))
        });
        let mut writes = Writes::default();
        for (index, payload) in
            (index..).zip([Payload::Membership(alone)].into_iter().chain(raises).chain(skip))
        {
            let log_id = LogId::new_term_index(term, index);
            self.put_entry(&mut writes, &Entry { log_id, payload })?;
        }
        put_fact(&mut writes, fact::CLUSTER, &ClusterRecord { cluster, founders: BTreeMap::new() });
        // Forget that the store may have lost data: no member is left that could repair it.
        writes.remove(storage::Space::Meta, fact::DOUBT);
        // If the state is ahead of the log, record the entries in between as purged.
        if let Some(last) = last.filter(|_| last > written) {
            put_fact(&mut writes, fact::PURGED, &Formatted(&last));
        }
        self.disk.commit(writes, Durability::Now)?;
        Ok(Some(members.nodes().map(|(id, _)| *id).filter(|other| *other != id).collect()))
    }

    /// The members once the whole log is applied.
    pub fn latest_members(&self) -> Result<Membership, StoreError> {
        let mut members = self.state.members().membership.membership().clone();
        self.for_each_unapplied(|entry| {
            if let Payload::Membership(membership) = entry.payload {
                members = membership;
            }
        })?;
        Ok(members)
    }

    /// An upper bound on the highest v2 modified index once the whole log is applied.
    pub fn highest_index(&self) -> Result<u64, StoreError> {
        let mut highest = self.state.summary().applied.changes;
        self.for_each_unapplied(|entry| match entry.payload {
            Payload::Normal(Request::Submit(commands)) => highest += commands.len() as u64,
            Payload::Normal(Request::Execute(commands)) => {
                highest += commands.iter().map(LogCommand::max_changes).sum::<u64>()
            }
            Payload::Normal(Request::Raise(raise)) => highest = highest.max(raise.index_floor()),
            Payload::Normal(Request::Publish(_)) | Payload::Membership(_) | Payload::Blank => {}
        })?;
        Ok(highest)
    }

    pub(super) fn for_each_unapplied(&self, mut take: impl FnMut(Entry)) -> Result<(), StoreError> {
        let mut next = self.state.summary().applied.index().map_or(0, |index| index + 1);
        loop {
            let entries = self.read_log(next..u64::MAX, CHUNK_BYTES)?;
            let Some(read_upto) = entries.last().map(|entry| entry.log_id.index) else {
                return Ok(());
            };
            next = read_upto + 1;
            entries.into_iter().for_each(&mut take);
        }
    }
}
