//! Clients that increment one key with a TTL, as rate limiters do. Their writes keep the countdown.

use std::collections::BTreeMap;
use std::time::Duration;

use caspaxos::{ChangeFunction, CommandId, Event, Failure, Leases, Lifetime};
use kv::{Command, Key, Outcome, Record};
use rand::RngExt;

use super::{Happening, World};

const COUNTERS: usize = 2;
const TTL: u64 = 40_000;
/// How late it may expire without faults: a few contended rounds on the slowest disks.
const MAX_LATENESS: u64 = 300_000;

struct Increment {
    client: usize,
    /// When the request was sent, plus the TTL.
    until: u64,
    /// The longest life that had been promised when it was sent.
    promised: u64,
    renews: bool,
    leases: Leases,
}

#[derive(Default)]
pub struct Counting {
    requests: BTreeMap<CommandId, Increment>,
    /// Until when the key must live, as acknowledged to clients.
    promised: u64,
    /// After the faults, the clients go on until they have created the key this often.
    creations_awaited: u32,
}

impl Counting {
    pub fn function_of(&self, id: CommandId) -> Option<ChangeFunction> {
        self.requests.get(&id).map(|request| increment(request.renews))
    }

    pub fn awaits(&self, id: CommandId) -> bool {
        self.requests.contains_key(&id)
    }

    pub fn note_leases(&mut self, id: CommandId, leases: Leases) {
        self.requests.entry(id).and_modify(|request| request.leases = leases);
    }
}

fn count(record: &Record) -> u64 {
    record.text().map_or(0, |text| text.parse().expect("only counters write it"))
}

/// Starts the countdown if the key is absent or is to be renewed, and keeps it otherwise.
fn increment(renews: bool) -> ChangeFunction {
    ChangeFunction::new(move |current| {
        let lifetime = match renews || !current.record.is_live() {
            true => Lifetime::Ttl(Duration::from_micros(TTL)),
            false => Lifetime::Keep,
        };
        Some((Command::Set((count(&current.record) + 1).to_string().into()), lifetime))
    })
}

impl World {
    /// Half of the seeds with locks have the counter too.
    pub(super) fn has_counter(&self) -> bool {
        !self.parameters.has_only_locks && self.seed % 4 >= 2
    }

    pub(super) fn plan_counters(&mut self) {
        if self.has_counter() {
            (0..COUNTERS).for_each(|client| self.plan(0, Happening::CounterWakes(client)));
        }
    }

    pub(super) fn on_counter(&mut self, client: usize) -> Result<(), String> {
        let proposer = self.random.random_range(0..self.proposers.len());
        if self.is_settling && self.counting.creations_awaited == 0 {
            return Ok(());
        } else if !self.can_coordinate(proposer) {
            self.plan(10_000, Happening::CounterWakes(client));
            return Ok(());
        }
        let renews = !self.is_settling && self.random.random_ratio(1, 5);
        let request = Increment {
            client,
            until: self.now + TTL,
            promised: self.counting.promised,
            renews,
            leases: Leases::default(),
        };
        self.commands += 1;
        let (id, key) = (self.commands, Key::try_from("counter").expect("it is short"));
        self.counting.requests.insert(id, request);
        self.proposers[proposer].serving.insert(id);
        let deadline = Duration::from_micros(self.now + self.random.random_range(10_000..60_000));
        let event = Event::Submitted { id, key, submission: Command::Add(1).into(), deadline };
        self.give(proposer, self.proposers[proposer].life, event)
    }

    pub(super) fn on_counter_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let request = self.counting.requests.remove(&id).expect("it is awaited");
        let pause = self.random.random_range(0..if self.is_settling { 5_000 } else { 40_000 });
        self.plan(pause, Happening::CounterWakes(request.client));
        let Ok(Outcome { before, after, .. }) = result else { return Ok(()) };
        let Leases { before: found, after: left, .. } = request.leases;
        if count(&after) != count(&before) + 1 || found.is_some() != before.is_live() {
            return Err(format!("a wrong increment: {before:?} with {found:?} became {after:?}"));
        }
        left.ok_or("an increment removed the TTL")?;
        if !before.is_live() && self.now < request.promised {
            return Err(format!("early expiry of the counter, before {}", request.promised));
        }
        match before.is_live() && !request.renews {
            true => self.statistics.countdowns_kept += 1,
            false => self.counting.promised = self.counting.promised.max(request.until),
        }
        if !before.is_live() {
            self.counting.creations_awaited = self.counting.creations_awaited.saturating_sub(1);
        }
        Ok(())
    }

    /// After the faults, a key that is incremented without pause still expires on time.
    pub(super) fn settle_counter(&mut self) -> Result<(), String> {
        if !self.has_counter() {
            return Ok(());
        }
        // The first one may follow an expiry that nobody raced.
        self.counting.creations_awaited = 2;
        self.plan_counters();
        let began = self.now;
        while self.counting.creations_awaited > 0 {
            if self.now > began.max(self.counting.promised) + MAX_LATENESS {
                return Err(format!("late expiry of the counter: it is alive at {}", self.now));
            }
            self.advance()?;
        }
        Ok(())
    }
}
