//! One command that waits for its answer: what it does to a value, and who gets its result.
//!
//! An *attempt* is a command's change in an accept that was sent. If that round fails, the next one
//! looks the attempt up in the value's `Lineage`, so that no command is applied twice.
//!
//! A *lease* is a key's TTL, and an *annotation* stores it with the kind of the key's last change.
//! The *observer* is the proposer's task that expires keys and serves watches. `is_planted!` marks
//! deliberate bugs that only tests turn on.

use identity::{RestoreMark, is_planted};
use kv::v2::Action;
use kv::{Command, Outcome, Record, Submission, apply};
use smallvec::SmallVec;

use crate::ballot::Ballot;
use crate::proposer::context::{Context, GRACE_WATERMARKS, Report};
use crate::proposer::error::Failure;
use crate::proposer::event::{CommandId, Effect, Instant};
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
pub(super) struct Attempt {
    change: Change,
    outcome: Outcome,
    leases: Option<Box<Leases>>,
}

/// A command that waits for its answer.
#[derive(Clone, Debug)]
pub struct Pending {
    pub(super) requester: Requester,
    pub(super) submission: Submission,
    pub(super) intent: Intent,
    /// The ID of the restore from a backup that the command is part of, if any.
    pub(super) run: Option<RestoreMark>,
    /// The key's leases when the command was last applied, if it had any.
    leases: Option<Box<Leases>>,
    pub(super) deadline: Instant,
    /// The attempts whose fate is unknown.
    pub(super) attempts: SmallVec<Attempt, 1>,
    /// Whether a value's request table had this request, so an earlier try may have taken effect.
    pub(super) is_remembered: bool,
    /// How often garbage collection has raised its watermark (`proposer/garbage_collection/mod.rs`)
    /// since the first try.
    pub(super) watermarks: u64,
    /// Whether the command was answered during a round. It keeps its position until the round ends.
    pub(super) is_answered: bool,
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
    pub(super) fn writes_a_key(&self) -> bool {
        match self.requester {
            Requester::Client(_) => !self.submission.is_read(),
            Requester::Observer(_) | Requester::Nobody => matches!(self.intent, Intent::Expire(_)),
            Requester::Reconfiguration => false,
        }
    }

    pub(super) fn lifetime(&self) -> Lifetime {
        match self.intent {
            Intent::Timed(lifetime) => lifetime,
            Intent::Plain | Intent::Computed(_) | Intent::Expire(_) => Lifetime::Permanent,
        }
    }

    /// Whether this is a client's command that was never tried and would add data to `current`.
    pub(super) fn needs_space(&self, current: &Version) -> bool {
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

    pub(super) fn note_leases(&mut self, before: Option<Lease>, after: Option<Lease>) {
        let is_wanted = matches!(self.intent, Intent::Timed(_) | Intent::Computed(_))
            && before.or(after).is_some();
        self.leases = is_wanted.then(|| Box::new(Leases { before, after, ..Leases::default() }));
    }

    /// Applies the command to `current` as the change with this modified index and ballot, and
    /// updates `current` if the record has changed.
    pub(super) fn apply(&mut self, current: &mut Version, index: u64, ballot: Ballot) -> Outcome {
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

    pub(super) fn answer(&self, result: Result<Outcome, Failure>, context: &mut Context) {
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
    pub(super) fn is_untried(&self) -> bool {
        self.attempts.is_empty() && !self.is_remembered
    }

    /// The error for a command that ends without an outcome.
    pub(super) fn failure(&self, context: &Context) -> Failure {
        match context.full_quorum() {
            _ if !self.is_untried() => Failure::Unknown,
            Some(full) if !self.submission.is_read() => Failure::Full(full.to_vec()),
            _ => Failure::Failed,
        }
    }

    /// Records that the command has this outcome in a value that is about to be sent.
    pub(super) fn note_attempt(&mut self, change: Change, outcome: Outcome) {
        self.attempts.push(Attempt { change, outcome, leases: self.leases.clone() });
    }

    /// Looks up the command's attempts in `base`. Returns the outcome of an included attempt,
    /// `Unknown` if the lineage cannot tell, or `None` if the command must be applied.
    pub(super) fn settle(&mut self, base: &Lineage) -> Option<Result<Outcome, Failure>> {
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
