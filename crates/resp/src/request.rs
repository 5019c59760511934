//! What runs atomically: a command, a script or a transaction.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use kv::Key;

use crate::command::{Access, Command};
use crate::draft::Version;
use crate::limits::WORD_OVERHEAD_BYTES;
use crate::reply::Reply;
use crate::script::cache::Script;

/// One command of a request.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Command(Command),
    Eval(Box<Eval>),
    /// Compiles a script and caches it.
    Load(Script),
}

#[derive(Clone, Debug)]
pub(crate) struct Eval {
    pub script: Script,
    /// All equal.
    pub keys: Vec<Bytes>,
    pub arguments: Vec<Bytes>,
    pub database: u8,
}

/// Whether a request must no longer take effect.
#[derive(Clone)]
struct Withdrawal(Arc<dyn Fn() -> bool + Send + Sync + RefUnwindSafe>);

impl fmt::Debug for Withdrawal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Withdrawal")
    }
}

/// A command, script or transaction on at most one key.
#[derive(Clone, Debug)]
pub struct Request {
    name: &'static str,
    pub(crate) key: Option<Key>,
    pub(crate) steps: Vec<Step>,
    pub(crate) size_bytes: usize,
    pub(crate) rights: Access,
    /// It runs only if its key still has this version.
    pub(crate) watched: Option<Version>,
    withdrawal: Option<Withdrawal>,
}

impl Request {
    pub(crate) fn new(name: &'static str, key: Option<Key>, step: Step, words: &[Bytes]) -> Self {
        let size_bytes = words.iter().map(|word| WORD_OVERHEAD_BYTES + word.len()).sum::<usize>();
        // EVALSHA keeps its script alive, even if the cache drops it.
        let script_bytes = match &step {
            Step::Eval(eval) if name == "evalsha" => eval.script.source.len(),
            _ => 0,
        };
        let size_bytes = size_bytes + script_bytes;
        Request { name, key, steps: vec![step], size_bytes, ..Request::transaction() }
    }

    pub(crate) fn transaction() -> Self {
        Request {
            name: "exec",
            key: None,
            steps: Vec::new(),
            size_bytes: 0,
            rights: Access::ALL,
            watched: None,
            withdrawal: None,
        }
    }

    /// Keeps the request from running on any state of its key that is found after `condition` has
    /// become true. A late release could otherwise free the lock of the next holder.
    #[doc(hidden)]
    pub fn withdraw_when(
        &mut self,
        condition: impl Fn() -> bool + Send + Sync + RefUnwindSafe + 'static,
    ) {
        self.withdrawal = Some(Withdrawal(Arc::new(condition)));
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.withdrawal.as_ref().is_some_and(|withdrawal| withdrawal.0())
    }

    pub(crate) fn reads_ttl(&self) -> bool {
        self.steps.iter().any(|step| matches!(step, Step::Command(Command::Ttl { .. })))
    }

    pub(crate) fn is_transaction(&self) -> bool {
        self.name == "exec"
    }

    /// The register that it reads or writes.
    pub fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    /// The command in lowercase, from a fixed set.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Its approximate size in memory.
    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Whether it cannot write. Any script may.
    pub fn is_read_only(&self) -> bool {
        self.steps.iter().all(|step| matches!(step, Step::Command(each) if !each.access().write))
    }

    pub(crate) fn has_script(&self) -> bool {
        self.steps.iter().any(|step| !matches!(step, Step::Command(_)))
    }

    /// Restricts it to what the user may do with its key. A script's commands are checked as it
    /// runs.
    ///
    /// # Errors
    /// `NOPERM`, if it needs more.
    pub fn authorize(&mut self, may_read: bool, may_write: bool) -> Result<(), Reply> {
        self.rights = Access { read: may_read, write: may_write };
        let is_permitted = |step: &Step| match step {
            Step::Command(command) => self.rights.permits(command.access()),
            Step::Eval(eval) => eval.keys.is_empty() || may_read || may_write,
            Step::Load(_) => true,
        };
        if self.steps.iter().all(is_permitted) { Ok(()) } else { Err(Access::denied()) }
    }
}
