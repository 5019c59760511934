//! Drives a connection's [`Pipeline`](redis_commands::pipeline::Pipeline): commits the requests
//! that it starts, and writes its replies.
//!
//! A *group* is a run of consecutive commands on one key, which commits as one request. The *open*
//! group is the one that still accepts commands. With the setting `redis_order` at `key`, groups on
//! different keys commit concurrently (`Start::Concurrent`). With `connection`, this task commits
//! one group at a time (`Start::Alone`), and reads later groups ahead into a queue.
//!
//! A *renewal* only lengthens a TTL, as for a lock, and may overtake that queue. Whether a command
//! is a renewal shows only when it runs, so it is sent early as an *attempt*, which has no effect
//! otherwise.
//!
//! The pipeline cancels a write that would delete a key or shorten its TTL once the client has
//! gone, because a late write could free another client's lock. `has_gone` tells it of a
//! disconnect, so it is called before a group starts and polled while a write waits.

use std::future::pending;
use std::io;
use std::time::{Duration, Instant};

use futures::FutureExt;
use kv::RequestError;
use redis_commands::pipeline::{Output, Response, Start};
use redis_commands::{Reply, Request};
use service::redis::Delivery;

use super::in_flight::Tag;
use super::{Client, has_gone};
use crate::redis::accounting::Subject;
use crate::redis::errors::REVOKED;

const SLOW_CONNECTION: &str = "commands on a Redis connection wait for more than a second, because \
    they commit one after another; spread them over several connections \
    (docs/gryadka/redis-clients.md#order)";
const SLOW_AFTER: Duration = Duration::from_secs(1);

impl Client {
    /// Adds a command, a script or a transaction to the pipeline.
    pub(super) async fn enqueue(&mut self, mut request: Request) -> io::Result<()> {
        if let Err(denial) = self.authorize(&mut request) {
            let reply = self.conclude(&Subject::of(&mut request), Instant::now(), Ok(denial));
            return self.enqueue_reply(reply).await;
        }
        // If the request cannot join the open group, make way for a new one. With the order `key`
        // there is no queue, so `queue` returns false and the open group starts instead.
        if !self.pipeline.takes(&request) && !self.pipeline.queue() {
            self.start_group().await?;
        }
        let tag =
            Tag { subject: Some(Subject::of(&mut request)), protocol: self.session.protocol() };
        self.pipeline.add(request, tag);
        while self.is_queue_full() {
            Box::pin(self.start_group()).await?;
        }
        Ok(())
    }

    /// Whether a queued group must run before more input is read, for lack of memory.
    fn is_queue_full(&mut self) -> bool {
        let bytes = self.pipeline.queued_bytes();
        bytes > 0 && !self.read_ahead.try_grow_to(self.server.api.service.context(), bytes)
    }

    /// Queues a ready reply behind the replies to earlier commands.
    pub(super) async fn enqueue_reply(&mut self, reply: Reply) -> io::Result<()> {
        let protocol = self.session.protocol();
        if !self.pipeline.has_unstarted() && !self.pipeline.has_started() {
            self.push(reply, protocol, false).await;
            return self.note_reply().await;
        }
        // `add_reply` returns whether the open group is now full, and must be queued or started.
        if self.pipeline.add_reply(reply, Tag { subject: None, protocol }) && !self.pipeline.queue()
        {
            Box::pin(self.start_group()).await?;
        }
        while self.is_queue_full() {
            Box::pin(self.start_group()).await?;
        }
        Ok(())
    }

    /// Runs all queued commands, and appends their replies.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        self.pipeline.on_input_added();
        while self.pipeline.has_unstarted() {
            self.start_group().await?;
        }
        while self.pipeline.has_started() {
            self.await_replies().await?;
        }
        Ok(())
    }

    /// Waits until the scripts of all earlier commands are in the cache.
    pub(super) async fn await_scripts(&mut self) -> io::Result<()> {
        while self.pipeline.must_start_to_load_scripts() {
            self.start_group().await?;
        }
        while self.pipeline.loads_script() {
            self.await_replies().await?;
        }
        Ok(())
    }

    /// Starts committing the next group, which must exist. With `redis_order` set to `connection`,
    /// it also waits for the result.
    pub(super) async fn start_group(&mut self) -> io::Result<()> {
        self.start_attempts();
        while !self.pipeline.may_start() {
            self.await_replies().await?;
        }
        let unstarted_bytes = self.pipeline.queued_bytes() + self.pipeline.open_bytes();
        self.socket.shrink_input(unstarted_bytes + self.parser.held_bytes());
        // Called for its side effect: it records a disconnect before the group starts.
        self.has_gone();
        match self.pipeline.start() {
            // The group has only ready replies, has run as a renewal, or has been cancelled.
            None => {}
            // The previous command has failed and the outage continues, so fail without waiting.
            Some(Start::Alone(number, _) | Start::Concurrent(number, ..))
                if self.outages.is_failing() =>
            {
                let why = "this node cannot serve commands; use another one";
                self.pipeline.on_ended(number, Err(RequestError::Failed(why.into())).into());
            }
            // The user may have been removed while the group was queued.
            Some(Start::Alone(number, _)) if self.is_revoked() => {
                self.pipeline.on_ended(number, Ok(Reply::error(REVOKED)).into());
            }
            Some(Start::Alone(number, request)) => {
                // On CASPaxos, this runs the prepare phase early for the next groups' keys.
                self.server.api.queues.expect_writes(self.pipeline.upcoming_writes());
                self.run_alone(number, request).await;
            }
            Some(Start::Concurrent(number, request, turn)) => {
                match self.server.api.queues.submit(request, turn) {
                    Ok(receiver) => self.in_flight.push(number, receiver),
                    Err(rejection) => self.pipeline.on_ended(number, Err(rejection).into()),
                }
            }
        }
        self.read_ahead.shrink_to(self.pipeline.queued_bytes());
        self.write_replies(None).await
    }

    /// Tries the possible renewals in the queue ahead of their turn.
    fn start_attempts(&mut self) {
        if self.pipeline.queued_bytes() == 0 || self.is_revoked() || self.outages.is_failing() {
            return;
        }
        while let Some((number, request)) = self.pipeline.next_attempt() {
            match self.server.api.queues.submit(request, None) {
                Ok(receiver) => self.in_flight.push_attempt(number, receiver),
                Err(rejection) => self.pipeline.on_ended(number, Err(rejection).into()),
            }
        }
    }

    async fn run_alone(&mut self, number: u64, request: Request) {
        let may_write = !request.is_read_only();
        // Record a disconnect, but do not cancel: other connections may share this commit.
        let has_gone = || has_gone(&self.pipeline, &self.socket, self.since);
        let watch = self.ticks.until(has_gone).then(|()| pending());
        let result = tokio::select! {
            biased;
            result = self.server.api.queues.run(request) => result,
            never = watch, if may_write => never,
        };
        if result.is_ok()
            && self.pipeline.queued_for() > SLOW_AFTER
            && self.server.api.warnings.is_due("backlog")
        {
            log::warn!("{SLOW_CONNECTION}");
        }
        self.pipeline.on_ended(number, result.into());
    }

    /// Waits for the end of the first group or of an attempt, and appends the replies that are then
    /// complete.
    async fn await_replies(&mut self) -> io::Result<()> {
        if let Some(ended) = self.in_flight.next().now_or_never() {
            return self.write_replies(Some(ended)).await;
        }
        self.socket.try_send().await?;
        let has_gone = || has_gone(&self.pipeline, &self.socket, self.since);
        has_gone();
        let ended = tokio::select! {
            biased;
            ended = self.in_flight.next() => ended,
            never = self.ticks.until(has_gone).then(|()| pending()) => never,
        };
        self.write_replies(Some(ended)).await
    }

    /// Appends the replies of the groups that have ended, up to the first that has not.
    pub(super) async fn write_replies(
        &mut self,
        mut next: Option<(u64, Delivery)>,
    ) -> io::Result<()> {
        loop {
            if let Some((number, Delivery { ended, memory })) = next {
                // Free the result's memory first: buffering the reply may need the same budget.
                drop(memory);
                self.pipeline.on_ended(number, ended);
            }
            while let Some(output) = self.pipeline.next_output() {
                self.carry_out(output).await?;
            }
            // Forget requests whose results the pipeline no longer needs, such as reads that it has
            // repeated.
            self.in_flight.skip_to(self.pipeline.awaited());
            next = self.in_flight.next().now_or_never();
            if next.is_none() {
                return Ok(());
            }
        }
    }

    async fn carry_out(&mut self, output: Output<Tag>) -> io::Result<()> {
        let replies = match output {
            Output::Replies(replies) => replies,
            Output::Repeat(number, read) => {
                Box::pin(self.run_alone(number, read)).await;
                return Ok(());
            }
        };
        let (ended, took) = (Instant::now(), replies.took);
        for (Tag { subject, protocol }, response) in replies {
            let may_write = subject.as_ref().is_some_and(Subject::may_write);
            match response {
                Response::Known(reply) => self.push(reply, protocol, false).await,
                Response::Dropped => self.push_no_memory(protocol, may_write).await,
                Response::Result(result) => {
                    let subject = subject.expect("a request has a subject");
                    let reply = self.record(&subject, ended, took, result);
                    self.push(reply, protocol, may_write).await;
                }
            }
            self.socket.make_room(self.is_authenticated()).await?;
        }
        self.note_reply().await
    }
}
