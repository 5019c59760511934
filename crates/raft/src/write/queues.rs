//! The queues in which writes wait to be batched.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use os::lock;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::batch_delay::BatchDelay;
use super::entries::WaitingWrite;
use super::revocations::Revocations;

/// The queue that a write waits in.
#[derive(Clone, Copy)]
pub enum WriteQueue {
    Commands,
    /// Renewals have entries of their own, so that they do not wait behind other writes.
    Renewals,
}

/// The term and instant at which the leader added a timestamp for the v3 history to an entry. Until
/// that entry is committed, it may be lost, so the following entries get timestamps too.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timed(pub u64, pub Instant);

/// The sending ends of the queues. Once the replica has stopped, queued requests are dropped, which
/// closes their response channels.
pub struct Queues {
    commands: mpsc::UnboundedSender<WaitingWrite>,
    renewals: mpsc::UnboundedSender<WaitingWrite>,
    delay: Mutex<BatchDelay>,
    revocations: Mutex<Revocations>,
    last_time: Mutex<Option<Timed>>,
}

/// The receiving ends, each for a task of its own.
pub struct Receivers {
    pub commands: mpsc::UnboundedReceiver<WaitingWrite>,
    pub renewals: mpsc::UnboundedReceiver<WaitingWrite>,
}

impl Queues {
    pub fn new() -> (Queues, Receivers) {
        let (commands, command_receiver) = mpsc::unbounded_channel();
        let (renewals, renewal_receiver) = mpsc::unbounded_channel();
        (
            Queues {
                commands,
                renewals,
                delay: Mutex::default(),
                revocations: Mutex::default(),
                last_time: Mutex::default(),
            },
            Receivers { commands: command_receiver, renewals: renewal_receiver },
        )
    }

    /// The forwarded writes that must not be appended.
    pub(crate) fn revocations(&self) -> MutexGuard<'_, Revocations> {
        lock(&self.revocations)
    }

    /// The term and instant at which the latest committed timestamp was added to an entry.
    pub(crate) fn last_time(&self) -> Option<Timed> {
        *lock(&self.last_time)
    }

    pub(crate) fn note_time(&self, committed: Timed) {
        let last = &mut *lock(&self.last_time);
        *last = Some(committed).max(*last);
    }

    pub(crate) fn push_write(&self, queue: WriteQueue, write: WaitingWrite) {
        let sender = match queue {
            WriteQueue::Commands => {
                lock(&self.delay).note_arrivals(Instant::now(), write.commands.len());
                &self.commands
            }
            WriteQueue::Renewals => &self.renewals,
        };
        let _ = sender.send(write);
    }

    /// Records that an entry with `count` commands has completed, so its clients may write again.
    pub(crate) fn note_answers(&self, count: usize, took: Duration) {
        lock(&self.delay).note_answers(Instant::now(), count, took);
    }

    /// Until when the next entry of commands should wait for further ones, if at all.
    pub(crate) fn delay_until(&self) -> Option<Instant> {
        lock(&self.delay).until()
    }
}
