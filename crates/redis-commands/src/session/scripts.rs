//! Turns a Redis connection's `EVAL`, `EVALSHA` and `SCRIPT` commands into replies, or into
//! requests that run later. A command's *words* are its name and arguments. A script's *digest* is
//! the SHA-1 of its source, by which the node caches it.

use std::time::Instant;

use bytes::Bytes;

use super::{Action, Session, Transaction};
use crate::command::words::{Rejection, integer, is};
use crate::execution::request::{Eval, Request, Step};
use crate::limits::MAX_SCRIPT_BYTES;
use crate::protocol::reply::Reply;
use crate::script::cache::{Script, parse_digest};
use crate::script::first_key::first_key;

impl Session {
    /// Takes the latest error of a script that failed because it needs a feature that this server
    /// lacks. The text is printable and of bounded length, so it is safe to log.
    pub fn take_unmet_need(&self) -> Option<String> {
        self.unmet_need.take()
    }

    /// Sets the clock that limits the trial run of a script that declares several keys; see `eval`.
    pub fn set_script_clock(&mut self, clock: fn() -> Instant) {
        self.script_clock = clock;
    }

    /// Whether the command's result may depend on scripts that earlier commands have yet to cache.
    pub fn may_need_loaded_scripts(&self, words: &[Bytes]) -> bool {
        match words {
            [name, digest, ..] if is(name, "evalsha") => self.find_script(digest).is_none(),
            [name, ..] => is(name, "script"),
            [] => false,
        }
    }

    /// Parses `EVAL` or `EVALSHA`: `script numkeys key... arg...`. Returns the step and its key. A
    /// script may touch only one key, so if it declares several, a trial run finds out which.
    pub(super) fn eval<'a>(
        &self,
        name: &str,
        words: &'a [Bytes],
    ) -> Result<(Step, Option<&'a Bytes>), Rejection> {
        let count = usize::try_from(integer(&words[2])?)
            .map_err(|_| Rejection::argument("ERR Number of keys can't be negative"))?;
        let (keys, arguments) = words[3..].split_at_checked(count).ok_or_else(|| {
            Rejection::argument("ERR Number of keys can't be greater than number of args")
        })?;
        let script = match name {
            "eval" => self.identify_script(&words[1])?,
            _ => self.find_script(&words[1]).ok_or_else(|| {
                Rejection::argument("NOSCRIPT No matching script. Please use EVAL.")
            })?,
        };
        let mut eval = Eval {
            script,
            keys: keys.to_vec(),
            key: None,
            arguments: arguments.to_vec(),
            database: self.database()?,
            now: self.now(),
            unmet_need: self.unmet_need.clone(),
        };
        let key = first_key(&eval, keys, self.script_clock);
        eval.key = key.cloned();
        Ok((Step::Eval(Box::new(eval)), key))
    }

    pub(super) fn script(
        &self,
        first: &[u8],
        rest: &[Bytes],
        words: &[Bytes],
    ) -> Result<Action, Rejection> {
        if is(first, "load") {
            let [source] = rest else { return Err(Rejection::Arity("script|load")) };
            let step = Step::Load(self.identify_script(source)?);
            Ok(Action::Run(Request::new("script", None, step, words)))
        } else if !is(first, "exists") {
            Err(Rejection::subcommand("SCRIPT", first, "LOAD and EXISTS"))
        } else if rest.is_empty() {
            Err(Rejection::Arity("script|exists"))
        } else {
            let exists = |name: &Bytes| Reply::Integer(self.find_script(name).is_some().into());
            Ok(Action::Reply(Reply::Array(rest.iter().map(exists).collect())))
        }
    }

    fn identify_script(&self, source: &Bytes) -> Result<Script, Rejection> {
        if source.len() > MAX_SCRIPT_BYTES {
            let text = format!("ERR the script is larger than {MAX_SCRIPT_BYTES} bytes");
            return Err(Rejection::unsupported(text));
        }
        if source.starts_with(b"#!") {
            self.unmet_need.note(&Reply::error("ERR a script cannot have a #! line"));
        }
        Ok(self.scripts.identify(source))
    }

    /// Finds a script by digest in the cache, or among the open transaction's uncached `EVAL`s.
    fn find_script(&self, name: &[u8]) -> Option<Script> {
        let digest = parse_digest(name)?;
        self.scripts.find(&digest).or_else(|| {
            let Some(Transaction::Open(open)) = &self.transaction else { return None };
            open.steps.iter().find_map(|step| match step {
                Step::Eval(eval) if eval.script.digest == digest => Some(eval.script.clone()),
                _ => None,
            })
        })
    }
}
