//! Applies the batches of a restore, and checks the restore mark below feature level 3.
//!
//! From [`LEVEL_3`] on, every replica checks each command against the restore mark when it
//! applies it. Below that level it must apply whatever is committed, as older replicas do, so the
//! checks can only run as close to the append as possible.

use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::machine::command::{Command, Output, RestoreBatch};
use crate::replica::Replica;
use crate::support::levels::LEVEL_3;
use identity::RestoreMark;
use kv::Refusal;
use kv::v2::Indexed;

impl Replica {
    /// Applies a batch if `run` is still the restore mark. The output is the same as for
    /// [`Command::Load`] or [`Command::V3`].
    pub fn restore(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Indexed<Output>, Refusal>> {
        Box::pin(async move {
            if self.state.feature_level() < LEVEL_3 {
                self.catch_up(deadline).await?;
            }
            if self.state.feature_level() >= LEVEL_3 {
                return self.execute(Command::Restore(run, batch), deadline).await;
            }
            let mark = self.state.restore_mark();
            if !mark.admits(Some(run)) {
                return Err(Refusal::Failed(mark.rejection().into()));
            }
            let command = match batch {
                RestoreBatch::Nodes(writes) => Command::Load(writes),
                RestoreBatch::V3(proposal) => Command::V3(proposal),
            };
            self.execute(command, deadline).await
        })
    }

    /// Below [`LEVEL_3`], the leader checks a command before it appends it and after it has
    /// applied it. Unlike the member that received the command, the leader cannot lag.
    pub(crate) fn check_hold(&self, command: &Command) -> Result<(), String> {
        let mark = self.state.restore_mark();
        match command.is_admitted(mark) || command.is_unmarked_batch() {
            true => Ok(()),
            false => Err(mark.rejection().into()),
        }
    }
}
