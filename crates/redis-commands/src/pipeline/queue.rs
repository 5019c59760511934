//! Keeps a Redis connection's commands in order, and lets only renewals pass.
//!
//! A *group* is a run of consecutive commands on one key, which commits as one request. A *renewal*
//! is a command that only lengthens a key's TTL. `Tag` is the caller's own data for each command,
//! which it gets back with the reply.
//!
//! When the setting `redis_order` is `connection`, groups run one at a time. A lock would expire if
//! its renewal waited behind a long burst, so the connection reads ahead, and the groups wait here.
//!
//! Only evaluation shows whether a command is a renewal. So a group that may be one is *tried*
//! early, once no earlier group has its key, on the condition that it only lengthens the key's TTL
//! (`rules.rs`). Otherwise the attempt has no effect, and the group runs in its turn. No group runs
//! in its turn before all earlier attempts have ended.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use kv::Key;

use super::group::Group;
use super::node::{Ended, Node};
use crate::{Request, WITHDRAWN};

/// The memory of a queued group besides its words. It also covers the reply of a renewal.
const GROUP_BYTES: usize = 2 << 10;
/// The most attempts that one connection has in flight. It also limits how many upcoming writes the
/// connection *announces*: it passes their keys to the node, which does early the work that has no
/// visible effect. Each attempt or announcement may transfer a large value.
pub(super) const MAX_AHEAD: usize = 16;

/// A renewal that has passed earlier groups, and must not run again.
pub(super) struct Passed {
    pub ended: Ended,
    pub took: Duration,
}

enum Progress {
    Waiting,
    TriedSince(Duration),
    Passed(Passed),
}

struct Queued<Tag> {
    group: Group<Tag>,
    bytes: usize,
    progress: Progress,
}

/// The groups that are complete but have not started, by their sequence numbers.
pub(super) struct Queue<Tag> {
    node: Arc<Node>,
    groups: VecDeque<Queued<Tag>>,
    /// The sequence number of the first of `groups`.
    first: u64,
    bytes: usize,
    /// The groups of each key that have not passed, in order.
    by_key: HashMap<Key, VecDeque<u64>>,
    /// The possible renewals that have become the first group of their key, and were not tried yet.
    due: VecDeque<u64>,
    attempts: usize,
}

impl<Tag> Queue<Tag> {
    pub fn new(node: Arc<Node>) -> Self {
        Queue {
            node,
            groups: VecDeque::new(),
            first: 0,
            bytes: 0,
            by_key: HashMap::new(),
            due: VecDeque::new(),
            attempts: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group<Tag>> + Clone {
        self.groups.iter().map(|queued| &queued.group)
    }

    /// When the first group arrived.
    pub(crate) fn oldest_arrival(&self) -> Option<Duration> {
        Some(self.groups.front()?.group.arrived_at)
    }

    /// Whether the first group's attempt must end before the group can be taken.
    pub(crate) fn awaits_attempt(&self) -> bool {
        self.groups.front().is_some_and(|it| matches!(it.progress, Progress::TriedSince(_)))
    }

    /// Whether the group with this sequence number is the next to be taken.
    pub(crate) fn is_first(&self, number: u64) -> bool {
        !self.is_empty() && number == self.first
    }

    /// Appends a group. `next` is the sequence number of the next group that will start.
    pub fn push(&mut self, group: Group<Tag>, next: u64) {
        self.first = next;
        let number = next + self.groups.len() as u64;
        if let Some(key) = group.key() {
            let numbers = self.by_key.entry(key.clone()).or_default();
            if numbers.is_empty() && group.may_renew() {
                self.due.push_back(number);
            }
            numbers.push_back(number);
        }
        let bytes = GROUP_BYTES + group.size_bytes();
        self.bytes += bytes;
        self.groups.push_back(Queued { group, bytes, progress: Progress::Waiting });
    }

    /// Takes the first group, with its result if it has passed the groups before it.
    pub(crate) fn pop(&mut self) -> Option<(Group<Tag>, Option<Passed>)> {
        let Queued { group, bytes, progress } = self.groups.pop_front()?;
        self.first += 1;
        self.bytes -= bytes;
        let passed = match progress {
            Progress::Waiting => None,
            Progress::Passed(passed) => Some(passed),
            Progress::TriedSince(_) => panic!("a group is taken only after its attempt"),
        };
        if let Some(key) = group.key().filter(|_| passed.is_none()) {
            self.advance(key);
        }
        // `bytes` no longer covers the room that a burst has needed.
        let room = 2 * self.groups.len();
        if self.groups.capacity() > 2 * room {
            self.due.retain(|number| *number >= self.first);
            self.due.shrink_to(room);
            self.groups.shrink_to(room);
            self.by_key.shrink_to(room);
        }
        Some((group, passed))
    }

    /// Removes a key's first group from `by_key`, so that the next one may be tried.
    fn advance(&mut self, key: &Key) {
        let numbers = self.by_key.get_mut(key).expect("the key has a group");
        numbers.pop_front();
        match numbers.front() {
            Some(&next) if self.groups[(next - self.first) as usize].group.may_renew() => {
                self.due.push_back(next);
            }
            Some(_) => {}
            None => drop(self.by_key.remove(key)),
        }
    }

    /// Begins an attempt. Returns its group's number, a copy of its request, and when that arrived.
    pub(crate) fn begin_attempt(&mut self, now: Duration) -> Option<(u64, Request, Duration)> {
        // The first group is about to run anyway.
        while self.due.front().is_some_and(|number| *number <= self.first) {
            self.due.pop_front();
        }
        // Attempts must leave the node room for the commands whose turn it is. `weight` is the load
        // in flight on all connections, in units of one small command. An attempt adds 1.
        let is_node_busy = || self.node.weight.load(Relaxed) >= self.node.max_weight / 2;
        if self.attempts == MAX_AHEAD || self.attempts > 0 && is_node_busy() {
            return None;
        }
        let number = self.due.pop_front()?;
        let queued = &mut self.groups[(number - self.first) as usize];
        queued.progress = Progress::TriedSince(now);
        self.attempts += 1;
        self.node.weight.fetch_add(1, Relaxed);
        let request = queued.group.request.clone().expect("a renewal is a request");
        Some((number, request, queued.group.arrived_at))
    }

    /// When the attempt of this group began, if it is in flight.
    pub(crate) fn tried_since(&self, number: u64) -> Option<Duration> {
        match self.groups.get(number.checked_sub(self.first)? as usize)?.progress {
            Progress::TriedSince(began) => Some(began),
            Progress::Waiting | Progress::Passed(_) => None,
        }
    }

    /// Ends an attempt. Unless it certainly had no effect, its result is the group's.
    pub(crate) fn end_attempt(&mut self, number: u64, ended: Ended, took: Duration) {
        self.attempts -= 1;
        self.node.weight.fetch_sub(1, Relaxed);
        let queued = &mut self.groups[(number - self.first) as usize];
        queued.progress = match &ended.result {
            Some(Ok(reply)) if *reply == WITHDRAWN => Progress::Waiting,
            Some(Err(rejection)) if !rejection.may_take_effect() => Progress::Waiting,
            _ => Progress::Passed(Passed { ended, took }),
        };
        if let Progress::Passed(_) = queued.progress {
            let key = queued.group.key().expect("a renewal has a key").clone();
            self.advance(&key);
        }
    }
}

impl<Tag> Drop for Queue<Tag> {
    fn drop(&mut self) {
        if self.attempts > 0 {
            self.node.weight.fetch_sub(self.attempts, Relaxed);
        }
    }
}
