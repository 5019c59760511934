//! Self-repair's message to a proposer that must wait for an operator.

use actix::{Context, Handler, Message};

use super::Proposer;

/// Stops all rounds, and gives clients this reason as their error. `None` resumes the rounds.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Halt(pub Option<String>);

impl Handler<Halt> for Proposer {
    type Result = ();

    fn handle(&mut self, Halt(reason): Halt, _: &mut Context<Self>) {
        self.core.set_halted(reason.is_some());
        self.halted = reason;
    }
}
