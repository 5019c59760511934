//! Single changes of a CASPaxos configuration, as in Gryadka JS, the upstream JavaScript project. A
//! configuration (`Lists`) has one list of acceptors for prepare requests and one for accept
//! requests, each with its quorum size. A step changes one acceptor in one list. This module only
//! computes and describes the new lists; `change.rs` installs them.

use caspaxos::{AcceptorId, Quorum};

use super::plan::{Lists, NextLists};

/// What a single step changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SingleStep {
    /// Adds an acceptor to the accept list.
    AddAccept,
    /// Adds an acceptor to the prepare list.
    AddPrepare,
    /// Removes an acceptor from the accept list.
    RemoveAccept,
    /// Removes an acceptor from the prepare list.
    RemovePrepare,
}

impl SingleStep {
    /// Returns the lists after adding or removing `acceptor` and setting the changed list's quorum
    /// to `size`, or `None` if that changes nothing.
    pub fn apply(self, lists: &Lists, acceptor: &AcceptorId, size: usize) -> Option<NextLists> {
        let mut step = NextLists { prepare: lists.prepare.clone(), accept: lists.accept.clone() };
        let list = match self {
            SingleStep::AddAccept | SingleStep::RemoveAccept => &mut step.accept,
            SingleStep::AddPrepare | SingleStep::RemovePrepare => &mut step.prepare,
        };
        let is_there = list.acceptors.contains(acceptor);
        match self {
            SingleStep::AddAccept | SingleStep::AddPrepare if !is_there => {
                list.acceptors.push(acceptor.clone());
            }
            SingleStep::RemoveAccept | SingleStep::RemovePrepare => {
                list.acceptors.retain(|id| id != acceptor);
            }
            SingleStep::AddAccept | SingleStep::AddPrepare => {}
        }
        list.size = size;
        (step.prepare != lists.prepare || step.accept != lists.accept).then_some(step)
    }
}

/// Summarizes a step: the acceptors that each list gains and loses, and its quorum.
pub fn describe(lists: &Lists, step: &NextLists) -> String {
    let parts =
        [("accept", &lists.accept, &step.accept), ("prepare", &lists.prepare, &step.prepare)];
    let parts = parts.iter().filter_map(|(name, old, new)| describe_list(name, old, new));
    // An acceptor under repair may be in neither list. A step that does not add it removes it.
    let abandoned =
        lists.repairing.iter().filter(|id| !lists.has(id) && !step.accept.acceptors.contains(id));
    let abandoned = abandoned.map(|id| format!("{id} is removed, and will not be repaired"));
    parts.chain(abandoned).collect::<Vec<_>>().join("; ")
}

fn describe_list(name: &str, old: &Quorum, new: &Quorum) -> Option<String> {
    if old == new {
        return None;
    }
    let mut words = format!("{name} list");
    for id in new.acceptors.iter().filter(|id| !old.acceptors.contains(id)) {
        words += &format!(" + {id}");
    }
    for id in old.acceptors.iter().filter(|id| !new.acceptors.contains(id)) {
        words += &format!(" - {id}");
    }
    let quorum = match old.size == new.size {
        true => format!("quorum stays {}", new.size),
        false => format!("quorum {} -> {}", old.size, new.size),
    };
    Some(format!("{words}, {quorum} of {}", new.acceptors.len()))
}

#[cfg(test)]
mod tests {
    use caspaxos::Epoch;

    use super::*;

    fn quorum(names: &str, size: usize) -> Quorum {
        Quorum { acceptors: names.split_whitespace().map(AcceptorId::from).collect(), size }
    }

    #[test]
    fn steps_can_be_repeated() {
        let mut lists = Lists {
            epoch: Epoch(1),
            prepare: quorum("a b c", 2),
            accept: quorum("a b c", 2),
            rescan_needed: false,
            repairing: None,
        };
        for (single, size, prepare, accept, words) in [
            (SingleStep::AddAccept, 3, "a b c", "a b c d", "accept list + d, quorum 2 -> 3 of 4"),
            (
                SingleStep::AddPrepare,
                3,
                "a b c d",
                "a b c d",
                "prepare list + d, quorum 2 -> 3 of 4",
            ),
            (SingleStep::AddPrepare, 2, "a b c d", "a b c d", "prepare list, quorum 3 -> 2 of 4"),
            (
                SingleStep::RemovePrepare,
                2,
                "a b c",
                "a b c d",
                "prepare list - d, quorum stays 2 of 3",
            ),
            (SingleStep::RemoveAccept, 2, "a b c", "a b c", "accept list - d, quorum 3 -> 2 of 3"),
        ] {
            let step = single.apply(&lists, &"d".into(), size).expect("a step");
            assert_eq!(describe(&lists, &step), words);
            (lists.prepare, lists.accept) = (step.prepare, step.accept);
            assert_eq!(lists.prepare.acceptors, quorum(prepare, 0).acceptors);
            assert_eq!(lists.accept.acceptors, quorum(accept, 0).acceptors);
            assert_eq!(single.apply(&lists, &"d".into(), size), None, "{single:?}");
        }
    }
}
