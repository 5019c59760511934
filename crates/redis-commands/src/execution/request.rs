//! The unit of atomic execution: a command, a script, a transaction, or a group of them on one key.
//!
//! A connection's `Session` builds a `Request`, its pipeline joins consecutive ones into a *group*,
//! and a `Batch` evaluates it. Most methods here classify a request before it runs. A *renewal* is
//! a request that only lengthens its key's TTL. It may be tried ahead of the connection's earlier
//! commands, so that a lock does not expire behind them.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use identity::is_planted;
use kv::Key;

use crate::command::condition::Condition;
use crate::command::words::Time;
use crate::command::{Access, Command, SetReply};
use crate::execution::draft::{Effect, Version};
use crate::execution::observer::Observer;
use crate::execution::origin::{Origin, Sender};
use crate::limits::{
    MAX_GROUP_SCRIPTS, MAX_REQUEST_BYTES, MAX_TRANSACTION_COMMANDS, WORD_OVERHEAD_BYTES,
};
use crate::protocol::reply::Reply;
use crate::script::cache::Script;
use crate::script::unsupported::UnmetNeed;

/// One command of a request.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Command(Command),
    Eval(Box<Eval>),
    /// Compiles a script and caches it.
    Load(Script),
}

impl Step {
    fn may_write(&self) -> bool {
        !matches!(self, Step::Command(command) if !command.access().write)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Eval {
    pub script: Script,
    /// The declared keys.
    pub keys: Vec<Bytes>,
    /// The one declared key that the script may touch.
    pub key: Option<Bytes>,
    pub arguments: Vec<Bytes>,
    pub database: u8,
    /// The time of arrival, fixed so that every evaluation converts deadlines the same way.
    pub now: Time,
    /// Reports to the connection that the script needed a feature that this server lacks.
    pub unmet_need: UnmetNeed,
}

/// The decision on a request, once its effect on the key is known (see `pipeline/rules.rs`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Run,
    /// The request is not applied, and its reply is [`WITHDRAWN`](crate::WITHDRAWN).
    Withdraw,
    /// The batch ends before this request, even if that leaves the batch empty.
    Wait,
}

#[derive(Clone)]
struct Decider(Arc<dyn Fn(Effect) -> Verdict + Send + Sync>);

impl fmt::Debug for Decider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Decider")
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
    /// The key's version at `WATCH`. The request runs only if the key still has this version.
    pub(crate) watched: Option<Version>,
    decider: Option<Decider>,
    /// Whether the request is tried ahead of its turn, in case it is a renewal.
    pub(crate) is_attempt: bool,
    /// The connection and the time of sending. Set only for a write that a pipeline has started.
    pub(crate) sender: Option<Sender>,
    pub(crate) observer: Option<Observer>,
    /// The later requests that `join` has merged with this one into a *group*.
    followers: Vec<Request>,
    follower_bytes: usize,
}

impl Request {
    pub(crate) fn new(name: &'static str, key: Option<Key>, step: Step, words: &[Bytes]) -> Self {
        let size_bytes = words.iter().map(|word| WORD_OVERHEAD_BYTES + word.len()).sum::<usize>();
        // Count the script's size too: this request keeps the source alive if the cache evicts it.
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
            decider: None,
            is_attempt: false,
            sender: None,
            observer: None,
            followers: Vec::new(),
            follower_bytes: 0,
        }
    }

    /// Sets a callback that sees the request's effect in each evaluation, and decides whether it
    /// runs. If it cancels a group, it may be called again for the part that sets the first TTL.
    pub fn decide_with(&mut self, decide: impl Fn(Effect) -> Verdict + Send + Sync + 'static) {
        self.decider = Some(Decider(Arc::new(decide)));
    }

    /// Returns an observer that receives the request's effect on its key.
    pub fn observe(&mut self) -> Observer {
        self.observer.get_or_insert_default().clone()
    }

    /// The effect of giving a key its first TTL. `value` names the request that stored the key's
    /// value. The effect is `AddsTtl` if this request is known to be later, and otherwise
    /// `AddsTtlToNewer`, since the value may be another client's lock.
    pub(crate) fn first_ttl_effect(&self, value: Option<Origin>) -> Effect {
        match self.sender.as_ref().is_none_or(|sender| sender.follows(value)) {
            true => Effect::AddsTtl,
            false if is_planted!(GivesFirstTtlToAnyValue) => Effect::AddsTtl,
            false => Effect::AddsTtlToNewer,
        }
    }

    pub(crate) fn verdict(&self, effect: Effect) -> Verdict {
        self.decider.as_ref().map_or(Verdict::Run, |decider| decider.0(effect))
    }

    /// Makes the next request on the same key a part of this one, so that both or neither commit.
    /// Each keeps its own reply and errors, and the group's reply is an array of those. Returns
    /// `next` if it has another key, does not fit, or needs this one to be committed first.
    pub fn join(&mut self, next: Request) -> Option<Request> {
        if !self.can_join(&next) {
            return Some(next);
        }
        self.follower_bytes += size_of::<Request>() + next.size_bytes;
        self.followers.push(next);
        None
    }

    pub(crate) fn can_join(&self, next: &Request) -> bool {
        if self.key.is_none() || self.key != next.key {
            return false;
        }
        if next.reads_token() && !self.is_read_only() {
            return false;
        }
        let scripts = || self.members().filter(|member| member.runs_lua()).count();
        // Let an `EXPIRE` exceed the limits, so that a write is not separated from its TTL.
        let slack = usize::from(next.is_expire());
        let bytes = size_of::<Request>() + next.size_bytes;
        self.followers.len() + 1 < MAX_TRANSACTION_COMMANDS + slack
            && self.size_bytes() + (1 - slack) * bytes <= MAX_REQUEST_BYTES
            && (!next.runs_lua() || scripts() < MAX_GROUP_SCRIPTS)
    }

    fn is_expire(&self) -> bool {
        matches!(self.steps[..], [Step::Command(Command::Expire { .. })])
    }

    /// Whether the request may give an existing key a TTL. Any script may.
    pub(crate) fn may_set_ttl(&self) -> bool {
        self.all_steps().any(|step| !matches!(step, Step::Command(it) if !it.may_set_ttl()))
    }

    /// Whether each request of the group might only lengthen the key's TTL. Any script might.
    pub(crate) fn may_renew(&self) -> bool {
        let may_renew = |step: &Step| !matches!(step, Step::Command(it) if !it.may_renew());
        self.key.is_some()
            && self.members().all(|member| member.steps.iter().any(Step::may_write))
            && self.all_steps().filter(|step| step.may_write()).all(may_renew)
    }

    /// Whether the request transfers the key's stored value, whose size is unknown. False for an
    /// increment, as counters are small, and for a plain `SET`, which is charged for its new value.
    pub(crate) fn moves_stored_value(&self) -> bool {
        let Some(Step::Command(first)) = self.steps.first() else { return self.key.is_some() };
        let is_plain_set = matches!(
            first,
            Command::Set { condition: Condition::Always, returns: SetReply::Status, .. }
        );
        self.key.is_some()
            && !is_plain_set
            && !matches!(first, Command::Add(_) | Command::IncrEx(_))
    }

    pub(crate) fn is_group(&self) -> bool {
        !self.followers.is_empty()
    }

    pub(crate) fn members(&self) -> impl Iterator<Item = &Request> {
        std::iter::once(self).chain(&self.followers)
    }

    pub(crate) fn all_steps(&self) -> impl Iterator<Item = &Step> {
        self.members().flat_map(|member| &member.steps)
    }

    pub(crate) fn reads_ttl(&self) -> bool {
        self.all_steps().any(|step| matches!(step, Step::Command(Command::Ttl { .. })))
    }

    pub(crate) fn has_conditional_renewal(&self) -> bool {
        self.all_steps()
            .any(|step| matches!(step, Step::Command(it) if it.is_conditional_renewal()))
    }

    /// Whether the request may ask for a fencing token, which only a committed value has.
    pub(crate) fn reads_token(&self) -> bool {
        let reads = |step: &Step| match step {
            Step::Command(command) => matches!(command, Command::Token(_)),
            Step::Eval(eval) => eval.script.names_token,
            Step::Load(_) => false,
        };
        self.all_steps().any(reads) && !is_planted!(TokenIgnoresEarlierWrites)
    }

    /// Whether the last write deletes the key. False for a script, whose effect is not known yet.
    pub fn is_deletion(&self) -> bool {
        let last = self.all_steps().filter(|step| step.may_write()).last();
        matches!(last, Some(Step::Command(command)) if command.is_deletion())
    }

    /// Whether the reply may be as large as a value.
    pub(crate) fn may_return_value(&self) -> bool {
        self.all_steps().any(|step| !matches!(step, Step::Command(it) if !it.returns_value()))
    }

    /// Whether running the request adds a script to the cache.
    pub(crate) fn loads_script(&self) -> bool {
        self.all_steps().any(|step| match step {
            Step::Command(_) => false,
            Step::Eval(eval) => eval.script.is_new,
            Step::Load(_) => true,
        })
    }

    pub(crate) fn is_transaction(&self) -> bool {
        self.name == "exec"
    }

    /// The register that the request reads or writes.
    pub fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    /// The command's name in lowercase, from a fixed set.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// The request's approximate size in memory.
    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes + self.follower_bytes
    }

    /// The size of the largest new value that the request may store, not counting scripts.
    pub(crate) fn value_bytes(&self) -> usize {
        let sizes = self.all_steps().map(|step| match step {
            Step::Command(command) => command.value_bytes(),
            Step::Eval(_) | Step::Load(_) => 0,
        });
        sizes.max().unwrap_or(0)
    }

    /// Whether the request cannot write. Any script may write.
    pub fn is_read_only(&self) -> bool {
        !self.all_steps().any(Step::may_write)
    }

    pub(crate) fn has_script(&self) -> bool {
        self.members().any(Request::runs_lua)
    }

    /// Whether this request runs or loads a script, ignoring the requests that were joined to it.
    pub(crate) fn runs_lua(&self) -> bool {
        self.steps.iter().any(|step| !matches!(step, Step::Command(_)))
    }

    /// Restricts the request to the user's permissions on its key. A script's commands are checked
    /// as it runs.
    ///
    /// # Errors
    /// `NOPERM`, if the request needs a permission that the user lacks.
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
