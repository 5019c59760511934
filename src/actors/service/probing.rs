//! How a [`Service`] finds out whether it can serve.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use super::Service;
use crate::actors::quorum_monitor::{Monitored, QuorumMonitor};
use crate::kv::{Command, Key, Refusal};
use crate::raft::Lag;

impl Service {
    /// Starts the monitor on the caller's event loop, which must be the replica's.
    pub(crate) fn start_monitor(&self) {
        let service = self.clone();
        actix::spawn(async move { service.quorum.run(&service).await });
    }

    pub(crate) fn quorum(&self) -> &Arc<QuorumMonitor> {
        &self.quorum
    }

    /// A linearizable read with its own permit, since overload says nothing about the quorum.
    pub(crate) async fn check_quorum(&self, timeout: Duration) -> Result<(), Refusal> {
        let service = Service { commands: Arc::new(Semaphore::new(1)), ..self.clone() };
        let absent = Key::try_from("\0absent").expect("a constant");
        service.submit_within(absent, Command::Get, timeout).await.map(drop)
    }
}

impl Monitored for Service {
    fn is_in_use(&self) -> bool {
        self.redis_address.is_some()
            || self.subscriptions.counts().watchers > 0
            || self.v3.as_ref().is_some_and(|v3| v3.watches().has_watchers())
    }

    async fn probe(&self) -> Result<(), Lag> {
        match &self.v3 {
            // Unlike a read, it tolerates a replica that is merely busy.
            Some(v3) => v3.replica().check_progress().await,
            None => self.check_quorum(Self::TIMEOUT).await.map_err(Lag::Unconfirmed),
        }
    }

    fn end_watches(&self) {
        self.subscriptions.close_all();
    }
}
