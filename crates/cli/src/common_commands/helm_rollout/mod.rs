//! Plans the next step of a Helm install, scale or upgrade, without I/O or a clock.
//!
//! A Helm hook (a job that Helm runs) reads [`Facts`], asks [`next_step`], executes that step, and
//! repeats. It stores nothing, so another hook resumes where one was killed. Members are identified
//! by their pod's ordinal. A pod is *outdated* if it runs an earlier pod template. Start at
//! `next_step`; `checks.rs` rejects unsafe changes, and `removal.rs` orders removals.
//!
//! Members are removed last, because everything before that can still fail. Until then the
//! StatefulSet keeps their pods.

mod checks;
mod removal;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use self::checks::{Change, Verdict, check_change};
pub use self::removal::next_removal;

pub type Ordinal = u32;

/// How long a pod may be unhealthy before it is no longer assumed to be restarting.
pub const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// The settings that the pods of a running cluster cannot change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Kind {
    pub is_raft: bool,
    pub has_tls: bool,
    /// Users may be added to a cluster, but not removed.
    pub has_users: bool,
}

/// The desired state, from the Helm values.
#[derive(Clone, Debug, Default)]
pub struct DesiredState {
    pub name: String,
    pub kind: Kind,
    pub replicas: Ordinal,
    pub min_ready: Duration,
    /// Once all members run this release, the hook finishes the upgrade (raises the feature level).
    pub finished_release: String,
}

/// The observed state of a pod, which may not exist.
#[derive(Clone, Debug, Default)]
pub struct Pod {
    /// Whether the pod exists and is not being deleted.
    pub exists: bool,
    pub kind: Kind,
    pub is_outdated: bool,
    pub is_running: bool,
    /// Whether its server has passed the startup probe.
    pub has_started: bool,
    pub has_restarted: bool,
    /// The readiness according to Kubernetes, which lags behind.
    pub is_ready: bool,
    /// Whether it has the label that the clients' Service selects.
    pub is_serving: bool,
    /// Whether the pod has just passed `/readyz`, which is more current than `is_ready`.
    pub is_healthy: bool,
    /// For how long this hook has seen the same container with the same health.
    pub since: Duration,
    /// The pod's release and peer protocol version, if it has responded.
    pub version: Option<(String, u64)>,
    /// The ID of its cluster, if it has reported one.
    pub cluster: Option<String>,
    /// The size that the pod's PersistentVolumeClaim requests.
    pub claim_bytes: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Whether a quorum has confirmed this list.
    pub are_confirmed: bool,
    pub all: BTreeSet<Ordinal>,
    /// The members that are being added or removed.
    pub unsettled: BTreeSet<Ordinal>,
    /// Whether CASPaxos must rewrite every key (a *rescan*) to complete a change of acceptors.
    pub needs_rescan: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// The StatefulSet's replica count.
    pub replicas: Ordinal,
    /// Whether a hook is the field manager of `replicas`, which would block Helm's next apply.
    pub owns_replicas: bool,
    /// The state of each wanted pod and each member's pod, indexed by ordinal.
    pub pods: Vec<Pod>,
    pub members: Members,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Waits. The reason becomes the error if the hook times out.
    Wait(String),
    Fail(String),
    Scale(Ordinal),
    /// Gives up the hook's ownership of the field `replicas`; see `Facts::owns_replicas`.
    DisownReplicas,
    /// Adds a pod to the clients' Service, or takes it out.
    Serve(Ordinal, bool),
    /// Deletes a pod, and waits until its successor exists.
    Replace(Ordinal, Reason),
    /// Enlarges the first pod's PersistentVolumeClaim to the size of the second pod's.
    Enlarge(Ordinal, Ordinal),
    ApplyUsers,
    /// Waits until a CASPaxos pod has loaded the users that the Helm values define.
    ConfirmUsers(Ordinal),
    Add(Ordinal),
    Remove(Ordinal),
    /// Rewrites every CASPaxos key, so that a quorum of the current acceptors has each value.
    Rescan,
    FinishUpgrade,
    Done,
}

/// Why a pod is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The pod is outdated and does not run, typically after a bad image.
    IsDown,
    /// The pod is outdated and no pod is ready, so the restart cannot disrupt any client.
    NoneIsReady,
    /// The pod is not a member yet, and may have stale data that only a restart sets aside.
    HasLeftovers,
    /// The restart moves its clients to other pods. A stopping server closes connections cleanly.
    MovesClients,
    /// The pod is outdated. With `evicts`, it is evicted rather than deleted. Eviction respects the
    /// disruption budget, so it never coincides with the drain of a Kubernetes node.
    Update { evicts: bool },
}

/// The steps that this hook has tried, and whether each has succeeded.
pub type AttemptedSteps = BTreeMap<Step, bool>;

impl Facts {
    fn pod(&self, n: Ordinal) -> &Pod {
        &self.pods[n as usize]
    }

    /// The smallest replica count at which the StatefulSet has a pod for every member.
    pub(crate) fn needed_replicas(&self) -> Ordinal {
        self.members.all.last().map_or(0, |n| n + 1)
    }

    /// The releases of the members that have responded.
    pub fn versions(&self) -> BTreeSet<&(String, u64)> {
        self.members.all.iter().filter_map(|n| self.pod(*n).version.as_ref()).collect()
    }

    /// The members that stay and have an outdated pod.
    fn outdated(&self, wanted: &DesiredState) -> Vec<Ordinal> {
        let staying = self.members.all.range(..wanted.replicas);
        staying.copied().filter(|n| self.pod(*n).is_outdated).collect()
    }
}

fn has_done(tried: &AttemptedSteps, step: &Step) -> bool {
    tried.get(step) == Some(&true)
}

/// Decides what the hook after an installation, an upgrade or a rollback does next. The first stage
/// that returns a step wins, so a stage that waits blocks all later ones. The stages after
/// `await_quorum` can therefore rely on the list of members.
pub fn next_step(wanted: &DesiredState, facts: &Facts, tried: &AttemptedSteps) -> Step {
    let applies_users = wanted.kind.is_raft && wanted.kind.has_users;
    checks::check_pods(wanted, facts)
        .or_else(|| scale(wanted, facts))
        .or_else(|| mend_pods(wanted, facts))
        .or_else(|| await_quorum(facts))
        .or_else(|| Some(Step::ApplyUsers).filter(|it| applies_users && !has_done(tried, it)))
        .or_else(|| finish_removal(wanted, facts))
        .or_else(|| add(wanted, facts, tried))
        .or_else(|| update(wanted, facts, tried))
        .or_else(|| {
            let is_healthy = (0..wanted.replicas).all(|n| facts.pod(n).is_healthy);
            (!is_healthy).then(|| Step::Wait("not all members are healthy".into()))
        })
        .or_else(|| confirm_users(wanted, tried))
        .or_else(|| next_removal(wanted, wanted.replicas, facts, tried))
        .or_else(|| {
            let is_named = facts.versions().iter().all(|it| it.0 == wanted.finished_release);
            let is_due = is_named && !wanted.finished_release.is_empty();
            Some(Step::FinishUpgrade).filter(|it| is_due && !has_done(tried, it))
        })
        .unwrap_or(Step::Done)
}

/// Brings the StatefulSet to `target`: the wanted count, or more while a member needs a higher pod.
/// It shrinks only if a quorum has confirmed the members and no rescan is pending, so that no pod
/// is deleted whose data the cluster may still need.
fn scale(wanted: &DesiredState, facts: &Facts) -> Option<Step> {
    let (members, target) = (&facts.members, wanted.replicas.max(facts.needed_replicas()));
    // If a deployment tool has scaled down past some members' pods, recreate those pods, unless the
    // only work left is to remove those members.
    let is_last_step = members.are_confirmed
        && facts.outdated(wanted).is_empty()
        && (0..wanted.replicas).all(|n| members.all.contains(&n));
    let grows = facts.replicas < wanted.replicas || facts.replicas < target && !is_last_step;
    let shrinks = facts.replicas > target && members.are_confirmed && !members.needs_rescan;
    match facts.owns_replicas {
        true => Some(Step::DisownReplicas),
        false => (grows || shrinks).then_some(Step::Scale(target)),
    }
}

/// Replaces an outdated pod that does not run, or adds a wanted pod to the clients' Service.
fn mend_pods(wanted: &DesiredState, facts: &Facts) -> Option<Step> {
    (0..facts.replicas).find_map(|n| match facts.pod(n) {
        Pod { exists: false, .. } => None,
        // A pod that is about to leave is not updated, unless the quorum may need it.
        _ if n >= wanted.replicas && facts.members.are_confirmed => None,
        Pod { is_outdated: true, is_running: false, .. } => Some(Step::Replace(n, Reason::IsDown)),
        Pod { is_serving: false, .. } if n < wanted.replicas => Some(Step::Serve(n, true)),
        _ => None,
    })
}

fn await_quorum(facts: &Facts) -> Option<Step> {
    if facts.members.are_confirmed {
        return None;
    }
    // If every pod has started but none is ready, their old settings may be at fault, so update
    // them. If an updated pod fails to start, the `has_started` test spares the remaining pods.
    let is_stuck = |n| facts.pod(n).has_started && !facts.pod(n).is_ready;
    let is_due = |n: &Ordinal| facts.pod(*n).is_outdated && facts.pod(*n).since >= GRACE_PERIOD;
    Some(match (0..facts.replicas).find(is_due).filter(|_| (0..facts.replicas).all(is_stuck)) {
        Some(n) => Step::Replace(n, Reason::NoneIsReady),
        None => Step::Wait("the cluster has no quorum".into()),
    })
}

/// Returns the next check that a CASPaxos pod has loaded its own copy of the users. This runs after
/// the updates, because an outdated pod may be unable to confirm them.
fn confirm_users(wanted: &DesiredState, tried: &AttemptedSteps) -> Option<Step> {
    let pending = (0..wanted.replicas).map(Step::ConfirmUsers).find(|it| !has_done(tried, it));
    pending.filter(|_| wanted.kind.has_users && !wanted.kind.is_raft)
}

/// Finishes what an earlier hook has left: removes a half-added or half-removed member that is not
/// wanted, or runs a pending rescan.
fn finish_removal(wanted: &DesiredState, Facts { members, .. }: &Facts) -> Option<Step> {
    let needs_rescan = members.needs_rescan && members.unsettled.is_empty();
    let unwanted = members.unsettled.range(wanted.replicas..).next();
    unwanted.map(|n| Step::Remove(*n)).or(needs_rescan.then_some(Step::Rescan))
}

/// Returns the next step in making the wanted pods members, one pod at a time. It finishes or
/// awaits the previous addition, restarts any new pod that may have stale data, and then adds the
/// lowest missing pod. `None` if no pod is missing, or if the members must be updated first.
fn add(wanted: &DesiredState, facts: &Facts, tried: &AttemptedSteps) -> Option<Step> {
    let (members, is_raft) = (&facts.members, wanted.kind.is_raft);
    let wait = |n, why| Some(Step::Wait(format!("{}-{n} {why}", wanted.name)));
    let is_behind = |n: &&Ordinal| has_done(tried, &Step::Add(**n)) && !facts.pod(**n).is_healthy;
    // An addition is unfinished while its member is unsettled, or while a pod that this hook has
    // added is unhealthy. An unsettled acceptor is in only one of CASPaxos's two lists, and
    // repeating `Add` completes that. In the other cases the hook can only wait. A pod that it has
    // updated since is left to `update`, which has its own wait.
    match (members.unsettled.first(), members.all.iter().find(is_behind)) {
        (Some(n), _) if !is_raft => return Some(Step::Add(*n)),
        (Some(n), _) | (_, Some(n)) if !is_updated(tried, *n) => {
            return wait(n, "has not caught up yet; run the upgrade again");
        }
        _ => {}
    }
    let missing = Vec::from_iter((0..wanted.replicas).filter(|n| !members.all.contains(n)));
    let has_leftovers = |n: &&Ordinal| {
        let pod = facts.pod(**n);
        // A Raft pod starts no server before it is added, unless it has old data. A new acceptor
        // always starts, so stale data is suspected only after an attempt to add it.
        let runs_alone =
            if is_raft { pod.has_started } else { tried.contains_key(&Step::Add(**n)) };
        (pod.is_outdated || pod.has_restarted || runs_alone)
            && !has_done(tried, &Step::Replace(**n, Reason::HasLeftovers))
    };
    if let Some(n) = missing.iter().find(has_leftovers) {
        return Some(Step::Replace(*n, Reason::HasLeftovers));
    }
    let (n, pod) = missing.first().map(|n| (*n, facts.pod(*n)))?;
    if !(if is_raft { pod.is_running } else { pod.has_started && pod.version.is_some() }) {
        return wait(&n, "does not start, so it was not added");
    }
    // Do not add an acceptor whose release differs from the members'; update them first.
    let has_other_release = facts.versions().iter().any(|it| Some(*it) != pod.version.as_ref());
    if !is_raft && has_other_release && !facts.outdated(wanted).is_empty() {
        return None;
    }
    // A StatefulSet's volume template cannot change, so a new pod's volume lacks any later
    // enlargement. Give it the size of the largest member's volume.
    let largest = members.all.iter().copied().max_by_key(|it| facts.pod(*it).claim_bytes);
    let enlarge = largest.filter(|it| facts.pod(*it).claim_bytes > pod.claim_bytes);
    let enlarge = enlarge.map(|like| Step::Enlarge(n, like)).filter(|it| !tried.contains_key(it));
    enlarge.or(Some(Step::Add(n)))
}

fn is_updated(tried: &AttemptedSteps, n: Ordinal) -> bool {
    [true, false]
        .iter()
        .any(|&evicts| has_done(tried, &Step::Replace(n, Reason::Update { evicts })))
}

/// Returns the next step in replacing the outdated members' pods, one at a time. It waits until the
/// updated pods are stable and the other members are healthy. `None` if nothing is left.
fn update(wanted: &DesiredState, facts: &Facts, tried: &AttemptedSteps) -> Option<Step> {
    let (name, members, outdated) = (&wanted.name, &facts.members.all, facts.outdated(wanted));
    for &n in members.range(..wanted.replicas) {
        let pod = facts.pod(n);
        // An earlier hook may have updated this pod and been killed before the pod was stable.
        let may_be_new = !outdated.is_empty() && !pod.is_outdated && pod.is_healthy;
        let is_stable = pod.is_healthy && pod.since >= wanted.min_ready;
        if (is_updated(tried, n) || may_be_new) && !is_stable {
            return Some(Step::Wait(format!(
                "{name}-{n} does not stay healthy after its update, so no other pod was replaced; \
                 see `helm rollback`"
            )));
        }
    }
    // An unhealthy pod goes first: no other may stop while it is down, and the update may fix it.
    let next = *outdated.iter().find(|n| !facts.pod(**n).is_healthy).or(outdated.last())?;
    // Only an outdated or missing pod counts as lost: an updated one may be down due to the update.
    let is_lost = |pod: &Pod| (pod.is_outdated || !pod.exists) && pod.since >= GRACE_PERIOD;
    let is_in_the_way = |n: &&Ordinal| **n != next && !facts.pod(**n).is_healthy;
    Some(match members.iter().find(is_in_the_way) {
        // A member that is lost anyway must not block the upgrade that removes it.
        Some(&n) if n >= wanted.replicas && is_lost(facts.pod(n)) => Step::Remove(n),
        Some(_) => {
            Step::Wait(format!("{name}-{next} is not replaced while another member is unhealthy"))
        }
        None => {
            // Delete instead of evicting if an unready non-member pod has used up the disruption
            // budget. An exhausted budget also blocks node drains, so none overlaps the deletion.
            let evicts = (0..facts.replicas).all(|n| members.contains(&n) || facts.pod(n).is_ready);
            Step::Replace(next, Reason::Update { evicts })
        }
    })
}
