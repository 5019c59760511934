//! Runs a connection's commands on keys, and writes their replies in order.
//!
//! Many libraries release a lock with a plain `DEL`, which frees the next holder's lock if it runs
//! late. So a write is withdrawn once the process has been paused or its time is up, and if it was
//! waiting behind a command that timed out. Once its client has gone, it is withdrawn only if it
//! would delete its key or shorten the key's life.

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use futures::FutureExt;
use resp::{Effect, Reply, Request, Verdict, WITHDRAWN};
use tokio::time::Instant;

use super::pipeline::{Part, Progress, Started};
use super::{Client, has_gone};
use crate::actors::pauses::BACKLOG;
use crate::actors::{Delivery, Service};
use crate::config::RedisOrder;
use crate::http::connection::presence;
use crate::kv::Refusal;
use crate::redis::accounting::Subject;

const SLOW_CONNECTION: &str = "commands on a Redis connection wait for more than a second, because \
    they commit one after another; set \"redis_order\": \"key\" or GRYADKA_REDIS_ORDER=key \
    (docs/redis.md#order)";

fn ended(result: Result<Reply, Refusal>) -> Progress {
    Progress::Ended(Delivery::Result(result, None))
}

impl Client {
    /// Takes a command, a script or a transaction.
    pub(super) async fn enqueue(&mut self, mut request: Request) -> io::Result<()> {
        if let Err(denial) = self.authorize(&mut request) {
            let reply = self.conclude(&Subject::of(&request), Instant::now(), Ok(denial));
            return self.enqueue_reply(reply).await;
        }
        let mut rest = self.pipeline.add(request, self.session.protocol());
        while let Some(request) = rest {
            self.start_group().await?;
            rest = self.pipeline.add(request, self.session.protocol());
        }
        Ok(())
    }

    /// Takes a reply that only has to wait for the earlier ones.
    pub(super) async fn enqueue_reply(&mut self, reply: Reply) -> io::Result<()> {
        let protocol = self.session.protocol();
        if !self.pipeline.has_open_group() && !self.pipeline.has_started() {
            self.push(reply, protocol, false).await;
            return self.note_reply().await;
        }
        match self.pipeline.add_reply(reply, protocol) {
            true => Box::pin(self.start_group()).await,
            false => Ok(()),
        }
    }

    /// Runs all commands that have been taken, and appends their replies.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        self.start_group().await?;
        while self.pipeline.has_started() {
            self.await_replies().await?;
        }
        Ok(())
    }

    /// Waits until the scripts of all earlier commands are in the cache.
    pub(super) async fn await_scripts(&mut self) -> io::Result<()> {
        if self.pipeline.open_group_loads_script() {
            self.start_group().await?;
        }
        while self.pipeline.loads_script() {
            self.await_replies().await?;
        }
        Ok(())
    }

    /// Starts the open group, if there is one. In connection order, it also waits for its end.
    pub(super) async fn start_group(&mut self) -> io::Result<()> {
        if !self.pipeline.has_open_group() {
            return Ok(());
        }
        while !self.pipeline.has_room() {
            self.await_replies().await?;
        }
        let (mut group, began) = (self.pipeline.take_open_group(), Instant::now());
        let Some(request) = group.request.take() else {
            self.pipeline.push(group, None, began, ended(Ok(Reply::Null)));
            return self.write_replies().await;
        };
        self.socket.shrink_input(request.size_bytes() + self.parser.held_bytes());
        let key = request.key().filter(|_| self.server.api.order == RedisOrder::Key).cloned();
        group.request = (key.is_some() && request.is_read_only()).then(|| request.clone());
        let written = request.key().filter(|_| !request.is_read_only()).cloned();
        let progress = self.start(request, key.is_some(), began).await;
        // A lone command on a connection whose client is still there needs no record.
        let is_pipelined = self.has_parsed_ahead || key.is_some() || self.socket.has_closed();
        if let Some(written) = written.filter(|_| is_pipelined) {
            self.pipeline.note_write(written);
        }
        if key.is_none() && matches!(progress, Progress::Ended(Delivery::Result(Ok(_), _))) {
            self.watch_backlog();
        }
        self.pipeline.push(group, key, began, progress);
        self.write_replies().await
    }

    async fn start(&self, mut request: Request, is_concurrent: bool, began: Instant) -> Progress {
        if self.outages.is_failing() {
            return ended(Err(Refusal::Failed(
                "this node cannot serve commands; use another one".into(),
            )));
        }
        let (mut turn, queues) = (None, &self.server.api.queues);
        let written = request.key().filter(|_| !request.is_read_only());
        let may_write = written.is_some();
        if let Some(key) = written {
            let Some(since) = self.fresh_since.filter(|it| !it.is_near_pause(BACKLOG)) else {
                return ended(Ok(WITHDRAWN));
            };
            turn = is_concurrent.then(|| self.pipeline.writes.append(key, request.is_deletion()));
            let follows_write = self.pipeline.has_written(key);
            let deadline = began + Service::timeout_for(request.size_bytes());
            let (has_gone, turn) = (self.has_gone.clone(), turn.clone());
            self.has_gone();
            request.decide_with(move |effect| match effect {
                Effect::Harmless if Instant::now() > deadline || since.precedes_pause() => {
                    Verdict::Withdraw
                }
                Effect::Harmless => Verdict::Run,
                // Withdrawing this would leave the connection's own counter or lock without a TTL.
                Effect::AddsTtl if follows_write => Verdict::Run,
                _ if has_gone.load(Relaxed) => Verdict::Withdraw,
                Effect::Deletes | Effect::Recreates
                    if turn
                        .as_ref()
                        .is_some_and(|turn| !turn.may_delete(effect == Effect::Deletes)) =>
                {
                    Verdict::Wait
                }
                _ => Verdict::Run,
            });
        }
        if is_concurrent {
            return queues
                .submit(request, turn)
                .map_or_else(|why| ended(Err(why)), Progress::Waiting);
        }
        // The request may be committing for other connections too, so it must run to its end.
        let watch = presence::until(|| self.has_gone()).then(|()| std::future::pending());
        tokio::select! {
            biased;
            result = queues.run(request) => ended(result),
            never = watch, if may_write => never,
        }
    }

    fn watch_backlog(&mut self) {
        let (socket, api) = (&self.socket, &self.server.api);
        if api.order == RedisOrder::Connection
            && !socket.input.is_empty()
            && self
                .backlog
                .is_long(socket.parsed_bytes(), Instant::now(), || socket.waiting_bytes())
            && api.backlog_warnings.is_due("")
        {
            log::warn!("{SLOW_CONNECTION}");
        }
    }

    /// Waits for the end of the first group, and appends the replies that are then complete.
    async fn await_replies(&mut self) -> io::Result<()> {
        if self.pipeline.first_ended().now_or_never().is_none() {
            self.socket.try_send().await?;
            let has_gone = || has_gone(&self.has_gone, &self.socket, self.since);
            has_gone();
            tokio::select! {
                biased;
                () = self.pipeline.first_ended() => {}
                never = presence::until(has_gone).then(|()| std::future::pending()) => never,
            }
        }
        self.write_replies().await
    }

    /// Appends the replies of the groups that have ended, up to the first that has not.
    pub(super) async fn write_replies(&mut self) -> io::Result<()> {
        while let Some(Started { parts, began, progress, key, read, .. }) =
            self.pipeline.pop_ended()
        {
            let result = match (progress, read) {
                (Progress::Ended(Delivery::Result(result, _reservation)), _) => Some(result),
                (_, Some(read)) if self.pipeline.repeat_reads(key.as_ref()) => {
                    Some(Box::pin(self.server.api.queues.run(read)).await)
                }
                _ => None,
            };
            let is_command = |(part, _): &&(Part, _)| matches!(part, Part::Command { .. });
            // A group that did not run has one result for all of its commands.
            let (mut own, common) = match result {
                Some(Ok(Reply::Array(each))) if parts.iter().filter(is_command).count() > 1 => {
                    (each.into_iter(), None)
                }
                common => (Vec::new().into_iter(), common),
            };
            for (part, protocol) in parts {
                match (part, own.len() > 0 || common.is_some()) {
                    (Part::Known(reply), _) => self.push(reply, protocol, false).await,
                    (Part::Command { may_write, .. }, false) => {
                        self.push_no_memory(protocol, may_write).await
                    }
                    (Part::Command { subject, may_write, may_return_value }, true) => {
                        let result =
                            own.next().map(Ok).or_else(|| common.clone()).expect("it has one");
                        let reply = self.conclude(&subject, began, result);
                        if may_return_value {
                            self.pipeline.note_value(&reply);
                        }
                        self.push(reply, protocol, may_write).await;
                    }
                }
                self.socket.make_room(self.is_authenticated()).await?;
            }
            self.note_reply().await?;
        }
        Ok(())
    }
}
