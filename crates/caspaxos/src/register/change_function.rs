//! Change functions (§2.2): commands that are computed from the value that a round finds.

use std::fmt;
use std::sync::Arc;

use kv::{Command, Compare};

use crate::register::annotation::{Lifetime, Version};

type Function = dyn Fn(&Version) -> Option<(Command, Lifetime)> + Send + Sync;

/// Computes a command from the current version of a key, or none to leave the key unchanged.
///
/// The proposer calls it between prepare and accept, so unlike a read followed by a
/// compare-and-swap it cannot lose a race. It must be pure: it is called again whenever an attempt
/// provably took no effect. Acceptors see only the result.
#[derive(Clone)]
pub struct ChangeFunction(Arc<Function>);

impl ChangeFunction {
    pub fn new(
        function: impl Fn(&Version) -> Option<(Command, Lifetime)> + Send + Sync + 'static,
    ) -> Self {
        ChangeFunction(Arc::new(function))
    }

    /// The command for this version; a read if the key stays unchanged.
    pub(crate) fn command_for(&self, current: &Version) -> (Command, Lifetime) {
        (self.0)(current).unwrap_or((Command::Get, Lifetime::Permanent))
    }
}

impl fmt::Debug for ChangeFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ChangeFunction")
    }
}

/// A command that changes nothing but needs a full round, in which all acceptors are sent the
/// value. After it, no value that was accepted before can still become chosen.
pub fn rewrite() -> Command {
    Command::CompareAndDelete(Compare { value: None, index: Some(u64::MAX) })
}
