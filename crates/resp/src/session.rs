//! A connection's state: its protocol, its name and its open transaction.

use std::sync::Arc;

use bytes::Bytes;

use crate::command::Command;
use crate::handshake::{Client, Hello, Login, Sentinel};
use crate::key::escape_key;
use crate::limits::{MAX_REQUEST_BYTES, MAX_SCRIPT_BYTES, MAX_TRANSACTION_COMMANDS};
use crate::reply::{Protocol, Reply};
use crate::request::{Eval, Request, Step};
use crate::script::cache::{Script, ScriptCache, parse_digest};
use crate::syntax::{self, Rejection, is};

/// What the caller does about a command.
pub enum Action {
    /// Sends this.
    Reply(Reply),
    /// Sends `OK` and closes the connection.
    Quit,
    /// Checks the credentials, and calls [`Session::authenticated`] if they are right.
    Auth(Login),
    /// Describes these sections of the server, or the default ones.
    Info(Vec<Bytes>),
    /// Responds as a Sentinel.
    Sentinel(Sentinel),
    /// Authorizes and runs the request, before it handles the next command.
    Run(Request),
}

enum Transaction {
    Open(Request),
    /// A command was rejected, so `EXEC` will fail.
    Failed,
}

/// The state of one connection.
pub struct Session {
    client: Client,
    transaction: Option<Transaction>,
    scripts: Arc<ScriptCache>,
}

impl Session {
    /// A new connection. `HELLO` reports its `id`.
    pub fn new(id: u64, scripts: Arc<ScriptCache>) -> Session {
        Session { client: Client::new(id), transaction: None, scripts }
    }

    /// The encoding for the reply to the last command.
    pub fn protocol(&self) -> Protocol {
        self.client.protocol
    }

    /// The size of the open transaction.
    pub fn held_bytes(&self) -> usize {
        match &self.transaction {
            Some(Transaction::Open(request)) => request.size_bytes,
            Some(Transaction::Failed) | None => 0,
        }
    }

    /// Handles one command. Unless `is_authenticated`, only `AUTH`, `HELLO` and `QUIT` work.
    pub fn handle(&mut self, words: Vec<Bytes>, is_authenticated: bool) -> Action {
        self.dispatch(&words, is_authenticated).unwrap_or_else(|rejection| {
            if let Some(transaction) = &mut self.transaction {
                *transaction = Transaction::Failed;
            }
            Action::Reply(rejection.into_reply())
        })
    }

    /// Completes the `AUTH` or `HELLO` whose credentials were right.
    pub fn authenticated(&mut self, login: Login) -> Reply {
        login.hello.map_or(Reply::OK, |hello| self.client.greet(hello))
    }

    fn dispatch(&mut self, words: &[Bytes], is_authenticated: bool) -> Result<Action, Rejection> {
        let name = syntax::identify(words)?;
        if !is_authenticated && !matches!(name, "auth" | "hello" | "quit") {
            return Err(Rejection::argument("NOAUTH Authentication required."));
        }
        let error = |text: &str| Action::Reply(Reply::error(text));
        Ok(match (name, &words[1..]) {
            ("quit", _) => Action::Quit,
            ("multi", _) if self.transaction.is_some() => {
                error("ERR MULTI calls can not be nested")
            }
            ("multi", _) => {
                self.transaction = Some(Transaction::Open(Request::transaction()));
                Action::Reply(Reply::OK)
            }
            ("exec", _) => match self.transaction.take() {
                Some(Transaction::Open(request)) => Action::Run(request),
                Some(Transaction::Failed) => {
                    error("EXECABORT Transaction discarded because of previous errors.")
                }
                None => error("ERR EXEC without MULTI"),
            },
            ("discard", _) => match self.transaction.take() {
                Some(_) => Action::Reply(Reply::OK),
                None => error("ERR DISCARD without MULTI"),
            },
            _ if self.transaction.is_some() => Action::Reply(self.queue(name, words)?),
            ("auth", [user @ .., password]) => {
                let (user, password) = (user.first().cloned(), password.clone());
                Action::Auth(Login { user, password, hello: None })
            }
            ("hello", arguments) => match Hello::parse(arguments)? {
                (hello, Some(login)) => Action::Auth(Login { hello: Some(hello), ..login }),
                (hello, None) if is_authenticated => Action::Reply(self.client.greet(hello)),
                (_, None) => error(
                    "NOAUTH HELLO must be called with the client already authenticated, otherwise \
                     the HELLO AUTH <user> <pass> option can be used to authenticate the client \
                     and select the RESP protocol version at the same time",
                ),
            },
            ("client", [first, rest @ ..]) => Action::Reply(self.client.run(first, rest)?),
            ("info", sections) => Action::Info(sections.to_vec()),
            ("sentinel", [first, rest @ ..]) => Action::Sentinel(Sentinel::parse(first, rest)?),
            ("script", [first, rest @ ..]) => self.script(first, rest, words)?,
            _ => {
                let request = self.request(name, words)?;
                match &request.steps[..] {
                    [Step::Command(Command::Constant(reply))] => Action::Reply(reply.clone()),
                    _ => Action::Run(request),
                }
            }
        })
    }

    fn request(&self, name: &'static str, words: &[Bytes]) -> Result<Request, Rejection> {
        let (step, key) = if matches!(name, "eval" | "evalsha") {
            self.eval(name, words)?
        } else {
            syntax::parse(name, words).map(|(command, key)| (Step::Command(command), key))?
        };
        let key = key.map(|key| escape_key(key)).transpose().map_err(Rejection::Unsupported)?;
        Ok(Request::new(name, key, step, words))
    }

    fn queue(&mut self, name: &'static str, words: &[Bytes]) -> Result<Reply, Rejection> {
        let request = match self.request(name, words) {
            Err(Rejection::Argument(error)) => {
                Request::new(name, None, Step::Command(Command::Constant(error)), words)
            }
            other => other?,
        };
        if let Some(Transaction::Open(open)) = &mut self.transaction {
            if request.key.is_some() && open.key.is_some() && request.key != open.key {
                return Err(Rejection::SecondKey);
            }
            open.size_bytes += request.size_bytes;
            if open.size_bytes > MAX_REQUEST_BYTES || open.steps.len() == MAX_TRANSACTION_COMMANDS {
                return Err(Rejection::unsupported(format!(
                    "ERR the transaction exceeds {MAX_TRANSACTION_COMMANDS} commands or \
                     {MAX_REQUEST_BYTES} bytes"
                )));
            }
            open.key = open.key.take().or(request.key);
            open.steps.extend(request.steps);
        }
        Ok(Reply::Status(Bytes::from_static(b"QUEUED")))
    }

    fn eval<'a>(
        &self,
        name: &str,
        words: &'a [Bytes],
    ) -> Result<(Step, Option<&'a Bytes>), Rejection> {
        let count = usize::try_from(syntax::integer(&words[2])?)
            .map_err(|_| Rejection::argument("ERR Number of keys can't be negative"))?;
        let (keys, arguments) = words[3..].split_at_checked(count).ok_or_else(|| {
            Rejection::argument("ERR Number of keys can't be greater than number of args")
        })?;
        let key = syntax::single_key(keys)?;
        let script = match name {
            "eval" => self.identify_script(&words[1])?,
            _ => self.find_script(&words[1]).ok_or_else(|| {
                Rejection::argument("NOSCRIPT No matching script. Please use EVAL.")
            })?,
        };
        let eval = Eval { script, keys: keys.to_vec(), arguments: arguments.to_vec() };
        Ok((Step::Eval(Box::new(eval)), key))
    }

    fn script(&self, first: &[u8], rest: &[Bytes], words: &[Bytes]) -> Result<Action, Rejection> {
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
        Ok(self.scripts.identify(source))
    }

    /// Within a transaction, an earlier `EVAL` has not run yet and so has cached nothing.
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
