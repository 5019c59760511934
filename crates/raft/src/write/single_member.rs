//! Recognizes a member that was tried out alone, and is now meant to be one of several.
//!
//! The list of initial members applies only at the first start. So such a member still has its
//! cluster of one, and would acknowledge writes that the listed members never get. It rejects
//! writes until another member has joined, or an operator corrects the list. A cluster that began
//! with data, as after a restored snapshot, a conversion or a forced recovery, is meant to be alone
//! whatever the list says.

use std::collections::BTreeSet;

use identity::{ReplicaId, RestoreMark};
use kv::RequestError;
use os::lock;

use crate::capacity::displacement::is_token_key;
use crate::core::Core;
use crate::types::command::LogCommand;

/// Why such a member rejects writes, and what the operator can do.
pub const WRONGLY_ALONE: &str = "this member began as a cluster of one, but its settings now list \
    other members, so it takes no writes. To keep its data, list only this member, or add the \
    others (`etcdctl member add`) and start them on empty directories. To join their cluster \
    instead, stop it and move its data directory away";

struct Facts<'a> {
    own: ReplicaId,
    /// Whether the member has bootstrapped its cluster, and that cluster began without data.
    began_empty: bool,
    /// The members that vote or have started. One that was only added may never come.
    members: &'a BTreeSet<ReplicaId>,
    removed: &'a BTreeSet<ReplicaId>,
    /// The members that have announced a start to this one, or bootstrapped the cluster with it.
    heard: &'a BTreeSet<ReplicaId>,
}

impl Facts<'_> {
    fn has_always_been_alone(&self) -> bool {
        self.began_empty
            && self.members.iter().eq([&self.own])
            && self.removed.is_disjoint(self.heard)
    }
}

/// Whether this member rejects writes because it is alone while its settings list others.
pub fn is_wrongly_alone(core: &Core) -> bool {
    let applied = core.state.members();
    if !core.settings.lists_others || applied.nonces.len() > 1 {
        return false;
    }
    let log = lock(&core.log);
    let began_empty = log.cluster_record.as_ref().is_some_and(|it| {
        !it.founders.is_empty() || core.settings.empty_cluster == Some(it.cluster)
    });
    let founders = log.cluster_record.iter().flat_map(|it| it.founders.keys());
    let heard = &founders.chain(log.generations.known.keys()).copied().collect();
    drop(log);
    // After a restart, the Raft log may name voters that are not applied yet.
    let mut members = core.consensus.with_membership(|it| BTreeSet::from_iter(it.voter_ids()));
    members.extend(applied.nonces.keys());
    let (own, removed) = (core.id, &applied.retired);
    Facts { own, began_empty, members: &members, removed, heard }.has_always_been_alone()
}

/// Fails if the member is wrongly alone and a command would change data. Those are the same
/// commands that a cluster rejects while it waits for a restore, except for the first login's.
pub fn check_not_alone(core: &Core, commands: &[LogCommand]) -> Result<(), RequestError> {
    let changes_data =
        |command: &LogCommand| !command.is_admitted(RestoreMark::AWAITED) && !is_token_key(command);
    match is_wrongly_alone(core) && commands.iter().any(changes_data) {
        true => Err(RequestError::Blocked(WRONGLY_ALONE.into())),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_that_began_empty_and_never_had_a_peer_is_alone() {
        for (what, began_empty, members, removed, expected) in [
            ("a trial", true, &[1][..], &[][..], true),
            ("a restore, a conversion or a recovery", false, &[1], &[], false),
            ("a removed member that never started", true, &[1], &[4], true),
            ("a member that has joined", true, &[1, 2], &[], false),
            ("the last one of three", true, &[1], &[2, 3], false),
            ("a joining member that replays the Raft log", true, &[2], &[], false),
            ("a first start", true, &[], &[], false),
        ] {
            let [members, removed] = &[members, removed].map(|it| it.iter().copied().collect());
            let facts = Facts { own: 1, began_empty, members, removed, heard: &[1, 2].into() };
            assert_eq!(facts.has_always_been_alone(), expected, "{what}");
        }
    }
}
