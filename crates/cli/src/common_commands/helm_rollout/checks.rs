//! Rejects chart changes that a running cluster cannot make safely.
//!
//! A StatefulSet with N replicas runs the pods 0 to N-1, and a member must leave the cluster before
//! its pod is deleted. The checks compare four replica counts:
//!
//! - `wanted.replicas` is the count in the new Helm values.
//! - `facts.replicas` is the count in the running StatefulSet.
//! - `facts.needed_replicas()` is the lowest count that keeps a pod for every current member.
//! - `change.rendered_replicas` is the count in the manifest that is about to be applied.
//!
//! If the deployment tool can read the StatefulSet while it renders the chart, as `helm upgrade`
//! can, the manifest keeps the running count, and a Helm hook scales down last. With `helm
//! template` or Argo CD it has the wanted count, so applying it deletes the surplus pods
//! immediately.

use std::collections::BTreeSet;

use super::{DesiredState, Facts, Kind, Ordinal, Step};

const HAS_USERS: &str = "the cluster has users, so auth.existingSecret must stay set";

/// What an upgrade is about to do, compared with the installed release.
#[derive(Clone, Debug, Default)]
pub struct Change {
    /// Descriptions of the protocol and the use of TLS, before and after the upgrade.
    pub identity: (String, String),
    pub changes_storage: bool,
    pub had_users: bool,
    /// Whether a ready pod rejects requests without a login; `None` until a pod has responded.
    pub requires_login: Option<bool>,
    /// The replica count in the new manifest. It can exceed the wanted count; see above.
    pub rendered_replicas: Ordinal,
    /// Whether the manifest was rendered without reading the StatefulSet, and other values change.
    pub changes_more: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accept,
    /// The manifest is about to delete the pods of members, so these must leave first.
    RemoveFirst,
    Reject(String),
    /// Rejects the change, unless the problem clears within the time that a pod restart takes.
    RejectUnlessMended(String),
}

/// Checks an upgrade or a rollback before anything is applied.
pub fn check_change(wanted: &DesiredState, change: &Change, facts: &Facts) -> Verdict {
    use Verdict::{Reject, RejectUnlessMended};
    let ((before, after), members) = (&change.identity, &facts.members);
    let (replicas, current) = (wanted.replicas, facts.replicas);
    let mut staying = members.all.range(..replicas).peekable();
    if before != after {
        Reject(other_identity(before, after))
    } else if change.changes_storage {
        Reject("persistence cannot be changed; to enlarge the volumes, patch their claims".into())
    } else if !wanted.kind.has_users && change.requires_login == Some(true) {
        Reject(HAS_USERS.into())
    } else if !wanted.kind.has_users && change.had_users && change.requires_login.is_none() {
        // Not a final rejection: users that never took effect may be removed, as a pod may confirm.
        let why = "the cluster may have users and no pod is ready to tell, so auth.existingSecret \
                   must stay set";
        RejectUnlessMended(why.into())
    } else if replicas >= current {
        Verdict::Accept
    } else if !members.are_confirmed {
        RejectUnlessMended(format!(
            "the cluster has no quorum, so no member can be removed; keep replicas at {current} \
             until it has one"
        ))
    } else if staying.peek().is_none() {
        Reject(format!("{replicas} replicas would leave no member: they are {:?}", members.all))
    } else if facts.needed_replicas() > replicas && !staying.all(|n| facts.pod(*n).is_healthy) {
        RejectUnlessMended(format!(
            "with {replicas} replicas the cluster could lose its quorum, because a member that \
             would remain is not healthy"
        ))
    } else if facts.needed_replicas() <= change.rendered_replicas {
        Verdict::Accept
    } else if change.changes_more {
        Reject(
            // "This tool" is the deployment tool that rendered the manifest, such as Argo CD.
            "this tool needs the members to be removed before the other changes, which could still \
             fail; change the other values first, and then lower replicas on its own"
                .into(),
        )
    } else {
        Verdict::RemoveFirst
    }
}

/// Fails the rollout if the pods serve different clusters, or if it would change their protocol or
/// TLS, or remove their users. Some tools apply manifests without running `check_change`.
pub(super) fn check_pods(wanted: &DesiredState, facts: &Facts) -> Option<Step> {
    let identity = |kind: Kind| {
        let protocol = if kind.is_raft { "raft" } else { "caspaxos" };
        format!("{protocol} {} TLS", if kind.has_tls { "with" } else { "without" })
    };
    let healthy = facts.pods.iter().filter(|pod| pod.is_healthy);
    let clusters = BTreeSet::from_iter(healthy.filter_map(|pod| pod.cluster.as_ref()));
    if clusters.len() > 1 {
        return Some(Step::Fail(format!(
            "the pods serve different clusters, {clusters:?}; find out with `ctl.sh status` which \
             pods have the data, and delete the claims and pods of the others"
        )));
    }
    let why = facts.pods.iter().filter(|pod| pod.is_ready).find_map(|pod| {
        match (identity(pod.kind), identity(wanted.kind)) {
            (before, after) if before != after => Some(other_identity(&before, &after)),
            _ => (pod.kind.has_users && !wanted.kind.has_users).then(|| HAS_USERS.into()),
        }
    })?;
    Some(Step::Fail(format!("{why}. Apply the previous values again before a pod restarts")))
}

fn other_identity(before: &str, after: &str) -> String {
    format!("this cluster runs {before}. For {after}, restore a backup into a new installation")
}
