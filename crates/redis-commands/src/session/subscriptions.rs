//! A connection's subscriptions to Sentinel's announcements.
//!
//! As on a Sentinel, any channel or pattern is accepted. Clients cannot publish.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::command::glob;
use crate::command::words::Rejection;
use crate::limits::{MAX_PATTERN_BYTES, MAX_SUBSCRIPTIONS};
use crate::protocol::reply::Reply;

#[derive(Default)]
pub(crate) struct Subscriptions {
    channels: BTreeSet<Bytes>,
    patterns: BTreeSet<Bytes>,
}

impl Subscriptions {
    pub fn count(&self) -> usize {
        self.channels.len() + self.patterns.len()
    }

    /// Runs `SUBSCRIBE`, `PSUBSCRIBE` or their inverses. Returns a confirmation for each name.
    pub fn change(
        &mut self,
        command: &'static str,
        names: &[Bytes],
    ) -> Result<Vec<Reply>, Rejection> {
        let adds = !command.contains("unsubscribe");
        if adds {
            self.check(names)?;
        }
        let all = self.count();
        let own = if command.starts_with('p') { &mut self.patterns } else { &mut self.channels };
        let others = all - own.len();
        let confirm = |name, count: usize| {
            Reply::Array(vec![Reply::bulk(command), name, Reply::Integer(count as i64)])
        };
        let names = if names.is_empty() { own.iter().cloned().collect() } else { names.to_vec() };
        if names.is_empty() {
            return Ok(vec![confirm(Reply::Null, others)]);
        }
        let confirmations = names.iter().map(|name| {
            // Copy the name, so that the subscription does not keep the request's buffer alive.
            let name = Bytes::copy_from_slice(&name[..name.len().min(MAX_PATTERN_BYTES)]);
            match adds {
                true => own.insert(name.clone()),
                false => own.remove(&name),
            };
            confirm(Reply::Bulk(name), others + own.len())
        });
        Ok(confirmations.collect())
    }

    fn check(&self, names: &[Bytes]) -> Result<(), Rejection> {
        if self.count() + names.len() > MAX_SUBSCRIPTIONS
            || names.iter().any(|name| name.len() > MAX_PATTERN_BYTES)
        {
            return Err(Rejection::unsupported(format!(
                "ERR a connection has at most {MAX_SUBSCRIPTIONS} subscriptions of \
                 {MAX_PATTERN_BYTES} bytes each"
            )));
        }
        Ok(())
    }

    /// One message for each subscription that matches `channel`.
    pub fn messages(&self, channel: &'static str, text: &Bytes) -> Vec<Reply> {
        let message = |mut head: Vec<Reply>| {
            head.extend([Reply::bulk(channel), Reply::Bulk(text.clone())]);
            Reply::Array(head)
        };
        let direct = self.channels.get(channel.as_bytes()).map(|_| vec![Reply::bulk("message")]);
        let patterns = self.patterns.iter().filter(|it| glob::matches(it, channel.as_bytes()));
        let patterns = patterns.map(|it| vec![Reply::bulk("pmessage"), Reply::Bulk(it.clone())]);
        direct.into_iter().chain(patterns).map(message).collect()
    }
}
