//! Plans a membership change as a sequence of safe steps.
//!
//! [`next`] maps the active configuration to the next step. It keeps no state, so an interrupted
//! operation continues when it is requested again, whichever tool performed the earlier steps.
//!
//! A configuration has two lists of acceptors: one for prepares and one for accepts. It is
//! *settled* if both hold the same acceptors. The only shape between two settled ones is a prepare
//! list of odd length, and an accept list with one extra acceptor, X, which can then be added or
//! removed. By the number of acceptors, the steps to add X (first two rows) and to remove X are:
//!
//! ```text
//! odd  -> even   accept list + X, quorum n/2+1; rescan; prepare list + X, same quorum
//! even -> odd    both lists + X, quorum of the odd size; rescan
//! odd  -> even   both lists - X, quorum of the even size; rescan
//! even -> odd    prepare list - X, smaller quorum; accept list - X, same quorum; rescan
//! ```
//!
//! A *rescan* rewrites every key under the active configuration. If one is needed, it comes first.
//!
//! A step is safe only if its prepare quorums intersect the accept quorums of every configuration
//! since the last rescan (`configuration/step.rs`). Majorities intersect if their lists differ by
//! one acceptor, but may not if they differ by two. So each change of the accept list is followed
//! by a rescan. The shape in between comes from CASPaxos §2.3.

use crate::configuration::{AcceptorId, Epoch, Quorum};

/// The maximum number of acceptors in a cluster.
pub const MAX_ACCEPTORS: usize = 7;

/// The parts of the active configuration that a plan depends on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lists {
    /// The version of the active configuration.
    pub epoch: Epoch,
    /// The acceptors and quorum size for prepares.
    pub prepare: Quorum,
    /// The acceptors and quorum size for accepts.
    pub accept: Quorum,
    /// Whether values may be held by quorums of an earlier configuration only.
    pub rescan_needed: bool,
    /// The acceptor under repair, which belongs to the cluster even while it is in neither list.
    pub repairing: Option<AcceptorId>,
}

impl Lists {
    /// True when the acceptor is in either list.
    pub fn has(&self, id: &AcceptorId) -> bool {
        self.prepare.acceptors.contains(id) || self.accept.acceptors.contains(id)
    }
}

/// A membership change that an operator requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Adds an acceptor.
    Grow(AcceptorId),
    /// Removes an acceptor.
    Shrink(AcceptorId),
    /// Replaces one acceptor with another.
    Replace {
        /// The acceptor to remove.
        old: AcceptorId,
        /// The acceptor to add.
        new: AcceptorId,
    },
}

/// The next action of an operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Next {
    /// The operation is complete.
    Done,
    /// Every key must be rewritten under the active configuration before the next step.
    Rescan,
    /// A step to these lists.
    Step(NextLists),
}

/// The lists that a step leads to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NextLists {
    /// The new acceptors and quorum size for prepares.
    pub prepare: Quorum,
    /// The new acceptors and quorum size for accepts.
    pub accept: Quorum,
}

/// Why an operation is refused.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlanError {
    /// Another acceptor is only in the accept list, so its change is unfinished.
    #[error(
        "a change of {0} is in progress; finish it first, with `gryadkactl acceptors grow` or \
         `shrink` of {0}"
    )]
    UnderWay(AcceptorId),
    /// Removing an acceptor would also remove this one, which a repair has taken out of the lists.
    #[error(
        "acceptor {0} is away or being repaired, and would be removed too; start it and wait for \
         its repair, or remove it first with `gryadkactl acceptors shrink {0}`"
    )]
    Repairing(AcceptorId),
    /// The lists have a shape that this planner never produces.
    #[error(
        "the prepare list ({prepare}) and the accept list ({accept}) differ by more than one \
         extra accepting acceptor; align them with add-accept, rm-accept, add-prepare or \
         rm-prepare first"
    )]
    UnknownShape {
        /// The prepare list.
        prepare: String,
        /// The accept list.
        accept: String,
    },
    /// A quorum is not a majority.
    #[error(
        "the {phase} quorum is {size} of {count} acceptors, but grow and shrink need a majority \
         quorum ({majority}); set it first with add-{phase}"
    )]
    NoMajority {
        /// `prepare` or `accept`.
        phase: &'static str,
        /// The configured quorum size.
        size: usize,
        /// The length of the list.
        count: usize,
        /// The required quorum size.
        majority: usize,
    },
    /// The cluster already has the maximum number of acceptors.
    #[error("there are {MAX_ACCEPTORS} acceptors already; more only make it slower; shrink first")]
    TooMany,
    /// The operation would remove the last acceptor.
    #[error("{0} is the last acceptor; grow by another one first, or replace it")]
    Last(AcceptorId),
    /// The acceptor to replace is not a member.
    #[error("{old} is in neither list, so it cannot be replaced; to add {new}, use grow")]
    NoMember {
        /// The acceptor to replace.
        old: AcceptorId,
        /// Its replacement.
        new: AcceptorId,
    },
    /// An acceptor cannot replace itself.
    #[error("{0} cannot replace itself; shrink, wipe and grow it instead")]
    ByItself(AcceptorId),
}

/// The size of a majority of `count` acceptors.
pub fn majority(count: usize) -> usize {
    count / 2 + 1
}

/// Returns the next action of an operation.
pub fn next(lists: &Lists, operation: &Operation) -> Result<Next, PlanError> {
    if let Some(step) = operation.abandon_repair(lists)? {
        return Ok(if lists.rescan_needed { Next::Rescan } else { Next::Step(step) });
    }
    let shape = Shape::of(lists)?;
    let wanted = operation.decide(&shape)?;
    if lists.rescan_needed {
        return Ok(Next::Rescan);
    }
    Ok(wanted.map_or(Next::Done, |wanted| Next::Step(shape.step(wanted))))
}

enum Shape<'a> {
    /// The prepare list and the accept list hold the same acceptors.
    Settled(&'a [AcceptorId]),
    /// The accept list (`more`) is the prepare list (`fewer`) plus `extra`.
    Between { fewer: &'a [AcceptorId], more: &'a [AcceptorId], extra: &'a AcceptorId },
}

enum Wanted {
    With(AcceptorId),
    Without(AcceptorId),
}

impl<'a> Shape<'a> {
    fn of(lists: &'a Lists) -> Result<Self, PlanError> {
        let (prepare, accept) = (&lists.prepare.acceptors, &lists.accept.acceptors);
        for (phase, quorum) in [("prepare", &lists.prepare), ("accept", &lists.accept)] {
            let (size, count) = (quorum.size, quorum.acceptors.len());
            let majority = majority(count);
            if size != majority {
                return Err(PlanError::NoMajority { phase, size, count, majority });
            }
        }
        let extra: Vec<&AcceptorId> = accept.iter().filter(|id| !prepare.contains(id)).collect();
        let is_within = prepare.iter().all(|id| accept.contains(id));
        match extra[..] {
            [] if is_within => Ok(Shape::Settled(prepare)),
            [extra] if is_within && prepare.len() % 2 == 1 => {
                Ok(Shape::Between { fewer: prepare, more: accept, extra })
            }
            _ => Err(PlanError::UnknownShape { prepare: listed(prepare), accept: listed(accept) }),
        }
    }

    fn step(&self, wanted: Wanted) -> NextLists {
        match (self, wanted) {
            (Shape::Settled(all), Wanted::With(id)) => {
                let more = [all, &[id][..]].concat();
                match all.len() % 2 {
                    1 => NextLists { prepare: majority_of(all), accept: majority_of(&more) },
                    _ => both(&more),
                }
            }
            (Shape::Settled(all), Wanted::Without(id)) => {
                let fewer: Vec<_> = all.iter().filter(|other| **other != id).cloned().collect();
                match all.len() % 2 {
                    1 => both(&fewer),
                    _ => NextLists { prepare: majority_of(&fewer), accept: majority_of(all) },
                }
            }
            (Shape::Between { more, .. }, Wanted::With(_)) => both(more),
            (Shape::Between { fewer, .. }, Wanted::Without(_)) => both(fewer),
        }
    }
}

fn both(acceptors: &[AcceptorId]) -> NextLists {
    NextLists { prepare: majority_of(acceptors), accept: majority_of(acceptors) }
}

fn majority_of(acceptors: &[AcceptorId]) -> Quorum {
    Quorum { acceptors: acceptors.to_vec(), size: majority(acceptors.len()) }
}

/// Formats the acceptors' names as a comma-separated list.
pub fn listed(acceptors: &[AcceptorId]) -> String {
    let names: Vec<String> = acceptors.iter().map(ToString::to_string).collect();
    names.join(",")
}

impl Operation {
    /// The acceptor that the operation adds, if any.
    pub fn newcomer(&self) -> Option<&AcceptorId> {
        match self {
            Operation::Grow(new) | Operation::Replace { new, .. } => Some(new),
            Operation::Shrink(_) => None,
        }
    }

    /// A repair takes its acceptor out of both lists for a while. If the operation removes that
    /// acceptor meanwhile, this returns the step that ends the repair without it.
    fn abandon_repair(&self, lists: &Lists) -> Result<Option<NextLists>, PlanError> {
        let (Operation::Shrink(old) | Operation::Replace { old, .. }) = self else {
            return Ok(None);
        };
        let Some(target) = lists.repairing.as_ref().filter(|id| !lists.has(id)) else {
            return Ok(None);
        };
        if target != old {
            return if lists.has(old) {
                Err(PlanError::Repairing(target.clone()))
            } else {
                Ok(None)
            };
        }
        let others = &lists.prepare.acceptors;
        Ok(Some(match self.newcomer().filter(|new| !lists.has(new)) {
            Some(new) => Shape::Settled(others).step(Wanted::With(new.clone())),
            None => both(others),
        }))
    }

    /// The acceptor to add or remove next, or `None` if the lists are already as requested.
    fn decide(&self, shape: &Shape) -> Result<Option<Wanted>, PlanError> {
        match self {
            Operation::Grow(id) => match shape {
                Shape::Settled(all) if all.contains(id) => Ok(None),
                Shape::Settled(all) if all.len() >= MAX_ACCEPTORS => Err(PlanError::TooMany),
                Shape::Settled(_) => Ok(Some(Wanted::With(id.clone()))),
                Shape::Between { extra, .. } if *extra == id => Ok(Some(Wanted::With(id.clone()))),
                Shape::Between { extra, .. } => Err(PlanError::UnderWay((*extra).clone())),
            },
            Operation::Shrink(id) => match shape {
                Shape::Settled(all) if !all.contains(id) => Ok(None),
                Shape::Settled([last]) => Err(PlanError::Last(last.clone())),
                Shape::Settled(_) => Ok(Some(Wanted::Without(id.clone()))),
                Shape::Between { extra, .. } if *extra == id => {
                    Ok(Some(Wanted::Without(id.clone())))
                }
                Shape::Between { extra, .. } => Err(PlanError::UnderWay((*extra).clone())),
            },
            Operation::Replace { old, new } if old == new => Err(PlanError::ByItself(old.clone())),
            Operation::Replace { old, new } => replace(shape, old, new),
        }
    }
}

/// Adds the new acceptor before removing the old one, unless the cluster is at its maximum size.
fn replace(shape: &Shape, old: &AcceptorId, new: &AcceptorId) -> Result<Option<Wanted>, PlanError> {
    let with = || Ok(Some(Wanted::With(new.clone())));
    let without = || Ok(Some(Wanted::Without(old.clone())));
    match shape {
        Shape::Settled(all) => match (all.contains(old), all.contains(new)) {
            (true, true) => without(),
            (true, false) if all.len() >= MAX_ACCEPTORS => without(),
            (true, false) => with(),
            (false, true) => Ok(None),
            // The old acceptor was removed first, because the cluster was at its maximum size.
            (false, false) if all.len() == MAX_ACCEPTORS - 1 => with(),
            (false, false) => Err(PlanError::NoMember { old: old.clone(), new: new.clone() }),
        },
        Shape::Between { extra, .. } if *extra == new => with(),
        Shape::Between { extra, fewer, .. } if *extra == old && fewer.contains(new) => without(),
        Shape::Between { extra, .. } => Err(PlanError::UnderWay((*extra).clone())),
    }
}

#[cfg(test)]
mod tests;
