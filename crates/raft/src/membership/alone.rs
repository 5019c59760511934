//! Recognizes a member that was tried out alone, and is now meant to be one of several.
//!
//! The list of initial members applies only at the first start. So such a member still has its
//! cluster of one, and would acknowledge writes that the listed members never get. It rejects writes
//! until an operator adds a member or corrects the list. A cluster that began with data, as after a
//! restored snapshot, a conversion or a forced recovery, is meant to be alone whatever the list says.

use std::collections::BTreeSet;

use identity::reasons::WRONGLY_ALONE;
use identity::{ReplicaId, RestoreMark};
use kv::Refusal;
use util::lock;

use crate::machine::command::Command;
use crate::replica::Replica;

struct Facts<'a> {
    own: ReplicaId,
    /// Whether the member has bootstrapped its cluster, and that cluster began without data.
    began_empty: bool,
    members: &'a [ReplicaId],
    removed: &'a BTreeSet<ReplicaId>,
}

impl Facts<'_> {
    fn has_always_been_alone(&self) -> bool {
        self.began_empty && self.members == [self.own] && self.removed.is_empty()
    }
}

impl Replica {
    /// Whether this member rejects writes because it is alone while its settings list others.
    pub fn is_wrongly_alone(&self) -> bool {
        let applied = self.state.members();
        if !self.options.lists_others || applied.membership.nodes().nth(1).is_some() {
            return false;
        }
        let began_empty = lock(&self.log).belonging.as_ref().is_some_and(|it| {
            !it.founders.is_empty() || self.options.empty_cluster == Some(it.cluster)
        });
        // After a restart, the Raft log may name members that are not applied yet.
        let members =
            self.consensus.with_membership(|it| Vec::from_iter(it.nodes().map(|it| *it.0)));
        let (own, removed) = (self.settings.id, &applied.retired);
        Facts { own, began_empty, members: &members, removed }.has_always_been_alone()
    }

    /// Fails if the member is wrongly alone and a command would change data. Those are the same commands
    /// that a cluster rejects while it waits for a restore.
    pub(crate) fn check_not_alone(&self, commands: &[Command]) -> Result<(), Refusal> {
        let changes_data = |command: &Command| !command.is_admitted(RestoreMark::AWAITED);
        match self.is_wrongly_alone() && commands.iter().any(changes_data) {
            true => Err(Refusal::Failed(WRONGLY_ALONE.into())),
            false => Ok(()),
        }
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
            ("an added member", true, &[1, 2], &[], false),
            ("the last one of three", true, &[1], &[2, 3], false),
            ("a joining member that replays the Raft log", true, &[2], &[], false),
            ("a first start", true, &[], &[], false),
        ] {
            let removed = &removed.iter().copied().collect();
            let facts = Facts { own: 1, began_empty, members, removed };
            assert_eq!(facts.has_always_been_alone(), expected, "{what}");
        }
    }
}
