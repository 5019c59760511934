//! The requests of clients and probes.

use std::time::Duration;

use caspaxos::{Event, Lifetime};
use kv::{Command, Outcome};

use super::{SECOND, World, key};
use crate::hosts::Client;

/// The keys that scenarios write and delete.
pub const KEYS: [&str; 4] = ["k", "l", "m", "n"];
/// The key that the clients of all nodes keep incrementing.
pub const COUNTER: &str = "counter";

impl World {
    /// Submits a client's command, and returns the ID of its answer.
    pub(super) fn submit(
        &mut self,
        node: usize,
        name: &str,
        command: Command,
        lifetime: Lifetime,
    ) -> u64 {
        match lifetime {
            Lifetime::Permanent => self.submit_as(Client::Modest, node, name, command),
            // `Service` leaves TTLs to the proposer actor.
            _ => self.propose(node, name, command, lifetime),
        }
    }

    /// Gives a command to the proposer without admission, and returns the ID of its answer.
    pub(super) fn propose(
        &mut self,
        node: usize,
        name: &str,
        command: Command,
        lifetime: Lifetime,
    ) -> u64 {
        let id = self.next_serial();
        let deadline = self.now + SECOND;
        let event = Event::Submitted { id, key: key(name), submission: command.into(), deadline };
        self.drive(node, |proposer, now, effects| {
            proposer.handle_with(now, event, lifetime, None, effects)
        });
        id
    }

    /// Runs a command. `None` if it fails, or its outcome is unknown.
    pub(super) fn request(
        &mut self,
        node: usize,
        name: &str,
        command: Command,
        lifetime: Lifetime,
    ) -> Option<Outcome> {
        let id = self.submit(node, name, command, lifetime);
        let deadline = self.now + SECOND;
        while !self.answers.contains_key(&id) && self.now <= deadline {
            self.wait(SECOND / 100);
        }
        self.answers.remove(&id).flatten()
    }

    /// Repeats an attempt until it gives a result, for at most this long.
    pub(super) fn within<T>(
        &mut self,
        limit: Duration,
        mut attempt: impl FnMut(&mut World) -> Option<T>,
    ) -> Option<T> {
        let deadline = self.now + limit;
        loop {
            let result = attempt(self);
            if result.is_some() || self.now >= deadline {
                return result;
            }
            self.wait(SECOND / 10);
        }
    }

    /// Writes for so long that all running nodes know the earlier copies to be old.
    pub(super) fn outdate_copies(&mut self) {
        for node in self.nodes().cycle().take(6) {
            self.submit(node, COUNTER, Command::Add(1), Lifetime::Permanent);
            self.wait(SECOND / 2);
        }
    }

    /// Runs a command on the first key.
    pub(super) fn ask(&mut self, node: usize, command: Command) -> Option<Outcome> {
        self.request(node, KEYS[0], command, Lifetime::Permanent)
    }

    pub(super) fn write(&mut self, node: usize, value: &'static str) -> bool {
        self.ask(node, Command::Set(value.into())).is_some()
    }

    /// Every read of the first key must show this value, or fail.
    pub(super) fn expect(&mut self, value: Option<&'static str>) -> Result<(), String> {
        for node in self.nodes().chain(self.nodes().rev()) {
            let read = self.ask(node, Command::Get).map(|outcome| outcome.after.value);
            if let Some(found) = read.filter(|found| *found != value.map(Into::into)) {
                return Err(format!("a write is lost: node {node} reads {found:?}, not {value:?}"));
            }
        }
        Ok(())
    }
}
