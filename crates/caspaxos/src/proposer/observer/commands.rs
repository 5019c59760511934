//! The commands that the observer submits to its proposer.

use kv::{Command, Key};

use crate::proposer::event::Instant;
use crate::proposer::round::queue::{Intent, Pending, Requester};

/// Commands that the observer wants run.
pub type Commands = Vec<(Key, Pending)>;

pub fn pending(id: u64, command: Command, intent: Intent, deadline: Instant) -> Pending {
    Pending::new(Requester::Observer(id), command.into(), deadline).with_intent(intent)
}
