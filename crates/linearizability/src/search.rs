//! The state of a search for a linearization, and its possible moves. A *candidate* is an operation
//! of the key, identified by its index in order of call time. `lib.rs` lists the numbered rules.
//!
//! The search in `lib.rs` *takes* an operation to append it to the order, and *puts it back* to
//! backtrack. The key's state is a `Record`: its value, and the *indices* (version numbers) of its
//! creation and its last change. The *horizon* is the earliest return of a remaining operation, and
//! only an operation that was called before it may come next.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use kv::{Outcome, Record, apply};

use super::candidate::{Candidate, Makes};
use super::history::{End, IndexOrder, Operation};
use super::indices::unclaimed;
use super::removable_list::RemovableList;

/// One step of the search: the next operation, and the resulting record.
#[derive(Clone)]
pub struct Move {
    /// The operation's index among the candidates.
    pub candidate: usize,
    /// The record after the operation.
    pub after: Record,
}

/// A position in the search: the set of operations linearized so far, and the resulting record.
pub struct SearchState<'a> {
    candidates: Vec<Candidate<'a>>,
    values: HashMap<Option<Bytes>, usize>,
    order: IndexOrder,
    /// Observed indices that only operations with unknown outcomes can have produced, each with
    /// its value if that was observed.
    unclaimed: BTreeMap<u64, Option<Bytes>>,
    /// Whether any operation depends on indices. If none does, records are compared by value alone.
    sees_indices: bool,
    /// The *open* operations, which have a known outcome and are not yet linearized, by call time.
    open: RemovableList,
    open_count: usize,
    /// The open operations that observed the previous index, sorted by that index.
    by_index: RemovableList,
    /// The operations whose outcome is unknown, by call time.
    unknown: Vec<usize>,
    is_taken: Vec<bool>,
    /// For each value's number, how many open operations must find that value.
    needed: Vec<u32>,
    /// For each value's number, how many remaining operations may write that value.
    makers: Vec<u32>,
    makers_of_anything: u32,
    /// The XOR of the hashes of the operations that are taken.
    set_hash: u128,
    /// The record at this position.
    pub state: Record,
}

impl<'a> SearchState<'a> {
    /// Returns the initial position, in which the key is absent. Operations that definitely failed
    /// had no effect and are left out.
    pub fn start(operations: &[&'a Operation], order: IndexOrder) -> Self {
        let mut sorted: Vec<&Operation> = operations.to_vec();
        sorted.retain(|operation| operation.end != End::Failed);
        sorted.sort_by_key(|operation| operation.called);
        let mut values = HashMap::new();
        let mut twins = HashMap::new();
        let mut candidates: Vec<Candidate> = Vec::with_capacity(sorted.len());
        for operation in sorted {
            let mut candidate = Candidate::of(operation, &mut values);
            if candidate.observation.is_none() {
                candidate.twin = twins.insert(&operation.command, candidates.len());
            }
            candidates.push(candidate);
        }
        let is_open = |candidate: &usize| candidates[*candidate].observation.is_some();
        let (open, unknown): (Vec<usize>, Vec<usize>) = (0..candidates.len()).partition(is_open);
        let mut indexed: Vec<usize> = open.clone();
        indexed.retain(|candidate| candidates[*candidate].before_index.is_some());
        indexed.sort_by_key(|candidate| candidates[*candidate].before_index);
        let mut position = SearchState {
            order,
            unclaimed: match order {
                IndexOrder::PerKey => BTreeMap::new(),
                IndexOrder::Global => unclaimed(operations),
            },
            sees_indices: candidates.iter().any(Candidate::sees_indices),
            open: RemovableList::of(&open, candidates.len()),
            open_count: open.len(),
            by_index: RemovableList::of(&indexed, candidates.len()),
            unknown,
            is_taken: vec![false; candidates.len()],
            needed: vec![0; values.len()],
            makers: vec![0; values.len()],
            makers_of_anything: 0,
            set_hash: 0,
            state: Record::default(),
            candidates,
            values,
        };
        (0..position.candidates.len()).for_each(|candidate| position.count(candidate, true));
        position
    }

    /// How many operations with a known outcome are not yet linearized.
    pub fn open_count(&self) -> usize {
        self.open_count
    }

    /// Returns the operation with this index in order of call time.
    pub fn operation(&self, candidate: usize) -> &'a Operation {
        self.candidates[candidate].operation
    }

    pub fn is_unknown(&self, candidate: usize) -> bool {
        self.candidates[candidate].observation.is_none()
    }

    /// Whether the operation is known to have changed nothing, wherever it is placed.
    pub fn changes_nothing(&self, candidate: usize) -> bool {
        self.candidates[candidate].changes_nothing()
    }

    /// Applies a candidate's command to `state` in the model. A change gets the next index or, if
    /// indices are global and so have gaps, the index that its response showed.
    pub fn outcome_on(&self, state: &Record, candidate: usize) -> Outcome {
        let seen = match self.order {
            IndexOrder::PerKey => None,
            IndexOrder::Global => self.candidates[candidate].after_index,
        };
        self.outcome_at(state, candidate, seen.unwrap_or(0))
    }

    /// Applies a command in the model. A change gets `index`, or the next index if that is higher.
    /// So 0 selects the next index, and an observed index that has passed causes a mismatch.
    fn outcome_at(&self, state: &Record, candidate: usize, index: u64) -> Outcome {
        let index = index.max(state.modified_index + 1);
        apply(state, &self.candidates[candidate].operation.command, index)
    }

    /// Returns the possible effects of an operation with an unknown outcome: a change at the next
    /// index or, if indices are global, at an observed index that no known operation produced.
    /// Indices that nobody observed are not tried, because they are equivalent to the next index.
    fn outcomes_of_unknown(&self, candidate: usize) -> impl Iterator<Item = Outcome> {
        let past = self.state.modified_index + 1;
        let next = self.outcome_at(&self.state, candidate, past);
        let later = self.unclaimed.range(past + 1..).filter_map(move |(index, value)| {
            let outcome = self.outcome_at(&self.state, candidate, *index);
            let fits = value.is_none() || outcome.after.value == *value;
            fits.then_some(outcome)
        });
        std::iter::once(next).chain(later).filter(|o| !self.is_same(&o.after, &o.before))
    }

    /// The open operations that may come next, because they were called before any other returned.
    pub fn candidates(&self) -> impl Iterator<Item = usize> + '_ {
        let mut horizon = u64::MAX;
        self.open.iter().take_while(move |&candidate| {
            let is_in_time = self.candidates[candidate].operation.called <= horizon;
            horizon = horizon.min(self.candidates[candidate].returned);
            is_in_time
        })
    }

    /// Returns the moves of operations with a known outcome, earliest return time first.
    ///
    /// An operation that matches and changes nothing can be moved to the front of any order of
    /// the rest. So if there is one, it is the only move.
    pub fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for candidate in self.candidates() {
            let outcome = self.outcome_on(&self.state, candidate);
            if !self.candidates[candidate].agrees_with(&outcome) {
                continue;
            }
            let is_free = self.candidates[candidate].changes_nothing();
            if is_free {
                moves.clear();
            }
            moves.push(Move { candidate, after: outcome.after });
            if is_free {
                break;
            }
        }
        moves.sort_by_key(|each| self.candidates[each.candidate].returned);
        moves
    }

    /// Returns the moves of operations with an unknown outcome. Moves that change nothing are
    /// omitted, and among equal commands only the earliest remaining one is offered.
    pub fn moves_of_unknown(&self) -> Vec<Move> {
        let mut horizon = u64::MAX;
        for candidate in self.candidates() {
            horizon = horizon.min(self.candidates[candidate].returned);
        }
        let mut moves = Vec::new();
        for &candidate in &self.unknown {
            if self.candidates[candidate].operation.called > horizon {
                break;
            }
            let waits_for_twin =
                self.candidates[candidate].twin.is_some_and(|twin| !self.is_taken[twin]);
            if self.is_taken[candidate] || waits_for_twin {
                continue;
            }
            let outcomes = self.outcomes_of_unknown(candidate);
            moves.extend(outcomes.map(|outcome| Move { candidate, after: outcome.after }));
        }
        // This order affects only the speed. Writes whose value an open operation needs come first,
        // or last if indices are compared or observed.
        moves.sort_by_key(|each| (self.needed_of(&each.after) > 0) == self.sees_indices);
        moves
    }

    /// Rule 3 of `lib.rs`: whether `next` would match its response and have the same effect without
    /// the preceding operation of unknown outcome. `earlier` is the record before that one.
    pub fn is_in_vain_since(&self, earlier: &Record, next: &Move) -> bool {
        // Global indices have gaps, so `next` could have had the same index without that operation.
        // An index per key must directly follow the index of `earlier`.
        let index = match self.order {
            IndexOrder::PerKey => 0,
            IndexOrder::Global => next.after.modified_index,
        };
        let without = self.outcome_at(earlier, next.candidate, index);
        self.candidates[next.candidate].agrees_with(&without)
            && self.is_same(&without.after, &next.after)
    }

    /// Appends an operation to the linearization. Returns the previous record, for `put_back`.
    pub fn take(&mut self, next: &Move) -> Record {
        self.is_taken[next.candidate] = true;
        self.set_hash ^= wide_hash(next.candidate as u64);
        if !self.is_unknown(next.candidate) {
            self.open.take(next.candidate);
            self.open_count -= 1;
            if self.candidates[next.candidate].before_index.is_some() {
                self.by_index.take(next.candidate);
            }
        }
        self.count(next.candidate, false);
        std::mem::replace(&mut self.state, next.after.clone())
    }

    /// Undoes the last [`SearchState::take`] that was not undone yet.
    pub fn put_back(&mut self, candidate: usize, before: Record) {
        self.state = before;
        self.count(candidate, true);
        if !self.is_unknown(candidate) {
            if self.candidates[candidate].before_index.is_some() {
                self.by_index.put_back(candidate);
            }
            self.open_count += 1;
            self.open.put_back(candidate);
        }
        self.set_hash ^= wide_hash(candidate as u64);
        self.is_taken[candidate] = false;
    }

    /// Rule 4: whether an open operation can no longer find what it observed, after the record
    /// has changed from `earlier`.
    pub fn is_dead_end_after(&self, earlier: &Record) -> bool {
        // Indices only rise, so the open operation that observed the lowest one is at risk first.
        if let Some(first) = self.by_index.iter().next() {
            let index = self.candidates[first].before_index.expect("it is in the list");
            if index < self.state.modified_index {
                return true;
            }
            // Every later change gets a higher index. So a record that `first` observed at the
            // current index must be the current record. Likewise, a creation that it observed at or
            // below the current index must be the current record's creation.
            let observation = self.candidates[first].observation.expect("it is open");
            let before = &observation.before;
            let is_recreated = before.created_index.is_some_and(|created| {
                created <= self.state.modified_index && created != self.state.created_index
            });
            let is_other = index == self.state.modified_index && !before.agrees_with(&self.state);
            if is_other || is_recreated {
                return true;
            }
        }
        // It is also a dead end if an open operation needs the value that was just overwritten, and
        // no remaining operation can write that value again.
        let Some(&value) = self.values.get(&earlier.value) else { return false };
        let is_gone = earlier.value != self.state.value
            && self.makers[value] == 0
            && self.makers_of_anything == 0;
        is_gone && self.needed[value] > 0
    }

    /// Hashes the set of linearized operations and the record, to recognize a visited position.
    pub fn hash(&self) -> u128 {
        let mut hasher = DefaultHasher::new();
        match self.sees_indices {
            true => self.state.hash(&mut hasher),
            false => self.state.value.hash(&mut hasher),
        }
        self.set_hash ^ wide_hash(hasher.finish() ^ 0x5bd1_e995_7f4a_7c15)
    }

    fn is_same(&self, one: &Record, other: &Record) -> bool {
        if self.sees_indices { one == other } else { one.value == other.value }
    }

    fn needed_of(&self, record: &Record) -> u32 {
        self.values.get(&record.value).map_or(0, |&value| self.needed[value])
    }

    /// Adds a candidate to `needed` and `makers` if it remains (`is_left`), or else subtracts it.
    fn count(&mut self, candidate: usize, is_left: bool) {
        let change = |count: &mut u32| if is_left { *count += 1 } else { *count -= 1 };
        let Candidate { needs, makes, .. } = self.candidates[candidate];
        needs.into_iter().for_each(|value| change(&mut self.needed[value]));
        match makes {
            Makes::Nothing => {}
            Makes::Value(value) => change(&mut self.makers[value]),
            Makes::Anything => change(&mut self.makers_of_anything),
        }
    }
}

/// Expands 64 bits into a well-mixed 128-bit hash (splitmix64, twice).
fn wide_hash(seed: u64) -> u128 {
    let mix = |seed: u64| {
        let mut bits = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(0x632b_e59b_d9b4_e019);
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    };
    u128::from(mix(seed)) << 64 | u128::from(mix(!seed))
}
