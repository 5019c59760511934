//! The commands that the observer submits to its proposer.

use crate::Instant;
use crate::proposer::waiting::{Asker, Intent, Pending};
use kv::{Command, Compare, Key};

/// Commands that the observer wants run.
pub type Commands = Vec<(Key, Pending)>;

/// A command that changes nothing but needs a full round. After it, no value that was accepted
/// before can still become chosen.
pub fn settling_command() -> Command {
    Command::CompareAndDelete(Compare { value: None, index: Some(u64::MAX) })
}

pub fn pending(id: u64, command: Command, intent: Intent, deadline: Instant) -> Pending {
    Pending::new(Asker::Observer(id), command.into(), deadline).with_intent(intent)
}
