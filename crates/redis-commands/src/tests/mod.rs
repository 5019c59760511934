//! Tests through the crate's public interface.

mod commands;
mod commits;
mod groups;
mod locks;
mod pipelines;
mod protocol;
mod scripts;
mod sessions;

use std::sync::{Arc, LazyLock};
use std::time::Instant;

use bytes::{Bytes, BytesMut};
use proptest::test_runner::{Config, RngSeed};

use crate::*;

/// Keeps time limits from depending on the machine.
fn frozen_clock() -> Instant {
    static NOW: LazyLock<Instant> = LazyLock::new(Instant::now);
    *NOW
}

fn seeded() -> Config {
    Config { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..Config::default() }
}

fn words(line: &str) -> Vec<Bytes> {
    let mut input = BytesMut::from(format!("{line}\r\n").as_bytes());
    Parser::default().parse(&mut input, true).unwrap().unwrap()
}

impl Session {
    /// Handles a command that needs nothing from the connection.
    fn handle(&mut self, words: Vec<Bytes>, is_authenticated: bool) -> Action {
        match self.task(words, is_authenticated) {
            Task::Action(action) => action,
            Task::Ping(reply) | Task::Close(reply) => Action::Reply(reply),
            _ => panic!("the command needs a connection"),
        }
    }
}

fn request(line: &str) -> Request {
    match Session::new(1, Arc::default()).handle(words(line), true) {
        Action::Run(request) => request,
        _ => panic!("{line} is not a request"),
    }
}

/// A reply in RESP2, with spaces for line breaks.
fn show(reply: &Reply) -> String {
    let mut out = BytesMut::new();
    reply.encode(Protocol::Resp2, &mut out);
    String::from_utf8_lossy(&out).trim_end().replace("\r\n", " ")
}

/// What a register does with a write.
fn store(state: &mut State, write: Write) {
    state.index += 1;
    if !matches!(write, Write::Renew(_)) {
        state.written_index = state.index;
    }
    match write {
        Write::Set(value, Lifetime::Keep) => state.value = Some(value),
        Write::Set(value, Lifetime::Permanent) => (state.value, state.ttl_ms) = (Some(value), None),
        Write::Set(value, Lifetime::Millis(ms)) => {
            (state.value, state.ttl_ms) = (Some(value), Some(ms));
        }
        Write::Renew(ms) => state.ttl_ms = Some(ms),
        Write::Delete => (state.value, state.ttl_ms) = (None, None),
    }
}

/// A connection to a server with one key.
struct Server {
    session: Session,
    lua: Interpreter,
    state: State,
    rights: (bool, bool),
}

impl Server {
    fn new() -> Server {
        Server::with(Budget::FULL, frozen_clock)
    }

    fn with(budget: Budget, clock: fn() -> Instant) -> Server {
        let scripts = Arc::<ScriptCache>::default();
        let lua = Interpreter::new(budget, scripts.clone(), clock);
        let mut session = Session::new(7, scripts);
        session.set_script_clock(frozen_clock);
        Server { session, lua, state: State::default(), rights: (true, true) }
    }

    fn send(&mut self, words: Vec<Bytes>) -> String {
        let mut request = match self.session.task(words, true) {
            Task::Action(Action::Reply(reply)) | Task::Ping(reply) => return show(&reply),
            Task::Action(Action::Run(request)) => request,
            Task::Watch(_) => return show(&self.session.watched(&self.state)),
            Task::Push(replies) => return Vec::from_iter(replies.iter().map(show)).join(" "),
            Task::Wait => return show(&self.session.waited(Reply::Integer(1))),
            Task::Close(_) => return "closed".into(),
            _ => panic!("the caller handles this command"),
        };
        if let Err(denied) = request.authorize(self.rights.0, self.rights.1) {
            return show(&denied);
        }
        let Ok(evaluation) = Batch::new(vec![request]).evaluate(&self.state, &mut self.lua) else {
            return "too long".into();
        };
        if let Some(write) = evaluation.write {
            store(&mut self.state, write);
        }
        show(&evaluation.replies[0])
    }

    /// Runs a script on the key `k`, with the arguments `token` and `5000`.
    fn eval(&mut self, source: &str) -> String {
        let words = ["EVAL", source, "1", "k", "token", "5000"];
        self.send(words.map(|word| Bytes::from(word.to_owned())).into())
    }

    /// Checks lines of `COMMAND => REPLY`. A reply that ends in `...` is a prefix.
    #[track_caller]
    fn check(&mut self, table: &str) {
        check_table(table, |command| self.send(words(command)));
    }

    /// Likewise for lines of `SCRIPT => REPLY`.
    #[track_caller]
    fn check_scripts(&mut self, table: &str) {
        check_table(table, |source| self.eval(source));
    }
}

#[track_caller]
fn check_table(table: &str, mut run: impl FnMut(&str) -> String) {
    let mut wrong = Vec::new();
    for line in table.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (input, expected) = line.rsplit_once(" => ").unwrap();
        let reply = run(input);
        if !expected.strip_suffix("...").map_or(reply == expected, |start| reply.starts_with(start))
        {
            wrong.push(format!("{line}\n    but got {reply:.300}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
