//! A connection's `EVAL`, `EVALSHA` and `SCRIPT`.

use bytes::Bytes;

use super::{Action, Session, Transaction};
use crate::limits::MAX_SCRIPT_BYTES;
use crate::reply::Reply;
use crate::request::{Eval, Request, Step};
use crate::script::cache::{Script, parse_digest};
use crate::syntax::{self, Rejection, is};

impl Session {
    /// Takes the latest error of a script that failed because it needs a feature that this server
    /// lacks. The text is printable and of bounded length, so it is safe to log.
    #[doc(hidden)]
    pub fn take_unmet_need(&self) -> Option<String> {
        self.unmet_need.take()
    }

    pub(super) fn eval<'a>(
        &self,
        name: &str,
        words: &'a [Bytes],
    ) -> Result<(Step, Option<&'a Bytes>), Rejection> {
        let count = usize::try_from(syntax::integer(&words[2])?)
            .map_err(|_| Rejection::argument("ERR Number of keys can't be negative"))?;
        let (keys, arguments) = words[3..].split_at_checked(count).ok_or_else(|| {
            Rejection::argument("ERR Number of keys can't be greater than number of args")
        })?;
        let key = syntax::single_key(keys)
            .inspect_err(|_| self.unmet_need.note(&Rejection::SecondKey.into_reply()))?;
        let script = match name {
            "eval" => self.identify_script(&words[1])?,
            _ => self.find_script(&words[1]).ok_or_else(|| {
                Rejection::argument("NOSCRIPT No matching script. Please use EVAL.")
            })?,
        };
        let (keys, arguments) = (keys.to_vec(), arguments.to_vec());
        let eval = Eval {
            script,
            keys,
            arguments,
            database: self.database()?,
            now: self.now(),
            unmet_need: self.unmet_need.clone(),
        };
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
