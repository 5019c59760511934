//! Carries out the [repair](caspaxos::repair) of acceptors.
//!
//! Every proposer with self-repair polls the acceptors. The proposer that made the latest step
//! continues, and the others take over if the repair makes no progress for a while.
//!
//! `Repairer` decides what to do, and this file does the I/O. A repair removes the *target*
//! acceptor from the configuration, wipes it, readmits it and refills it. These terms recur:
//!
//! - A *step* changes the configuration, and raises its number, the *epoch*. `now` is the current
//!   configuration.
//! - A *rescan* reads or rewrites every key, so that a quorum of the current acceptors holds it.
//! - A *fence* holds the lowest epoch and *age* (garbage collection number) that an acceptor
//!   serves, and that epoch's configuration.
//! - A store is *torn* if it has discarded an incomplete last write. It is *stale* if it is an old
//!   copy: other acceptors have recorded a later version of it.
//! - An acceptor is *retired* (`is_retired`) if it became the target only because its absence
//!   blocks garbage collection. Its repair continues when it returns.
//! - A *resumption* restarts the cluster from the newest values on all acceptors, when too many
//!   stores are torn or stale to repair them one by one.
//! - A *safety copy* is a backup that is saved before a repair changes a store.

use std::time::{Duration, Instant};

use caspaxos::repair::{
    Next, Repairer, Statuses, can_spare, finish_without_self_repair, leave, safety_copy,
};
use caspaxos::{
    AcceptorId, Call, Configuration, ConfigurationStep, Epoch, Fence, MembershipRequest, Request,
};
use futures::future::join_all;
use health::status::Repair;
use identity::ClusterId;
use service::RepeatedWarning;
use tokio::time::{sleep, timeout};

use super::AcceptorAdmin;
use crate::actors::proposer::halt::Halt;

const POLL: Duration = Duration::from_millis(500);
/// How long a corrupt acceptor waits for another acceptor's status.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// The takeover timeout: how long another proposer may take per step, and per key of a rescan.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(2);
const TIME_PER_KEY: Duration = Duration::from_millis(1);
/// The longest takeover timeout while a rescan copies keys to the acceptor under repair. It is
/// short because the acceptor's growing key count shows the progress.
const MAX_FILLING_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest takeover timeout for any other rescan.
const MAX_RESCAN_TIMEOUT: Duration = Duration::from_secs(30);
const RESUMING: &str = "the acceptors have come back from copies of their data; going on from the \
    newest value of each key. Writes that are in no copy are lost. This needs all acceptors, each \
    with release 0.6.0 or later, and with free space for a safety copy to which you can go back \
    (docs/gryadka/disasters.md)";
const RESUMING_TORN: &str = "some stores may lack their last writes after a power cut or a kill; \
    taking the newest value of each key from all acceptors, which must stay up until that has finished";

impl AcceptorAdmin {
    /// Repairs acceptors for as long as the node runs. `absence_timeout` is as in [`Repairer::new`].
    pub(crate) async fn repair(self, absence_timeout: Duration) {
        let (mut repairer, started) = (Repairer::new(absence_timeout), Instant::now());
        let mut warning = RepeatedWarning::default();
        // `own` is the epoch that this proposer's latest step produced. `seen` holds the epoch and
        // the time of the last sign of progress: a new epoch, or fewer missing keys.
        let (mut own, mut seen) = (Epoch(0), (Epoch(0), Instant::now()));
        let (mut has_progressed, mut fewest_missing) = (false, u64::MAX);
        loop {
            if !std::mem::take(&mut has_progressed) {
                sleep(POLL.mul_f64(0.5 + rand::random::<f64>())).await;
            }
            let Some(cluster) = self.view.cluster().get() else { continue };
            let now = self.configuration();
            let statuses = self.survey(&now).await;
            let keys = statuses.values().map(|it| it.registers).max().unwrap_or(0);
            let fetched = fetched_keys(&now, &statuses);
            let missing = keys - fetched.unwrap_or(0);
            if now.epoch != seen.0 || missing < fewest_missing {
                (seen, fewest_missing) = ((now.epoch, Instant::now()), missing);
            }
            let awaited = awaited_copy(cluster, &now, &statuses);
            let next = repairer.next(started.elapsed(), cluster, &now, statuses);
            let described = describe(&now, &next, fetched, keys)
                .map(|it| Repair { waits_for: it.waits_for.or(awaited), ..it });
            self.view.store_problems.set_repair(described);
            self.halt_if_due(&next);
            let rescanned =
                if matches!(&next, Next::Step(it) if it.is_rescanned) { keys } else { 0 };
            let is_filling =
                now.repairing().is_some_and(|target| now.accept.acceptors.contains(&target.id));
            let limit = if is_filling { MAX_FILLING_TIMEOUT } else { MAX_RESCAN_TIMEOUT };
            // Act if nothing has begun, if we made the latest step, or after the takeover timeout.
            // Steps are safe however many proposers try them, so turns only avoid repeated work.
            let has_begun =
                now.repairing().is_some() || now.resumption().is_some() || now.awaits_torn_rescan();
            let is_its_turn = !has_begun
                || own == now.epoch
                || seen.1.elapsed()
                    > limit.min(TAKEOVER_TIMEOUT + TIME_PER_KEY.mul_f64(rescanned as f64));
            // `Ok` skips the pause before the next poll. `Err` is a failure or a reason to wait.
            let done = match next {
                Next::Wait(why) | Next::Halt(why) => Err(why),
                Next::Step(step) if is_its_turn => {
                    self.make_repair_step(&now, step, keys).await.map(|epoch| own = epoch)
                }
                Next::Wipe(target) if is_its_turn => {
                    let id = target.id;
                    let wiped = self.wipe(id.clone(), target.address).await;
                    wiped.map_err(|it| it.to_string()).inspect(|()| {
                        log::warn!(
                            "acceptor {id}: the others hold all keys, so it has been emptied"
                        );
                    })
                }
                // No quorum can decide a resumption, so the fence installs its configuration
                // directly. That configuration reads from all acceptors, and lets their stores
                // serve again. Repeating a fence changes nothing, so this needs no turn. Skip it if
                // the configuration has changed, because the fence is then outdated.
                Next::Resume(fence, acceptors) if self.configuration().epoch == now.epoch => {
                    own = fence.epoch;
                    // This only chooses the warning. The fence lacks a resumption only if all
                    // acceptors report fences older than `now`. The warning then admits lost
                    // writes.
                    let resumption = fence.configuration.as_ref().and_then(|it| it.resumption());
                    let is_from_copies = resumption.is_none_or(|it| it.is_from_copies());
                    self.resume(&acceptors, fence).await;
                    Err(if is_from_copies { RESUMING } else { RESUMING_TORN }.into())
                }
                _ => continue,
            };
            has_progressed = done.is_ok();
            if let Err(why) = done {
                warning.say(&format_args!("self-repair: {why}"));
            }
        }
    }

    /// Runs instead of `repair` on a node without self-repair. A resumption after torn writes needs
    /// all acceptors. If the node starts during one, this ends it: after a rescan if all respond,
    /// and otherwise without one. Turning self-repair off is how an operator accepts that risk.
    pub(crate) async fn finish_resumption(self) {
        let mut warning = RepeatedWarning::default();
        loop {
            sleep(POLL.mul_f64(rand::random())).await;
            let Some(cluster) = self.view.cluster().get() else { continue };
            let now = self.configuration();
            match finish_without_self_repair(cluster, &now, self.survey(&now).await) {
                None => return,
                Some(Next::Step(step)) => {
                    warning
                        .say(&"self-repair is off, so this node ends the wait for all acceptors");
                    if let Err(why) = self.make_repair_step(&now, step, 0).await {
                        log::debug!("the wait for all acceptors has not ended yet: {why}");
                    }
                }
                Some(_) => {}
            }
        }
    }

    /// Stops the proposer's rounds while the repair needs an operator, and resumes them otherwise.
    fn halt_if_due(&self, next: &Next) {
        let reason = if let Next::Halt(why) = next { Some(why) } else { None };
        self.shards.iter().for_each(|shard| shard.do_send(Halt(reason.cloned())));
    }

    /// Sends a new minimum epoch (`fence`) to acceptors that resume. Any that
    /// miss it get it again after the next poll.
    async fn resume(&self, acceptors: &[AcceptorId], fence: Fence) {
        let raise = Request::Membership(MembershipRequest::RaiseFence { fence });
        let ask =
            |id: &AcceptorId| self.ask_once(id.clone(), None, raise.clone(), Self::CALL_TIMEOUT);
        join_all(acceptors.iter().map(ask)).await;
    }

    /// Returns whether the corrupt acceptor `id` may start its repair now. If it is still a member
    /// and the others can do without it, this first removes it from the configuration.
    pub(crate) async fn take_turn(&self, id: &AcceptorId) -> bool {
        let now = self.configuration();
        now.acceptors().all(|member| member != id)
            || now.repairing().is_some_and(|target| target.id == *id)
            || (self.can_spare(&now, id).await
                && self.make_repair_step(&now, leave(&now, id), 0).await.is_ok())
    }

    async fn can_spare(&self, now: &Configuration, id: &AcceptorId) -> bool {
        let Some(ours) = self.view.cluster().get() else { return false };
        let asked = now.acceptors().filter(|other| *other != id).map(async |other| {
            let status = timeout(STATUS_TIMEOUT, self.status(other.clone(), None)).await;
            Some((other.clone(), status.ok()??))
        });
        let others = Statuses::from_iter(join_all(asked).await.into_iter().flatten());
        can_spare(ours, now, id, &others)
    }

    /// What this node knows of a repair, for `/debug`.
    pub(crate) fn describe_repair(&self) -> Option<Repair> {
        let surveyed = self.view.store_problems.repair();
        // Check the configuration too: the repair may have begun or ended since the last poll.
        let now = self.configuration();
        match now.repairing() {
            // Keep only the report of a repair that is waiting, and has no target yet.
            None => surveyed.filter(|it| it.acceptor == Some(None)),
            Some(_) => surveyed.or_else(|| describe(&now, &Next::Nothing, None, 0)),
        }
    }

    /// Fetches the statuses of the members, and of the acceptor under repair even if it has left.
    pub(super) async fn survey(&self, now: &Configuration) -> Statuses {
        let outside = now.repairing().filter(|it| now.acceptors().all(|id| *id != it.id));
        let outside = async {
            let target = outside?;
            Some((target.id.clone(), self.status(target.id, target.address).await))
        };
        let (members, outside) = futures::join!(self.statuses(), outside);
        members.into_iter().chain(outside).filter_map(|(id, it)| Some((id, it?))).collect()
    }

    async fn make_repair_step(
        &self,
        now: &Configuration,
        step: ConfigurationStep,
        keys: u64,
    ) -> Result<Epoch, String> {
        let ends_torn_rescan = step.is_rescanned && now.awaits_torn_rescan();
        if step.is_rescanned {
            // Before the wipe, the target is in neither the prepare nor the accept list, and reads
            // are enough to leave each value on a quorum of the others. Once it is readmitted, it
            // also needs the values that a quorum already holds, and only a rewrite sends those.
            // Without a target, the rescan is for torn stores or a resumption, and rewrites too.
            let rewrites = now.repairing().is_none_or(|it| now.acceptors().any(|id| *id == it.id));
            let rewriting = AcceptorAdmin { rewrites, ..self.clone() };
            let show_progress = async {
                loop {
                    sleep(POLL).await;
                    let fetched = fetched_keys(now, &self.survey(now).await);
                    let described = describe(now, &Next::Nothing, fetched, keys);
                    self.view.store_problems.set_repair(described);
                }
            };
            tokio::select! {
                done = rewriting.rescan_all(now.epoch) => done.map_err(|it| it.to_string())?,
                () = show_progress => {}
            }
        }
        let epoch = self.reconfigure(step).await.map_err(|it| it.to_string())?;
        match (now.repairing(), self.configuration().repairing()) {
            (None, Some(target)) if target.is_retired => log::warn!(
                "acceptor {} does not respond, and deleted keys need to be collected; the others \
                 go on without it, and refill it when it returns",
                target.id
            ),
            (None, Some(target)) => log::warn!("acceptor {} is being repaired", target.id),
            (Some(target), None) => log::info!("acceptor {} is repaired", target.id),
            _ if ends_torn_rescan => {
                log::info!("all keys are rescanned, so torn stores serve again")
            }
            _ => {}
        }
        Ok(epoch)
    }
}

/// Returns a message if the acceptor under repair must save a safety copy before it can continue.
fn awaited_copy(cluster: ClusterId, now: &Configuration, statuses: &Statuses) -> Option<String> {
    let id = now.repairing()?.id;
    let status = statuses.get(&id)?;
    // The acceptor saves its copy before it adopts a configuration. So build the call that would
    // announce `now`, without sending it, and ask the acceptor's own rule whether it needs a copy.
    let fence = Fence { epoch: now.epoch, configuration: Some(now.clone()), ..Fence::default() };
    let request = Request::Membership(MembershipRequest::RaiseFence { fence });
    let call = Call { cluster: Some(cluster), epoch: now.epoch, age: status.fence.age, request };
    safety_copy::cause(&id, status, &call)?;
    Some(format!(
        "the repair of acceptor {id} waits until its safety copy is saved; if this persists, make \
         room in its node's data directory, and see that node's log (docs/gryadka/disasters.md)"
    ))
}

fn describe(now: &Configuration, next: &Next, fetched: Option<u64>, keys: u64) -> Option<Repair> {
    let waits_for = if let Next::Wait(why) | Next::Halt(why) = next { Some(why) } else { None };
    let target = now.repairing();
    let away = target.as_ref().filter(|it| it.is_retired && fetched.is_none());
    let waits_for = waits_for.cloned().or_else(|| {
        Some(format!(
            "acceptor {} is away, and the others are copying each other's keys to go on without \
             it; if this persists, raise their limits",
            away?.id
        ))
    });
    (target.is_some() || waits_for.is_some()).then(|| Repair {
        is_in_progress: true,
        acceptor: Some(target.as_ref().map(|it| it.id.to_string())),
        waits_for,
        fetched_keys: fetched.unwrap_or(0),
        total_keys: if target.is_some() { keys } else { 0 },
        ..Repair::default()
    })
}

fn fetched_keys(now: &Configuration, statuses: &Statuses) -> Option<u64> {
    Some(statuses.get(&now.repairing()?.id)?.registers)
}
