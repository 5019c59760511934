//! A Redis connection's state: its protocol, database, subscriptions, watched key and open
//! transaction.
//!
//! Many clients pipeline the commands that set up a connection, or ignore their errors. So after
//! such a command is rejected, the commands that would rely on it are rejected too.
//!
//! Start at `Session::task`, which turns a command's *words* (its name and arguments) into the
//! `Task` that the server carries out.

mod scripts;
mod subscriptions;
mod task;
mod transactions;
mod wait;

use std::sync::Arc;
use std::time::{Instant, UNIX_EPOCH};

use bytes::Bytes;
use kv::Key;

pub use self::task::{Action, Task};
use crate::command::handshake::{Client, Hello, Login, Sentinel};
use crate::command::inspection::Inspection;
use crate::command::scan::Scan;
use crate::command::words::{Rejection, Time, integer, is};
use crate::command::{Command, syntax};
use crate::execution::draft::{State, Version};
use crate::execution::request::{Request, Step};
use crate::key::{DATABASES, escape_key_in};
use crate::protocol::reply::{Protocol, Reply};
use crate::script::cache::ScriptCache;
use crate::script::unsupported::UnmetNeed;
use crate::session::subscriptions::Subscriptions;

#[derive(Default)]
enum Watch {
    #[default]
    Nothing,
    /// The key's index is being read. If the read fails, so does `EXEC`.
    Reading(Key),
    At(Key, Version),
    /// `WATCH` was rejected, so `EXEC` will fail.
    Failed,
}

enum Transaction {
    Open(Box<Request>),
    /// A command was rejected, so `EXEC` will fail.
    Failed,
}

/// The state of one connection.
pub struct Session {
    client: Client,
    transaction: Option<Transaction>,
    watch: Watch,
    /// The selected database. After a rejected `SELECT` it is `None`, so commands on keys fail.
    database: Option<u8>,
    /// The name of a rejected setup command, such as `RESET`. All later commands on keys fail,
    /// because the client would rely on its effect.
    lacks: Option<&'static str>,
    subscriptions: Subscriptions,
    /// Whether a command has decided `is_sentinel`; see the method of that name.
    has_begun: bool,
    is_sentinel: bool,
    scripts: Arc<ScriptCache>,
    script_clock: fn() -> Instant,
    /// The latest error of a script that needed a feature that this server lacks.
    unmet_need: UnmetNeed,
    /// The current Unix time in milliseconds, if the server provides it.
    time_ms: Option<i64>,
}

impl Session {
    /// A new connection. `HELLO` reports its `id`.
    pub fn new(id: u64, scripts: Arc<ScriptCache>) -> Session {
        Session {
            client: Client::new(id),
            transaction: None,
            watch: Watch::Nothing,
            database: Some(0),
            lacks: None,
            subscriptions: Subscriptions::default(),
            has_begun: false,
            is_sentinel: false,
            scripts,
            script_clock: Instant::now,
            unmet_need: UnmetNeed::default(),
            time_ms: None,
        }
    }

    /// Sets the current time for the following commands, in milliseconds since 1970. Writes then
    /// store absolute deadlines instead of TTLs; see [`deadline_of`](crate::deadline_of).
    pub fn set_time(&mut self, unix_ms: i64) {
        self.time_ms = Some(unix_ms);
    }

    fn now(&self) -> Time {
        // Rounded down, so that a key with a deadline does not expire early.
        let own_ms = || UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        Time {
            unix_ms: self.time_ms.unwrap_or_else(own_ms),
            keeps_deadlines: self.time_ms.is_some(),
        }
    }

    /// The encoding for the reply to the last command.
    pub fn protocol(&self) -> Protocol {
        self.client.protocol
    }

    /// The size in bytes of the commands queued since `MULTI`; 0 without an open transaction.
    pub fn held_bytes(&self) -> usize {
        match &self.transaction {
            Some(Transaction::Open(request)) => request.size_bytes,
            Some(Transaction::Failed) | None => 0,
        }
    }

    /// Handles one command. Unless `is_authenticated`, only `AUTH`, `HELLO` and `QUIT` work.
    pub fn task(&mut self, words: Vec<Bytes>, is_authenticated: bool) -> Task {
        self.dispatch(&words, is_authenticated)
            .unwrap_or_else(|rejection| self.reject(&words, rejection.into_reply()))
    }

    /// Completes the `AUTH` or `HELLO` whose credentials were right.
    pub fn authenticated(&mut self, login: Login) -> Reply {
        login.hello.map_or(Reply::OK, |hello| self.client.greet(hello))
    }

    /// Completes a `WATCH` by recording the version of its key from `state`. Returns the reply.
    pub fn watched(&mut self, state: &State) -> Reply {
        if let Watch::Reading(key) = &self.watch {
            self.watch = Watch::At(key.clone(), state.version());
        }
        Reply::OK
    }

    /// Whether the client treats this node as a Sentinel. It does if `SENTINEL` was its first
    /// command other than `AUTH`, `HELLO`, `PING` and `INFO`.
    pub fn is_sentinel(&self) -> bool {
        self.is_sentinel
    }

    /// The connection name that the client has set.
    pub fn name(&self) -> &[u8] {
        &self.client.name
    }

    pub fn is_subscribed(&self) -> bool {
        self.subscriptions.count() > 0
    }

    /// The push messages that this connection receives for a Sentinel announcement.
    pub fn messages(&self, channel: &'static str, text: &Bytes) -> Vec<Reply> {
        self.subscriptions.messages(channel, text)
    }

    /// Returns `error`, and makes later commands fail if they would rely on the rejected one.
    fn reject(&mut self, words: &[Bytes], error: Reply) -> Task {
        let has = |position, keyword| words.get(position).is_some_and(|it: &Bytes| is(it, keyword));
        self.has_begun |= syntax::identify(words).is_err();
        if let Some(transaction) = &mut self.transaction {
            *transaction = Transaction::Failed;
        }
        if has(0, "watch") {
            self.watch = Watch::Failed;
        } else if has(0, "select") && !(self.database == Some(0) && has(1, "0")) {
            self.database = None;
        } else if has(0, "reset") {
            self.lacks = Some("RESET");
        } else if has(0, "client") && has(1, "tracking") && has(2, "on") {
            self.lacks = Some("CLIENT TRACKING");
        } else if has(0, "client") && has(1, "reply") && (has(2, "off") || has(2, "skip")) {
            // Close the connection: this client expects no reply, and would mismatch later ones.
            return Task::Close(error);
        }
        error.into()
    }

    /// Handles a command according to the connection's mode, in this order: not authenticated,
    /// subscribed in RESP2 (`is_listening`), inside `MULTI` (`is_queuing`), or none of these.
    fn dispatch(&mut self, words: &[Bytes], is_authenticated: bool) -> Result<Task, Rejection> {
        let name = syntax::identify(words)?;
        if !is_authenticated && !matches!(name, "auth" | "hello" | "quit") {
            return Err(Rejection::argument("NOAUTH Authentication required."));
        }
        if !self.has_begun && !matches!(name, "auth" | "hello" | "ping" | "info") {
            (self.has_begun, self.is_sentinel) = (true, name == "sentinel");
        }
        let is_listening = self.is_subscribed() && self.protocol() == Protocol::Resp2;
        let is_queuing = self.transaction.is_some();
        let error = |text: &str| Task::from(Reply::error(text));
        Ok(match (name, &words[1..]) {
            ("quit", _) => Task::Action(Action::Quit),
            (_, names) if name.ends_with("subscribe") && !is_queuing => {
                Task::Push(self.subscriptions.change(name, names)?)
            }
            ("ping", text) if is_listening => {
                let text = Reply::Bulk(text.first().cloned().unwrap_or_default());
                Reply::Array(vec![Reply::bulk("pong"), text]).into()
            }
            _ if is_listening => Err(Rejection::argument(format!(
                "ERR Can't execute '{name}': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are \
                 allowed in this context"
            )))?,
            ("multi", _) if is_queuing => error("ERR MULTI calls can not be nested"),
            ("multi", _) => {
                self.transaction = Some(self.begin());
                Reply::OK.into()
            }
            ("exec", _) if !is_queuing => error("ERR EXEC without MULTI"),
            ("exec", _) => match self.end() {
                Some(request) => Task::Action(Action::Run(request)),
                None => error("EXECABORT Transaction discarded because of previous errors."),
            },
            ("discard", _) if !is_queuing => error("ERR DISCARD without MULTI"),
            ("watch", _) if is_queuing => error("ERR WATCH inside MULTI is not allowed"),
            ("wait", [replicas, timeout]) => self.wait(replicas, timeout),
            _ if is_queuing && name != "discard" => self.queue(name, words)?.into(),
            ("discard" | "unwatch", _) => {
                self.end();
                Reply::OK.into()
            }
            ("watch", keys) => self.watch(keys, words)?,
            _ => self.dispatch_alone(name, words, is_authenticated)?,
        })
    }

    /// Handles a command that cannot be queued in a transaction.
    fn dispatch_alone(
        &mut self,
        name: &'static str,
        words: &[Bytes],
        is_authenticated: bool,
    ) -> Result<Task, Rejection> {
        Ok(Task::Action(match (name, &words[1..]) {
            ("auth", [user @ .., password]) => {
                let (user, password) = (user.first().cloned(), password.clone());
                Action::Auth(Login { user, password, hello: None })
            }
            ("hello", arguments) => match Hello::parse(arguments)? {
                (hello, Some(login)) => Action::Auth(Login { hello: Some(hello), ..login }),
                (hello, None) if is_authenticated => Action::Reply(self.client.greet(hello)),
                (_, None) => Action::Reply(Reply::error(
                    "NOAUTH HELLO must be called with the client already authenticated, otherwise \
                     the HELLO AUTH <user> <pass> option can be used to authenticate the client \
                     and select the RESP protocol version at the same time",
                )),
            },
            ("select", [number]) => {
                let number = u8::try_from(integer(number)?).ok().filter(|it| *it < DATABASES);
                let out_of_range = || Rejection::argument("ERR DB index is out of range");
                self.database = Some(number.ok_or_else(out_of_range)?);
                Action::Reply(Reply::OK)
            }
            ("client", [first, rest @ ..]) => match Inspection::of_client(first, rest)? {
                Some(inspection) => return Ok(Task::Inspect(inspection)),
                None => Action::Reply(self.client.run(first, rest)?),
            },
            ("slowlog", [first, rest @ ..]) => {
                return Ok(Task::Inspect(Inspection::of_slow_log(first, rest)?));
            }
            ("info", sections) => Action::Info(sections.to_vec()),
            ("sentinel", [first, rest @ ..]) => Action::Sentinel(Sentinel::parse(first, rest)?),
            ("script", [first, rest @ ..]) => self.script(first, rest, words)?,
            ("role", _) => return Ok(Task::Role),
            ("dbsize", _) => return Ok(Task::Count(Scan::all(self.database()?))),
            ("scan", [cursor, options @ ..]) => {
                return Ok(Task::Scan(Scan::parse(self.database()?, cursor, options)?));
            }
            _ => {
                let request = self.request(name, words)?;
                match &request.steps[..] {
                    [Step::Command(Command::Constant(reply))] if name == "ping" => {
                        return Ok(Task::Ping(reply.clone()));
                    }
                    [Step::Command(Command::Constant(reply))] => Action::Reply(reply.clone()),
                    _ => Action::Run(request),
                }
            }
        }))
    }

    /// Returns the selected database, or an error if a connection setup command was rejected.
    fn database(&self) -> Result<u8, Rejection> {
        let (command, remedy) = match (self.lacks, self.database) {
            (None, Some(database)) => return Ok(database),
            (Some(command), _) => (command, "connect again without it"),
            (None, None) => ("SELECT", "select a database from 0 to 15"),
        };
        Err(Rejection::unsupported(format!("ERR this connection's {command} failed; {remedy}")))
    }

    /// The name under which a key of the selected database is stored.
    fn register(&self, key: &[u8]) -> Result<Key, Rejection> {
        escape_key_in(self.database()?, key).map_err(Rejection::Unsupported)
    }

    fn request(&self, name: &'static str, words: &[Bytes]) -> Result<Request, Rejection> {
        let (step, key) = if matches!(name, "eval" | "evalsha") {
            self.eval(name, words)?
        } else {
            // After a rejected `SELECT`, pass an invalid database. `register` rejects the key
            // below.
            let (command, key) =
                syntax::parse(name, words, (self.database.unwrap_or(DATABASES), self.now()))?;
            (Step::Command(command), key)
        };
        let key = key.map(|key| self.register(key)).transpose()?;
        Ok(Request::new(name, key, step, words))
    }
}
