//! Whether this node can serve, for watchers, Redis's discovery and health checks.
//!
//! To a watcher or an idle connection, a node without a quorum looks like a key that does not
//! change. So one probe at a time checks the node on behalf of all of them. A probe that is overdue
//! stops the node from advertising itself as master to Sentinel clients. Probes that keep failing
//! begin an outage, which ends watches and closes idle Redis connections.
//!
//! Safety never depends on any of this, since every command goes through a quorum.

use std::pin::pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use kv::RequestError;
use raft::Lag;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

const INTERVAL: Duration = Duration::from_secs(1);
/// The probe interval while Redis clients are connected, if probes fail or Sentinel is in use.
const SHORT_INTERVAL: Duration = Duration::from_millis(50);
/// A probe is overdue after four times the recent peak latency, within these bounds. So a slow
/// network or a busy machine does not look like a partition.
const MIN_TIMEOUT: Duration = Duration::from_millis(200);
const MAX_TIMEOUT: Duration = Duration::from_secs(1);
/// How long probes may fail before an outage begins, so that an election disconnects no client.
const GRACE: Duration = Duration::from_secs(3);

/// The node that the monitor probes.
pub(crate) trait ProbeTarget {
    /// Whether the node needs probing, because it has watchers or serves Redis clients.
    fn is_in_use(&self) -> bool;

    /// Fails unless a quorum responds and this node keeps up with it.
    async fn probe(&self) -> Result<(), Lag>;

    /// Ends the node's v2 watches. It is called after each probe that fails during an outage.
    fn end_watches(&self);
}

/// Counts the outages: the periods in which probes keep failing, and clients should move away.
#[derive(Default)]
struct Outages {
    count: u64,
    /// The cause of the ongoing outage, if any.
    cause: Option<Lag>,
}

#[derive(Default)]
pub struct QuorumMonitor {
    /// Whether the latest probe is overdue or has failed. Subscribers are woken after every probe.
    is_late: watch::Sender<bool>,
    /// Changes only when an outage begins or ends, because a change wakes every Redis connection.
    outages: watch::Sender<Outages>,
    /// When a quorum last responded; `None` while the monitor is idle.
    passed_at: Mutex<Option<Instant>>,
    probe_now: Notify,
    has_sentinel_clients: AtomicBool,
    is_stopping: AtomicBool,
}

impl QuorumMonitor {
    /// Probes until the node stops.
    pub(crate) async fn run(&self, node: &impl ProbeTarget) {
        // The highest recent latency of a probe. It falls by an eighth with each probe that passes.
        let mut peak = MAX_TIMEOUT / 4;
        while !self.is_stopping.load(Relaxed) {
            let mut is_urgent = false;
            if node.is_in_use() || self.outage().is_some() {
                let latency = self.check(node, (4 * peak).max(MIN_TIMEOUT)).await;
                peak = latency.map_or(peak, |it| it.max(peak * 7 / 8).min(MAX_TIMEOUT / 4));
                is_urgent = self.connections() > 0
                    && (latency.is_none() || self.has_sentinel_clients.load(Relaxed));
            } else {
                *self.passed_at() = None;
            }
            let interval = if is_urgent { SHORT_INTERVAL } else { INTERVAL };
            let _ = timeout(interval, self.probe_now.notified()).await;
        }
    }

    /// Runs a probe, which is overdue after `max_wait`, and publishes the result.
    /// Returns the probe's latency if it passes.
    async fn check(&self, node: &impl ProbeTarget, max_wait: Duration) -> Option<Duration> {
        let (began, mut probe) = (Instant::now(), pin!(node.probe()));
        let result = match timeout(max_wait, &mut probe).await {
            Ok(result) => result,
            Err(_) => {
                self.is_late.send_replace(true);
                probe.await
            }
        };
        let latency = result.is_ok().then(|| began.elapsed());
        let is_recent = self.passed_at().is_some_and(|at| at.elapsed() < GRACE);
        match result {
            Ok(()) => self.note_quorum(),
            Err(_) if is_recent => {}
            Err(lag) => {
                self.set_outage(Some(lag));
                node.end_watches();
            }
        }
        self.is_late.send_modify(|it| *it = latency.is_none() || self.is_stopping.load(Relaxed));
        latency
    }

    /// Records that a linearizable read has succeeded.
    pub(crate) fn note_quorum(&self) {
        *self.passed_at() = Some(Instant::now());
        self.set_outage(None);
    }

    fn passed_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.passed_at.lock().expect("a panic ends the process")
    }

    /// Begins an outage with this cause, or ends it with `None`. A stopping node always has one.
    fn set_outage(&self, cause: Option<Lag>) {
        self.outages.send_if_modified(|outages| {
            let is_stopping = self.is_stopping.load(Relaxed);
            let cause =
                if is_stopping { Some(Lag::Unconfirmed(RequestError::Stopping)) } else { cause };
            let is_change = outages.cause.is_some() != cause.is_some();
            match cause.clone().filter(|_| is_change).map(RequestError::from) {
                Some(why) if !is_stopping => log::warn!("this node cannot serve: {why}"),
                None if is_change => log::info!("this node can serve again"),
                _ => {}
            }
            outages.count += u64::from(is_change && cause.is_some());
            outages.cause = cause;
            is_change
        });
    }

    /// Declares a permanent outage because the node is stopping, so that clients move away.
    pub fn stop(&self) {
        self.is_stopping.store(true, Relaxed);
        self.set_outage(None);
        self.is_late.send_replace(true);
    }

    /// The cause of the ongoing outage.
    pub fn outage(&self) -> Option<Lag> {
        self.outages.borrow().cause.clone()
    }

    /// Whether a quorum has responded recently.
    pub(crate) fn is_serving(&self) -> bool {
        self.passed_at().is_some() && self.outages.borrow().cause.is_none()
    }

    /// Whether the node should advertise itself as master to a Sentinel client. Only a probe that
    /// ends after this call can confirm that.
    pub(crate) async fn confirm(&self) -> bool {
        let mut is_late = self.is_late.subscribe();
        if *is_late.borrow_and_update() {
            return false;
        }
        self.probe_now.notify_one();
        let is_confirmed = is_late.changed().await.is_ok() && !*is_late.borrow();
        self.has_sentinel_clients.fetch_or(is_confirmed, Relaxed);
        is_confirmed
    }

    /// Resolves when the node next stops advertising itself as master.
    pub async fn lost(&self) {
        let mut is_late = self.is_late.subscribe();
        // Wait until the node is on time, and then until it is late.
        for awaited in [false, true] {
            let _ = is_late.wait_for(|it| *it == awaited).await;
        }
    }

    /// The number of open Redis connections.
    pub fn connections(&self) -> usize {
        self.outages.receiver_count()
    }

    /// Registers a Redis connection.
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
pub struct OutageWatch {
    outages: watch::Receiver<Outages>,
    /// The number of outages that had begun when the client connected.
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
        self.has_failed && self.outages.borrow().cause.is_some()
    }

    /// Resolves when the client should move to another node.
    pub async fn must_leave(&mut self) {
        let (known, has_failed) = (self.known, self.has_failed);
        let affects = |it: &Outages| it.cause.is_some() && (has_failed || it.count != known);
        // Resolve on an error too, which means that the monitor has been dropped.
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

    /// The latency of its probes.
    impl ProbeTarget for Cell<Duration> {
        fn is_in_use(&self) -> bool {
            true
        }

        async fn probe(&self) -> Result<(), Lag> {
            let probe = timeout(PROBE_TIMEOUT, sleep(self.get()));
            probe.await.map_err(|_| Lag::Unconfirmed(RequestError::Failed("no quorum".into())))
        }

        fn end_watches(&self) {}
    }

    fn start() -> (Rc<QuorumMonitor>, Rc<Cell<Duration>>) {
        tokio::time::pause();
        let started = (Rc::<QuorumMonitor>::default(), Rc::<Cell<Duration>>::default());
        let (quorum, latency) = started.clone();
        actix::spawn(async move { quorum.run(&*latency).await });
        started
    }

    fn must_leave(watch: &mut OutageWatch) -> bool {
        watch.must_leave().now_or_never().is_some()
    }

    #[actix::test]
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

    #[actix::test]
    async fn clients_stay_until_a_probe_fails() {
        let (quorum, latency) = start();
        let mut pooled = quorum.watch();
        assert!(quorum.confirm().await);
        latency.set(PROBE_TIMEOUT - INTERVAL);
        assert!(timeout(10 * PROBE_TIMEOUT, pooled.must_leave()).await.is_err());
        latency.set(2 * PROBE_TIMEOUT);
        assert!(timeout(3 * PROBE_TIMEOUT, pooled.must_leave()).await.is_ok());
    }

    #[actix::test]
    async fn a_slow_network_is_not_an_outage() {
        let (quorum, latency) = start();
        let mut pooled = quorum.watch();
        latency.set(2 * MIN_TIMEOUT);
        assert!(quorum.confirm().await);
        assert!(timeout(10 * PROBE_TIMEOUT, pooled.must_leave()).await.is_err());
    }
}
