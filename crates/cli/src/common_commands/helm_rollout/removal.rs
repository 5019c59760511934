//! The order in which members leave, so that the rest keep a quorum and no request fails.

use super::{AttemptedSteps, DesiredState, Facts, GRACE_PERIOD, Ordinal, Reason, Step, has_done};

/// Returns the next step in removing the members whose ordinal is `from` or higher.
pub fn next_removal(
    wanted: &DesiredState,
    from: Ordinal,
    facts: &Facts,
    tried: &AttemptedSteps,
) -> Option<Step> {
    let members = &facts.members;
    let leaving = Vec::from_iter(members.all.range(from..).rev().copied());
    let (highest, lowest) = (*leaving.first()?, *leaving.last()?);
    if !members.are_confirmed || !members.all.range(..from).all(|n| facts.pod(*n).is_healthy) {
        let why = "no further member can be removed, because one that would remain is not healthy";
        return Some(Step::Wait(why.into()));
    }
    if let Some(n) = leaving.iter().find(|n| facts.pod(**n).exists && facts.pod(**n).is_serving) {
        return Some(Step::Serve(*n, false));
    }
    let has_moved = |n| has_done(tried, &Step::Replace(n, Reason::MovesClients));
    // Moving a member's clients restarts it, and in a cluster of two that would lose the quorum. So
    // if two of three members leave, move the clients of both while all three are still members.
    let moves_early = members.all.len() == 3 && leaving.len() == 2;
    // A member that is down goes first, so that the others keep a quorum at every step.
    let down = leaving.iter().copied().find(|n| !facts.pod(*n).is_healthy);
    Some(match (members.unsettled.range(from..).next(), down) {
        (Some(n), _) => Step::Remove(*n),
        (_, Some(n))
            if moves_early && n == lowest && has_moved(n) && facts.pod(n).since < GRACE_PERIOD =>
        {
            Step::Wait(format!("{}-{n} has not restarted", wanted.name))
        }
        (_, Some(n)) => Step::Remove(n),
        // A Raft member fails its in-flight requests when it is removed, so its clients move first.
        _ if !wanted.kind.is_raft || members.all.len() < 3 => Step::Remove(highest),
        _ if moves_early && !has_moved(lowest) => Step::Replace(lowest, Reason::MovesClients),
        _ if !has_moved(highest) => Step::Replace(highest, Reason::MovesClients),
        _ => Step::Remove(highest),
    })
}
