//! Receives clients' commands, in batches from an inbox or one by one from the actor's mailbox.

use std::time::Duration;

use actix::{AsyncContext, Context, Handler, StreamHandler};
use caspaxos::Event;
use service::Submit;
use service::consensus::handoff;
use service::node::pauses::BootInstant;
use service::redis::registers::Operation;

use super::messages::{OpenInbox, SubmitTimed};
use super::{Client, Proposer, Responder};

/// The minimum time between two checks for writes whose clients have disconnected.
const WITHDRAWAL_INTERVAL: Duration = Duration::from_millis(25);

/// A message with a client's command.
pub(crate) trait ClientCommand: Send + 'static {
    /// Passes the command to the core, and leaves the effects for [`Proposer::handle_events`].
    fn submit_to(self, proposer: &mut Proposer, now: Duration);
}

impl ClientCommand for Submit {
    fn submit_to(self, proposer: &mut Proposer, now: Duration) {
        let Submit { key, submission, timeout, answer, permit } = self;
        let (id, deadline) = (proposer.next_serial(), now + timeout);
        let write = (!submission.is_read()).then(|| (key.clone(), BootInstant::now()));
        let client = Client { answer: Responder::Plain(answer), _permit: Some(permit), write };
        proposer.clients.insert(id, client);
        let event = Event::Submitted { id, key, submission, deadline };
        proposer.core.handle(now, event, &mut proposer.effects);
    }
}

impl ClientCommand for SubmitTimed {
    fn submit_to(self, proposer: &mut Proposer, now: Duration) {
        let SubmitTimed { key, operation, timeout, answer, permit, overdue } = self;
        let (id, deadline) = (proposer.next_serial(), now + timeout);
        // Never withdraw a change function: it may serve many clients, and skips those that left.
        let is_write = matches!(&operation, Operation::Command(it, ..) if !it.is_read());
        let write = is_write.then(|| (key.clone(), BootInstant::now()));
        let client = Client { answer: Responder::Timed(answer), _permit: permit, write };
        proposer.clients.insert(id, client);
        let Proposer { core, effects, .. } = proposer;
        overdue
            .into_iter()
            .for_each(|lease| core.expire(now, key.clone(), lease, deadline, effects));
        match operation {
            Operation::Command(submission, lifetime, run) => {
                let event = Event::Submitted { id, key, submission, deadline };
                core.handle_with(now, event, lifetime, run, effects);
            }
            Operation::Function(function) => {
                core.submit_function(now, id, key, function, deadline, effects);
            }
        }
    }
}

impl Proposer {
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
            let has_gone = match &client.answer {
                Responder::Plain(answer) => answer.is_closed(),
                Responder::Timed(answer) => answer.is_closed(),
            };
            if has_gone || arrived.precedes_pause() {
                self.core.withdraw(now, *id, key, &mut self.effects);
            }
        }
    }

    fn submit_all<C: ClientCommand>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
        ctx: &mut Context<Self>,
    ) {
        let now = self.now();
        self.withdraw_abandoned(now);
        commands.into_iter().for_each(|command| command.submit_to(self, now));
        self.handle_events([], ctx);
    }
}

impl Handler<Submit> for Proposer {
    type Result = ();

    fn handle(&mut self, command: Submit, ctx: &mut Context<Self>) {
        self.submit_all([command], ctx);
    }
}

impl Handler<SubmitTimed> for Proposer {
    type Result = ();

    fn handle(&mut self, command: SubmitTimed, ctx: &mut Context<Self>) {
        self.submit_all([command], ctx);
    }
}

impl<C: ClientCommand> Handler<OpenInbox<C>> for Proposer {
    type Result = ();

    fn handle(&mut self, OpenInbox(inbox): OpenInbox<C>, ctx: &mut Context<Self>) {
        // A shard on its own thread wakes its clients in batches too.
        handoff::attach();
        ctx.add_stream(inbox);
    }
}

impl<C: ClientCommand> StreamHandler<Vec<C>> for Proposer {
    fn handle(&mut self, commands: Vec<C>, ctx: &mut Context<Self>) {
        self.submit_all(commands, ctx);
    }
}
