//! One step from a configuration to the next, driven by one proposer.
//!
//! 1. **Admit**: new acceptors must respond and be empty. Nothing changes until all of them have
//!    responded and a quorum of the next configuration belongs to the cluster. Initial members may
//!    not have been admitted yet, and nobody could admit them later.
//!    [`admission`](super::admission) says which stores qualify.
//! 2. **Decide**: a compare-and-swap under the current configuration replaces it with the next one
//!    in a reserved register. So two operators cannot decide two different steps.
//! 3. **Fence**: the acceptors of the old configuration raise their epoch, until it can no longer
//!    reach any quorum. From then on, their rejections bring every other proposer up to date, even
//!    one that was paused.
//! 4. The new configuration is **active**.
//!
//! A proposer that finds a different step already decided finishes that step first, from its
//! beginning. So a step whose proposer crashed is not lost, and a configuration that could not
//! serve is not activated.
//!
//! An *epoch* is a configuration's version. A *fence* is the lowest epoch and age (garbage
//! collection number) that an acceptor serves. A *newcomer* is an acceptor that the step adds.

use std::time::Duration;

use bytes::Bytes;
use identity::ClusterId;
use kv::{Command, Compare, Key, Outcome, Record, Verdict};

use super::admission::Admission;
use crate::configuration::{AcceptorId, Configuration, Epoch, UnsafeConfiguration};
use crate::fence::Fence;
use crate::message::{Caller, MembershipRequest, RegisterRequest, Reply, Request};
use crate::proposer::context::Context;
use crate::proposer::error::{Failure, ReconfigurationError};
use crate::proposer::event::{CommandId, Effect, Instant, Token};
use crate::proposer::round::state::note;

/// Steps 1 to 3 in the module's list.
#[derive(Clone, Debug)]
enum Stage {
    Admitting,
    Deciding,
    Fencing,
}

/// A configuration step in progress.
#[derive(Clone, Debug)]
pub struct Reconfiguration {
    /// The ID of the operator's request, until it is answered.
    id: Option<CommandId>,
    /// Identifies the replies to the current requests.
    token: Token,
    cluster: ClusterId,
    old: Configuration,
    wanted: Configuration,
    stage: Stage,
    /// The acceptors that have completed the current stage.
    done: Vec<AcceptorId>,
    /// The acceptors to be added that rejected a call because they know a newer epoch or age.
    fenced: Vec<AcceptorId>,
    fence: Fence,
    deadline: Instant,
    /// The epoch of a different step that was found and is being finished instead.
    found: Option<Epoch>,
    /// Whether an earlier attempt proposed this step, and so has admitted its new acceptors.
    is_inherited: bool,
    admission: Admission,
    /// The expected value of the configuration register.
    expected: Option<Bytes>,
}

/// The next action that a configuration step needs from its proposer.
pub enum Progress {
    /// It needs more replies.
    Waits,
    /// It needs the outcome of this command on [`Key::configuration`], by this deadline.
    Decides(Command, Instant),
    /// The proposer must adopt this fence, which activates the configuration.
    InForce(Fence),
    /// The step has ended early, and the operator has been answered.
    Ended,
}

fn text(configuration: &Configuration) -> Bytes {
    serde_json::to_vec(configuration).expect("a configuration can be written").into()
}

impl Reconfiguration {
    /// The delay before unresponsive acceptors are asked again.
    const RETRY_AFTER: Duration = Duration::from_millis(200);

    /// Creates a step from the active configuration to `wanted`.
    pub fn new(
        id: CommandId,
        deadline: Instant,
        cluster: ClusterId,
        wanted: Configuration,
        context: &mut Context,
    ) -> Self {
        Reconfiguration {
            id: Some(id),
            token: Token { key: Key::configuration(), round: context.next_round() },
            cluster,
            old: context.configuration.clone(),
            wanted,
            stage: Stage::Admitting,
            done: Vec::new(),
            fenced: Vec::new(),
            fence: context.fence(),
            deadline,
            found: None,
            is_inherited: false,
            admission: Admission::default(),
            // Expect an empty register at first: the initial configuration is never written to it.
            expected: (context.configuration.epoch != Epoch::FOUNDING)
                .then(|| text(&context.configuration)),
        }
    }

    /// The step's result, if the active configuration has already reached the wanted epoch.
    pub fn superseded_by(
        &self,
        configuration: &Configuration,
    ) -> Option<Result<Epoch, ReconfigurationError>> {
        // In the deciding stage, the command's outcome determines the result.
        let is_superseded =
            configuration.epoch >= self.wanted.epoch && !matches!(self.stage, Stage::Deciding);
        is_superseded.then(|| match *configuration == self.wanted {
            true => Ok(configuration.epoch),
            false => Err(self.mismatch(configuration.epoch)),
        })
    }

    fn mismatch(&self, found: Epoch) -> ReconfigurationError {
        UnsafeConfiguration::Mismatch { expected: self.old.epoch, found }.into()
    }

    /// Whether a reply or a timer belongs to this step.
    pub fn is_meant(&self, token: &Token) -> bool {
        self.token == *token
    }

    /// Sends the current stage's request to every acceptor that has not completed it.
    pub fn ask(&mut self, context: &mut Context) -> Progress {
        if matches!(self.stage, Stage::Admitting) {
            let known = &context.configuration;
            if known.epoch > self.old.epoch {
                // Another step is already active, so stop. One of its acceptors may have lost its
                // disk since, and admitting that acceptor again would hide the loss.
                let result = self.superseded_by(known);
                let result = result.unwrap_or_else(|| Err(self.mismatch(known.epoch)));
                self.answer(result, context);
                return Progress::Ended;
            }
            self.fence.raise(&context.fence());
        }
        let raise = || MembershipRequest::RaiseFence { fence: self.fence.clone() };
        let requests: Vec<(&AcceptorId, Request)> = match self.stage {
            Stage::Admitting => self.admission_requests(context),
            Stage::Deciding => return Progress::Waits,
            Stage::Fencing => {
                let asked = self.old.acceptors().chain(self.newcomers());
                asked.map(|id| (id, Request::Membership(raise()))).collect()
            }
        };
        let Fence { epoch, age, .. } = self.fence;
        let caller = Caller { cluster: Some(self.cluster), epoch, age };
        let asked = requests.into_iter().filter(|(id, _)| !self.done.contains(id));
        context.effects.extend(asked.map(|(id, request)| caller.send(id, &self.token, request)));
        context.set_timer(self.token.clone(), Self::RETRY_AFTER);
        self.progress()
    }

    /// The requests of the admission stage. Each newcomer is first asked for its status, which has
    /// its store's random ID (nonce). The old acceptors are then asked for the configuration
    /// register, and only after a quorum of them has replied is that store admitted.
    ///
    /// An empty store must never stand in for an earlier store of the same name that has served.
    /// So it is not admitted if the read finds an *obstacle*: a proposed next configuration under
    /// which such a store may have promised or accepted something.
    fn admission_requests(&self, context: &Context) -> Vec<(&AcceptorId, Request)> {
        let newcomers = self.newcomers().filter_map(|id| {
            let Some(nonce) = self.admission.nonce(id) else { return Some((id, Request::Status)) };
            let may_admit = self.is_current() && self.admission.obstacle(id, &self.old).is_none();
            may_admit.then(|| (id, context.admit(nonce, self.fence.clone(), false)))
        });
        let question = match self.newcomers().next() {
            None => Request::Status,
            Some(_) => Request::Register(Key::configuration(), RegisterRequest::Read),
        };
        let members = self.old.acceptors().filter(|_| self.awaited_newcomer().is_none());
        newcomers.chain(members.map(|id| (id, question.clone()))).collect()
    }

    /// A newcomer that the step needs and whose store is not known yet.
    fn awaited_newcomer(&self) -> Option<&AcceptorId> {
        self.newcomers().find(|id| !self.is_inherited && self.admission.nonce(id).is_none())
    }

    /// Restarts the admission stage. Replies to earlier requests no longer count.
    fn ask_again(&mut self, context: &mut Context) -> Progress {
        (self.stage, self.token.round) = (Stage::Admitting, context.next_round());
        self.done.clear();
        self.ask(context)
    }

    /// Takes over the step of an earlier attempt. It restarts at admission, because that step may
    /// be old and may name acceptors that this proposer has never contacted.
    fn inherit(&mut self, proposed: Configuration, context: &mut Context) -> Progress {
        if proposed != self.wanted {
            context.effects.push(Effect::Seeks(proposed.clone()));
            self.found = Some(proposed.epoch);
        }
        (self.wanted, self.is_inherited) = (proposed, true);
        self.ask_again(context)
    }

    /// Handles a read of the configuration register from an acceptor of the old configuration.
    /// Only the reads up to the first prepare quorum are searched for obstacles. If there is one,
    /// this step takes over that proposal, unless it has taken one over already. The quorum then
    /// lets `ask` admit each newcomer that has no obstacle.
    fn on_read(&mut self, from: AcceptorId, record: &Record, context: &mut Context) -> Progress {
        let was_current = self.is_current();
        note(&mut self.done, from);
        if was_current {
            return self.progress();
        }
        if let Some(next) = self.next_in(record) {
            self.admission.note_proposed(next);
        }
        let obstacle = self.newcomers().find_map(|id| self.admission.obstacle(id, &self.old));
        match obstacle.filter(|_| !self.is_inherited).cloned() {
            Some(proposed) => self.inherit(proposed, context),
            None if self.is_current() => self.ask(context),
            None => self.progress(),
        }
    }

    pub fn on_reply(
        &mut self,
        from: AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) -> Progress {
        match (&self.stage, reply) {
            (Stage::Admitting | Stage::Fencing, Some(Reply::FenceRaised { fence, .. })) => {
                self.fence.raise(&fence);
                note(&mut self.done, from);
                self.progress()
            }
            (Stage::Admitting, Some(Reply::Status(status)))
                if self.newcomers().any(|id| *id == from) =>
            {
                // If this store is newly seen, read the configuration register again. Only a read
                // that begins after this status can show whether an earlier store has served.
                match self.admission.identify(from, &status, self.cluster) {
                    true => self.ask_again(context),
                    false => Progress::Waits,
                }
            }
            (Stage::Admitting, Some(Reply::Status(status))) => {
                // Count only confirmed acceptors: one with a stale copy of its store never serves.
                if status.cluster == Some(self.cluster) && status.is_confirmed {
                    note(&mut self.done, from);
                }
                self.progress()
            }
            (Stage::Admitting, Some(Reply::WasRead { record, .. })) => {
                self.on_read(from, &record, context)
            }
            (Stage::Admitting, Some(Reply::NotAMember)) => {
                self.admission.forget(&from);
                Progress::Waits
            }
            // A step taken over from an earlier attempt does not need all of its new acceptors.
            (Stage::Admitting, Some(Reply::NotEmpty | Reply::OtherCluster { .. }))
                if self.is_inherited =>
            {
                Progress::Waits
            }
            (Stage::Admitting, Some(Reply::NotEmpty)) => {
                self.answer(Err(ReconfigurationError::NotEmpty(from)), context);
                Progress::Ended
            }
            (Stage::Admitting, Some(Reply::OtherCluster { held })) => {
                let error =
                    ReconfigurationError::OtherCluster { id: from, held, ours: self.cluster };
                self.answer(Err(error), context);
                Progress::Ended
            }
            (Stage::Admitting, Some(Reply::Fenced(fence))) => {
                if fence.epoch > self.fence.epoch || fence.age > self.fence.age {
                    note(&mut self.fenced, from);
                }
                Progress::Waits
            }
            (Stage::Fencing, Some(Reply::Fenced(fence))) if fence.age > self.fence.age => {
                self.fence.raise(&fence);
                self.ask(context)
            }
            // The timer retries the acceptors that are unresponsive or reject the request.
            (Stage::Admitting | Stage::Deciding | Stage::Fencing, _) => Progress::Waits,
        }
    }

    /// Retries. At the deadline, it abandons the step, unless the step may have been decided.
    pub fn on_timer(&mut self, context: &mut Context) -> Progress {
        if context.now < self.deadline {
            return self.ask(context);
        }
        match self.stage {
            Stage::Admitting => {
                // Report the first cause that applies: the old configuration has no quorum, a new
                // acceptor knows a newer epoch or age, an earlier step cannot be finished, a new
                // acceptor does not respond, or the remaining acceptors are too few.
                let is_silent = |id: &&AcceptorId| !self.done.contains(id);
                let awaited = self.awaited_newcomer();
                let missing = awaited.or_else(|| self.newcomers().find(is_silent)).cloned();
                let error = match (missing, self.is_inherited.then_some(self.wanted.epoch)) {
                    _ if awaited.is_none() && !self.is_current() => ReconfigurationError::NoQuorum(
                        self.old.acceptors().filter(is_silent).cloned().collect(),
                    ),
                    (Some(id), _) if self.fenced.contains(&id) => ReconfigurationError::Foreign(id),
                    (_, Some(epoch)) => {
                        let silent = self.wanted.acceptors().filter(is_silent).cloned().collect();
                        ReconfigurationError::Unfinished { epoch, silent }
                    }
                    (Some(silent), None) => ReconfigurationError::Unreachable(silent),
                    (None, None) => ReconfigurationError::NoQuorum(
                        self.remaining().filter(is_silent).cloned().collect(),
                    ),
                };
                self.answer(Err(error), context);
                Progress::Ended
            }
            Stage::Deciding => Progress::Waits,
            // The step is decided, so keep going: abandoning it would only leave it to others.
            Stage::Fencing => {
                self.answer(Err(ReconfigurationError::Unknown), context);
                self.ask(context)
            }
        }
    }

    /// Handles the outcome of [`Progress::Decides`].
    pub fn on_decided(
        &mut self,
        result: Result<Outcome, Failure>,
        context: &mut Context,
    ) -> Progress {
        let error = match result {
            Ok(outcome) => match self.decided_by(&outcome) {
                Some(decided) if decided != self.wanted => return self.inherit(decided, context),
                Some(_) => {
                    self.done.clear();
                    self.stage = Stage::Fencing;
                    self.fence.raise(&Fence {
                        epoch: self.wanted.epoch,
                        configuration: Some(self.wanted.clone()),
                        ..Fence::default()
                    });
                    return self.ask(context);
                }
                // A restart from old copies changes the configuration without writing the register,
                // so retry with the value that the register really has.
                None if self.old.resumption().is_some()
                    && self.expected != outcome.before.value =>
                {
                    self.expected = outcome.before.value;
                    return Progress::Decides(self.command(), self.deadline);
                }
                None => ReconfigurationError::Failed,
            },
            Err(Failure::Unknown) => ReconfigurationError::Unknown,
            Err(Failure::Failed | Failure::Full(_)) => ReconfigurationError::Failed,
        };
        self.answer(Err(error), context);
        Progress::Ended
    }

    fn decided_by(&self, outcome: &Outcome) -> Option<Configuration> {
        if outcome.verdict == Verdict::Done {
            return Some(self.wanted.clone());
        }
        self.next_in(&outcome.before)
    }

    /// The configuration in a record of the register, if it is usable and newer than `self.old`.
    fn next_in(&self, record: &Record) -> Option<Configuration> {
        let found = serde_json::from_slice::<Configuration>(record.value.as_ref()?).ok()?;
        (found.epoch > self.old.epoch && found.is_usable()).then_some(found)
    }

    /// Moves on to the next stage if enough acceptors have completed this one.
    fn progress(&mut self) -> Progress {
        match self.stage {
            // A step that was taken over needs only quorums, since its new acceptors may be gone.
            Stage::Admitting
                if (self.is_inherited || self.newcomers().all(|id| self.done.contains(id)))
                    && self.wanted.prepare.is_met_by(&self.done)
                    && self.wanted.accept.is_met_by(&self.done) =>
            {
                self.stage = Stage::Deciding;
                Progress::Decides(self.command(), self.deadline)
            }
            Stage::Fencing
                if self.old.prepare.is_out_of_reach_without(&self.done)
                    && self.old.accept.is_out_of_reach_without(&self.done) =>
            {
                Progress::InForce(self.fence.clone())
            }
            Stage::Admitting | Stage::Deciding | Stage::Fencing => Progress::Waits,
        }
    }

    /// The command that changes the register from the old configuration to the wanted one.
    fn command(&self) -> Command {
        match self.expected.clone() {
            None => Command::Create(text(&self.wanted)),
            value => Command::CompareAndSwap(Compare { value, index: None }, text(&self.wanted)),
        }
    }

    /// Whether a prepare quorum has replied under the old epoch, which rules out a newer step.
    fn is_current(&self) -> bool {
        self.old.prepare.is_met_by(&self.done)
    }

    fn newcomers(&self) -> impl Iterator<Item = &AcceptorId> {
        self.wanted.acceptors().filter(|id| !self.old.has(id))
    }

    /// The acceptors that are in both the old and the wanted configuration.
    fn remaining(&self) -> impl Iterator<Item = &AcceptorId> {
        self.wanted.acceptors().filter(|id| self.old.has(id))
    }

    /// Reports the result to the operator, at most once.
    pub fn answer(&mut self, result: Result<Epoch, ReconfigurationError>, context: &mut Context) {
        let Some(id) = self.id.take() else { return };
        let result = match self.found {
            Some(found) if result.is_ok() => Err(self.mismatch(found)),
            Some(_) | None => result,
        };
        context.effects.push(Effect::Reconfigured { id, result });
    }
}
