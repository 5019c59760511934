//! The commands that the observer submits to its proposer.

use crate::Instant;
use crate::proposer::waiting::{Asker, Intent, Pending};
use kv::{Command, Key};

/// Commands that the observer wants run.
pub type Commands = Vec<(Key, Pending)>;

pub fn pending(id: u64, command: Command, intent: Intent, deadline: Instant) -> Pending {
    Pending::new(Asker::Observer(id), command.into(), deadline).with_intent(intent)
}
