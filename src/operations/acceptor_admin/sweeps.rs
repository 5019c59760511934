//! The garbage collector's requests to the proposer. `operations/garbage_collector.rs` defines the
//! terms.

use std::time::Duration;

use caspaxos::{AcceptorId, Collected, ListKind, ListRequest, TombstoneFloor};
use futures::FutureExt;
use kv::Key;
use tokio::sync::oneshot;

use super::{AcceptorAdmin, AcceptorPage};
use crate::actors::proposer::sweeps::{RaiseWatermark, Raised, Sweep};

impl AcceptorAdmin {
    /// Lists the next page of an acceptor's registers that have no live record.
    pub(crate) async fn tombstones(&self, id: AcceptorId, after: Option<Key>) -> AcceptorPage {
        let (kind, limit_bytes) = (ListKind::Dead, ListRequest::MAX_BYTES);
        self.list(id, None, ListRequest { kind, prefix: String::new(), after, limit_bytes }).await
    }

    /// Raises the watermark, the lowest ballot that acceptors serve. `None` unless all raised it.
    pub(crate) async fn raise_watermark(
        &self,
        floor: TombstoneFloor,
        retain: Duration,
        timeout: Duration,
    ) -> Option<Raised> {
        let (answer, raised) = oneshot::channel();
        self.first().do_send(RaiseWatermark { floor, retain, timeout, answer });
        raised.await.ok()
    }

    /// Starts removing these tombstones immediately, even if the future is not polled.
    pub(crate) fn sweep(
        &self,
        keys: Vec<Key>,
        timeout: Duration,
    ) -> impl Future<Output = Collected> + use<> {
        let (left, (answer, result)) = (keys.len(), oneshot::channel());
        self.first().do_send(Sweep { keys, timeout, answer });
        result.map(move |result| result.unwrap_or(Collected { removed: 0, left }))
    }
}
