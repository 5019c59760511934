//! Admits a proposal, runs its command and returns the output.

use etcd_proto::{Code, Error};

use super::Batch;
use crate::command::{Command, Output, Proposal};
use crate::query::check_revision;
use crate::rows::{Position, Rows};

impl<R: Rows> Batch<'_, R> {
    /// Applies a command. The inner error is a rejection: it is the same on every replica and
    /// changes nothing. After the outer error, a storage failure, the machine is unusable.
    pub fn apply(&mut self, proposal: &Proposal) -> Result<Result<Output, Error>, Error> {
        let command = match self.admit(proposal) {
            Ok(command) => command,
            Err(rejection) => return Ok(Err(rejection)),
        };
        match self.execute(&command) {
            Err(error) if error.code() == Code::DataLoss => Err(error),
            Ok(output) if output.revision > output.base => {
                self.changes.tags.extend(proposal.tag().map(|tag| (tag, output.revision)));
                Ok(Ok(output))
            }
            result => Ok(result),
        }
    }

    fn admit(&self, proposal: &Proposal) -> Result<Command, Error> {
        let command = proposal.command()?;
        self.authorize(&command, &proposal.principal()?)?;
        self.check_alarms(&command, proposal.may_grow())?;
        Ok(command)
    }

    pub(super) fn execute(&mut self, command: &Command) -> Result<Output, Error> {
        let mut output = Output { base: self.machine.meta.revision, ..Output::default() };
        let base = output.base.max(self.machine.meta.floor);
        self.next = Position::after(base);
        match command {
            Command::Txn(txn) => self.txn(txn, &mut output)?,
            Command::Put(put) => {
                self.check_lease(put.lease)?;
                self.put(put)?;
            }
            Command::DeleteRange(delete) => output.deleted.push(self.delete_range(delete)?),
            Command::Compact(revision) => {
                check_revision(*revision, self.machine.meta.compacted + 1, output.base)?;
                self.machine.meta.compacted = *revision;
                self.trim_times();
            }
            Command::Grant(grant) => output.ttl = self.grant(grant)?,
            Command::Revoke(id) => self.revoke(*id)?,
            Command::Renew(id) => output.ttl = self.renew(*id)?,
            Command::CountDown(countdown) => self.count_down(*countdown)?,
            Command::Import(import) => output.imported = self.import(import),
            Command::Skip(count) => self.skip(*count),
            Command::Time(time_ms) => self.mark_time(*time_ms),
            Command::Floor(floor) => self.raise_floor(*floor),
            Command::Auth(command) => self.change_auth(command)?,
            Command::Alarm(request) => output.branches.push(self.change_alarm(*request)?),
        }
        output.revision = self.machine.meta.revision;
        if output.revision > output.base {
            output.base = base;
        }
        Ok(output)
    }
}
