//! Clients that acquire, extend and release one Redis lock, with the commands that libraries send.
//!
//! A client holds the lock from a successful reply until its TTL has passed since the request, or
//! until it sends the release. No two may hold it at once, and none may lose it meanwhile. A slow
//! client still tries to extend or release a lock that it no longer holds.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use redis_commands::Reply;
use service::redis::RedisQueues;

use super::nodes::{parse, session};

pub const CLIENTS: usize = 3;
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
}

#[derive(Clone, Copy, Default)]
struct Client {
    /// The token with which it may have the lock.
    token: Option<u64>,
    holds_until_us: u64,
}

#[derive(Default)]
pub struct Lock {
    clients: [Client; CLIENTS],
    tokens: u64,
    pub acquisitions: u64,
    pub extensions: u64,
    pub releases: u64,
}

impl Lock {
    fn on_success(&mut self, client: usize, sent_us: u64, now_us: u64) -> Result<(), String> {
        self.clients[client].holds_until_us = sent_us + TTL_MS * 1000;
        match self.clients.iter().filter(|it| now_us < it.holds_until_us).count() {
            0 | 1 => Ok(()),
            _ => Err(format!("the Redis lock has two holders, and one is client {client}")),
        }
    }
}

/// Sends a client's next command through a node.
pub async fn step(
    lock: Rc<RefCell<Lock>>,
    node: Arc<RedisQueues>,
    client: usize,
    releases: bool,
) -> Result<(), String> {
    let now_us = || node.registers.admitter.context.environment.now().as_micros() as u64;
    let before = lock.borrow().clients[client];
    lock.borrow_mut().tokens += 1;
    let token = before.token.unwrap_or(lock.borrow().tokens);
    let text = token.to_string();
    let ttl = TTL_MS.to_string();
    let (action, words) = match before.token {
        None => (Action::Acquire, vec!["SET", KEY, &text, "NX", "PX", &ttl]),
        Some(_) if releases => (Action::Release, vec!["EVAL", RELEASE, "1", KEY, &text]),
        Some(_) => (Action::Extend, vec!["EVAL", EXTEND, "1", KEY, &text, &ttl]),
    };
    lock.borrow_mut().clients[client] = match action {
        Action::Release => Client::default(),
        Action::Acquire | Action::Extend => Client { token: Some(token), ..before },
    };
    let sent_us = now_us();
    let request = parse(&mut session(), words).expect("it is a command on a key");
    let Ok(reply) = node.run(request).await else { return Ok(()) };
    let lock = &mut *lock.borrow_mut();
    match (action, reply) {
        (_, Reply::Null | Reply::Integer(0)) if now_us() < before.holds_until_us => {
            return Err(format!("client {client} has lost the Redis lock before its TTL"));
        }
        (_, Reply::Null | Reply::Integer(0)) => lock.clients[client] = Client::default(),
        (Action::Acquire, reply) if reply == Reply::OK => lock.acquisitions += 1,
        (Action::Extend, Reply::Integer(1)) => lock.extensions += 1,
        (Action::Release, Reply::Integer(1)) => lock.releases += 1,
        (_, reply) => return Err(format!("no Redis replies {reply:?} to {action:?}")),
    }
    match lock.clients[client].token {
        Some(_) => lock.on_success(client, sent_us, now_us()),
        None => Ok(()),
    }
}
