//! Applies the batches of a restore, and keeps clients' writes out while it runs (the *hold*).
//!
//! The replicated *restore mark* says which restore is running, if any. Only that restore's batches
//! may then take effect. From [`LEVEL_3`] on, every replica checks this when it applies a command.
//! Below that level it must apply whatever is committed, as older replicas do, so the checks can
//! only run as close to the append as possible.

use futures::future::LocalBoxFuture;
use identity::RestoreMark;
use kv::RequestError;
use kv::v2::Indexed;
use tokio::time::Instant;

use super::leader::Appender;
use super::submitter::Submitter;
use crate::feature_levels::LEVEL_3;
use crate::types::command::{LogCommand, Output, RestoreBatch};

impl Submitter {
    /// Applies a batch of the restore `run`, unless that has finished or been superseded. The
    /// output is the same as for [`LogCommand::Load`] or [`LogCommand::V3`].
    pub(crate) fn restore(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Indexed<Output>, RequestError>> {
        Box::pin(async move {
            if self.core.state.feature_level() < LEVEL_3 {
                self.reads.catch_up(deadline).await?;
            }
            if self.core.state.feature_level() >= LEVEL_3 {
                return self.execute(LogCommand::Restore(run, batch), deadline).await;
            }
            let mark = self.core.state.restore_mark();
            if !mark.admits(Some(run)) {
                return Err(RequestError::Blocked(mark.rejection().into()));
            }
            let command = match batch {
                RestoreBatch::Nodes(writes) => LogCommand::Load(writes),
                RestoreBatch::V3(proposal) => LogCommand::V3(proposal),
            };
            self.execute(command, deadline).await
        })
    }
}

impl Appender {
    /// Fails if a restore blocks this command. Below [`LEVEL_3`], the leader calls this before the
    /// append and after applying. Unlike the member that received the command, it cannot lag.
    pub(crate) fn check_hold(&self, command: &LogCommand) -> Result<(), String> {
        let mark = self.core.state.restore_mark();
        match command.is_admitted(mark) || command.is_unmarked_batch() {
            true => Ok(()),
            false => Err(mark.rejection().into()),
        }
    }
}
