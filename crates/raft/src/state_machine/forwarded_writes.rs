//! Derives the outcome of this replica's forwarded writes from the applied entries. No I/O.
//!
//! A follower forwards each write to the leader with an ID, and the leader ends the entry with
//! *receipts*, which list the IDs of its commands. So if the leader's reply is lost, the follower
//! can still find the write's output in its own log.
//!
//! A write is appended only in the term of its [`WriteId`], and terms never decrease along the
//! committed log. So once an entry of a later term is applied, the write has either been applied
//! or never will be. In the second case it may be sent again. A snapshot hides the entries that it
//! covers, so after one is installed, not having seen a write's ID proves nothing.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::BTreeMap;

use identity::is_planted;
use kv::v2::Indexed;

use crate::types::command::{LogCommand, Output};
use crate::types::receipts::WriteId;
use crate::types::{Entry, Payload, Request};

/// The known outcome of one forwarded write.
#[derive(Debug, PartialEq)]
pub enum WriteOutcome {
    /// The write has taken effect, with this output.
    Applied(Box<Indexed<Output>>),
    /// The write is not committed, and never will be.
    Lost,
    /// The write may or may not have taken effect.
    Unknown,
}

/// The forwarded writes whose clients still wait.
#[derive(Default)]
pub struct ForwardedWrites {
    sender: u64,
    next_number: u64,
    applied_term: u64,
    /// The open batches, keyed by the number of their first ID.
    batches: BTreeMap<u64, Batch>,
}

#[derive(Default)]
struct Batch {
    term: u64,
    may_be_in_snapshot: bool,
    /// Whether the leader has promised not to append these writes. See `note_revoked`.
    is_revoked: bool,
    outputs: Vec<Option<Indexed<Output>>>,
}

impl ForwardedWrites {
    /// Sets the `sender` field of all write IDs. No other process may ever use the same value.
    pub fn set_sender(&mut self, sender: u64) {
        self.sender = sender;
    }

    /// Opens a batch of `count` IDs, and returns the first. [`ForwardedWrites::close`] must follow.
    pub fn open(&mut self, term: u64, count: usize) -> WriteId {
        let number = self.next_number;
        self.next_number += count.max(1) as u64;
        let batch = Batch { term, outputs: vec![None; count], ..Batch::default() };
        self.batches.insert(number, batch);
        WriteId { sender: self.sender, number, term }
    }

    /// Forgets the batch that begins with this ID.
    pub fn close(&mut self, first: WriteId) {
        self.batches.remove(&first.number);
    }

    /// Finds this replica's forwarded writes in an entry: the position and ID number of each.
    pub fn claims(&self, entry: &Entry) -> Vec<(usize, u64)> {
        let Payload::Normal(Request::Execute(commands)) = &entry.payload else {
            return Vec::new();
        };
        let Some(LogCommand::Receipts(receipts)) = commands.last() else { return Vec::new() };
        let is_own = |sender| sender == self.sender || is_planted!(ClaimsOthersWrites);
        receipts.of(is_own, commands.len()).collect()
    }

    /// Records that the last applied entry has this `term`. `outputs` has the ID number and result
    /// of each newly applied write that this replica forwarded.
    pub fn note_applied(&mut self, term: u64, outputs: Vec<(u64, Indexed<Output>)>) {
        assert!(term >= self.applied_term, "terms never decrease along the committed log");
        self.applied_term = term;
        for (number, output) in outputs {
            if let Some((first, batch)) = self.batches.range_mut(..=number).next_back()
                && let Some(slot) = batch.outputs.get_mut((number - first) as usize)
            {
                *slot = Some(output);
            }
        }
    }

    /// Records that a snapshot was installed whose last entry has this `term`.
    pub fn note_snapshot(&mut self, term: u64) {
        self.applied_term = term;
        if !is_planted!(OverlooksSnapshots) {
            self.batches.values_mut().for_each(|it| it.may_be_in_snapshot |= it.term <= term);
        }
    }

    /// Records that the leader has [promised](crate::write::revoking) not to append this batch
    /// any more, and that this replica has applied all that the leader appended before the promise.
    pub fn note_revoked(&mut self, first: WriteId) {
        self.batches.get_mut(&first.number).expect("the batch is open").is_revoked = true;
    }

    /// Whether the write at `offset` in a batch has been applied, or no later entry can contain it.
    pub fn is_settled(&self, first: WriteId, offset: usize) -> bool {
        let batch = &self.batches[&first.number];
        batch.outputs[offset].is_some() || self.applied_term > batch.term
    }

    /// The outcome of the write at `offset` in a batch. It can be taken once.
    pub fn take(&mut self, first: WriteId, offset: usize) -> WriteOutcome {
        let batch = self.batches.get_mut(&first.number).expect("the batch is open");
        match batch.outputs[offset].take() {
            Some(output) => WriteOutcome::Applied(output.into()),
            None if (self.applied_term > batch.term || batch.is_revoked)
                && !batch.may_be_in_snapshot =>
            {
                WriteOutcome::Lost
            }
            None if is_planted!(ResendsEarly) => WriteOutcome::Lost,
            None => WriteOutcome::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output() -> Indexed<Output> {
        Indexed::new(Output::CountedDown, 1, None)
    }

    #[test]
    fn a_write_is_lost_only_once_a_later_term_is_applied_without_it() {
        let mut writes = ForwardedWrites::default();
        let first = writes.open(3, 2);
        writes.note_applied(3, vec![(first.number + 1, output())]);
        assert!(!writes.is_settled(first, 0) && writes.is_settled(first, 1));
        assert_eq!(writes.take(first, 0), WriteOutcome::Unknown);
        writes.note_applied(4, Vec::new());
        assert!(writes.is_settled(first, 0));
        assert_eq!(
            [0, 1].map(|at| writes.take(first, at)),
            [WriteOutcome::Lost, WriteOutcome::Applied(output().into())]
        );
    }

    #[test]
    fn a_snapshot_hides_only_the_writes_that_it_may_cover() {
        let mut writes = ForwardedWrites::default();
        let (covered, later) = (writes.open(3, 2), writes.open(4, 1));
        writes.note_snapshot(3);
        writes.note_applied(5, vec![(covered.number + 1, output())]);
        assert_eq!(writes.take(covered, 0), WriteOutcome::Unknown);
        assert_eq!(writes.take(covered, 1), WriteOutcome::Applied(output().into()));
        assert_eq!(writes.take(later, 0), WriteOutcome::Lost);
    }

    #[test]
    fn the_output_of_a_closed_batch_reaches_no_other() {
        let mut writes = ForwardedWrites::default();
        let (open, closed) = (writes.open(3, 1), writes.open(3, 1));
        writes.close(closed);
        writes.note_applied(4, vec![(closed.number, output())]);
        assert_eq!(writes.take(open, 0), WriteOutcome::Lost);
    }
}
