//! Decides when an acceptor must back up its store before self-repair overwrites it. The backup is
//! a *safety copy*. It is needed before a repair wipes a stale or retired store, and before a
//! *resumption*, in which the cluster restarts from old copies of its stores (`resumption.rs`).
//!
//! Store generations show that stores contradict one another, but not which the operator wants. In
//! a resumption, the newest store may be the only one that records a delete. And a store that looks
//! stale, or was retired, may be the right one, put back after the others have continued from old
//! copies.
//!
//! Both a resumption and a repair raise the store's fence before they change any register. So the
//! acceptor saves the copy before it adopts such a fence, and rejects the fence if saving fails.
//! Nothing deletes a safety copy automatically.

use identity::is_planted;

use crate::acceptor::membership::Membership;
use crate::configuration::{AcceptorId, Configuration};
use crate::message::{AcceptorStatus, Call, MembershipRequest, Request};
use crate::repair::resumption::SKIPPED_EPOCHS;

/// Why a store is about to be overwritten.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The cluster is restarting from old copies of its stores, or has done so without this store.
    Resumption,
    /// The store is stale or retired, and will be emptied.
    Repair,
}

/// The configuration to which a call raises the fence. No other call needs a safety copy.
pub fn announced_by(call: &Call) -> Option<&Configuration> {
    match &call.request {
        Request::Membership(MembershipRequest::RaiseFence { fence }) => {
            fence.configuration.as_ref()
        }
        _ => None,
    }
}

/// Returns why acceptor `id` must save a copy before it serves this call, or `None` if it need not.
pub fn cause(id: &AcceptorId, status: &AcceptorStatus, call: &Call) -> Option<Cause> {
    let current = status.fence.configuration.as_ref()?;
    let next = announced_by(call).filter(|next| next.epoch > current.epoch)?;
    if is_rejected(status, call) || is_planted!(OverwritesWithoutCopy) {
        return None;
    }
    let skipped = next.epoch.0 - current.epoch.0;
    let is_resumption = match current.resumption() {
        // A resumption is in progress. Rival proposers may begin it with different epochs, but
        // those differ by less than `SKIPPED_EPOCHS`, so only a full jump is a new resumption.
        Some(_) => skipped >= SKIPPED_EPOCHS,
        // A resumption jumps by at least `SKIPPED_EPOCHS`. Half of that counts here, because this
        // store's epoch may be ahead of the copies from which the others resumed.
        None => next.resumption().is_some() || skipped >= SKIPPED_EPOCHS / 2,
    };
    // Stores that are only torn have one history, so resuming overwrites no write of theirs.
    let is_resumption = is_resumption && next.resumption().is_none_or(|it| it.is_from_copies());
    let is_target = |it: &Configuration| it.repairing().is_some_and(|target| target.id == *id);
    // Save when this store first learns that it is the target. A confirmed store needs no copy if
    // it has left because it is corrupt, but it does if the others have retired it as absent.
    let is_retired = next.repairing().is_some_and(|target| target.is_retired);
    let is_repair = is_target(next) && !is_target(current) && (is_retired || !status.is_confirmed);
    match (is_resumption, is_repair) {
        (true, _) => Some(Cause::Resumption),
        (false, true) => Some(Cause::Repair),
        (false, false) => None,
    }
}

/// Whether the call is certain to change nothing.
fn is_rejected(status: &AcceptorStatus, call: &Call) -> bool {
    let membership = Membership {
        fence: status.fence.clone(),
        cluster: status.cluster,
        // A status lacks the ballot counter, so assume the value that rejects the fewest calls.
        counter: u64::MAX,
        ..Membership::default()
    };
    membership.check(call).is_some()
}

#[cfg(test)]
mod tests {
    use identity::ClusterId;

    use super::*;
    use crate::repair::leave;
    use crate::{Age, Epoch, Fence};

    fn at(epoch: u64) -> Configuration {
        Configuration::uniform(Epoch(epoch), &["a", "b", "c"].map(Into::into), 2, 2)
    }

    fn fence(configuration: Configuration) -> Fence {
        Fence { epoch: configuration.epoch, configuration: Some(configuration), ..Fence::default() }
    }

    #[test]
    fn only_a_fence_that_leads_to_an_overwrite_needs_a_copy() {
        let without = |id: &str| at(9).after(leave(&at(9), &id.into())).unwrap();
        for (next, caller, is_confirmed, expected) in [
            (at(12), 7, false, None),
            (at(SKIPPED_EPOCHS + 1), 7, false, Some(Cause::Resumption)),
            (at(SKIPPED_EPOCHS + 1), 7, true, Some(Cause::Resumption)),
            (at(SKIPPED_EPOCHS + 1), 8, false, None),
            (without("a"), 7, false, Some(Cause::Repair)),
            (without("a"), 7, true, None),
            (without("b"), 7, false, None),
        ] {
            let status = AcceptorStatus {
                cluster: ClusterId::new(7),
                fence: fence(at(9)),
                is_confirmed,
                ..AcceptorStatus::default()
            };
            let call = Call {
                cluster: ClusterId::new(caller),
                epoch: next.epoch,
                age: Age::default(),
                request: Request::Membership(MembershipRequest::RaiseFence { fence: fence(next) }),
            };
            assert_eq!(cause(&"a".into(), &status, &call), expected, "{call:?}");
        }
    }
}
