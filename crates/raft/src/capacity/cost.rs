//! What commands cost in disk space and memory.

use health::capacity::{Cost, Effect};
use identity::is_planted;
use kv::tree::Kind;

use crate::types::command::LogCommand;
use crate::types::{Entry, Payload, Request};

/// The disk and memory cost of a command. Under Raft, deleting a raw or v2 key leaves no history.
pub fn cost_of(command: &LogCommand) -> Cost {
    match command {
        LogCommand::Submit(_, submission) => Cost::of(submission.command.cost(0).effect),
        LogCommand::Write(write) | LogCommand::ImplicitWrite(write) => {
            Cost::of(write.cost().effect)
        }
        LogCommand::CountDown(due) if due.kind == Kind::Directory => Cost::of(Effect::FreesMany),
        LogCommand::CountDown(_) | LogCommand::Receipts(_) => Cost::of(Effect::Frees),
        LogCommand::V3(proposal) if proposal.may_grow() => proposal.cost(),
        LogCommand::V3(_) if is_planted!(DeletesAreFree) => Cost::of(Effect::Frees),
        LogCommand::V3(proposal) => {
            proposal.command().map_or(proposal.cost(), |command| command.cost(&mut |_| None))
        }
        _ => Cost::of(Effect::Adds),
    }
}

/// The cost of each command in these entries. At most one counts as unblocking a compaction.
pub fn costs_of(entries: &[Entry], unblocks: impl Fn(&mvcc::Proposal) -> bool) -> Vec<Cost> {
    let (mut costs, mut has_unblocked) = (Vec::new(), false);
    for entry in entries {
        match &entry.payload {
            Payload::Normal(Request::Submit(commands)) => {
                costs.extend(commands.iter().map(|(_, it)| Cost::of(it.command.cost(0).effect)));
            }
            Payload::Normal(Request::Execute(commands)) => {
                costs.extend(commands.iter().map(|command| match command {
                    LogCommand::V3(proposal) if !has_unblocked && unblocks(proposal) => {
                        has_unblocked = true;
                        Cost::of(Effect::Unblocks)
                    }
                    _ => cost_of(command),
                }))
            }
            _ => {}
        }
    }
    costs
}
