//! What runs atomically: a command, a script or a transaction.

use bytes::Bytes;
use kv::Key;

use crate::command::{Access, Command};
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
}

/// A command, script or transaction on at most one key.
#[derive(Clone, Debug)]
pub struct Request {
    name: &'static str,
    pub(crate) key: Option<Key>,
    pub(crate) steps: Vec<Step>,
    pub(crate) size_bytes: usize,
    pub(crate) rights: Access,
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
        Request { name, key, steps: vec![step], size_bytes, rights: Access::ALL }
    }

    pub(crate) fn transaction() -> Self {
        Request { name: "exec", key: None, steps: Vec::new(), size_bytes: 0, rights: Access::ALL }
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
