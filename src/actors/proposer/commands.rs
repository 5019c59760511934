//! Receives clients' commands, in batches from an inbox or one by one from the actor's mailbox.

use std::time::Duration;

use actix::{AsyncContext, Context, Handler, StreamHandler};
use caspaxos::Event;
use service::consensus::handoff;
use service::node::pauses::BootInstant;
use service::redis::registers::Operation;

use super::messages::{ExpectWrites, OpenInbox, Submit};
use super::{Client, Proposer};

/// The minimum time between two checks for writes whose clients have disconnected.
const WITHDRAWAL_INTERVAL: Duration = Duration::from_millis(25);

impl Proposer {
    /// Passes a command to the core, and leaves the effects for [`Proposer::handle_events`].
    fn submit(&mut self, command: Submit, now: Duration) {
        let Submit { key, operation, timeout, answer, permit, overdue } = command;
        let (id, deadline) = (self.next_serial(), now + timeout);
        // Never withdraw a change function: it may serve many clients, and skips those that left.
        let is_write = !operation.is_read() && !matches!(operation, Operation::Function(_));
        let write = is_write.then(|| (key.clone(), BootInstant::now()));
        self.clients.insert(id, Client { answer, _permit: permit, write });
        let Proposer { core, effects, .. } = self;
        overdue
            .into_iter()
            .for_each(|lease| core.expire(now, key.clone(), lease, deadline, effects));
        match operation {
            Operation::Plain(submission) => {
                core.handle(now, Event::Submitted { id, key, submission, deadline }, effects);
            }
            Operation::Command(submission, lifetime, run) => {
                let event = Event::Submitted { id, key, submission, deadline };
                core.handle_with(now, event, lifetime, run, effects);
            }
            Operation::Function(function) => {
                core.submit_function(now, id, key, function, deadline, effects);
            }
        }
    }

    /// Stops retrying writes whose clients have disconnected, or that arrived before a process
    /// pause: a late delete could free the lock of the next holder. Call this before handling any
    /// event that lets a round continue.
    pub(crate) fn withdraw_abandoned(&mut self, now: Duration) {
        if now < self.withdraws_at {
            return;
        }
        self.withdraws_at = now + WITHDRAWAL_INTERVAL;
        for (id, client) in &self.clients {
            let Some((key, arrived)) = &client.write else { continue };
            if client.answer.is_closed() || arrived.precedes_pause() {
                self.core.withdraw(now, *id, key, &mut self.effects);
            }
        }
    }

    fn submit_all(&mut self, commands: impl IntoIterator<Item = Submit>, ctx: &mut Context<Self>) {
        let now = self.now();
        self.withdraw_abandoned(now);
        commands.into_iter().for_each(|command| self.submit(command, now));
        self.handle_events([], ctx);
    }
}

impl Handler<Submit> for Proposer {
    type Result = ();

    fn handle(&mut self, command: Submit, ctx: &mut Context<Self>) {
        self.submit_all([command], ctx);
    }
}

impl Handler<ExpectWrites> for Proposer {
    type Result = ();

    fn handle(&mut self, ExpectWrites(keys): ExpectWrites, ctx: &mut Context<Self>) {
        self.handle_events(keys.into_iter().map(Event::WriteExpected), ctx);
    }
}

impl Handler<OpenInbox> for Proposer {
    type Result = ();

    fn handle(&mut self, OpenInbox(inbox): OpenInbox, ctx: &mut Context<Self>) {
        // A shard on its own thread wakes its clients in batches too.
        handoff::attach();
        ctx.add_stream(inbox);
    }
}

impl StreamHandler<Vec<Submit>> for Proposer {
    fn handle(&mut self, commands: Vec<Submit>, ctx: &mut Context<Self>) {
        self.submit_all(commands, ctx);
    }
}
