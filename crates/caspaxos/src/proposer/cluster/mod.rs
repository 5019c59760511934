//! The proposer's cluster-wide work: it learns from replies, adopts newer fences, and routes
//! replies and timers to its background tasks. A *fence* holds the lowest epoch (configuration
//! version) and age (garbage collection number) that an acceptor serves.

mod admission;
pub(crate) mod bootstrap;
pub(crate) mod confirmation;
mod discovery;
pub(crate) mod reconfiguration;

use bootstrap::ClusterDiscovery;
use confirmation::Confirmation;
use identity::is_planted;
use kv::{Cache, Key, Outcome};
use reconfiguration::{Progress, Reconfiguration};

use super::Proposer;
use super::context::Context;
use super::round::queue::{Pending, Requester};
use super::round::state::Phase;
use crate::configuration::{AcceptorId, ConfigurationStep};
use crate::fence::Fence;
use crate::message::{MembershipRequest, Reply, Request};
use crate::proposer::error::{Failure, ReconfigurationError};
use crate::proposer::event::{CommandId, Effect, Instant, Token};
use crate::store_version::StoreClaim;

/// The owner of a reply or a timer that does not belong to a round. `Identification` discovers the
/// cluster, `Sweeping` is garbage collection, and `Observer` expires keys and serves watches.
pub enum Task {
    Identification,
    /// The check that this acceptor's store is not a stale copy.
    Confirmation(AcceptorId),
    Reconfiguration,
    Sweeping,
    Observer,
}

impl Proposer {
    pub(super) fn task_of(&self, token: &Token) -> Option<Task> {
        let mut confirmations = self.confirmations.iter();
        if self.identification.as_ref().is_some_and(|search| search.is_meant(token)) {
            Some(Task::Identification)
        } else if let Some((id, _)) = confirmations.find(|(_, each)| each.is_meant(token)) {
            Some(Task::Confirmation(id.clone()))
        } else if self.reconfiguration.as_ref().is_some_and(|step| step.is_meant(token)) {
            Some(Task::Reconfiguration)
        } else if self.observer.as_ref().is_some_and(|observer| observer.is_meant(token)) {
            Some(Task::Observer)
        } else {
            self.sweeping.is_meant(token).then_some(Task::Sweeping)
        }
    }

    /// Handles an acceptor's reply, which is `None` if no reply will come.
    pub(super) fn on_replied(&mut self, token: &Token, from: AcceptorId, reply: Option<Reply>) {
        self.context.note_answer(&from, reply.is_some());
        let has_followed = reply.as_ref().is_some_and(|reply| self.learn(&from, reply));
        match self.task_of(token) {
            Some(task) => self.on_task_reply(task, token, from, reply),
            // Drop the reply, because adopting its fence has restarted the round.
            None if has_followed => {}
            None => self.in_round(token, |round| round.on_reply(from, reply)),
        }
    }

    /// Acts on what a reply reveals about the acceptor or the cluster. Returns true if the proposer
    /// adopted a newer fence.
    pub(super) fn learn(&mut self, from: &AcceptorId, reply: &Reply) -> bool {
        let is_member = matches!(reply, Reply::Fenced(_)) && self.context.configuration.has(from);
        let full = &mut self.context.full;
        match reply {
            Reply::Full if !full.contains(from) => full.push(from.clone()),
            Reply::Conflict { seen } => self.context.pass(seen.counter),
            Reply::Fenced(fence) if is_member => return self.follow(fence),
            // Ask a non-member for its status instead: its fence may be from an earlier cluster.
            Reply::Fenced(_) => self.context.tell(from, Request::Status),
            Reply::Behind => self.send_fence(from),
            Reply::Unconfirmed(claim) => self.make_sure_of(from, claim.clone(), false),
            Reply::Marked(store_version) => {
                // Only `Marked` proves that an acceptor has space: full ones accept deletes too.
                full.retain(|id| id != from);
                self.make_sure_of(from, (*store_version).into(), true);
            }
            Reply::Status(status) => {
                let cluster = self.context.cluster;
                let is_ours = cluster.is_some() && status.cluster == cluster;
                if is_ours && self.follow(&status.fence) {
                    return true;
                } else if is_ours && !status.is_confirmed {
                    // A torn store may have missed the step after which it can be confirmed.
                    if status.is_torn() && status.fence.epoch < self.context.configuration.epoch {
                        self.send_fence(from);
                    }
                    self.make_sure_of(from, status.claim.clone(), false);
                }
            }
            _ => {}
        }
        false
    }

    fn send_fence(&mut self, to: &AcceptorId) {
        let fence = self.context.fence();
        self.context.tell(to, Request::Membership(MembershipRequest::RaiseFence { fence }));
    }

    /// Adopts a fence's configuration and age if they are newer, and returns false if neither is.
    /// Cached promises may no longer hold, so they are dropped. Rounds in flight restart, and use
    /// the lineage to find out whether their earlier accepts took effect.
    pub(super) fn follow(&mut self, fence: &Fence) -> bool {
        self.learn_founding_level(fence);
        let context = &mut self.context;
        let is_newer = |epoch| epoch > context.configuration.epoch;
        let configuration = fence.configuration.as_ref().filter(|known| is_newer(known.epoch));
        // Whether this proposer's age is below the fence's, so it has missed a garbage collection.
        let is_older = fence.age > context.age;
        if configuration.is_none() && !is_older {
            return false;
        }
        // Have the next `MarkDue` advance the stores' generations, because the fence may have
        // rejected the last `Mark`. Also, a copy from before a delete must be detectable as stale
        // before the tombstone is removed, even if the proposer of that delete has crashed.
        context.has_written |=
            configuration.is_some() || fence.collected.watermark_since().is_some();
        if is_older {
            // A removed register has no lineage (its record of recent changes), so writes tried on
            // it fail as unknown. Any register may be gone, unless all the missed ages are
            // *watermarks*: collections that only raise a bound on ballots, and allow removals
            // several ages later. The fence's age is a watermark if `since` is set, and so are all
            // ages after `since`. That covers the missed ages unless `since` is one of them.
            let since = fence.collected.watermark_since();
            let is_next = fence.age.0 == context.age.0 + 1;
            if since.is_none_or(|since| !is_next && since > context.age) {
                let mut works = Vec::from_iter(self.works.iter_mut());
                works.retain(|(key, _)| !key.is_reserved());
                works.sort_unstable_by_key(|(key, _)| *key);
                works.into_iter().for_each(|(_, work)| work.waiting.give_up_tried(context));
            }
            if since.is_some() {
                // Count the new watermarks (`proposer/garbage_collection/mod.rs`), but not the jump
                // in age between epochs. Each epoch's ages start at a multiple of 2^32.
                let count = (fence.age.0 - context.age.0).min(fence.age.0 % (1 << 32));
                let works = self.works.iter_mut().filter(|(key, _)| !key.is_reserved());
                works.for_each(|(_, work)| work.waiting.note_watermarks(count));
            }
            context.watermarks_since = since.unwrap_or(fence.age);
            context.age = fence.age;
            context.floor = context.floor.max(fence.floor);
            context.pass(context.floor.counter);
        }
        if is_older || !is_planted!(CachedPromiseSurvivesConfiguration) {
            // Replace the cache, since clearing it would keep the memory of its table.
            context.cached = Cache::new(context.settings.cached_bytes);
        }
        if let Some(configuration) = configuration {
            assert_eq!(configuration.validate(), Ok(()), "rule 11: quorums meet");
            context.configuration = configuration.clone();
            context.restore_mark = configuration.restore_mark();
            context.index_floor = configuration.index_floor();
            context.resumption = configuration.resumption();
            context.effects.push(Effect::Configured(configuration.clone()));
            // Confirmations start over, since an acceptor's name may now belong to another store.
            self.confirmations.clear();
            self.sweeping.follow_configuration(context);
        }
        self.restart_rounds(|phase| !matches!(phase, Phase::BackingOff));
        true
    }

    /// Learns the feature level that the acceptors have stored. The initial configuration comes
    /// from a deployment file, which names no level.
    fn learn_founding_level(&mut self, fence: &Fence) {
        let own = &mut self.context.configuration;
        if let Some(sent) = &fence.configuration
            && sent.epoch == own.epoch
            && sent.feature_level() > own.feature_level()
        {
            own.inherit_numbers(&sent.addresses);
            self.context.index_floor = own.index_floor();
            self.context.effects.push(Effect::Configured(own.clone()));
        }
    }

    fn on_task_reply(&mut self, task: Task, token: &Token, from: AcceptorId, reply: Option<Reply>) {
        let context = &mut self.context;
        match task {
            Task::Identification => self.on_identity_reply(from, reply),
            Task::Sweeping => self.on_sweeping_reply(token, from, reply),
            Task::Observer => {
                let Some(observer) = &mut self.observer else { return };
                observer.on_reply(token.round, &from, reply, context);
            }
            Task::Confirmation(id) => {
                self.go_on_confirming(&id, |task, context| {
                    task.on_reply(token, from, reply, context)
                });
            }
            Task::Reconfiguration => {
                let Some(step) = &mut self.reconfiguration else { return };
                let progress = step.on_reply(from, reply, context);
                self.go_on_reconfiguring(progress);
            }
        }
    }

    pub(super) fn on_task_timer(&mut self, task: Task, token: &Token) {
        match task {
            Task::Identification => self.on_identity_timer(),
            Task::Sweeping => self.sweeping.on_timer(token.round, &mut self.context),
            Task::Observer => {
                self.observer.iter_mut().for_each(|it| it.on_timer(&mut self.context))
            }
            Task::Confirmation(id) => self.go_on_confirming(&id, Confirmation::on_timer),
            Task::Reconfiguration => {
                let Some(step) = &mut self.reconfiguration else { return };
                let progress = step.on_timer(&mut self.context);
                self.go_on_reconfiguring(progress);
            }
        }
    }

    pub(super) fn reconfigure(
        &mut self,
        id: CommandId,
        mut step: ConfigurationStep,
        deadline: Instant,
    ) {
        let context = &mut self.context;
        // If the step gives up waiting for all acceptors after a power cut, use the normal prepare
        // quorum to decide it.
        context.configuration.heed_waiver(&mut step);
        let wanted = match is_planted!(HidesValues) {
            true => context.configuration.unchecked_after(step),
            false => context.configuration.after(step),
        };
        let result = match (wanted, context.cluster) {
            (Err(error), _) => Err(error.into()),
            (Ok(_), _) if self.reconfiguration.is_some() => Err(ReconfigurationError::Busy),
            (Ok(_), None) => Err(ReconfigurationError::NotFounded),
            (Ok(wanted), Some(cluster)) => {
                Ok(Reconfiguration::new(id, deadline, cluster, wanted, context))
            }
        };
        match result {
            Err(error) => context.effects.push(Effect::Reconfigured { id, result: Err(error) }),
            Ok(step) => {
                let progress = self.reconfiguration.insert(step).ask(context);
                self.go_on_reconfiguring(progress);
            }
        }
    }

    /// Handles the result of the command that decides a reconfiguration.
    pub(super) fn on_decided(&mut self, result: Result<Outcome, Failure>) {
        if let Some(step) = &mut self.reconfiguration {
            let progress = step.on_decided(result, &mut self.context);
            self.go_on_reconfiguring(progress);
        }
    }

    fn go_on_reconfiguring(&mut self, progress: Progress) {
        let Some(step) = &mut self.reconfiguration else { return };
        match progress {
            Progress::Waits => {
                if let Some(result) = step.superseded_by(&self.context.configuration) {
                    step.answer(result, &mut self.context);
                    self.reconfiguration = None;
                }
            }
            Progress::Decides(command, deadline) => {
                let pending = Pending::new(Requester::Reconfiguration, command.into(), deadline);
                self.submit(Key::configuration(), pending);
            }
            Progress::InForce(fence) => {
                let step = self.reconfiguration.take();
                self.follow(&fence);
                let epoch = self.context.configuration.epoch;
                step.into_iter().for_each(|mut step| step.answer(Ok(epoch), &mut self.context));
            }
            Progress::Ended => self.reconfiguration = None,
        }
    }

    pub(super) fn identify(&mut self) {
        if self.identification.is_none() {
            let previous = self.context.cluster.or(self.previous_cluster);
            self.identification = Some(ClusterDiscovery::start(previous, &mut self.context));
        }
    }

    fn on_identity_reply(&mut self, from: AcceptorId, reply: Option<Reply>) {
        let Some(search) = &mut self.identification else { return };
        let admitted = match &reply {
            Some(Reply::FenceRaised { fence, .. }) => Some(fence.clone()),
            _ => None,
        };
        let found = search.on_reply(from, reply, &mut self.context);
        let found = found.filter(|_| self.context.cluster.is_none());
        let fence = found.map(|cluster| search.answers.fence_of(cluster));
        self.context.cluster = self.context.cluster.or(found);
        if self.context.cluster.is_some() && search.is_over() {
            self.identification = None;
        }
        if let (Some(cluster), Some(fence)) = (found, fence) {
            self.context.effects.push(Effect::Identified(cluster));
            for fence in admitted.iter().chain([&fence]) {
                self.follow(fence);
            }
            self.context.skip_ballots(&fence);
            self.restart_rounds(|_| true);
        }
    }

    fn on_identity_timer(&mut self) {
        let Some(search) = &mut self.identification else { return };
        if let (Err(why), None) = (search.answers.find(), self.context.cluster) {
            self.context.effects.push(Effect::Unidentified(why));
        }
        if !search.retry(&mut self.context) {
            self.identification = None;
            self.identify();
        }
    }

    /// Starts announcing an acceptor's store version (`claim`) to the others. Unless `is_confirmed`
    /// says that the acceptor already serves, the task also confirms it.
    fn make_sure_of(&mut self, acceptor: &AcceptorId, claim: StoreClaim, is_confirmed: bool) {
        let is_in_progress = self.confirmations.get(acceptor).is_some_and(|known| {
            // Start over if a confirmed acceptor is unconfirmed again, as after a missed step.
            known.claim.store_version() == claim.store_version()
                && (is_confirmed || !known.is_confirmed)
        });
        if self.context.configuration.has(acceptor) && !is_in_progress {
            let id = acceptor.clone();
            let confirmation = Confirmation::start(id, claim, is_confirmed, &mut self.context);
            self.confirmations.insert(acceptor.clone(), confirmation);
        }
    }

    /// Passes an input to an acceptor's confirmation, and drops the confirmation if it has ended.
    fn go_on_confirming(
        &mut self,
        acceptor: &AcceptorId,
        takes: impl FnOnce(&mut Confirmation, &mut Context) -> bool,
    ) {
        let confirmation = self.confirmations.get_mut(acceptor);
        if confirmation.is_some_and(|confirmation| takes(confirmation, &mut self.context)) {
            self.confirmations.remove(acceptor);
        }
    }
}
