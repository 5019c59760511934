//! The v3 keyspace of a [`Service`]. It shares the admission limits of the other APIs.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use super::{Route, Service};
use crate::actors::permit::Permit;
use crate::actors::raft_loop::RaftLoop;
use crate::actors::v3::{Limits, V3, V3Feed};
use crate::config::EtcdOptions;
use crate::identity::OwnCluster;
use crate::kv::Refusal;

impl Service {
    pub(crate) fn with_etcd_options(self, etcd: Arc<EtcdOptions>) -> Self {
        Service { etcd, ..self }
    }

    pub(crate) fn etcd_options(&self) -> &EtcdOptions {
        &self.etcd
    }

    pub(crate) fn with_v3(self, raft: RaftLoop, cluster: OwnCluster, feed: V3Feed) -> Self {
        let service = Service { route: Route::Replica(raft.clone()), ..self };
        let v3 = V3::new(raft, cluster, feed, service.etcd.clone(), service.clone());
        Service { v3: Some(v3), ..service }
    }

    /// The etcd v3 keyspace; `None` unless the protocol is Raft.
    pub fn v3(&self) -> Option<V3> {
        self.v3.clone()
    }
}

impl Limits for Service {
    fn try_admit_request(&self, bytes: usize) -> Option<(Permit, Duration)> {
        self.check_open().ok()?;
        Some((self.try_admit_command(bytes)?, Self::timeout_for(bytes)))
    }

    fn admit_request(&self, bytes: usize) -> BoxFuture<'_, Result<(Permit, Duration), Refusal>> {
        Box::pin(self.admit_command(bytes, Self::timeout_for(bytes)))
    }

    fn admit_large_read(&self) -> BoxFuture<'_, Result<Permit, Refusal>> {
        Box::pin(async {
            Ok(Permit::new(self.listings.take(1).await.map_err(|_| self.queue.reject())?, None))
        })
    }
}
