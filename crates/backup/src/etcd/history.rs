//! The changes in an etcd member's Raft log that its database may lack. etcd commits its database
//! only periodically, so a conversion of its data must replay them. `directory.rs` builds both
//! types here from the member's files.

use std::collections::BTreeMap;
use std::io;

use mvcc::{AuthChange, Command};

use crate::etcd::entry::{Change, Effect};
use crate::etcd::members::Members;
use crate::etcd::v2_store::V2Store;
use crate::etcd::wal::{Log, PendingEntry};

/// A member's whole log. Entries after `commit_index` may have been acknowledged too, because etcd
/// does not sync that index.
#[derive(Default)]
pub struct History {
    /// The member's ID.
    pub id: u64,
    /// The ID of etcd's cluster.
    pub cluster: u64,
    /// The last Raft entry that the database has recorded as applied. etcd 3.4 does not record
    /// entries that leave the revision unchanged, and applies them again at its next start.
    pub applied_index: u64,
    /// The last entry that the member knows to be committed.
    pub commit_index: u64,
    /// The term and the index of the last entry.
    pub last: (u64, u64),
    /// Whether the directory comes from a restore, and has had no leader since.
    pub is_restored: bool,
    /// The members as of `commit_index`.
    pub committed_members: Members,
    /// The members as of the last entry.
    pub members: Members,
    /// The v3 requests after `applied_index`, each with its index.
    pub changes: Vec<(u64, Change)>,
    /// An upper bound on the number of v2 keys and users.
    pub v2_keys: usize,
    /// See `RaftState::undecided`.
    undecided: BTreeMap<u64, u64>,
}

/// The committed part of a member's log, and a summary of the rest.
#[derive(Default)]
pub struct RaftState {
    /// The member's ID.
    pub id: u64,
    /// The ID of etcd's cluster.
    pub cluster: u64,
    /// The members as of `commit_index`.
    pub members: Members,
    /// The last entry that the member knows to be committed.
    pub commit_index: u64,
    /// The index of the last entry in the log.
    pub last_index: u64,
    /// The committed commands after the database's applied index. The database may already reflect
    /// some, because etcd 3.4 does not advance that index when the revision stays the same.
    pub unrecorded: Vec<Command>,
    /// Whether the database lacks committed changes that `unrecorded` cannot supply: changes to
    /// users, roles or the authentication setting, or a snapshot that is newer than the database.
    pub lacks_changes: bool,
    /// For each term, the index of its last change after `commit_index`. Such a change may have
    /// been acknowledged, because etcd does not sync its commit index.
    pub undecided: BTreeMap<u64, u64>,
    /// An upper bound on the number of v2 keys and users.
    pub v2_keys: usize,
}

impl History {
    /// Builds the history from a member's log. `recorded` holds the members in its database.
    pub(crate) fn new(
        log: Log,
        mut v2: V2Store,
        applied_index: u64,
        recorded: &Members,
    ) -> io::Result<History> {
        let metadata = log.metadata.unwrap_or_default();
        let mut history = History {
            id: metadata.member,
            cluster: metadata.cluster,
            applied_index,
            commit_index: log.commit_index.max(applied_index),
            last: (log.last_term, log.last_index),
            // A restore leaves a snapshot in term 1, and the first election is in term 2.
            is_restored: log.last_term == 1 && log.snapshots.last() > Some(&0),
            committed_members: v2.members.clone(),
            members: std::mem::take(&mut v2.members),
            ..History::default()
        };
        for PendingEntry { index, term, effect } in log.kept {
            let is_committed = index <= history.commit_index;
            if !is_committed && !matches!(effect, Effect::V2(_)) {
                history.undecided.insert(term, index);
            }
            match effect {
                Effect::V2(request) => v2.apply(request, is_committed),
                Effect::V3(change) => history.changes.push((index, *change)),
                Effect::Membership(change) => {
                    history.members.apply(&change, recorded)?;
                    if is_committed {
                        history.committed_members.apply(&change, recorded)?;
                    }
                }
            }
        }
        Ok(History { v2_keys: v2.keys.len(), ..history })
    }

    /// Reduces the history to its committed part. `is_auth_enabled` is the database's setting.
    pub(crate) fn into_raft_state(self, is_auth_enabled: bool) -> RaftState {
        let History { id, cluster, commit_index, undecided, v2_keys, .. } = self;
        let (mut unrecorded, mut lacks_changes, mut enables) = (Vec::new(), false, is_auth_enabled);
        for (_, change) in self.changes.into_iter().filter(|(index, _)| *index <= commit_index) {
            match change.request.command {
                Command::Alarm(_) => {}
                Command::Auth(auth) => match auth.change {
                    Some(AuthChange::SetEnabled(is_enabled)) => enables = is_enabled,
                    _ => lacks_changes = true,
                },
                command => unrecorded.push(command),
            }
        }
        RaftState {
            id,
            cluster,
            members: self.committed_members,
            commit_index,
            last_index: self.last.1,
            unrecorded,
            lacks_changes: lacks_changes || enables != is_auth_enabled,
            undecided,
            v2_keys,
        }
    }
}
