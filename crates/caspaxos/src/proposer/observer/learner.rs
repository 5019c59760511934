//! Finds out whether the values that acceptors report for watched keys (*hints*) were chosen.
//!
//! A quorum read usually shows the hinted index. If it shows a lower one, the value could still
//! become chosen later without another hint, so a prepare and an accept settle the question.
//!
//! A key with an unresolved hint is *in doubt*. The reads are ordinary rounds of the proposer,
//! which report the chosen values to the *mirror*, its copy of the watched keys (`mirror.rs`).

use std::collections::{BTreeMap, BTreeSet};

use kv::{Command, Key};

use super::commands::{Commands, pending};
use super::mirror::Scope;
use super::settings::ObserverSettings;
use crate::proposer::context::Context;
use crate::proposer::event::Instant;
use crate::proposer::round::queue::Intent;
use crate::register::change_function::rewrite;

/// The most reads in flight.
const MAX_RUNNING: usize = 256;
/// While this many keys wait to be read, no more hints are fetched for watches.
const MAX_DOUBTS: usize = 65_536;

/// A watched key that may have changed, and that a quorum read has yet to check.
#[derive(Clone, Default)]
struct UnverifiedKey {
    /// The highest hinted index.
    hinted: u64,
    /// The index of the latest version that a round has found chosen.
    found: u64,
    /// How many more reads must succeed, even if they show that the key has not changed.
    reads_needed: u8,
    /// Whether the next command is a prepare and accept, because a read missed the hinted index.
    settles: bool,
    /// Whether a hint arrived after the last command started.
    has_new_hint: bool,
    /// When to read the key next; `None` while a command is in flight.
    due: Option<Instant>,
    /// When a command first failed, if nothing has been learned about the key since.
    failing_since: Option<Instant>,
}

impl UnverifiedKey {
    fn has_reached(&self, index: u64) -> bool {
        self.found >= index && self.reads_needed == 0
    }
}

#[derive(Clone)]
pub struct Learner {
    settings: ObserverSettings,
    doubts: BTreeMap<Key, UnverifiedKey>,
    /// The keys in doubt that have no command in flight, by when their next one is due.
    queue: BTreeSet<(Instant, Key)>,
    /// The keys of the commands in flight, by command ID.
    running: BTreeMap<u64, Key>,
}

impl Learner {
    pub fn new(settings: ObserverSettings) -> Self {
        let (doubts, queue, running) = Default::default();
        Learner { settings, doubts, queue, running }
    }

    pub fn is_overloaded(&self) -> bool {
        self.doubts.len() >= MAX_DOUBTS
    }

    /// The keys of a scope that may have changed and still need a read, with their hinted indices.
    pub fn doubts_in(&self, scope: &Scope) -> Vec<(Key, u64)> {
        scope.select(&self.doubts).map(|(key, doubt)| (key.clone(), doubt.hinted)).collect()
    }

    /// Whether an entry of [`Learner::doubts_in`] is resolved.
    pub fn is_resolved(&self, key: &Key, hinted: u64) -> bool {
        self.doubts.get(key).is_none_or(|doubt| doubt.has_reached(hinted))
    }

    /// The keys that no quorum has confirmed for five timeouts, although they may have changed.
    pub fn unreadable(&self, now: Instant) -> impl Iterator<Item = &Key> {
        let is_long_ago = move |since| now >= since + self.settings.timeout * 5;
        let doubts = self.doubts.iter();
        doubts.filter(move |(_, it)| it.failing_since.is_some_and(is_long_ago)).map(|(key, _)| key)
    }

    /// Schedules a read of a key for which an acceptor has reported a newer index than is mirrored.
    pub fn on_hint(&mut self, key: Key, index: u64, now: Instant) {
        let doubt = self.raise(key, now);
        (doubt.hinted, doubt.has_new_hint) = (doubt.hinted.max(index), true);
        // Force a new read: the mirror may have dropped the version that an earlier read found.
        doubt.found = doubt.found.min(index - 1);
    }

    /// Reads the key without a hint. A read that is already in flight does not count.
    pub fn read(&mut self, key: Key, now: Instant) {
        let doubt = self.raise(key, now);
        doubt.reads_needed = if doubt.due.is_some() { 1 } else { 2 };
    }

    /// Returns the key's entry, and makes its read due now unless a command is in flight.
    fn raise(&mut self, key: Key, now: Instant) -> &mut UnverifiedKey {
        let new = UnverifiedKey { due: Some(Instant::MAX), ..UnverifiedKey::default() };
        let doubt = self.doubts.entry(key.clone()).or_insert(new);
        if let Some(due) = doubt.due.filter(|due| *due > now) {
            self.queue.remove(&(due, key.clone()));
            self.queue.insert((now, key));
            (doubt.due, doubt.settles) = (Some(now), false);
        }
        doubt
    }

    pub fn on_chosen(&mut self, key: &Key, index: u64) {
        if let Some(doubt) = self.doubts.get_mut(key) {
            (doubt.found, doubt.failing_since) = (index, None);
        }
    }

    /// Starts the reads that are due. Returns when the next read is due.
    pub fn start_due(&mut self, commands: &mut Commands, context: &mut Context) -> Option<Instant> {
        while self.running.len() < MAX_RUNNING {
            let due = self.queue.first()?.0;
            if due > context.now {
                return Some(due);
            }
            let (_, key) = self.queue.pop_first()?;
            let doubt = self.doubts.get_mut(&key).expect("a queued key is in doubt");
            // `reports_all` is false when the mirror is empty, so that nobody needs the read.
            if doubt.has_reached(doubt.hinted) || !context.reports_all {
                self.doubts.remove(&key);
                continue;
            }
            (doubt.due, doubt.has_new_hint) = (None, false);
            let command = if doubt.settles { rewrite() } else { Command::Get };
            let (id, deadline) = (context.next_round(), context.now + self.settings.timeout);
            self.running.insert(id, key.clone());
            commands.push((key, pending(id, command, Intent::Plain, deadline)));
        }
        None
    }

    /// Handles the end of a command, which succeeded if `is_done`. The doubt ends if the hinted
    /// index was found chosen and no read is owed. Otherwise a failed command is retried, and:
    ///
    /// - A command is *outdated* if a hint or a request to read arrived after it began. It cannot
    ///   rule out a newer value, so a plain read follows.
    /// - Any other read has missed the hint, so a prepare and accept follow.
    /// - Any other prepare and accept end the doubt, because their higher ballot has either chosen
    ///   the hinted value or displaced it.
    pub fn on_ended(&mut self, id: u64, is_done: bool, now: Instant) {
        let Some(key) = self.running.remove(&id) else { return };
        let doubt = self.doubts.get_mut(&key).expect("a key stays in doubt while it is read");
        doubt.reads_needed = doubt.reads_needed.saturating_sub(is_done.into());
        doubt.failing_since = (!is_done).then(|| doubt.failing_since.unwrap_or(now));
        let is_outdated = doubt.has_new_hint || doubt.reads_needed > 0;
        if doubt.has_reached(doubt.hinted) || (is_done && doubt.settles && !is_outdated) {
            self.doubts.remove(&key);
            return;
        }
        if is_done {
            doubt.settles = !is_outdated;
        }
        // Unless a new read is needed, pause, so that the key's writer can finish undisturbed.
        let due = if is_done && is_outdated { now } else { now + self.settings.poll };
        doubt.due = Some(due);
        self.queue.insert((due, key));
    }
}
