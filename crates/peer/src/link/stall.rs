//! Timeouts that count from the last progress, so that a slow link is not mistaken for a dead one.
//!
//! `Transfers` tracks the HTTP requests of one *link*, which sends batches of calls to another
//! node. After a request times out, the link may keep *listening* for its response. If that still
//! comes, later requests to the node get more time (an *allowance*).
//!
//! Start at `Transfer::wait`. *Progress* means that TCP has moved bytes of a request or its
//! response, and `silent_from` is the time of the latest progress. A node counts as *overloaded*
//! after a late response or a late local timer.

use std::cell::{Cell, RefCell};
use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use net::tcp::progress::Progress;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::latency::Latency;
use crate::timeouts;
use crate::timeouts::{LATE_TIMER, MAX_ALLOWANCE, OVERLOAD, SILENCE};

/// A request of this size or more may take long to pass through a proxy, which TCP does not show.
const LARGE_BYTES: usize = 8 << 10;
/// The most timed-out requests that a link keeps listening to. Each holds an extra connection.
pub const MAX_LISTENERS: usize = 8;

/// Resolves after `timeout` without progress, counted from this call or from the later time that
/// `silent_from` returns. Returns how late the timer fired.
pub async fn stalled<F>(timeout: Duration, silent_from: impl Fn() -> F) -> Duration
where
    F: Future<Output = Option<Instant>>,
{
    let mut from = Instant::now();
    loop {
        sleep_until(from + timeout).await;
        match silent_from().await {
            Some(later) if later > from => from = later,
            _ => return (from + timeout).elapsed(),
        }
    }
}

/// The requests that one link has in flight.
pub struct Transfers {
    in_flight: RefCell<Vec<Request>>,
    latency: Arc<Latency>,
    has_tls: bool,
    /// The number of timed-out requests that the link still listens to.
    listeners: Rc<Cell<usize>>,
}

#[derive(Clone)]
struct Request {
    progress: Progress,
    began: Instant,
    bytes: usize,
}

/// Counts a request as in flight until it is dropped.
pub struct Transfer<'t> {
    transfers: &'t Transfers,
    request: Request,
}

impl Request {
    /// The time of progress that TCP cannot show. A request is *in transit* while sent bytes are
    /// unacknowledged, and once its response has begun. A large request that is not in transit may
    /// be inside a proxy that is still forwarding it. So each response of the node to another
    /// request counts as its progress, up to the time that a proxy may need (`limit`). Without
    /// this, large writes fail in scenario `proxies` of `bin/campaign links`.
    fn advanced_unseen_at(&self, latency: &Latency) -> Option<Instant> {
        if self.bytes < LARGE_BYTES || self.progress.is_in_transit() {
            return None;
        }
        let limit = self.began + timeouts::behind_proxy(self.bytes);
        latency.responded_at().filter(|at| *at > self.began).map(|at| at.min(limit))
    }

    fn silent_from(&self, latency: &Latency) -> Option<Instant> {
        self.progress.silent_from().max(self.advanced_unseen_at(latency))
    }

    /// Whether the request or its response is large and has advanced recently, on the wire or
    /// behind a proxy. In contrast, `is_in_transit` also holds for small or stuck transfers.
    fn is_transferring(&self, latency: &Latency) -> bool {
        self.progress.is_transferring()
            || self.advanced_unseen_at(latency).is_some_and(|at| at.elapsed() < SILENCE)
    }
}

impl Transfers {
    /// Creates the tracker for a link to the node with this peer URL.
    pub fn to(url: &str) -> Transfers {
        Transfers {
            in_flight: RefCell::default(),
            latency: Latency::of(url),
            has_tls: url.starts_with("https:"),
            listeners: Rc::default(),
        }
    }

    pub fn begin(&self, bytes: usize) -> Transfer<'_> {
        let request = Request { progress: Progress::default(), began: Instant::now(), bytes };
        self.in_flight.borrow_mut().push(request.clone());
        Transfer { transfers: self, request }
    }

    /// Like [`Self::begin`], for a resent copy, which does not count as progress of the link.
    pub fn begin_copy(&self) -> Transfer<'_> {
        let request = Request { progress: Progress::default(), began: Instant::now(), bytes: 0 };
        Transfer { transfers: self, request }
    }

    pub fn note_overload(&self) {
        self.latency.note_overload();
    }

    /// Whether to avoid new connections, because their TLS handshakes would worsen an overload.
    pub fn spares_handshakes(&self) -> bool {
        self.has_tls && self.latency.is_overloaded()
    }

    /// Whether a large request or response is on its way and advancing.
    pub fn is_any_transferring(&self) -> bool {
        self.in_flight.borrow().iter().any(|it| it.is_transferring(&self.latency))
    }

    /// The latest progress of any request in flight. Starting one counts as progress, because it
    /// shows that the link's queue is advancing.
    pub fn silent_from(&self) -> Option<Instant> {
        let in_flight = self.in_flight.borrow();
        in_flight.iter().filter_map(|it| it.silent_from(&self.latency).max(Some(it.began))).max()
    }

    /// Keeps waiting for a timed-out request, in case it was [merely slow](super::latency). If so,
    /// its connection stays in use. A large request holds memory, so it is kept only if the link is
    /// not waiting for any other timed-out request.
    fn listen<T: 'static, E>(
        &self,
        bytes: usize,
        left_at: Instant,
        response: impl Future<Output = Result<T, E>> + 'static,
        keep: fn(T),
    ) {
        if self.listeners.get() >= if bytes < LARGE_BYTES { MAX_LISTENERS } else { 1 } {
            return;
        }
        let (latency, listeners) = (self.latency.clone(), self.listeners.clone());
        listeners.set(listeners.get() + 1);
        tokio::task::spawn_local(async move {
            if let Ok(Ok(late)) = timeout_at(left_at + MAX_ALLOWANCE, response).await {
                keep(late);
                latency.note_response(left_at.elapsed(), true);
            }
            listeners.set(listeners.get() - 1);
        });
    }
}

impl Transfer<'_> {
    pub fn progress(&self) -> &Progress {
        &self.request.progress
    }

    /// Like [`Self::wait`], for the response to a batch. A late response is dropped, because
    /// reading it has already returned its connection to the pool.
    pub async fn response<T: 'static, E>(
        &self,
        timeout: Duration,
        response: impl Future<Output = Result<T, E>> + Unpin + 'static,
    ) -> Option<Result<T, E>> {
        let left_at = Instant::now();
        let result = self.wait(&self.request, timeout, response, drop).await;
        // `false` is `is_overdue`. If the response was overdue, `wait` has already recorded that,
        // and this call does not undo it.
        if let Some(Ok(_)) = result {
            self.transfers.latency.note_response(left_at.elapsed(), false);
        }
        result
    }

    /// Like [`Self::wait`], for a TLS handshake. The request is still unsent, so its size does not
    /// extend the timeout.
    pub async fn handshake<T: 'static, E>(
        &self,
        handshake: impl Future<Output = Result<T, E>> + Unpin + 'static,
        timeout: Duration,
        keep: fn(T),
    ) -> Option<Result<T, E>> {
        self.wait(&Request { bytes: 0, ..self.request.clone() }, timeout, handshake, keep).await
    }

    /// Waits for the response to a request that has just begun. Returns `None` only after all of
    /// these waits, in this order:
    ///
    /// 1. Until the request has made no progress for `timeout`. It is then *overdue*, and a
    ///    response from now on sets the node's allowance and marks the node as overloaded.
    /// 2. Until the [allowance](Latency::allowance) has passed since the start.
    /// 3. On an overloaded TLS link, until `OVERLOAD` has passed since the start, because giving up
    ///    costs another handshake. This is skipped for a request that is stuck in transit.
    /// 4. As in step 1, if there has been progress within the last `timeout`.
    ///
    /// If the link then listens and the response still comes, it is passed to `keep`.
    async fn wait<T: 'static, E>(
        &self,
        request: &Request,
        timeout: Duration,
        mut response: impl Future<Output = Result<T, E>> + Unpin + 'static,
        keep: fn(T),
    ) -> Option<Result<T, E>> {
        let latency = &self.transfers.latency;
        let left_at = Instant::now();
        let mut is_overdue = false;
        let silence = || stalled(timeout, || ready(request.silent_from(latency)));
        let expiry = async {
            if silence().await >= LATE_TIMER {
                latency.note_overload();
            }
            is_overdue = true;
            sleep_until(left_at + latency.allowance()).await;
            // If nothing is known to be in transit, the other host probably has the request, and
            // may just be busy. Keepalive probes end the wait early if that host restarts.
            if self.transfers.spares_handshakes() && !request.progress.is_in_transit() {
                let _probing = request.progress.probe_host();
                sleep_until(left_at + OVERLOAD).await;
            }
            // A large response may have begun to arrive meanwhile.
            if request.silent_from(latency).is_some_and(|at| at.elapsed() < timeout) {
                silence().await;
            }
        };
        let result = tokio::select! {
            biased;
            result = &mut response => Some(result),
            () = expiry => None,
        };
        match &result {
            Some(Ok(_)) if is_overdue => latency.note_response(left_at.elapsed(), true),
            Some(_) => {}
            None => {
                latency.note_silence(left_at);
                self.transfers.listen(request.bytes, left_at, response, keep);
            }
        }
        result
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.transfers.in_flight.borrow_mut().retain(|it| !it.progress.is_same(self.progress()));
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::task::LocalSet;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Whether a response that takes so long is received, and after what time that is known.
    async fn exchange(link: &Transfers, bytes: usize, takes: Duration) -> (bool, Duration) {
        let began = Instant::now();
        let response = Box::pin(async move {
            sleep(takes).await;
            Ok::<(), ()>(())
        });
        (link.begin(bytes).response(SECOND, response).await.is_some(), began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_grows_on_a_slow_link_but_not_on_a_dead_one() {
        let link = Transfers::to("http://slow.test");
        let test = async {
            for _ in 0..10 {
                assert_eq!(exchange(&link, 0, 1000 * SECOND).await, (false, SECOND));
            }
            sleep(2 * MAX_ALLOWANCE).await;
            let slow = SECOND * 3 / 2;
            assert_eq!(exchange(&link, 0, slow).await, (false, SECOND));
            assert_eq!(exchange(&link, 0, slow).await, (true, slow));
            assert_eq!(exchange(&link, 0, SECOND / 10).await, (true, SECOND / 10));
            assert_eq!(exchange(&link, 0, 1000 * SECOND).await, (false, SECOND));
        };
        LocalSet::new().run_until(test).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_with_tls_waits_longer_only_after_a_sign_of_overload() {
        let (link, never) = (Transfers::to("https://overloaded.test"), 1000 * SECOND);
        let test = async {
            for _ in 0..2 {
                assert_eq!(exchange(&link, 0, never).await, (false, SECOND));
            }
            assert_eq!(exchange(&link, 0, SECOND * 3 / 2).await, (false, SECOND));
            sleep(SECOND).await;
            assert!(exchange(&link, 0, SECOND / 100).await.0);
            assert_eq!(exchange(&link, 0, 9 * SECOND).await, (true, 9 * SECOND));
            sleep(SECOND).await;
            assert_eq!(exchange(&link, 0, never).await, (false, OVERLOAD));
            assert_eq!(exchange(&link, 0, never).await, (false, SECOND));
        };
        LocalSet::new().run_until(test).await;
    }

    #[tokio::test(start_paused = true)]
    async fn late_responses_are_read_so_that_their_connections_stay() {
        let (link, read) = (Transfers::to("http://late.test"), Rc::new(Cell::new(0)));
        let request = async |_| {
            let read = read.clone();
            let response = Box::pin(async move {
                sleep(3 * SECOND).await;
                read.set(read.get() + 1);
                Ok::<(), ()>(())
            });
            assert!(link.begin(100).response(SECOND, response).await.is_none());
        };
        let test = async {
            futures::future::join_all((0..2 * MAX_LISTENERS).map(request)).await;
            sleep(MAX_ALLOWANCE).await;
            assert_eq!((read.get(), link.listeners.get()), (MAX_LISTENERS, 0));
        };
        LocalSet::new().run_until(test).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_handshake_is_kept_and_the_next_one_gets_more_time() {
        let (link, kept) = (Transfers::to("https://handshake.test"), Rc::new(Cell::new(false)));
        let connects = async || {
            let kept = kept.clone();
            let handshake = Box::pin(async move {
                sleep(2 * SECOND).await;
                Ok::<_, ()>(kept)
            });
            link.begin(100).handshake(handshake, SECOND, |kept| kept.set(true)).await.is_some()
        };
        let test = async {
            assert!(!connects().await && !kept.get());
            sleep(2 * SECOND).await;
            assert!(kept.take());
            assert!(connects().await && !kept.get());
        };
        LocalSet::new().run_until(test).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_hung_handshake_times_out_although_the_node_responds_to_others() {
        let [link, other] = ["https://hung-handshake.test"; 2].map(Transfers::to);
        let heartbeats = async {
            for _ in 0..100 {
                exchange(&other, 0, SECOND / 10).await;
            }
        };
        let connect = async {
            let (began, transfer) = (Instant::now(), link.begin(250_000));
            assert!(transfer.handshake(pending::<Result<(), ()>>(), SECOND, drop).await.is_none());
            assert_eq!(began.elapsed(), SECOND);
        };
        LocalSet::new().run_until(async { tokio::join!(heartbeats, connect) }).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_request_may_advance_unseen_while_the_node_responds_to_others() {
        let [link, other] = ["http://unseen.test"; 2].map(Transfers::to);
        let heartbeats = async {
            for _ in 0..24 {
                exchange(&other, 0, SECOND / 2).await;
            }
            pending().await
        };
        let test = async {
            assert_eq!(exchange(&link, 1 << 20, 9 * SECOND).await, (true, 9 * SECOND));
            assert_eq!(exchange(&link, 100, 9 * SECOND).await, (false, SECOND));
            assert_eq!(exchange(&link, 1 << 20, 9 * SECOND).await, (false, 3 * SECOND));
        };
        let both = async {
            tokio::select! { biased; () = heartbeats => {}, () = test => {} }
        };
        LocalSet::new().run_until(both).await;
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_counts_from_the_last_progress() {
        let second = Duration::from_secs(1);
        for moves_for in [Duration::ZERO, second / 2, 60 * second] {
            let began = Instant::now();
            stalled(second, || ready(Some(Instant::now().min(began + moves_for)))).await;
            assert_eq!(began.elapsed(), moves_for + second);
        }
    }
}
