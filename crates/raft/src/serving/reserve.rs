//! Which commands may use the reserve of a full disk: those that free space.

use openraft::EntryPayload;

use crate::machine::command::Command;
use crate::planted::{Bug, is_planted};
use crate::replica::Replica;
use crate::types::{Entry, Request};
use kv::Submission;
use kv::v2::Operation;
use tree::Kind;

/// What a command does to the stored data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    MayGrow,
    /// It removes at most a few rows.
    Deletes,
    /// It may remove every row, and each removal is written before any space is freed.
    DeletesMany,
}

impl Effect {
    fn of(command: &Command) -> Effect {
        match command {
            Command::Submit(_, submission) => Effect::of_submission(submission),
            Command::Write(write) => match write.operation {
                Operation::Delete if write.recursive => Effect::DeletesMany,
                Operation::Delete | Operation::CompareAndDelete(_) => Effect::Deletes,
                _ => Effect::MayGrow,
            },
            Command::CountDown(due) if due.kind == Kind::Directory => Effect::DeletesMany,
            Command::CountDown(_) => Effect::Deletes,
            // A range is deleted with one row, and reclaiming waits for space.
            Command::V3(proposal) if !proposal.may_grow() => Effect::Deletes,
            _ => Effect::MayGrow,
        }
    }

    fn of_submission(submission: &Submission) -> Effect {
        use kv::Command::{CompareAndDelete, Delete, Get};
        match submission.command {
            Get | Delete | CompareAndDelete(_) => Effect::Deletes,
            _ => Effect::MayGrow,
        }
    }

    fn is_in(self, entry: &Entry) -> bool {
        match &entry.payload {
            EntryPayload::Normal(Request::Submit(commands)) => {
                commands.iter().any(|(_, submission)| Effect::of_submission(submission) == self)
            }
            EntryPayload::Normal(Request::Execute(commands)) => {
                commands.iter().any(|command| Effect::of(command) == self)
            }
            _ => false,
        }
    }
}

impl Replica {
    /// Whether a leader appends a command although its disk or those of a quorum are full.
    pub(crate) fn may_use_reserve(&self, command: &Command) -> bool {
        let (disk, size_bytes) = (self.state.disk(), command.size_bytes() as u64);
        match Effect::of(command) {
            Effect::MayGrow => false,
            Effect::Deletes => disk.has_space_for_deletes(size_bytes),
            Effect::DeletesMany => disk.has_space_for_deletes(size_bytes + disk.deletion_bytes()),
        }
    }

    /// Whether a follower whose disk is full takes entries.
    ///
    /// A new leader serves reads only after it has committed what its predecessors left (§8). So
    /// if no quorum has space, entries that add data are taken too. They are few, since no leader
    /// appends more of them.
    pub(crate) fn reserve_takes(&self, entries: &[Entry]) -> bool {
        let has = |effect: Effect| entries.iter().any(|entry| effect.is_in(entry));
        let disk = self.state.disk();
        let bytes = if has(Effect::DeletesMany) { disk.deletion_bytes() } else { 0 };
        match self.full_quorum() {
            Some(_) if is_planted(self.settings.bug, Bug::FullDisksEndReads) => false,
            Some(_) => disk.has_space_for(bytes),
            None => !has(Effect::MayGrow) && disk.has_space_for_deletes(bytes),
        }
    }
}
