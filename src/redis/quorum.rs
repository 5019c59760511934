//! Whether this node can serve, for discovery, health checks and sending clients elsewhere.
//!
//! One probe at a time, a linearizable read, stands for all connections. A probe that is overdue
//! stops the node from naming itself. A probe that fails begins an outage, which fails health checks
//! and closes idle connections.
//!
//! Safety never depends on any of this, since every command goes through a quorum.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use crate::kv::Refusal;

const INTERVAL: Duration = Duration::from_secs(1);
/// The interval with Sentinel clients, or without a quorum.
const SHORT_INTERVAL: Duration = Duration::from_millis(50);
/// A probe is overdue after four times the recent peak latency, within these bounds. So a slow
/// network or a busy machine does not look like a partition.
const MIN_PATIENCE: Duration = Duration::from_millis(200);
const MAX_PATIENCE: Duration = Duration::from_secs(1);

/// The periods in which clients should use another node.
#[derive(Clone, Copy, Default)]
struct Outages {
    count: u64,
    is_ongoing: bool,
}

pub(super) struct Quorum {
    /// False while the latest probe is overdue or has failed. Sent after every probe.
    is_reachable: watch::Sender<bool>,
    /// Every connection subscribes, so it is sent only when it changes.
    outages: watch::Sender<Outages>,
    probe_now: Notify,
    has_sentinel_clients: AtomicBool,
    has_served: AtomicBool,
    is_stopping: AtomicBool,
}

impl Quorum {
    pub fn new() -> Self {
        Quorum {
            is_reachable: watch::Sender::new(true),
            outages: watch::Sender::default(),
            probe_now: Notify::new(),
            has_sentinel_clients: AtomicBool::new(false),
            has_served: AtomicBool::new(false),
            is_stopping: AtomicBool::new(false),
        }
    }

    /// Probes for as long as the node runs.
    pub async fn monitor(self: Arc<Self>, probe: impl AsyncFn() -> Result<(), Refusal>) {
        let mut peak = MAX_PATIENCE / 4;
        loop {
            let latency = self.check(probe(), (4 * peak).max(MIN_PATIENCE)).await;
            if let Some(latency) = latency {
                peak = latency.max(peak * 7 / 8).min(MAX_PATIENCE / 4);
            }
            let is_urgent = self.connections() > 0
                && (latency.is_none() || self.has_sentinel_clients.load(Relaxed));
            let interval = if is_urgent { SHORT_INTERVAL } else { INTERVAL };
            let _ = timeout(interval, self.probe_now.notified()).await;
        }
    }

    /// Runs a probe and publishes what it shows. Returns its latency if it succeeds.
    async fn check(
        &self,
        probe: impl Future<Output = Result<(), Refusal>>,
        patience: Duration,
    ) -> Option<Duration> {
        let (began, mut probe) = (Instant::now(), pin!(probe));
        let result = match timeout(patience, &mut probe).await {
            Ok(result) => result,
            Err(_) => {
                self.is_reachable.send_replace(false);
                probe.await
            }
        };
        self.has_served.fetch_or(result.is_ok(), Relaxed);
        if let (true, Err(refusal)) = (self.set_outage(result.is_err()), &result)
            && self.connections() > 0
        {
            log::warn!("closing idle Redis connections: {refusal}");
        }
        self.is_reachable.send_replace(result.is_ok());
        result.is_ok().then(|| began.elapsed())
    }

    /// Returns whether that is a change.
    fn set_outage(&self, is_ongoing: bool) -> bool {
        self.outages.send_if_modified(|outages| {
            let is_ongoing = is_ongoing || self.is_stopping.load(Relaxed);
            let is_change = std::mem::replace(&mut outages.is_ongoing, is_ongoing) != is_ongoing;
            outages.count += u64::from(is_change && is_ongoing);
            is_change
        })
    }

    /// Begins an outage that never ends.
    pub fn stop(&self) {
        self.is_stopping.store(true, Relaxed);
        self.set_outage(true);
    }

    /// Whether the node should name itself to a Sentinel client. Only a probe that ends after
    /// the call can say yes.
    pub async fn confirm(&self) -> bool {
        let mut is_reachable = self.is_reachable.subscribe();
        if !*is_reachable.borrow_and_update() {
            return false;
        }
        self.probe_now.notify_one();
        let is_confirmed = is_reachable.changed().await.is_ok()
            && *is_reachable.borrow()
            && !self.is_stopping.load(Relaxed);
        self.has_sentinel_clients.fetch_or(is_confirmed, Relaxed);
        is_confirmed
    }

    /// Whether the latest probe that has ended found a quorum.
    pub fn is_serving(&self) -> bool {
        self.has_served.load(Relaxed) && !self.outages.borrow().is_ongoing
    }

    /// Resolves when the node next stops naming itself.
    pub async fn lost(&self) {
        let mut is_reachable = self.is_reachable.subscribe();
        for awaited in [true, false] {
            let _ = is_reachable.wait_for(|it| *it == awaited).await;
        }
    }

    /// The number of open connections.
    pub fn connections(&self) -> usize {
        self.outages.receiver_count()
    }

    /// Registers a connection.
    pub fn watch(&self) -> OutageWatch {
        let outages = self.outages.subscribe();
        let known = outages.borrow().count;
        OutageWatch { outages, known, has_failed: false }
    }
}

/// Tells one connection when to close.
///
/// A client that connects during an outage may be asking for the master, so it stays until one of
/// its commands fails.
pub(super) struct OutageWatch {
    outages: watch::Receiver<Outages>,
    /// The number of outages that had begun when it connected.
    known: u64,
    has_failed: bool,
}

impl OutageWatch {
    /// Records whether the cluster failed to complete the connection's latest command.
    pub fn record(&mut self, has_failed: bool) {
        self.has_failed = has_failed;
    }

    /// Whether the next command would only wait for the same failure as the previous one.
    pub fn is_failing(&self) -> bool {
        self.has_failed && self.outages.borrow().is_ongoing
    }

    /// Resolves when the client should move to another node.
    pub async fn must_leave(&mut self) {
        let (known, has_failed) = (self.known, self.has_failed);
        let affects = |it: &Outages| it.is_ongoing && (has_failed || it.count != known);
        // An error means that the node is gone.
        let _ = self.outages.wait_for(affects).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use futures::FutureExt;
    use tokio::time::sleep;

    use super::*;

    const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

    /// A monitored quorum, and the latency of its probes.
    fn start() -> (Arc<Quorum>, Rc<Cell<Duration>>) {
        tokio::time::pause();
        let (quorum, latency) = (Arc::new(Quorum::new()), Rc::new(Cell::new(Duration::ZERO)));
        let shared = latency.clone();
        actix::spawn(quorum.clone().monitor(async move || {
            let probe = timeout(PROBE_TIMEOUT, sleep(shared.get()));
            probe.await.map_err(|_| Refusal::Failed("no quorum".into()))
        }));
        (quorum, latency)
    }

    fn must_leave(watch: &mut OutageWatch) -> bool {
        watch.must_leave().now_or_never().is_some()
    }

    #[actix_web::test]
    async fn the_node_stops_naming_itself_before_a_second_timeout() {
        let (quorum, latency) = start();
        let mut pooled = quorum.watch();
        assert!(quorum.confirm().await);
        sleep(2 * INTERVAL).await;
        latency.set(2 * PROBE_TIMEOUT);
        sleep(Duration::from_millis(260)).await;
        assert_eq!(quorum.confirm().now_or_never(), Some(false));
        assert!(quorum.is_serving() && !must_leave(&mut pooled));
        sleep(PROBE_TIMEOUT).await;
        let mut newcomer = quorum.watch();
        assert!(!quorum.is_serving() && must_leave(&mut pooled) && !must_leave(&mut newcomer));
        newcomer.record(true);
        assert!(newcomer.is_failing() && must_leave(&mut newcomer));

        latency.set(Duration::ZERO);
        sleep(PROBE_TIMEOUT).await;
        assert!(quorum.confirm().await && !must_leave(&mut pooled) && !newcomer.is_failing());
        quorum.stop();
        assert!(!quorum.confirm().await && must_leave(&mut pooled));
    }

    #[actix_web::test]
    async fn clients_stay_until_a_probe_fails() {
        let (quorum, latency) = start();
        let mut pooled = quorum.watch();
        assert!(quorum.confirm().await);
        latency.set(PROBE_TIMEOUT - INTERVAL);
        assert!(timeout(10 * PROBE_TIMEOUT, pooled.must_leave()).await.is_err());
        latency.set(2 * PROBE_TIMEOUT);
        assert!(timeout(3 * PROBE_TIMEOUT, pooled.must_leave()).await.is_ok());
    }

    #[actix_web::test]
    async fn a_slow_network_is_not_an_outage() {
        let (quorum, latency) = start();
        let mut pooled = quorum.watch();
        latency.set(2 * MIN_PATIENCE);
        assert!(quorum.confirm().await);
        assert!(timeout(10 * PROBE_TIMEOUT, pooled.must_leave()).await.is_err());
    }
}
