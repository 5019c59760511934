//! The entry points for clients' requests.
//!
//! Writes go to the leader, which appends them and responds once it has applied the entry. A
//! follower also applies the entry before it responds. Reads get a [read index](crate::reads), and
//! are served from this replica's own state once it has applied that index.
//!
//! A write that openraft rejected before it appended it is tried again until the client's deadline.
//! [`forwarding`](crate::write::forwarding) finds the outcome of one whose reply was lost.

use std::sync::Once;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use identity::RestoreMark;
use kv::v2::{Event, Failure, Indexed, Write};
use kv::{Key, KeyResponse, RequestError, Submission};
use tokio::time::Instant;

use super::Replica;
use crate::feature_levels::LEVEL_3;
use crate::message::TokenId;
use crate::tokens::uses::TokenUses;
use crate::types::command::{LogCommand, Output, RestoreBatch};
use crate::write::forwarding::Executed;
use crate::write::outputs::{ExecutedV3, to_answer, to_event};

impl Replica {
    /// The last uses of login tokens that this member knows of.
    pub fn token_uses(&self) -> &TokenUses {
        &self.tokens.uses
    }

    /// Runs a read or write of one key. Fails if that does not complete by the deadline.
    pub fn submit(
        &self,
        key: Key,
        submission: Submission,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<KeyResponse, RequestError>> {
        Box::pin(async move {
            if submission.is_read() {
                self.reads.catch_up(deadline).await?;
                return self.core.state.get(&key);
            }
            self.submitter
                .execute(LogCommand::Submit(key, submission), deadline)
                .await
                .and_then(to_answer)
        })
    }

    /// Runs a write of etcd's v2 API, if it can be done before the deadline. It fails while the
    /// cluster's feature level is below [`TREE_LEVEL`](crate::TREE_LEVEL).
    pub fn write_node(
        &self,
        write: Write,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Indexed<Event>, Failure>> {
        Box::pin(async move {
            to_event(self.submitter.execute(LogCommand::Write(write), deadline).await?)
        })
    }

    /// Builds the command for a v2 write that stores no parent directories, if the cluster can.
    pub fn implicit_write(&self, write: Write) -> LogCommand {
        static WARNING: Once = Once::new();
        if let Err(too_low) = self.core.state.feature_level().require(LEVEL_3) {
            WARNING.call_once(|| log::warn!("implicit directories are not in effect: {too_low}"));
            return LogCommand::Write(write);
        }
        LogCommand::ImplicitWrite(write)
    }

    /// Whether this put must be accepted even if space is short, because a compaction needs a new
    /// revision before it can free memory.
    pub fn unblocks_compaction(&self, proposal: &mvcc::Proposal) -> bool {
        self.capacity.unblocks_compaction(proposal)
    }

    /// Asks the leader to send this replica new entries immediately, because watchers wait for
    /// them. The leader otherwise delays them for followers that its quorum does not need. Resolves
    /// when it is time to repeat the request.
    pub fn expedite(&self) -> LocalBoxFuture<'_, ()> {
        self.follower.expedite()
    }

    /// Waits until this replica has applied every write that completed before the call.
    pub fn catch_up(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<(), RequestError>> {
        self.reads.catch_up(deadline)
    }

    /// Asks the other members for a login token's last use, until one has seen it within `ttl`.
    pub fn find_token_use(
        &self,
        token: TokenId,
        ttl: Duration,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, ()> {
        self.tokens.find_token_use(token, ttl, deadline)
    }

    /// Validates and runs a command of etcd's v3 API, if it can be done before the deadline.
    pub fn execute_v3(
        &self,
        command: &mvcc::Command,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, ExecutedV3> {
        self.submitter.execute_v3(command, deadline)
    }

    /// Runs the commands of a [`CommandBatch`](crate::CommandBatch), and waits until this replica
    /// can render their responses or the deadline passes. `is_withdrawn(i)` says that the client of
    /// command `i` has gone.
    pub fn execute_all<'a>(
        &'a self,
        commands: Vec<LogCommand>,
        deadline: Instant,
        is_withdrawn: &'a dyn Fn(usize) -> bool,
    ) -> LocalBoxFuture<'a, Vec<Executed>> {
        self.submitter.execute_all(commands, deadline, is_withdrawn)
    }

    /// Applies a batch of the restore `run`, unless that has finished or been superseded.
    pub fn restore(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Indexed<Output>, RequestError>> {
        self.submitter.restore(run, batch, deadline)
    }
}
