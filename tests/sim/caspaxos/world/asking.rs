//! Clients ask and are answered; the history takes note.

use std::time::Duration;

use caspaxos::{CommandId, Event, Failure};
use kv::{Compare, Key, Outcome, Record, RequestId, Submission};
use linearizability::{End, IndexOrder, Observation};
use rand::RngExt;
use rand::rngs::SmallRng;
use seeds::draw_command;

use super::{Happening, PendingOperation, World};

impl World {
    /// How often a request is asked for again.
    const MAX_RETRIES: u32 = 3;
    const COMMANDS_PER_WITHDRAWAL: u64 = 16;

    pub(super) fn on_client(&mut self, client: usize) -> Result<(), String> {
        let asks_again = self.clients[client].again.is_some();
        let is_over = self.history.operations().len() >= self.parameters.operations;
        if self.is_settling || (is_over && !asks_again) {
            return Ok(());
        }
        let home = match self.parameters.is_sticky && !asks_again {
            true => self.clients[client].home,
            false => self.random.random_range(0..self.proposers.len()),
        };
        if self.proposers[home].is_down {
            self.plan(1_000, Happening::ClientWakes(client));
            return Ok(());
        }
        let timeout = self.parameters.deadline.draw(&mut self.random);
        if let Some(running) = self.clients[client].again.take() {
            return self.ask(running, home, timeout);
        }
        let key = self.keys[self.random.random_range(0..self.keys.len())].clone();
        let number = self.history.operations().len() as u64 + 1;
        let nothing = Record::default();
        let seen = self.clients[client].seen.get(&key).unwrap_or(&nothing);
        let weights = &self.parameters.weights;
        let command = draw_command(&mut self.random, weights, seen, number, draw_compare);
        let is_named = self.random.random_bool(self.parameters.named);
        let name = RequestId::numbered(&format!("c{client}"), number).ok();
        let submission = Submission::new(command, name.filter(|_| is_named));
        self.submit(client, home, key, submission, timeout)
    }

    pub(super) fn submit(
        &mut self,
        client: usize,
        proposer: usize,
        key: Key,
        submission: Submission,
        timeout: u64,
    ) -> Result<(), String> {
        self.step += 1;
        let command = submission.command.clone();
        let operation = self.history.call(client as u64, key.clone(), command, self.step);
        self.statistics.operations += 1;
        let least_index = self.invariants.indices_grow.highest(&key);
        let running =
            PendingOperation { operation, client, key, least_index, submission, retries: 0 };
        self.ask(running, proposer, timeout)
    }

    /// Asks a proposer, for the first time or again.
    fn ask(
        &mut self,
        running: PendingOperation,
        proposer: usize,
        timeout: u64,
    ) -> Result<(), String> {
        self.commands += 1;
        let id = self.commands;
        let PendingOperation { client, retries, .. } = running;
        let (key, submission) = (running.key.clone(), running.submission.clone());
        self.note(|_| {
            format!(
                "client {client} asks p{proposer} as {id}, retry {retries}: {key} {submission:?}"
            )
        });
        self.running.insert(id, running);
        self.proposers[proposer].serving.insert(id);
        if id.is_multiple_of(Self::COMMANDS_PER_WITHDRAWAL) {
            let patience = self.random.random_range(0..=timeout / 4);
            self.plan(patience, Happening::ClientLeaves(proposer, id));
        }
        let deadline = Duration::from_micros(self.now + timeout);
        let life = self.proposers[proposer].life;
        self.give(proposer, life, Event::Submitted { id, key, submission, deadline })
    }

    /// The history still gets the proposer's verdict, so that it is checked.
    pub(super) fn withdraw(&mut self, proposer: usize, id: CommandId) -> Result<(), String> {
        let (host, mut effects) = (&mut self.proposers[proposer], Vec::new());
        let is_served = host.serving.contains(&id) && self.now >= host.sleeps_until;
        let Some(running) = self.running.get(&id).filter(|_| is_served) else { return Ok(()) };
        let now = host.local_time(Duration::from_micros(self.now));
        host.core().withdraw(now, id, &running.key, &mut effects);
        effects.into_iter().try_for_each(|effect| self.run_effect(proposer, effect))
    }

    pub(super) fn on_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        self.step += 1;
        self.note(|_| format!("command {id} ends: {result:?}"));
        if World::is_of_operator(id) {
            return self.on_operator_answer(id, result.is_ok());
        }
        if self.restoring.awaits(id) {
            return self.on_restore_answer(id, result);
        }
        if self.redis.nodes.awaits(id) {
            return self.on_redis_answer(id, result);
        }
        if self.counting.awaits(id) {
            return self.on_counter_answer(id, result);
        }
        let Some(running) = self.running.remove(&id) else {
            return self.on_locker_answer(id, result);
        };
        let PendingOperation { operation, client, retries, .. } = running;
        if let Ok(outcome) = &result {
            let indices = &mut self.invariants.indices_grow;
            indices.shows(&running.key, outcome, running.least_index, operation)?;
        }
        // A retry that has failed tells nothing of the tries before.
        let is_unknown = result == Err(Failure::Unknown) || (result.is_err() && retries > 0);
        let think = self.parameters.think.draw(&mut self.random);
        self.plan(think, Happening::ClientWakes(client));
        let is_named = running.submission.id_to_remember().is_some();
        if is_unknown && is_named && retries < Self::MAX_RETRIES && self.random.random_bool(0.8) {
            self.statistics.retried += 1;
            self.clients[client].again = Some(PendingOperation { retries: retries + 1, ..running });
            return Ok(());
        }
        let (count, end) = match &result {
            Ok(outcome) => {
                self.statistics.retried_and_done += u64::from(retries > 0);
                let observation = self.observe(outcome);
                (&mut self.statistics.done, End::Returned { at: self.step, observation })
            }
            Err(_) if is_unknown => (&mut self.statistics.unknown, End::Unknown),
            Err(_) => (&mut self.statistics.failed, End::Failed),
        };
        *count += 1;
        self.history.end(operation, end);
        if let Ok(outcome) = result {
            self.clients[client].seen.insert(running.key, outcome.after);
        }
        Ok(())
    }

    /// What the history notes. Where deleted registers are collected, the index
    /// of an absent key grows by itself: the model does not know of that.
    fn observe(&self, outcome: &Outcome) -> Observation {
        let mut observation = Observation::from(outcome);
        if self.parameters.collection.is_some() {
            for seen in [&mut observation.before, &mut observation.after] {
                if seen.value == Some(None) {
                    (seen.created_index, seen.modified_index) = (None, None);
                }
            }
        }
        observation
    }

    /// How the history is numbered, as far as the model can tell.
    pub fn index_order(&self) -> IndexOrder {
        match self.parameters.collection {
            None => IndexOrder::PerKey,
            Some(_) => IndexOrder::Global,
        }
    }
}

fn draw_compare(random: &mut SmallRng, seen: &Record) -> Compare {
    let (by_value, by_index) = (random.random_bool(0.5), random.random_bool(0.5));
    Compare {
        value: seen.value.clone().filter(|_| by_value),
        index: by_index.then_some(seen.modified_index),
    }
}
