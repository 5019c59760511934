//! Counts the keys that a range had at a *position* in history (a revision, and a change's number
//! within it), without reading each key. An etcd range response needs that count even if it returns
//! only a few keys.
//!
//! A tree divides the keyspace into subranges. Each node has the number of live keys in its
//! subrange, and a short log of earlier values of that number, which is longer in larger nodes.
//! Only creations and deletions change the number. If a node's log does not reach back to the
//! position, its children are asked, and a leaf's keys are scanned. So a count takes logarithmic
//! time, plus work in proportion to the creations and deletions in its range since that position.

use std::collections::VecDeque;

use smallvec::SmallVec;

use crate::index::work;
use crate::key_range::Span;
use crate::rows::Position;

/// A leaf is split above `LEAF_KEYS` live keys, and an inner node above `CHILDREN` children.
const LEAF_KEYS: usize = if cfg!(test) { 4 } else { 256 };
const CHILDREN: usize = if cfg!(test) { 4 } else { 32 };
/// A node remembers `MIN_CHANGES` changes, plus one for every `KEYS_PER_CHANGE` of its keys.
const MIN_CHANGES: usize = if cfg!(test) { 2 } else { 16 };
const KEYS_PER_CHANGE: usize = if cfg!(test) { 4 } else { 64 };

type Bound = SmallVec<u8, 24>;

/// A tree node for a subrange, which ends where the next one begins. The root covers all keys.
#[derive(Default)]
pub struct Counts {
    /// The lower bound of the subrange, inclusive.
    first: Bound,
    live: usize,
    /// The node's latest changes, oldest first, each with the value of `live` before it.
    changes: VecDeque<(Position, usize)>,
    /// `changes` is complete after this position. Changes up to it may have been dropped.
    forgotten: Position,
    children: Vec<Counts>,
}

/// The creation or deletion of a key.
pub struct Transition<'a> {
    pub key: &'a [u8],
    pub position: Position,
    pub is_creation: bool,
    /// Returns the nth live key at or after a bound, counting from 0.
    pub nth_live: &'a dyn Fn(&[u8], usize) -> Bound,
}

/// A partial count of the live keys in a range, and the subranges that remain to be scanned.
#[derive(Default)]
pub struct Tally {
    /// The number of live keys outside the `uncounted` spans.
    pub count: usize,
    /// The start and end of each range that must be scanned, in order, in the notation of `Span`.
    pub uncounted: Vec<(Bound, Bound)>,
}

impl Counts {
    /// Records a transition, which must not precede any recorded one.
    pub fn record(&mut self, transition: &Transition) {
        if let Some(upper) = self.update(transition) {
            let children = vec![std::mem::take(self), upper];
            *self = Counts::over(children, transition.position);
        }
    }

    /// Counts the keys that were live just before a position. A `Span` with an empty end is a
    /// single key, and one with the end of `Span::ALL` has no upper bound.
    pub(crate) fn tally(&self, span: Span, before: Position) -> Tally {
        let mut tally = Tally::default();
        match span.end {
            [] => tally.uncounted.push((Bound::from(span.key), Bound::new())),
            _ => self.add_to(&mut tally, None, span, before),
        }
        tally
    }

    /// Drops the logged changes before `floor`, and the nodes that have been empty since `floor`.
    pub(crate) fn compact(&mut self, floor: Position) {
        while let Some((position, _)) = self.changes.pop_front_if(|(at, _)| *at < floor) {
            self.forgotten = position;
        }
        self.changes.shrink_to_fit();
        let has_changed = |it: &Counts| it.changes.back().map_or(it.forgotten, |it| it.0) >= floor;
        self.children.retain(|child| child.live > 0 || has_changed(child));
        // A dropped child's subrange passes to the child before it, or else to the new first child.
        // Their counts stay right, because that subrange has had no live key since `floor`.
        if let Some(child) = self.children.first_mut() {
            child.first.clone_from(&self.first);
        }
        self.children.iter_mut().for_each(|child| child.compact(floor));
    }

    /// Creates a parent of `children`, with an empty log.
    fn over(children: Vec<Counts>, forgotten: Position) -> Counts {
        let (first, live) = (children[0].first.clone(), children.iter().map(|it| it.live).sum());
        Counts { first, live, changes: VecDeque::new(), forgotten, children }
    }

    /// The index of the child whose subrange contains `key`, or else of the first child.
    fn child_of(&self, key: &[u8]) -> usize {
        self.children.partition_point(|child| &child.first[..] <= key).saturating_sub(1)
    }

    /// Applies a transition to this node, and returns its upper half if it was split.
    fn update(&mut self, transition: &Transition) -> Option<Counts> {
        let position = transition.position;
        // A range deletion has many transitions at one position, and only the first is logged.
        if self.changes.back().is_none_or(|(latest, _)| *latest < position) {
            while self.changes.len() >= MIN_CHANGES + self.live / KEYS_PER_CHANGE {
                self.forgotten = self.changes.pop_front().map_or(self.forgotten, |it| it.0);
            }
            self.changes.push_back((position, self.live));
        }
        self.live = if transition.is_creation { self.live + 1 } else { self.live - 1 };
        let at = self.child_of(transition.key);
        let upper = match self.children.get_mut(at) {
            Some(child) => {
                let sibling = child.update(transition)?;
                self.children.insert(at + 1, sibling);
                let is_full = self.children.len() > CHILDREN;
                Counts::over(is_full.then(|| self.children.split_off(CHILDREN / 2))?, position)
            }
            None if self.live > LEAF_KEYS => Counts {
                first: (transition.nth_live)(&self.first, LEAF_KEYS / 2),
                live: self.live - LEAF_KEYS / 2,
                forgotten: position,
                ..Counts::default()
            },
            None => return None,
        };
        self.live -= upper.live;
        // The log counted both halves, so it is useless after the split.
        (self.changes, self.forgotten) = (VecDeque::new(), position);
        Some(upper)
    }

    /// The number of live keys just before `position`; `None` if the log does not reach that far.
    /// The first change at or after `position` has logged that number. Without one, it is `live`.
    fn live_before(&self, position: Position) -> Option<usize> {
        let seen = self.changes.partition_point(|(at, _)| *at < position);
        (self.forgotten < position).then(|| self.changes.get(seen).map_or(self.live, |it| it.1))
    }

    /// Adds the keys of `span` within this node's subrange, which ends at `end`, to the tally. An
    /// end of `None` is unbounded.
    ///
    /// The node's own count serves only if `span` covers the whole subrange, and the log reaches
    /// back to `before`. Otherwise an inner node asks the children that overlap `span`. A leaf
    /// lists its overlap as uncounted, merged with the previous entry if the two are adjacent.
    fn add_to(&self, tally: &mut Tally, end: Option<&[u8]>, span: Span, before: Position) {
        work::count(1);
        let span_end = Some(span.end).filter(|end| *end != Span::ALL.end);
        let ends_within = span_end.is_none_or(|to| end.is_some_and(|end| end <= to));
        if ends_within
            && span.key <= &self.first[..]
            && let Some(live) = self.live_before(before)
        {
            tally.count += live;
        } else if self.children.is_empty() {
            let from = span.key.max(&self.first[..]);
            let to = Bound::from(end.filter(|_| ends_within).unwrap_or(span.end));
            match tally.uncounted.last_mut() {
                Some((_, previous)) if previous[..] == *from => *previous = to,
                _ => tally.uncounted.push((Bound::from(from), to)),
            }
        } else {
            for (at, child) in self.children.iter().enumerate().skip(self.child_of(span.key)) {
                if span_end.is_some_and(|to| to <= &child.first[..]) {
                    break;
                }
                let next = self.children.get(at + 1).map(|next| &next.first[..]);
                child.add_to(tally, next.or(end), span, before);
            }
        }
    }

    /// How many nodes and changes it holds.
    #[cfg(test)]
    pub(crate) fn size(&self) -> usize {
        1 + self.changes.len() + self.children.iter().map(Counts::size).sum::<usize>()
    }
}
