//! Restores and merges through proposers that lag or hang, beside a client that writes.

use std::collections::BTreeMap;
use std::time::Duration;

use caspaxos::{CommandId, Event, Failure};
use identity::{Raise, RestoreMark, RestoreStep};
use kv::{Command, Key, Outcome};
use rand::RngExt;
use seeds::restores::{Request, Restores, WriteId};

use super::{Happening, World};

/// How long a node works on a request. The tool waits a little longer.
const TIMEOUT: u64 = 40_000;
const LONGEST_HANG: u64 = 250_000;

/// Why a command was submitted.
enum Purpose {
    Write(WriteId),
    Batch(RestoreMark),
    /// A read that confirms the mark which the proposer had before it.
    Confirm {
        proposer: usize,
        mark: RestoreMark,
        step: Option<RestoreStep>,
    },
}

#[derive(Default)]
pub struct Restoring {
    tool: Restores,
    purposes: BTreeMap<CommandId, Purpose>,
    /// The command that the tool waits for.
    awaited: Option<CommandId>,
    /// Counts the tool's wake-ups; all but the last that was planned are obsolete.
    turn: u64,
}

impl Restoring {
    pub fn run_of(&self, id: CommandId) -> Option<RestoreMark> {
        if let Purpose::Batch(run) = self.purposes.get(&id)? { Some(*run) } else { None }
    }

    pub fn awaits(&self, id: CommandId) -> bool {
        self.purposes.contains_key(&id)
    }
}

impl World {
    pub(super) fn plan_restores(&mut self) {
        self.wake_restorer_after(10_000);
        self.plan(0, Happening::WriterWakes);
    }

    /// Lets the tool end its run, so that the configuration comes to rest.
    pub(super) fn settle_restores(&mut self) -> Result<(), String> {
        let deadline = self.now + 30_000_000;
        while !self.restoring.tool.is_idle() {
            if self.now > deadline {
                return Err("a restore cannot be aborted".into());
            }
            self.advance()?;
        }
        self.statistics.restores = self.restoring.tool.finished;
        Ok(())
    }

    fn wake_restorer_after(&mut self, after: u64) {
        self.restoring.turn += 1;
        self.plan(after, Happening::RestorerWakes { turn: self.restoring.turn });
    }

    pub(super) fn on_restorer(&mut self, turn: u64) -> Result<(), String> {
        if turn != self.restoring.turn {
            return Ok(());
        }
        if self.restoring.awaited.take().is_some_and(|id| self.restoring.run_of(id).is_some()) {
            self.restoring.tool.on_batch(false);
        }
        let Some(request) = self.restoring.tool.next(&mut self.random, self.is_settling) else {
            return Ok(());
        };
        self.note(|_| format!("the restore asks for {request:?}"));
        self.wake_restorer_after(if self.is_settling { 25 * TIMEOUT } else { TIMEOUT + 5_000 });
        let proposer = self.random.random_range(0..self.proposers.len());
        let id = match request {
            Request::Mark(step) => {
                let mark = self.proposers[proposer].configuration().restore_mark();
                let (key, purpose) = (absent(), Purpose::Confirm { proposer, mark, step });
                self.send_command(proposer, 0, key, Command::Get, purpose)
            }
            Request::Batch { run, key, value } => {
                let hang = self.draw_hang();
                self.send_command(proposer, hang, key, Command::Set(value), Purpose::Batch(run))
            }
        };
        self.restoring.awaited = Some(id);
        Ok(())
    }

    /// Writes through a proposer that knows of no hold, as a node checks on receipt.
    pub(super) fn on_writer(&mut self) -> Result<(), String> {
        if self.is_settling {
            return Ok(());
        }
        let pause = self.random.random_range(1_000..40_000);
        self.plan(pause, Happening::WriterWakes);
        let proposer = self.random.random_range(0..self.proposers.len());
        if self.proposers[proposer].configuration().restore_mark().admits(None) {
            let id = self.restoring.tool.id(&mut self.random);
            let (key, command) = (id.key.clone(), Command::Set(self.now.to_string().into()));
            self.send_command(proposer, 0, key, command, Purpose::Write(id));
        }
        Ok(())
    }

    fn draw_hang(&mut self) -> u64 {
        let hangs = !self.is_settling && self.random.random_ratio(1, 4);
        if hangs { self.random.random_range(0..LONGEST_HANG) } else { 0 }
    }

    fn deadline_after(&self, hang: u64) -> Duration {
        let timeout = if self.is_settling { 20 * TIMEOUT } else { TIMEOUT };
        Duration::from_micros(self.now + hang + timeout)
    }

    fn send_command(
        &mut self,
        proposer: usize,
        hang: u64,
        key: Key,
        command: Command,
        purpose: Purpose,
    ) -> CommandId {
        self.commands += 1;
        let (id, life) = (self.commands, self.proposers[proposer].life);
        self.restoring.purposes.insert(id, purpose);
        let (submission, deadline) = (command.into(), self.deadline_after(hang));
        let event = Event::Submitted { id, key, submission, deadline };
        self.plan(hang, Happening::Event { proposer, life, event });
        id
    }

    pub(super) fn on_restore_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let purpose = self.restoring.purposes.remove(&id).expect("it is awaited");
        let is_awaited = self.restoring.awaited.take_if(|awaited| *awaited == id).is_some();
        match (purpose, result) {
            (Purpose::Write(id), Ok(outcome)) => {
                self.restoring.tool.check_write(&id, outcome.before.value.as_ref())?;
            }
            (Purpose::Batch(_), result) if is_awaited => {
                self.restoring.tool.on_batch(result.is_ok());
                self.wake_restorer_after(100);
            }
            (Purpose::Batch(_), _) => self.statistics.late_batches += 1,
            (Purpose::Confirm { proposer, mark, step }, Ok(_)) if is_awaited => {
                self.on_confirmed(proposer, mark, step);
            }
            (Purpose::Write(_) | Purpose::Confirm { .. }, _) => {}
        }
        Ok(())
    }

    /// Makes the step if it is due. The tool repeats its request until it is not.
    fn on_confirmed(&mut self, proposer: usize, mark: RestoreMark, step: Option<RestoreStep>) {
        let configuration = self.proposers[proposer].configuration().clone();
        let raised = step.and_then(|step| step.raise_at(mark));
        let mut pause = 100;
        if configuration.restore_mark() != mark {
            // The read may have preceded the new mark.
        } else if let Some(step) =
            raised.and_then(|mark| configuration.step_to_raise(Raise::Restore(mark)))
        {
            self.commands += 1;
            let (hang, life) = (self.draw_hang(), self.proposers[proposer].life);
            let (id, deadline) = (self.commands, self.deadline_after(hang));
            let event = Event::Reconfigure { id, step, deadline };
            self.plan(hang, Happening::Event { proposer, life, event });
            pause = self.random.random_range(2_000..20_000);
        } else {
            self.restoring.tool.on_mark(mark, &mut self.random);
            pause = self.random.random_range(100..30_000);
        }
        self.wake_restorer_after(pause);
    }
}

fn absent() -> Key {
    Key::try_from("absent").expect("a constant")
}
