//! Self-repair: how an acceptor whose data is lost, stale or corrupt returns under its own name.
//!
//! Such an acceptor already serves nobody: an empty store belongs to no cluster, an old copy is not
//! confirmed, and a damaged one is replaced by a [`substitute`]. Its repair is a series of
//! ordinary steps, so it is as safe as they are, whoever makes them and however many try:
//!
//! 1. **Remove** it from both lists, and keep the sizes of the quorums. A quorum of the others
//!    decides that, and their fences then reject everything from its previous membership.
//! 2. If it holds anything, **rescan** and only then **wipe** it. So the others hold each value on
//!    an accept quorum before a copy is given up. A stale store is also
//!    [saved](crate::repair::safety_copy).
//! 3. **Admit** its new store to the accept list, by its nonce. Its promises do not count yet.
//! 4. **Rescan** with [`rewrite`], which gives it each value, and return it to the prepare list.
//!
//! From the first step to the last, the configuration names the acceptor under repair (the
//! [`RepairTarget`]). So any proposer can finish the repair, and no second one begins. Any other
//! change of the acceptor lists ends the repair.
//!
//! An acceptor that is only absent takes the same steps if the others must [retire](retirement) it.
//!
//! If half or more of the acceptors are stale copies, no quorum is left to repair them.
//! `Repairer::next` then restarts the cluster from the copies (`resumption.rs`), or halts. A store
//! with a torn tail is not replaced, and returns as `torn_tail.rs` describes.
//!
//! A *step* changes the configuration, and raises the acceptors' *fences*, so that they reject
//! calls under earlier configurations. A *rescan* rewrites every key. A store is *confirmed* once
//! a proposer has found no record of a later version of it, and *intact* if it also belongs to this
//! cluster. In the code, `now` is the active configuration, and `copies` holds the statuses of its
//! acceptors that belong to this cluster. `is_planted!` marks deliberate bugs that only tests turn
//! on.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{ClusterId, Nonce, is_planted};
use resumption::newest_fence;
use retirement::Retirement;
pub use statuses::{SUSPECT, Statuses};
use statuses::{is_absent, is_intact, is_trusted};

use super::acceptor::torn_tail;
use super::acceptor::torn_tail::{WITHOUT_SELF_REPAIR, explain_wait};
use crate::acceptor::membership::Membership;
pub use crate::configuration::repair_target::RepairTarget;
use crate::configuration::{AcceptorId, Configuration, ConfigurationStep};
use crate::fence::Fence;
use crate::message::{AcceptorStatus, Call, Reply, Request};
use crate::proposer::event::Instant;
pub use crate::register::change_function::rewrite;

/// The next action of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    Nothing,
    /// The repair must wait, for this reason.
    Wait(String),
    /// Perform this step. If it has `is_rescanned` set, rescan all keys first.
    Step(ConfigurationStep),
    /// Remove all registers from this acceptor's store.
    Wipe(RepairTarget),
    /// Send this fence to these acceptors, to restart the cluster from old copies of its stores.
    Resume(Fence, Vec<AcceptorId>),
    /// An operator must decide, for this reason. The proposer runs no round meanwhile, because old
    /// copies that have passed as current would overwrite newer data.
    Halt(String),
}

/// Decides the next repair action by comparing successive polls of the acceptors' statuses.
pub struct Repairer {
    previous: Statuses,
    retirement: Retirement,
    /// While halted: the acceptor that kept running, and its status when the halt began.
    witness: Option<(AcceptorId, AcceptorStatus)>,
}

impl Repairer {
    /// An absent acceptor may be retired once it has blocked garbage collection for
    /// `absence_timeout`, which must exceed the pauses of a collector that works.
    pub fn new(absence_timeout: Duration) -> Repairer {
        let retirement = Retirement::new(absence_timeout);
        Repairer { previous: Statuses::new(), retirement, witness: None }
    }

    /// Returns the next action. `statuses` come from the configuration's acceptors and the acceptor
    /// under repair, and must have been requested after the previous call.
    pub fn next(
        &mut self,
        time: Instant,
        ours: ClusterId,
        now: &Configuration,
        statuses: Statuses,
    ) -> Next {
        let for_absent = self.retirement.next_step(time, ours, now, &statuses).map(Next::Step);
        let before = std::mem::replace(&mut self.previous, statuses);
        let mut copies = self.previous.clone();
        copies.retain(|id, it| it.cluster == Some(ours) && now.has(id));
        // A store counts as stale only if its peers knew a later version of it in the previous poll
        // too. Within one poll, the store may advance between its own reply and a peer's.
        let earlier = refuted_by(before.values().filter(|it| it.cluster == Some(ours)), &copies);
        let mut stale = refuted_by(copies.values(), &copies);
        stale.retain(|id| earlier.contains(id));
        let for_torn = torn_tail::next_step(now, &copies).map(Next::Step);
        self.halt(now, &copies, &stale)
            .or_else(|| resume(now, copies, &stale))
            .or(for_torn)
            .or(for_absent)
            .unwrap_or_else(|| self.repair_one(ours, now, &before))
    }

    /// Halts if one acceptor has kept running while half or more have started on old copies.
    ///
    /// That acceptor, the *witness*, is confirmed although its own records show half or more to be
    /// stale. It cannot have been confirmed with such records, so it served before they started.
    ///
    /// The halt ends if the witness responds unconfirmed, as after a restart. It also ends once a
    /// quorum responds that is not stale by the witness's records, and no stale store still serves.
    fn halt(
        &mut self,
        now: &Configuration,
        copies: &Statuses,
        stale: &[AcceptorId],
    ) -> Option<Next> {
        // Stay halted while the operator stops the copies one by one, or an acceptor misses a poll.
        let remembered = self.witness.take().filter(|(id, status)| {
            let old = refuted_by([status], copies);
            copies.get(id).is_none_or(|it| it.is_confirmed)
                && (!now.is_quorum(copies.keys().filter(|id| !old.contains(id)))
                    || old.iter().any(|id| copies[id].is_confirmed))
        });
        // Use the newest configuration: the proposer's own may be outdated, or from an old copy.
        let newer = newest_fence(copies).configuration.filter(|it| it.epoch > now.epoch);
        let now = newer.as_ref().unwrap_or(now);
        let found = copies.iter().find(|(_, status)| {
            is_half(now, stale)
                && status.is_confirmed
                && is_half(now, &refuted_by([*status], copies))
                && !is_planted!(ResumesBesideRunningAcceptor)
        });
        self.witness = remembered.or(found.map(|(id, status)| (id.clone(), status.clone())));
        let (running, status) = self.witness.as_ref()?;
        Some(Next::Halt(operator_decides(&refuted_by([status], copies), running)))
    }

    /// Continues the repair that the configuration names, or begins one for the first acceptor that
    /// is empty or stale. It waits unless the other acceptors are an intact quorum.
    fn repair_one(&self, ours: ClusterId, now: &Configuration, before: &Statuses) -> Next {
        let statuses = &self.previous;
        let is_intact = |it: &AcceptorStatus| is_intact(ours, it);
        // An acceptor needs a repair if it has no cluster, or if it is unconfirmed and an intact
        // peer has recorded a version that its store does not continue (see `refuted_by`). Require
        // the same status twice, to skip an acceptor that is starting or being admitted.
        let is_damaged = |id: &&AcceptorId| {
            let Some((was, is)) = before.get(*id).zip(statuses.get(*id)) else { return false };
            let mut known = before.values().filter(|it| is_intact(it)).map(|it| it.known.get(*id));
            let is_stale = is.cluster == Some(ours)
                && !is.is_confirmed
                && known.any(|known| known.is_some_and(|it| !is.claim.continues(*it)));
            (was.nonce, was.cluster, &was.claim) == (is.nonce, is.cluster, &is.claim)
                && (is.cluster.is_none() || is_stale)
        };
        let damaged = Vec::from_iter(now.acceptors().filter(is_damaged));
        let named =
            now.repairing().filter(|_| damaged.is_empty() || !is_planted!(RepairsTwoAtOnce));
        let Some(target) = named.or_else(|| Some(RepairTarget::new(now, damaged.first()?))) else {
            return Next::Nothing;
        };
        let id = &target.id;
        let others = statuses.iter().filter(|(other, it)| *other != id && is_intact(it));
        if !now.is_quorum(others.map(|(other, _)| other)) {
            if is_planted!(DiscardsLastCopy) {
                return Next::Wipe(target);
            }
            return Next::Wait(format!("acceptor {id} waits for a quorum of intact acceptors"));
        }
        let is_member = now.has(id);
        let needs_rescan = !is_member && !now.held.is_empty();
        // The first arm and the last three are steps 1 to 4 in the module's list.
        Next::Step(match statuses.get(id) {
            _ if damaged.contains(&id) => target.removal(now),
            // Garbage collection waits for this rescan, so the rescan must not wait for the target.
            _ if needs_rescan && is_absent(ours, id, statuses) => target.rescan(now),
            Some(AcceptorStatus { cluster: Some(held), .. }) if *held != ours => {
                return Next::Wait(format!("acceptor {id} holds the data of cluster {held}"));
            }
            None => {
                return Next::Wait(format!(
                    "acceptor {id} does not respond; start it, and it will be refilled, or remove \
                     it with `gryadkactl acceptors shrink {id}`"
                ));
            }
            Some(status) if is_member && !is_intact(status) => {
                return Next::Wait(format!("acceptor {id} is not confirmed yet"));
            }
            Some(status) if !is_member && must_be_wiped(status) => {
                if !needs_rescan || is_planted!(WipesBeforeRescan) {
                    return Next::Wipe(target);
                }
                target.rescan(now)
            }
            Some(_) if !is_member && target.accept.is_some() => target.admission(now),
            Some(_) => target.completion(now),
        })
    }
}

/// Whether a store that has left the lists holds anything that could revive a deleted key.
fn must_be_wiped(status: &AcceptorStatus) -> bool {
    status.registers + status.dead > 0 && !is_planted!(ReadmitsWithRegisters)
}

fn is_half(now: &Configuration, acceptors: &[AcceptorId]) -> bool {
    2 * now.acceptors().filter(|id| acceptors.contains(id)).count() >= now.acceptors().count()
}

/// The next action if half or more of the acceptors are stale, if torn stores leave no quorum that
/// could rescan without them, or if a *resumption*, the restart that both cases need, is in
/// progress.
fn resume(now: &Configuration, copies: Statuses, stale: &[AcceptorId]) -> Option<Next> {
    let (fence, in_flight) = (newest_fence(&copies), now.resumption());
    let torn = Vec::from_iter(copies.iter().filter(|it| it.1.is_torn()).map(|it| it.0.clone()));
    let trusted = copies.keys().filter(|id| !stale.contains(id) && !torn.contains(id));
    let needs_torn = !torn.is_empty() && !now.is_quorum(trusted);
    if !is_half(now, stale) && !needs_torn && in_flight.is_none() {
        return None;
    }
    let is_from_copies =
        !stale.is_empty() || in_flight.as_ref().is_some_and(|it| it.is_from_copies());
    let missing = Vec::from_iter(now.acceptors().filter(|id| !copies.contains_key(*id)));
    let wait = |why: &str| {
        Next::Wait(if needs_torn && !is_half(now, stale) && in_flight.is_none() {
            explain_wait(&torn, why)
        } else if !is_from_copies {
            format!(
                "some stores may lack their last writes after a power cut or a kill, and rewriting \
                 the keys needs all acceptors: {why}. {WITHOUT_SELF_REPAIR}"
            )
        } else {
            format!(
                "the acceptors have come back from copies, but cannot resume: {why}. If that \
                 cannot be mended, use `gryadkactl recover`"
            )
        })
    };
    Some(match in_flight {
        // The proposer's configuration is outdated, so decide nothing until it has the newest.
        _ if fence.epoch > now.epoch => Next::Nothing,
        _ if !missing.is_empty() => {
            wait(&format!("acceptors {missing:?} do not respond, or have lost their data"))
        }
        // Some store has not received the resumption's fence yet.
        Some(it) if copies.values().any(|copy| copy.claim.epoch < it.epoch) => {
            Next::Resume(fence, copies.into_keys().collect())
        }
        // All stores have the fence and none needs another resumption. End it once all serve.
        Some(it) if stale.is_empty() && torn.is_empty() => {
            match copies.values().all(|copy| copy.is_confirmed) {
                true => Next::Step(it.last_step(now)),
                false => Next::Nothing,
            }
        }
        // The next poll shows whether more stores are stale, which may need a safety copy or a
        // halt.
        _ if refuted_by(copies.values(), &copies) != stale => Next::Nothing,
        _ => resumption::begin(&copies, is_from_copies)
            .map_or_else(wait, |fence| Next::Resume(fence, first_to_resume(&copies))),
    })
}

/// The next action of a node that has started without self-repair, which is the operator's step
/// after a power cut. It ends a resumption after torn tails that it finds at its start, with the
/// rescan if all acceptors respond. `None` means that it never has to act again.
pub fn finish_without_self_repair(
    ours: ClusterId,
    now: &Configuration,
    mut statuses: Statuses,
) -> Option<Next> {
    statuses.retain(|id, it| it.cluster == Some(ours) && now.has(id));
    let members = Vec::from_iter(statuses.keys().cloned());
    if !now.accept.is_met_by(&members) || newest_fence(&statuses).epoch > now.epoch {
        return Some(Next::Nothing);
    }
    let waiver = now.waiver()?;
    let is_complete = now.acceptors().all(|id| members.contains(id));
    Some(Next::Step(if is_complete { now.resumption()?.last_step(now) } else { waiver }))
}

/// The acceptors in `statuses` that are stale, going by the records of one of `witnesses`. A store
/// `continues` a recorded version if it has everything that the acceptor had at that version.
fn refuted_by<'a>(
    witnesses: impl IntoIterator<Item = &'a AcceptorStatus> + Clone,
    statuses: &Statuses,
) -> Vec<AcceptorId> {
    let is_refuted = |(id, status): &(&AcceptorId, &AcceptorStatus)| {
        let mut known = witnesses.clone().into_iter().filter_map(|it| it.known.get(*id));
        known.any(|known| !status.claim.continues(*known))
    };
    statuses.iter().filter(is_refuted).map(|(id, _)| id.clone()).collect()
}

/// The acceptors that first get the fence of a new resumption: the unconfirmed ones, if any. The
/// others keep serving until one of those has saved its safety copy, and get it after a later poll.
fn first_to_resume(copies: &Statuses) -> Vec<AcceptorId> {
    let all_serve = copies.values().all(|it| it.is_confirmed);
    let first = copies.iter().filter(|(_, it)| all_serve || !it.is_confirmed);
    first.map(|(id, _)| id.clone()).collect()
}

fn operator_decides(stale: &[AcceptorId], running: &AcceptorId) -> String {
    let stale =
        if stale.is_empty() { "some acceptors".into() } else { format!("acceptors {stale:?}") };
    format!(
        "{stale} have started on old copies of their data, while acceptor {running} has kept running \
         with newer data. Stop them all, and start them on their current data. If that is lost, stop \
         all nodes and run `gryadkactl recover` on the node of {running}. To continue with the copies \
         instead, which can bring deleted keys back, stop all nodes and acceptors and start them \
         again (docs/gryadka/disasters.md)"
    )
}

/// Whether an acceptor that still serves may [`leave`] for its repair: the others are an intact
/// quorum without it, and none is being repaired.
pub fn can_spare(
    ours: ClusterId,
    now: &Configuration,
    id: &AcceptorId,
    statuses: &Statuses,
) -> bool {
    let others = statuses.iter().filter(|(other, it)| *other != id && is_trusted(ours, it));
    now.repairing().is_none() && now.is_quorum(others.map(|(other, _)| other))
}

/// The first step of a repair, for an acceptor that still serves. Each configuration has only one
/// successor, so two acceptors cannot leave at the same time.
pub fn leave(now: &Configuration, id: &AcceptorId) -> ConfigurationStep {
    RepairTarget::new(now, id).removal(now)
}

/// If this acceptor is a serving member and no repair is in progress, returns its cluster and the
/// names of all acceptors.
pub fn whole_in(own: &Membership) -> Option<(ClusterId, BTreeMap<u64, String>)> {
    let (now, id) = (own.fence.configuration.as_ref()?, own.id.as_ref()?);
    let is_whole = own.generations.serves() && now.repairing().is_none() && now.has(id);
    Some((
        own.cluster.filter(|_| is_whole)?,
        (0..).zip(now.acceptors().map(ToString::to_string)).collect(),
    ))
}

/// Replies on behalf of a store that cannot be opened. Returns `None` for a valid request to wipe
/// it, which means that the caller must move the store aside.
///
/// The status reports one register, so that the store is not bootstrapped or admitted before a
/// wipe. `held` is the cluster of that store, if that is known.
pub fn substitute(held: Option<ClusterId>, nonce: Nonce, call: &Call) -> Option<Reply> {
    match (&call.request, held) {
        (Request::Status, _) => {
            let cluster = held.filter(|held| call.cluster.is_some_and(|it| it != *held));
            Some(Reply::Status(AcceptorStatus {
                cluster,
                nonce,
                registers: 1,
                ..AcceptorStatus::default()
            }))
        }
        (_, Some(held)) if call.cluster != Some(held) => Some(Reply::OtherCluster { held }),
        (request, _) if request.is_wipe() && call.cluster.is_some() => None,
        _ => Some(Reply::NotAMember),
    }
}

pub mod readiness;
pub(crate) mod resumption;
pub mod retirement;
pub mod safety_copy;
mod statuses;
#[cfg(test)]
mod tests;
