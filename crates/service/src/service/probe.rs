//! How a [`Service`] finds out whether it can serve.

use std::time::Duration;

use kv::{Command, Key, RequestError};
use raft::Lag;
use tokio::time::timeout;

use super::Service;
use crate::limits::admission::Admission;
use crate::node::quorum_monitor::ProbeTarget;

/// The timeout of the read with which a request checks whether an outage is over.
const RECOVERY_TIMEOUT: Duration = Duration::from_millis(250);

/// A probe waits this much longer than its read's timeout, so that it gets the read's own error.
const PROBE_MARGIN: Duration = Duration::from_millis(250);

impl Service {
    /// Starts the monitor on the caller's event loop, which must be the replica's.
    pub fn start_monitor(&self) {
        let service = self.clone();
        actix::spawn(async move { service.quorum.run(&service).await });
    }

    /// Whether the node passes Redis's health checks.
    pub async fn serves_registers(&self) -> bool {
        let registers = self.registers();
        // Probe before failing: this node may have missed the end of an upgrade or a restore.
        let probe = async || timeout(RECOVERY_TIMEOUT, Box::pin(registers.probe())).await;
        (self.quorum.is_serving() && registers.check().is_ok()) || probe().await == Ok(Ok(()))
    }

    /// Whether the node should advertise itself as master to a Sentinel client.
    pub async fn confirm_registers(&self) -> bool {
        self.quorum.confirm().await && self.serves_registers().await
    }

    /// Checks the quorum with a linearizable read. It skips admission, so overload cannot fail it.
    pub async fn check_quorum(&self, timeout: Duration) -> Result<(), RequestError> {
        self.admitter.check_open()?;
        let permit = self.admitter.exempt();
        let absent = Key::try_from("\0absent").expect("a constant");
        // Enforce the timeout here too, because the read extends its own on a slow link.
        let read =
            self.send(absent, Command::Get.into(), Admission { timeout, permit, connection: 0 });
        let late = |_| RequestError::Failed("no quorum responded in time over a slow link".into());
        tokio::time::timeout(timeout + PROBE_MARGIN, read).await.map_err(late)??;
        self.quorum.note_quorum();
        Ok(())
    }

    /// Fails unless a quorum has responded recently, or does so now.
    pub(super) async fn check_serving(&self) -> Result<(), RequestError> {
        match self.quorum.outage() {
            Some(lag) => self.check_quorum(RECOVERY_TIMEOUT).await.map_err(|_| lag.into()),
            None if self.quorum.is_serving() => Ok(()),
            None => self.check_quorum(Self::REQUEST_TIMEOUT).await,
        }
    }
}

impl ProbeTarget for Service {
    fn is_in_use(&self) -> bool {
        self.redis_address.is_some()
            || self.subscriptions.counts().watchers > 0
            || self.raft().is_some_and(|raft| raft.v3.watches().has_watchers())
    }

    async fn probe(&self) -> Result<(), Lag> {
        match self.raft() {
            // Unlike a read, this check passes on a replica that is merely busy.
            Some(raft) => raft.replica().check_progress().await,
            None => self.check_quorum(Self::REQUEST_TIMEOUT).await.map_err(Lag::Unconfirmed),
        }
    }

    fn end_watches(&self) {
        self.subscriptions.close_all();
    }
}
