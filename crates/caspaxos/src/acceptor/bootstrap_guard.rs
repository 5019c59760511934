//! Keeps a wiped acceptor from bootstrapping a second cluster. It uses no I/O and no clock.
//!
//! A bootstrapping proposer asks only the acceptors in its deployment file, but the existing
//! cluster may have gained others since. That cluster's proposers still call this acceptor, under a
//! later epoch (configuration version). Such calls are [evidence](identity::bootstrap_evidence)
//! that the cluster exists, so the acceptor rejects requests to bootstrap.
//!
//! If the new cluster has several acceptors, the evidence expires when the calls stop. A call does
//! not name its sender, which may be a node of the same deployment that the operator has not wiped
//! yet.
//!
//! A sole acceptor that has already bootstrapped stops serving if another cluster keeps polling it.
//! This applies only in the first epoch, so not after a restore, a recovery or a membership change.

use std::time::Duration;

use identity::ClusterId;
use identity::bootstrap_evidence::{BootstrapObstacle, ClusterEvidence, Observation};

use crate::acceptor::membership::Membership;
use crate::configuration::Epoch;
use crate::fence::Fence;
use crate::message::{Call, MembershipRequest, Request};

/// A cluster of several acceptors may bootstrap once no other cluster has called for this long.
const QUIET_TIME: Duration = Duration::from_secs(3);
/// Another cluster counts as live once it has polled the status in this many different seconds,
/// with no gap longer than `QUIET_TIME`.
const POLLS: u32 = 3;

/// Tracks the calls that an acceptor has received from other clusters since its process started.
#[derive(Default)]
pub struct BootstrapGuard {
    evidence: ClusterEvidence<ClusterId>,
    /// When another cluster last called under a later epoch.
    called_at: Duration,
    /// The number of different seconds in which a status poll arrived, and the latest such second.
    /// A gap resets the number only until it reaches `POLLS`. From then on it lasts until restart.
    polls: (u32, Option<u64>),
}

impl BootstrapGuard {
    /// Why the acceptor rejects a call, if it does. `now` is the time since the acceptor started.
    pub fn check(
        &mut self,
        now: Duration,
        own: &Membership,
        call: &Call,
    ) -> Option<BootstrapObstacle<&ClusterId>> {
        use MembershipRequest::{Admit, AdmitStore};
        // Guard only an acceptor that has no cluster, or is the sole member in the first epoch.
        let is_exposed =
            own.cluster.is_none() || (own.fence.epoch == Epoch::FOUNDING && is_alone(&own.fence));
        let cluster = call.cluster.filter(|_| is_exposed)?;
        let is_poll = matches!(call.request, Request::Status);
        if own.cluster == Some(cluster) {
            // Once another cluster counts as live, serve only status requests from this acceptor's
            // own cluster. Passing `false` skips the startup delay, which applies only to
            // bootstrapping.
            let is_superseded = self.polls.0 >= POLLS && !is_poll;
            return self.evidence.obstacle(false, now).filter(|_| is_superseded);
        }
        if call.epoch > Epoch::FOUNDING {
            self.evidence.observe(cluster, Observation::Member);
            if self.polls.0 < POLLS && now > self.called_at + QUIET_TIME {
                self.polls.0 = 0;
            }
            self.called_at = now;
            if is_poll && self.polls.1 < Some(now.as_secs()) {
                self.polls = (self.polls.0.saturating_add(1), Some(now.as_secs()));
            }
        }
        // Of the remaining calls, only the admission that would bootstrap this acceptor can be
        // rejected. A sole acceptor always checks the evidence. One of several checks it only
        // within `QUIET_TIME` of the last call, which is how the evidence expires.
        match &call.request {
            Request::Membership(
                Admit { fence, is_founding: true, .. }
                | AdmitStore { fence, is_founding: true, .. },
            ) if own.cluster.is_none()
                && (is_alone(fence) || now < self.called_at + QUIET_TIME) =>
            {
                // Drop the evidence from the admitting cluster itself: only another cluster counts.
                // A sole acceptor must also have listened for calls for a while since it started.
                self.evidence.observe(cluster, Observation::Empty);
                self.evidence.obstacle(is_alone(fence), now)
            }
            _ => None,
        }
    }
}

fn is_alone(fence: &Fence) -> bool {
    fence.configuration.as_ref().is_some_and(|known| known.acceptors().count() == 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AcceptorId, Age, Configuration};

    fn call(cluster: u64, epoch: u64, request: Request) -> Call {
        Call { cluster: ClusterId::new(cluster), epoch: Epoch(epoch), age: Age(0), request }
    }

    fn fence(names: &str) -> Fence {
        let ids = Vec::from_iter(names.split(' ').map(AcceptorId::from));
        let configuration = Some(Configuration::uniform(Epoch(1), &ids, ids.len(), ids.len()));
        Fence { epoch: Epoch(1), configuration, ..Fence::default() }
    }

    /// Whether a request of cluster 2 is served in that second, after polls by cluster 1.
    fn serves(own: &Membership, polls: &[u64], second: u64, request: MembershipRequest) -> bool {
        let mut guard = BootstrapGuard::default();
        for at in polls {
            assert_eq!(
                guard.check(Duration::from_secs(*at), own, &call(1, 5, Request::Status)),
                None
            );
        }
        guard
            .check(Duration::from_secs(second), own, &call(2, 1, Request::Membership(request)))
            .is_none()
    }

    #[test]
    fn an_empty_acceptor_bootstraps_only_without_a_sign() {
        for (names, polls, second, expected) in [
            ("a", &[][..], 0, false),
            ("a", &[], 1, true),
            ("a", &[0], 99, false),
            ("a b", &[], 0, true),
            ("a b", &[5], 7, false),
            ("a b", &[5], 8, true),
        ] {
            let admit =
                MembershipRequest::Admit { fence: fence(names), counter: 0, is_founding: true };
            assert_eq!(
                serves(&Membership::default(), polls, second, admit),
                expected,
                "{names} {polls:?}"
            );
        }
    }

    #[test]
    fn only_an_unchanged_lone_cluster_is_stopped_later() {
        for (fence, polls, expected) in [
            (fence("a"), &[1, 2, 3][..], false),
            (fence("a"), &[1, 1, 1], true),
            (fence("a"), &[1, 2, 8], true),
            (fence("a b"), &[1, 2, 3], true),
            (Fence { epoch: Epoch(2), ..fence("a") }, &[1, 2, 3], true),
        ] {
            let own = Membership { cluster: ClusterId::new(2), fence, ..Membership::default() };
            assert_eq!(
                serves(&own, polls, 9, MembershipRequest::Mark { tag: 1 }),
                expected,
                "{own:?}"
            );
        }
    }
}
