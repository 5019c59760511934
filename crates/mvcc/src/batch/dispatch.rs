//! Admits a proposal, runs its command and returns the output.

use etcd_proto::{Code, Error};

use super::Batch;
use crate::auth::Principal;
use crate::command::{Command, Output, Proposal};
use crate::machine::growth::Growth;
use crate::read::query::check_revision;
use crate::rows::{Position, Rows};

impl<R: Rows> Batch<'_, R> {
    /// Applies a command. The inner error is a rejection: it is the same on every replica and
    /// changes nothing. After the outer error, a storage failure, the machine is unusable.
    pub fn apply(&mut self, proposal: &Proposal) -> Result<Result<Output, Error>, Error> {
        let (command, principal) = match self.admit(proposal) {
            Ok(admitted) => admitted,
            Err(rejection) => return Ok(Err(rejection)),
        };
        match self.execute_as(principal, &command) {
            Err(error) if error.code() == Code::DataLoss => Err(error),
            Ok(output) if output.revision > output.base => {
                self.changes.tags.extend(proposal.tag().map(|tag| (tag, output.revision)));
                Ok(Ok(output))
            }
            result => Ok(result),
        }
    }

    fn admit(&self, proposal: &Proposal) -> Result<(Command, Principal), Error> {
        let (command, principal) = (proposal.command()?, proposal.principal()?);
        self.authorize(&command, &principal)?;
        self.check_alarms(&command, proposal.may_grow())?;
        Ok((command, principal))
    }

    /// Executes a command. If a user has sent it, this reports how much that user has added.
    fn execute_as(&mut self, principal: Principal, command: &Command) -> Result<Output, Error> {
        if principal.is_member || principal.name.is_empty() {
            return self.execute(command);
        }
        let before = self.machine.index.read().growth_since(Growth::default());
        let output = self.execute(command)?;
        let growth = self.machine.index.read().growth_since(before);
        if growth != Growth::default() {
            let has_deleted = output.deleted.iter().any(|count| *count > 0);
            let is_overwrite = matches!(command, Command::Put(_) | Command::Txn(_)) && !has_deleted;
            let written = self.changes.writers.entry(principal.name).or_default();
            written.growth = written.growth + growth;
            written.needs_room |= growth.live_bytes > 0 || is_overwrite;
        }
        Ok(output)
    }

    pub(crate) fn execute(&mut self, command: &Command) -> Result<Output, Error> {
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
