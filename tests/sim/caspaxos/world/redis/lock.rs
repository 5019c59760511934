//! Clients that acquire, extend and release one Redis lock, with the commands that libraries send.
//!
//! A client holds the lock from a successful reply until its TTL has passed since the request, or
//! until it sends the release. No two may hold it at once, and none may lose it meanwhile. A slow
//! client still tries to extend or release a lock that it no longer holds.
//!
//! Each acquisition or extension is followed by `GRYADKA.TOKEN`. A new holder's token must exceed all
//! that were returned before it asked for the lock, and an extension must keep the token.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use redis_commands::{Reply, Request};
use service::redis::RedisQueues;

use super::nodes::{parse, session};

pub const CLIENTS: usize = 3;
/// This client sends Redis 8's commands instead of scripts.
const WITHOUT_SCRIPTS: usize = 0;
const KEY: &str = "mutex";
const TTL_MS: u64 = 50;
const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                      return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                       return redis.call('del', KEYS[1]) end return 0";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Acquire,
    Extend,
    Release,
    /// Releases the lock and acquires it with the same value, in one pipeline.
    Reacquire,
}

#[derive(Clone, Copy, Default)]
struct Client {
    /// The value with which it may have the lock.
    value: Option<u64>,
    token: Option<i64>,
    holds_until_us: u64,
}

#[derive(Default)]
pub struct Lock {
    clients: [Client; CLIENTS],
    values: u64,
    highest_token: i64,
    pub acquisitions: u64,
    pub extensions: u64,
    pub releases: u64,
}

impl Lock {
    /// Chooses a client's next action. Returns it with the client's value.
    fn begin(&mut self, client: usize, releases: bool) -> (Action, String) {
        self.values += 1;
        let before = self.clients[client];
        let value = before.value.unwrap_or(self.values);
        let action = match before.value {
            None => Action::Acquire,
            Some(_) if !releases => Action::Extend,
            Some(_) if self.values.is_multiple_of(3) => Action::Reacquire,
            Some(_) => Action::Release,
        };
        self.clients[client] = match action {
            Action::Release => Client::default(),
            Action::Extend => before,
            Action::Acquire | Action::Reacquire => {
                Client { value: Some(value), ..Client::default() }
            }
        };
        (action, value.to_string())
    }

    fn on_success(&mut self, client: usize, sent_us: u64, now_us: u64) -> Result<(), String> {
        self.clients[client].holds_until_us = sent_us + TTL_MS * 1000;
        match self.clients.iter().filter(|it| now_us < it.holds_until_us).count() {
            0 | 1 => Ok(()),
            _ => Err(format!("the Redis lock has two holders, and one is client {client}")),
        }
    }

    /// `to_exceed` is set if the client has just acquired the lock.
    fn on_token(
        &mut self,
        client: usize,
        token: i64,
        to_exceed: Option<i64>,
    ) -> Result<(), String> {
        self.highest_token = self.highest_token.max(token);
        match (self.clients[client].token.replace(token), to_exceed) {
            (_, Some(earlier)) if token <= earlier => {
                Err(format!("the fencing token has not risen: {token} after {earlier}"))
            }
            (Some(own), _) if own != token => {
                Err(format!("an extension has changed the fencing token from {own} to {token}"))
            }
            _ => Ok(()),
        }
    }
}

fn request(words: &[&str]) -> Request {
    parse(&mut session(), words.iter().copied()).expect("it is a command on a key")
}

fn request_for(action: Action, client: usize, value: &str) -> Request {
    let ttl = &TTL_MS.to_string();
    match (action, client) {
        (Action::Acquire, _) => request(&["SET", KEY, value, "NX", "PX", ttl]),
        (Action::Extend, WITHOUT_SCRIPTS) => {
            request(&["SET", KEY, value, "IFEQ", value, "PX", ttl])
        }
        (Action::Extend, _) => request(&["EVAL", EXTEND, "1", KEY, value, ttl]),
        (Action::Release, WITHOUT_SCRIPTS) => request(&["DELEX", KEY, "IFEQ", value]),
        (Action::Release, _) => request(&["EVAL", RELEASE, "1", KEY, value]),
        (Action::Reacquire, _) => {
            let mut group = request_for(Action::Release, client, value);
            assert!(group.join(request_for(Action::Acquire, client, value)).is_none());
            group
        }
    }
}

/// Sends a client's next commands through a node.
pub async fn step(
    lock: Rc<RefCell<Lock>>,
    node: Arc<RedisQueues>,
    client: usize,
    releases: bool,
) -> Result<(), String> {
    let now_us = || node.registers.admitter.context.environment.now().as_micros() as u64;
    let before = lock.borrow().clients[client];
    let (action, value) = lock.borrow_mut().begin(client, releases);
    let (sent_us, highest_token) = (now_us(), lock.borrow().highest_token);
    let held_until_us = if action == Action::Reacquire { 0 } else { before.holds_until_us };
    let mut group = request_for(action, client, &value);
    // As in a pipeline, the request for the token is committed with the others if it may be.
    let ask_token = group.join(request(&["GRYADKA.TOKEN", KEY, &value]));
    let mut replies = match node.run(group).await {
        Ok(Reply::Array(replies)) => replies,
        Ok(reply) => vec![reply],
        Err(_) => return Ok(()),
    };
    let mut token = replies.pop_if(|_| ask_token.is_none());
    {
        let lock = &mut *lock.borrow_mut();
        match (action, replies.pop().expect("the action has a reply")) {
            (_, Reply::Null | Reply::Integer(0)) if now_us() < held_until_us => {
                return Err(format!("client {client} has lost the Redis lock before its TTL"));
            }
            (_, Reply::Null | Reply::Integer(0)) => lock.clients[client] = Client::default(),
            (Action::Acquire | Action::Reacquire, it) if it == Reply::OK => lock.acquisitions += 1,
            (Action::Extend, it) if it == Reply::OK || it == Reply::Integer(1) => {
                lock.extensions += 1
            }
            (Action::Release, Reply::Integer(1)) => lock.releases += 1,
            (_, reply) => return Err(format!("no Redis replies {reply:?} to {action:?}")),
        }
        // Only the release of a `Reacquire` is left.
        lock.releases += u64::from(replies == [Reply::Integer(1)]);
        if lock.clients[client].value.is_none() {
            return Ok(());
        }
        lock.on_success(client, sent_us, now_us())?;
    }
    if let Some(request) = ask_token {
        token = node.run(request).await.ok();
    }
    let to_exceed = (action != Action::Extend).then_some(highest_token);
    match token {
        Some(Reply::Integer(token)) => lock.borrow_mut().on_token(client, token, to_exceed),
        Some(Reply::Null) if now_us() >= sent_us + TTL_MS * 1000 => Ok(()),
        Some(reply) => Err(format!("the holder of the Redis lock gets {reply:?} as its token")),
        None => Ok(()),
    }
}
