//! The commands that wait on one key, and when they fail without a round.
//!
//! `pending.rs` has a single command, and `proposal.rs` turns the queue into a round's new value.
//!
//! A command has been *tried* if an accept with its change was sent. It may then still take effect,
//! so it can fail only with an unknown outcome. `is_planted!` marks deliberate bugs that only tests
//! turn on.

mod pending;
mod proposal;

use std::collections::VecDeque;
use std::time::Duration;

use identity::is_planted;
use kv::Outcome;
pub use pending::{Intent, Pending, Requester};
pub use proposal::Proposal;

use crate::ballot::Ballot;
use crate::proposer::context::Context;
use crate::proposer::event::{CommandId, Instant};
use crate::register::annotation::{Lease, Version};

/// The commands that wait on one key, in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub struct CommandQueue {
    commands: VecDeque<Pending>,
}

impl CommandQueue {
    pub fn push(&mut self, pending: Pending) {
        if self.commands.is_empty() {
            // Most queues never hold a second command.
            self.commands.reserve_exact(1);
        }
        self.commands.push_back(pending);
    }

    pub fn len(&self) -> usize {
        self.commands.len()
    }

    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// The total size of the commands' values and request IDs.
    pub fn size_bytes(&self) -> usize {
        self.commands.iter().map(Pending::size_bytes).sum()
    }

    pub(crate) fn are_reads(&self) -> bool {
        self.commands.iter().all(|pending| pending.submission.is_read())
    }

    /// Whether a read could answer the commands if they turn out to change nothing: each comes from
    /// a client, has not been tried, and has no request ID to store.
    pub(crate) fn may_need_no_write(&self) -> bool {
        self.commands.iter().all(|pending| {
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
        let outcomes = Vec::from_iter(self.commands.iter_mut().take(count).map(apply));
        let is_unchanged = outcomes.iter().all(|outcome| outcome.before == outcome.after);
        if is_unchanged {
            self.answer_first(outcomes.into_iter(), context);
        }
        is_unchanged
    }

    /// Whether a command refreshes a TTL, or comes from the proposer itself, as an expiry does. The
    /// proposer then skips its short wait for a rival proposer (`fairness.rs`).
    pub(crate) fn has_urgent(&self) -> bool {
        self.commands.iter().any(|pending| {
            !matches!(pending.requester, Requester::Client(_)) || pending.lifetime().is_refresh()
        })
    }

    /// Whether a command renews a TTL, expires the key or decides a reconfiguration. Such a command
    /// does not wait for other proposers' turns (`turns.rs`). Unlike `has_urgent`, this leaves out
    /// the reads for watches, which never cease on a hot key.
    pub(crate) fn cannot_wait(&self) -> bool {
        self.commands.iter().any(|pending| {
            matches!(pending.requester, Requester::Reconfiguration)
                || matches!(pending.intent, Intent::Expire(_))
                || pending.lifetime().is_refresh()
        })
    }

    /// The time until the earliest deadline of an unanswered command, if there is one.
    pub(crate) fn until_first_deadline(&self, now: Instant) -> Option<Duration> {
        let deadlines = self.commands.iter().filter(|pending| !pending.is_answered);
        deadlines.map(|pending| pending.deadline.saturating_sub(now)).min()
    }

    /// Extends the commands' deadlines to at least `until`, except for a reconfiguration's.
    pub(crate) fn postpone_deadlines(&mut self, until: Instant) {
        let commands = self
            .commands
            .iter_mut()
            .filter(|it| !matches!(it.requester, Requester::Reconfiguration));
        commands.for_each(|pending| pending.deadline = pending.deadline.max(until));
    }

    /// Fails the commands for which `is_meant` holds. They stay in the queue, because a round may
    /// be using them.
    fn fail(&mut self, is_meant: impl Fn(&Pending) -> bool, context: &mut Context) {
        let meant =
            self.commands.iter_mut().filter(|pending| !pending.is_answered && is_meant(pending));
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
            self.commands.iter_mut().filter(|it| is_meant(it)).for_each(|it| it.attempts.clear());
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

    /// Adds `count` watermarks (steps of garbage collection) to the tally of each command that was
    /// tried. After too many, the register that would show the command's fate may be gone.
    pub(crate) fn note_watermarks(&mut self, count: u64) {
        let tried = self.commands.iter_mut().filter(|pending| !pending.is_untried());
        tried.for_each(|pending| pending.watermarks = pending.watermarks.saturating_add(count));
    }

    /// Fails overdue commands and removes all answered ones. Call it only between rounds.
    pub(crate) fn sweep(&mut self, context: &mut Context) {
        self.expire(context);
        self.commands.retain(|pending| !pending.is_answered);
    }

    /// Gives each waiting read the key's lease, which a round found without writing.
    pub(crate) fn found(&mut self, lease: Option<Lease>) {
        let reads = self.commands.iter_mut().filter(|pending| pending.submission.is_read());
        reads.for_each(|pending| pending.note_leases(lease, lease));
    }

    /// Answers and removes the first commands, one for each outcome.
    pub(crate) fn answer_first(
        &mut self,
        outcomes: impl ExactSizeIterator<Item = Outcome>,
        context: &mut Context,
    ) {
        assert!(outcomes.len() <= self.commands.len(), "rule 9: each outcome has its command");
        let ended = self.commands.drain(..outcomes.len()).zip(outcomes);
        for (pending, outcome) in ended.filter(|(pending, _)| !pending.is_answered) {
            pending.answer(Ok(outcome), context);
        }
    }
}
