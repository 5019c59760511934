//! The queue of commands on one key (`CommandQueue`), and how a round applies them
//! (`CommandQueue::apply`).
//!
//! An *attempt* is a command's change in an accept that was sent. If that round fails, the next one
//! looks the attempt up in the value's `Lineage`, so that no command is applied twice.

use std::collections::VecDeque;
use std::time::Duration;

use identity::{RestoreMark, is_planted};
use kv::v2::Action;
use kv::{Command, Outcome, Record, Submission, apply};
use smallvec::SmallVec;

use crate::ballot::Ballot;
use crate::proposer::context::{Context, GRACE_WATERMARKS, Report};
use crate::proposer::error::Failure;
use crate::proposer::event::{CommandId, Effect, Instant};
use crate::register::RegisterValue;
use crate::register::annotation::{Annotation, Lease, Leases, Lifetime, Version};
use crate::register::change_function::ChangeFunction;
use crate::register::lineage::{Ancestry, Change, Lineage};

/// The recipient of a command's result.
#[derive(Clone, Copy, Debug)]
pub enum Requester {
    /// A client, with its ID for the command.
    Client(CommandId),
    /// The reconfiguration that the command decides.
    Reconfiguration,
    /// The observer, with its ID for the command.
    Observer(u64),
    /// Nobody waits for the result.
    Nobody,
}

/// The effects of a command beyond its change to the record.
#[derive(Clone, Debug)]
pub enum Intent {
    /// A change leaves no annotation, as at feature level 1.
    Plain,
    /// A change stores its action and TTL, and the client learns the key's TTL before and after.
    Timed(Lifetime),
    /// A function computes the command and its TTL from the current value; otherwise like `Timed`.
    Computed(ChangeFunction),
    /// The command deletes the key if the key still has this lease's countdown.
    Expire(Box<Lease>),
}

/// A command's change in a value that was sent to the acceptors, with the command's outcome.
#[derive(Clone, Debug)]
struct Attempt {
    change: Change,
    outcome: Outcome,
    leases: Option<Box<Leases>>,
}

/// A command that waits for its answer.
#[derive(Clone, Debug)]
pub struct Pending {
    requester: Requester,
    submission: Submission,
    intent: Intent,
    /// The ID of the restore from a backup that the command is part of, if any.
    run: Option<RestoreMark>,
    /// The key's leases when the command was last applied, if it had any.
    leases: Option<Box<Leases>>,
    deadline: Instant,
    /// The attempts whose fate is unknown.
    attempts: SmallVec<Attempt, 1>,
    /// Whether a value's request table had this request, so an earlier try may have taken effect.
    is_remembered: bool,
    /// How often garbage collection has raised its watermark (`proposer/garbage_collection/mod.rs`)
    /// since the first try.
    watermarks: u64,
    /// Whether the command was answered during a round. It keeps its position until the round ends.
    is_answered: bool,
}

impl Pending {
    /// With this many attempts whose fate is unknown, a command fails as `Failure::Unknown`.
    const MAX_ATTEMPTS: usize = 64;

    /// A command that was not tried yet.
    pub fn new(requester: Requester, submission: Submission, deadline: Instant) -> Self {
        Pending {
            requester,
            submission,
            intent: Intent::Plain,
            run: None,
            leases: None,
            deadline,
            attempts: SmallVec::new(),
            is_remembered: false,
            watermarks: 0,
            is_answered: false,
        }
    }

    pub(crate) fn with_intent(self, intent: Intent) -> Self {
        Pending { intent, ..self }
    }

    pub(crate) fn with_run(self, run: Option<RestoreMark>) -> Self {
        Pending { run, ..self }
    }

    /// Its deadline, if it is a client's command.
    pub(crate) fn client_deadline(&self) -> Option<Instant> {
        matches!(self.requester, Requester::Client(_)).then_some(self.deadline)
    }

    /// The size of the command's values and request ID.
    pub fn size_bytes(&self) -> usize {
        self.submission.size_bytes()
    }

    /// Whether the command is a client's write or an expiry, which an unfinished restore blocks.
    fn writes_a_key(&self) -> bool {
        match self.requester {
            Requester::Client(_) => !self.submission.is_read(),
            Requester::Observer(_) | Requester::Nobody => matches!(self.intent, Intent::Expire(_)),
            Requester::Reconfiguration => false,
        }
    }

    fn lifetime(&self) -> Lifetime {
        match self.intent {
            Intent::Timed(lifetime) => lifetime,
            Intent::Plain | Intent::Computed(_) | Intent::Expire(_) => Lifetime::Permanent,
        }
    }

    /// Whether this is a client's command that was never tried and would add data to `current`.
    fn needs_space(&self, current: &Version) -> bool {
        matches!(self.requester, Requester::Client(_))
            && self.is_untried()
            && self.adds_data(current)
    }

    fn adds_data(&self, current: &Version) -> bool {
        let adds = |command: &Command, lifetime: Lifetime| {
            !lifetime.is_refresh() && command.cost(0).adds_data()
        };
        match &self.intent {
            Intent::Computed(function) => {
                let (command, lifetime) = function.command_for(current);
                adds(&command, lifetime)
            }
            _ => adds(&self.submission.command, self.lifetime()),
        }
    }

    fn note_leases(&mut self, before: Option<Lease>, after: Option<Lease>) {
        let is_wanted = matches!(self.intent, Intent::Timed(_) | Intent::Computed(_))
            && before.or(after).is_some();
        self.leases = is_wanted.then(|| Box::new(Leases { before, after, ..Leases::default() }));
    }

    fn apply(&mut self, current: &mut Version, index: u64, ballot: Ballot) -> Outcome {
        let (command, before) = (&self.submission.command, current.lease());
        let is_current = |lease: &Lease| match before {
            _ if is_planted!(ExpiresByIndex) => current.index() == lease.index,
            Some(before) if is_planted!(KeptWriteDefeatsExpiry) => *lease == before,
            Some(before) if is_planted!(RenewalKeepsCountdown) => lease.ttl() == before.ttl(),
            Some(before) => lease.countdown() == before.countdown(),
            None => false,
        };
        let (outcome, annotation) = match &self.intent {
            Intent::Timed(lifetime) => current.apply(command, *lifetime, index, ballot),
            Intent::Computed(function) => {
                let (command, lifetime) = function.command_for(current);
                current.apply(&command, lifetime, index, ballot)
            }
            Intent::Expire(lease) if is_current(lease) => {
                let mut outcome = apply(&current.record, &Command::Delete, index);
                if is_planted!(ExpiryResetsIndex) {
                    outcome.after = Record::default();
                }
                (outcome, Some(Annotation { action: Action::Expire, lease: None }))
            }
            Intent::Plain | Intent::Expire(_) => (apply(&current.record, command, index), None),
        };
        if outcome.after.modified_index != current.record.modified_index {
            *current = Version::new(outcome.after.clone(), annotation);
        }
        self.note_leases(before, current.lease());
        outcome
    }

    fn answer(&self, result: Result<Outcome, Failure>, context: &mut Context) {
        match self.requester {
            Requester::Client(id) => {
                if let (Ok(_), Some(leases)) = (&result, &self.leases) {
                    context.answered_leases.push((id, **leases));
                }
                context.effects.push(Effect::Answer { id, result });
            }
            Requester::Observer(id) => {
                let has_changed = result.ok().map(|outcome| outcome.before != outcome.after);
                context.reports.push(Report::Ended(id, has_changed));
            }
            Requester::Reconfiguration => context.decision = Some(result),
            Requester::Nobody => {}
        }
    }

    /// Whether the command's change certainly has not been made.
    fn is_untried(&self) -> bool {
        self.attempts.is_empty() && !self.is_remembered
    }

    fn failure(&self, context: &Context) -> Failure {
        match context.full_quorum() {
            _ if !self.is_untried() => Failure::Unknown,
            Some(full) if !self.submission.is_read() => Failure::Full(full.to_vec()),
            _ => Failure::Failed,
        }
    }

    /// Looks up the command's attempts in `base`. Returns the outcome of an included attempt,
    /// `Unknown` if the lineage cannot tell, or `None` if the command must be applied.
    fn settle(&mut self, base: &Lineage) -> Option<Result<Outcome, Failure>> {
        let with_fate = |fate| self.attempts.iter().find(|it| base.fate_of(it.change) == fate);
        if let Some(included) = with_fate(Ancestry::Included) {
            // The included attempt need not be the last one, so report its own leases.
            self.leases = included.leases.clone();
            return Some(Ok(included.outcome.clone()));
        }
        // After more than `GRACE_WATERMARKS` watermarks, garbage collection may have removed the
        // register that recorded an attempt, so the outcome is unknown.
        let is_lost = (self.watermarks > GRACE_WATERMARKS && !is_planted!(TrustsSweptLineage))
            || with_fate(Ancestry::Forgotten).is_some()
            || self.attempts.len() >= Self::MAX_ATTEMPTS;
        is_lost.then_some(Err(Failure::Unknown))
    }
}

/// The commands that wait on one key, in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub struct CommandQueue(VecDeque<Pending>);

impl CommandQueue {
    pub fn push(&mut self, pending: Pending) {
        if self.0.is_empty() {
            // Most queues never hold a second command.
            self.0.reserve_exact(1);
        }
        self.0.push_back(pending);
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The total size of the commands' values and request IDs.
    pub fn size_bytes(&self) -> usize {
        self.0.iter().map(Pending::size_bytes).sum()
    }

    pub(crate) fn are_reads(&self) -> bool {
        self.0.iter().all(|pending| pending.submission.is_read())
    }

    /// Whether a read could answer the commands if they turn out to change nothing: each comes from
    /// a client, has not been tried, and has no request ID to store.
    pub(crate) fn may_need_no_write(&self) -> bool {
        self.0.iter().all(|pending| {
            matches!(pending.requester, Requester::Client(_))
                && pending.is_untried()
                && pending.submission.id_to_remember().is_none()
        })
    }

    /// Answers the first `count` commands if none of them would change an absent key.
    pub(crate) fn answer_for_absent_key(&mut self, count: usize, context: &mut Context) -> bool {
        self.check_restore_mark(context);
        let mut absent = Version::new(context.floor.record(), None);
        let index = absent.record.modified_index.max(context.index_floor) + 1;
        let apply = |pending: &mut Pending| pending.apply(&mut absent, index, Ballot::ZERO);
        let outcomes = Vec::from_iter(self.0.iter_mut().take(count).map(apply));
        let is_unchanged = outcomes.iter().all(|outcome| outcome.before == outcome.after);
        if is_unchanged {
            self.answer_first(outcomes.into_iter(), context);
        }
        is_unchanged
    }

    /// Whether a command refreshes a TTL, or comes from the proposer itself, as an expiry does.
    pub(crate) fn has_urgent(&self) -> bool {
        self.0.iter().any(|pending| {
            !matches!(pending.requester, Requester::Client(_)) || pending.lifetime().is_refresh()
        })
    }

    /// The time until the earliest deadline of an unanswered command, if there is one.
    pub(crate) fn until_first_deadline(&self, now: Instant) -> Option<Duration> {
        let deadlines = self.0.iter().filter(|pending| !pending.is_answered);
        deadlines.map(|pending| pending.deadline.saturating_sub(now)).min()
    }

    /// Extends the commands' deadlines to at least `until`, except for a reconfiguration's.
    pub(crate) fn postpone_deadlines(&mut self, until: Instant) {
        let commands =
            self.0.iter_mut().filter(|it| !matches!(it.requester, Requester::Reconfiguration));
        commands.for_each(|pending| pending.deadline = pending.deadline.max(until));
    }

    /// Fails the commands for which `is_meant` holds. They stay in the queue, because a round may
    /// be using them.
    fn fail(&mut self, is_meant: impl Fn(&Pending) -> bool, context: &mut Context) {
        let meant = self.0.iter_mut().filter(|pending| !pending.is_answered && is_meant(pending));
        for pending in meant {
            pending.answer(Err(pending.failure(context)), context);
            pending.is_answered = true;
        }
    }

    /// Fails a client's command as if its deadline had passed.
    pub(crate) fn withdraw(&mut self, id: CommandId, context: &mut Context) {
        let is_meant =
            |pending: &Pending| matches!(pending.requester, Requester::Client(own) if own == id);
        if is_planted!(WithdrawalHidesAttempts) {
            self.0.iter_mut().filter(|it| is_meant(it)).for_each(|it| it.attempts.clear());
        }
        self.fail(is_meant, context);
    }

    /// Fails the commands whose deadline has passed.
    pub fn expire(&mut self, context: &mut Context) {
        let now = context.now;
        self.fail(|pending| pending.deadline <= now, context);
    }

    /// Fails the clients' changes for which there is no space, unless they were already tried.
    /// Deletes and refreshes keep trying until their deadline, since space may be freed by then.
    ///
    /// A change function is judged here by its effect on an absent key, for which a full acceptor
    /// would reject the prepare. [`CommandQueue::apply`] judges it again by the value that is
    /// found.
    pub(crate) fn refuse_changes(&mut self, context: &mut Context) {
        self.fail(|pending| pending.needs_space(&Version::default()), context);
    }

    /// Fails the writes that an unfinished restore blocks, and those of a restore that has ended.
    ///
    /// The restore state is part of the configuration, whose epoch the following accept carries. So
    /// if the state is outdated, the acceptors reject the accept and the next round checks again.
    pub(crate) fn check_restore_mark(&mut self, context: &mut Context) {
        let mark = context.restore_mark;
        let is_rejected = |pending: &Pending| {
            let skips_check = match pending.run {
                Some(_) => is_planted!(ChecksBatchOnReceipt),
                None => is_planted!(ChecksHoldOnReceipt),
            };
            !mark.admits(pending.run) && pending.writes_a_key() && !skips_check
        };
        self.fail(is_rejected, context);
    }

    /// Fails the commands that were already tried, with an unknown outcome.
    pub(crate) fn give_up_tried(&mut self, context: &mut Context) {
        self.fail(|pending| !pending.is_untried(), context);
    }

    /// Adds `count` garbage collection watermarks to the tally of each command that was tried.
    pub(crate) fn note_watermarks(&mut self, count: u64) {
        let tried = self.0.iter_mut().filter(|pending| !pending.is_untried());
        tried.for_each(|pending| pending.watermarks = pending.watermarks.saturating_add(count));
    }

    /// Fails overdue commands and removes all answered ones. Call it only between rounds.
    pub(crate) fn sweep(&mut self, context: &mut Context) {
        self.expire(context);
        self.0.retain(|pending| !pending.is_answered);
    }

    /// Gives each waiting read the key's lease, which a round found without writing.
    pub(crate) fn found(&mut self, lease: Option<Lease>) {
        let reads = self.0.iter_mut().filter(|pending| pending.submission.is_read());
        reads.for_each(|pending| pending.note_leases(lease, lease));
    }

    /// Answers and removes the first commands, one for each outcome.
    pub(crate) fn answer_first(
        &mut self,
        outcomes: impl ExactSizeIterator<Item = Outcome>,
        context: &mut Context,
    ) {
        assert!(outcomes.len() <= self.0.len(), "rule 9: each outcome has its command");
        let ended = self.0.drain(..outcomes.len()).zip(outcomes);
        for (pending, outcome) in ended.filter(|(pending, _)| !pending.is_answered) {
            pending.answer(Ok(outcome), context);
        }
    }

    /// Applies up to one round's worth of commands to `base`, in order (rule 9). Returns the new
    /// value and an outcome for each applied command. A command whose fate can no longer be
    /// determined fails as unknown and is removed.
    ///
    /// The lineage identifies this proposer's attempts, whose full outcomes are kept here. The
    /// request table also covers tries through other proposers.
    ///
    /// Commands with attempts always precede those without, and the limit is the same in every
    /// round, so a command that was tried before is tried again. A value that builds on its attempt
    /// therefore gives it a newer attempt too. This is why a [`Lineage`] needs only the last change
    /// of each proposer.
    pub fn apply(
        &mut self,
        mut base: RegisterValue,
        ballot: Ballot,
        context: &mut Context,
    ) -> (RegisterValue, Vec<Outcome>) {
        let mut current = Version::new(base.record.clone(), base.lineage.annotation());
        let mut requests = std::mem::take(&mut base.requests);
        let ignores_lineage = is_planted!(ReappliesUnknown);
        let ignores_requests = is_planted!(ForgetsRequests);
        let (index_floor, is_full) = (context.index_floor, context.full_quorum().is_some());
        let limit = context.settings.commands_per_round;
        let mut outcomes = Vec::with_capacity(limit.min(self.0.len()));
        while outcomes.len() < limit.min(self.0.len()) {
            let pending = &mut self.0[outcomes.len()];
            let settled = pending.settle(&base.lineage).filter(|_| !ignores_lineage);
            let (submission, lifetime) = (&pending.submission, pending.lifetime());
            let remembered =
                || lifetime.recall(&requests, &current, submission).filter(|_| !ignores_requests);
            let outcome = if let Some(Ok(outcome)) = settled {
                outcome
            } else if let Some(outcome) = remembered() {
                pending.is_remembered = true;
                outcome
            } else if let Some(Err(failure)) = settled {
                pending.answer(Err(failure), context);
                self.0.remove(outcomes.len());
                continue;
            } else if is_full && pending.needs_space(&current) {
                pending.answer(Err(pending.failure(context)), context);
                self.0.remove(outcomes.len());
                continue;
            } else {
                let index = current.record.modified_index.max(index_floor) + 1;
                let outcome = pending.apply(&mut current, index, ballot);
                let fingerprinted = lifetime.fingerprinted(&pending.submission);
                requests.remember(fingerprinted.as_ref().unwrap_or(&pending.submission), &outcome);
                outcome
            };
            outcomes.push(outcome);
        }
        let Version { record, annotation } = current;
        if record == base.record {
            // Nothing changed, but the request table may have gained a request that failed.
            return (RegisterValue { requests, ..base }, outcomes);
        }
        let lineage = base.lineage.extended(ballot).annotated(annotation);
        let change = lineage.last().expect("it was just extended");
        for (pending, outcome) in self.0.iter_mut().zip(&outcomes) {
            if outcome.before != outcome.after {
                let (outcome, leases) = (outcome.clone(), pending.leases.clone());
                pending.attempts.push(Attempt { change, outcome, leases });
            }
        }
        (RegisterValue { record, lineage, requests }, outcomes)
    }
}
