//! A linearizability checker for histories of key-value operations. Start at `check`.
//!
//! A [`History`] records the operations that clients invoked, their times and their results.
//! [`check`] decides whether one sequential register per key could have returned those results:
//! linearizability (Herlihy and Wing). It is a black-box check, so it serves both a simulator,
//! which knows every outcome in full, and tests over HTTP, which see only the responses.
//!
//! The model of a key is [`kv::apply`]. A change raises the record's modified index: by one if
//! indices are per key, and otherwise to any higher index, which must be the index in the response
//! if there was one. A key's history is linearizable if its operations have an order in which the
//! model returns what every client observed, and which respects real time: an operation that
//! returned before another was called comes first.
//!
//! The search is Wing and Gong's ("Testing and verifying concurrent objects", 1993) with Lowe's
//! memoization ("Testing for linearizability", 2017). It goes depth first, and takes any operation
//! that may come next and matches the model. A *position* (the set of operations taken, and the
//! record) is visited only once. An operation may come next if it was called before any remaining
//! operation returned. The set is an XOR hash of its operations, so the cost of a step depends on
//! the number of operations in flight, not on the length of the history.
//!
//! An operation with an **unknown** outcome may be taken at any time after its call, or never, so
//! it stays in flight forever. Four rules keep such operations, and the search as a whole,
//! tractable. None of them loses a linearization:
//!
//! 1. An operation that matches and is known to have changed nothing is taken immediately.
//! 2. An unknown operation is taken only after all other moves have failed, and only if it changes
//!    something. Among equal commands, the one that was called first goes first.
//! 3. An unknown operation is redundant ("in vain") if the next operation matches and has the same
//!    effect without it. An order with the fewest unknown operations has no redundant one, and any
//!    path to one of its positions can be continued along it, so memoization stays correct. In
//!    particular, an unobserved write is left out if indices are not compared.
//! 4. A position is a dead end if a remaining operation observed an index that has passed, a
//!    different record at the current index, or an overwritten value that no remaining operation
//!    can write again.
//!
//! The hard case is many concurrent operations whose responses showed neither a verdict nor the
//! previous record. The search then gives up and reports that; it never guesses.

mod candidate;
mod history;
mod indices;
mod removable_list;
mod search;
#[cfg(test)]
mod tests;

use std::collections::{HashSet, VecDeque};
use std::fmt;

pub use history::{End, History, IndexOrder, Observation, Operation, OperationId, Seen};
use indices::find_clash;
use kv::{Key, Record};
use search::{Move, SearchState};

/// The search of one key gives up after visiting this many states, plus one for each operation.
const MAX_POSITIONS: usize = 1_000_000;

/// How many of the last operations of the longest linearizable prefix a report shows.
const SHOWN: usize = 16;

/// No order of the operations explains what the clients saw.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Violation {
    /// The key whose history is not linearizable.
    pub key: Key,
    /// The number of operations with a known outcome in the longest linearizable prefix.
    pub linearized: usize,
    /// The total number of operations with a known outcome.
    pub total: usize,
    /// The last operations of the longest linearizable prefix, in order, formatted for the report.
    pub prefix: Vec<String>,
    /// The key's record in the model after the longest linearizable prefix.
    pub state: Record,
    /// The candidates for the next operation, all of which fail, each with the model's result.
    pub stuck: Vec<String>,
    /// The earliest invocation time among the `stuck` operations.
    pub at: u64,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Violation { key, linearized, total, .. } = self;
        writeln!(f, "key {key}: not linearizable; {linearized} of {total} operations fit, last")?;
        self.prefix.iter().try_for_each(|line| writeln!(f, "    {line}"))?;
        let Record { value, created_index, modified_index } = &self.state;
        writeln!(
            f,
            "  then the record is {value:?}, created {created_index}, modified {modified_index}, and none of these can be next:"
        )?;
        self.stuck.iter().try_for_each(|line| writeln!(f, "    {line}"))
    }
}

/// Why a history was not found linearizable.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CheckError {
    /// The search found that no linearization exists.
    #[error("{0}")]
    NotLinearizable(Box<Violation>),
    /// Two responses contradict each other at one index, so no linearization exists.
    #[error(
        "key {key}: not linearizable; two operations conflict at the same index:\n    {one}\n    {other}"
    )]
    Clash {
        /// The key that both operations accessed.
        key: Key,
        /// The first of the conflicting operations.
        one: String,
        /// The operation whose response contradicts `one`, formatted for the report.
        other: String,
        /// The invocation time of `other`.
        at: u64,
    },
    /// The search exceeded its limit without a result.
    #[error("key {key}: gave up after {positions} positions; too many concurrent operations")]
    GaveUp {
        /// The key whose history remains undecided.
        key: Key,
        /// The limit on visited search states that was exceeded.
        positions: usize,
    },
}

impl CheckError {
    /// Returns the key and, if known, the invocation time of the first operation that does not fit.
    pub fn place(&self) -> (&Key, Option<u64>) {
        match self {
            CheckError::NotLinearizable(violation) => (&violation.key, Some(violation.at)),
            CheckError::Clash { key, at, .. } => (key, Some(*at)),
            CheckError::GaveUp { key, .. } => (key, None),
        }
    }
}

/// Checks every key in the history of a server whose indices are per key.
pub fn check(history: &History) -> Result<(), CheckError> {
    check_numbered(history, IndexOrder::PerKey)
}

/// Checks every key in the history of a server whose indices follow `order`. It returns `GaveUp`
/// only if no other key has a violation.
pub fn check_numbered(history: &History, order: IndexOrder) -> Result<(), CheckError> {
    let mut outcome = Ok(());
    for (key, operations) in history.by_key() {
        match check_key(key, &operations, order) {
            Err(error @ CheckError::GaveUp { .. }) => outcome = Err(error),
            checked => checked?,
        }
    }
    outcome
}

/// A position on the search stack, with its untried moves.
struct Frame {
    /// The operation that led here, by its index in order of call time, and the record before it.
    came_by: Option<(usize, Record)>,
    /// The untried moves in reverse order, so that `pop` yields the next one.
    moves: Vec<Move>,
    /// Whether the moves of operations with an unknown outcome are already listed, or ruled out.
    has_tried_unknown: bool,
}

struct Search<'a> {
    position: SearchState<'a>,
    frames: Vec<Frame>,
    /// The hashes of the visited positions.
    entered: HashSet<u128>,
    /// The report for the longest linearizable prefix so far.
    best: Option<Violation>,
}

fn check_key(key: &Key, operations: &[&Operation], order: IndexOrder) -> Result<(), CheckError> {
    if let Some((one, other)) = find_clash(operations) {
        let (key, at) = (key.clone(), other.called);
        let (one, other) = (one.to_string(), other.to_string());
        return Err(CheckError::Clash { key, one, other, at });
    }
    let position = SearchState::start(operations, order);
    let total = position.open_count();
    let most = MAX_POSITIONS + total;
    let mut search = Search { position, frames: Vec::new(), entered: HashSet::new(), best: None };
    // No operation leads to the initial position, and it is not a dead end.
    search.enter(None, false);
    // An *open* operation has a known outcome, and is not yet in the order.
    while search.position.open_count() > 0 {
        if search.entered.len() > most {
            return Err(CheckError::GaveUp { key: key.clone(), positions: most });
        }
        match search.next_move() {
            Some(next) => search.follow(next),
            None => {
                search.note_best(key, total);
                if !search.leave() {
                    let best = search.best.expect("it was just noted");
                    return Err(CheckError::NotLinearizable(Box::new(best)));
                }
            }
        }
    }
    Ok(())
}

impl Search<'_> {
    fn enter(&mut self, came_by: Option<(usize, Record)>, is_dead_end: bool) {
        let mut moves = if is_dead_end { Vec::new() } else { self.position.moves() };
        moves.reverse();
        self.frames.push(Frame { came_by, moves, has_tried_unknown: is_dead_end });
    }

    /// Returns the next untried move. Operations with an unknown outcome come last (rule 2).
    fn next_move(&mut self) -> Option<Move> {
        let frame = self.frames.last_mut().expect("the start stays");
        if frame.moves.is_empty() && !frame.has_tried_unknown {
            frame.has_tried_unknown = true;
            frame.moves = self.position.moves_of_unknown();
            frame.moves.reverse();
        }
        frame.moves.pop()
    }

    /// Makes a move, unless it leads to a visited position, or makes the preceding operation with
    /// an unknown outcome redundant (rule 3).
    fn follow(&mut self, next: Move) {
        let frame = self.frames.last_mut().expect("the start stays");
        if let Some((candidate, earlier)) = &frame.came_by
            && self.position.is_unknown(*candidate)
            && self.position.is_in_vain_since(earlier, &next)
        {
            return;
        }
        let before = self.position.take(&next);
        if self.position.changes_nothing(next.candidate) {
            // Rule 1: an operation that changes nothing is safe to take now, so skip alternatives.
            frame.moves.clear();
            frame.has_tried_unknown = true;
        } else if !self.entered.insert(self.position.hash()) {
            self.position.put_back(next.candidate, before);
            return;
        }
        let is_dead_end = self.position.is_dead_end_after(&before);
        self.enter(Some((next.candidate, before)), is_dead_end);
    }

    /// Backtracks one move. Returns false at the initial position.
    fn leave(&mut self) -> bool {
        let frame = self.frames.pop().expect("the start stays");
        let Some((candidate, before)) = frame.came_by else { return false };
        self.position.put_back(candidate, before);
        true
    }

    /// Records the current position for the report, if its prefix is the longest so far.
    fn note_best(&mut self, key: &Key, total: usize) {
        let linearized = total - self.position.open_count();
        if self.best.as_ref().is_some_and(|best| best.linearized >= linearized) {
            return;
        }
        let path = self.frames.iter().rev().map_while(|frame| frame.came_by.as_ref());
        let mut prefix = VecDeque::new();
        for (candidate, _) in path.take(SHOWN) {
            prefix.push_front(self.position.operation(*candidate).to_string());
        }
        let stuck = self.position.candidates().map(|candidate| {
            let outcome = self.position.outcome_on(&self.position.state, candidate);
            let model = Observation::from(&outcome);
            format!("{}; the model answers {model}", self.position.operation(candidate))
        });
        let called = self.position.candidates();
        let called = called.map(|candidate| self.position.operation(candidate).called);
        self.best = Some(Violation {
            key: key.clone(),
            linearized,
            total,
            prefix: prefix.into(),
            state: self.position.state.clone(),
            stuck: stuck.collect(),
            at: called.min().unwrap_or_default(),
        });
    }
}
