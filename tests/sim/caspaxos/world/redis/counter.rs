//! Clients that increment and read one Redis counter, with commands, scripts and `WATCH`.
//!
//! Each increment must return another number, no reply may be older than one that preceded its
//! request, and a failed increment must not count. Some requests are withdrawn between two attempts.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use kv::{Key, RequestError};
use rand::RngExt;
use rand::rngs::SmallRng;
use redis_commands::{Reply, Request, State, Verdict, WITHDRAWN};
use service::redis::RedisQueues;

use super::nodes::{parse, session};

pub const CLIENTS: usize = 2;
const SCRIPT: &str = "local n = (redis.call('get', KEYS[1]) or 0) + 1 \
                      redis.call('set', KEYS[1], n) return n";
const COMMANDS: [&[&str]; 3] = [&["GET", "n"], &["INCR", "n"], &["EVAL", SCRIPT, "1", "n"]];

#[derive(Default)]
pub struct Counter {
    /// The increments that may have taken effect.
    possible: i64,
    highest: i64,
    returned: BTreeSet<i64>,
    pub replies: u64,
}

impl Counter {
    fn check(&mut self, reply: &Reply, is_increment: bool, least: i64) -> Result<i64, String> {
        let count = match reply {
            Reply::Integer(count) => *count,
            Reply::Bulk(text) => String::from_utf8_lossy(text).parse().unwrap_or(-1),
            Reply::Null => 0,
            Reply::Array(replies) => return self.check(&replies[1], is_increment, least),
            other => return Err(format!("an unexpected Redis reply: {other:?}")),
        };
        if count < least + i64::from(is_increment) || (is_increment && !self.returned.insert(count))
        {
            return Err(format!("a Redis increment was lost: {count} after {least}"));
        } else if count > self.possible {
            return Err(format!("a Redis counter is too high: {count} of {}", self.possible));
        }
        self.highest = self.highest.max(count);
        Ok(count)
    }
}

/// Writes the successor of the value in `seen`, and reads it back.
fn transaction(seen: &State) -> Request {
    let mut session = session();
    let count = seen.value.as_ref().and_then(|it| str::from_utf8(it).ok()?.parse().ok());
    let set = format!("SET n {}", count.unwrap_or(0) + 1);
    session.task(vec!["WATCH".into(), "n".into()], true);
    session.watched(seen);
    let [.., request] =
        ["MULTI", &set, "GET n", "EXEC"].map(|it| parse(&mut session, it.split(' ')));
    request.expect("EXEC is a request")
}

/// Sends a few requests through a node, in one pipeline.
pub async fn step(
    counter: Rc<RefCell<Counter>>,
    node: Arc<RedisQueues>,
    mut random: SmallRng,
) -> Result<(), String> {
    let count = random.random_range(1..=3);
    let draw = |_| parse(&mut session(), seeds::pick(&mut random, &COMMANDS).iter().copied());
    let mut requests = Vec::from_iter((0..count).filter_map(draw));
    if random.random()
        && let Ok(seen) = node.registers.read(Key::try_from("n").unwrap()).await
    {
        requests.insert(random.random_range(0..=count), transaction(&seen));
    }
    let mut least = counter.borrow().highest;
    let submit = |mut request: Request| {
        let asked = AtomicU32::new(0);
        let patience = random.random_range(1..12);
        request.decide_with(move |_| match asked.fetch_add(1, Ordering::Relaxed) >= patience {
            true => Verdict::Withdraw,
            false => Verdict::Run,
        });
        let is_increment = !request.is_read_only();
        counter.borrow_mut().possible += i64::from(is_increment);
        (is_increment, node.submit(request, None).expect("the queues have room"))
    };
    for (is_increment, delivery) in Vec::from_iter(requests.into_iter().map(submit)) {
        let result = delivery.await.expect("it has a result").ended.result;
        let counter = &mut *counter.borrow_mut();
        match result.expect("no reply is dropped") {
            Err(RequestError::Unknown(_)) => {}
            Ok(reply) if ![WITHDRAWN, Reply::NullArray].contains(&reply) => {
                counter.replies += 1;
                least = counter.check(&reply, is_increment, least)?;
            }
            Ok(_) | Err(_) => counter.possible -= i64::from(is_increment),
        }
    }
    Ok(())
}
