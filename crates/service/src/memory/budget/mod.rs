//! `Budget`, a memory limit that clients share fairly. A reservation waits for its client's turn,
//! and slow connections that keep it waiting are closed.
//!
//! Each kind of message has a budget, whose size follows what the other kinds leave of the `Total`.
//! A budget can also belong to a pool, which is a second budget that its reservations take from.
//!
//! Start at `Budget::reserve`. Memory is counted in *units* of 1 KiB. A `Limit` is a semaphore that
//! serves clients in turn, and a `Grant` is an amount taken from one.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

mod reservation;

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use health::status::MemoryShare;
use identity::is_planted;
use kv::RequestError;
use os::lock;
use tokio::time::{Instant, sleep};

pub use self::reservation::Reservation;
use super::queue::Queue;
use crate::clients::{Grant, Holder, Limit, Registry, Rejected};

/// Reservations are multiples of this.
const UNIT_BYTES: usize = 1 << 10;
/// Messages above this size count as large, and together may use only part of a budget.
pub(crate) const LARGE_BYTES: usize = 2 << 20;
/// How long a request waits before slow connections are closed, and between such checks.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a request waits before even its own client's slow connections are closed.
/// This is short because `etcdctl` waits only 5 s.
const OWN_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The total memory budget for messages, and the shares into which it is divided by message kind.
#[derive(Default)]
pub(super) struct Total {
    pub bytes: AtomicUsize,
    pub shares: OnceLock<Vec<Weak<Budget>>>,
}

/// A budget's part of a total. Its size is `(total - others' use) / divisor`.
struct Share {
    total: Arc<Total>,
    divisor: usize,
}

/// An amount of memory that any thread may reserve parts of. Clients share it fairly.
///
/// Large reservations (over `LARGE_BYTES`) first queue for a limit of their own, by default three
/// quarters of the budget. Otherwise a large one that waits would hold up all smaller ones.
pub struct Budget {
    name: &'static str,
    clients: Arc<Registry>,
    units: AtomicUsize,
    /// The part of `units` that large reservations may take.
    large_units: AtomicUsize,
    /// The pool that each reservation also takes from, after it has got its part of this budget.
    pool: Option<Arc<Budget>>,
    /// `None` if the size does not follow a total.
    share: Option<Share>,
    /// Whether a sixteenth of the budget is kept for small messages of clients that hold little.
    has_reserve_for_small: bool,
    /// Grants the units of every reservation.
    all: Limit,
    /// The limit for large reservations, which take their units here first and then from `all`.
    large: Limit,
    /// Counts the units that `try_keep` has granted, which are part of a reservation in `all`. No
    /// connection is closed for holding them. Its capacity is 0, so each grant is borrowed from the
    /// reserve that `try_keep` passes, and clients that hold little get the last of that.
    lasting: Limit,
    /// When a waiter last looked for slow connections of any client.
    evicted_any_at: Mutex<Option<Instant>>,
    /// When a waiter last looked for slow connections of clients other than its own.
    evicted_others_at: Mutex<Option<Instant>>,
    queue: Queue,
    /// The bytes of [`Budget::charge`], which are in use without a reservation.
    charged_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
}

impl Budget {
    pub fn new(name: &'static str, limit_bytes: usize, clients: Arc<Registry>) -> Budget {
        let units = to_units(limit_bytes);
        let large_units = units / 4 * 3;
        Budget {
            name,
            clients,
            units: units.into(),
            large_units: large_units.into(),
            pool: None,
            share: None,
            has_reserve_for_small: false,
            all: Limit::new(units),
            large: Limit::new(large_units),
            lasting: Limit::new(0),
            evicted_any_at: Mutex::default(),
            evicted_others_at: Mutex::default(),
            queue: Queue::new(format!("memory for {}", name.replace('_', " "))),
            charged_bytes: AtomicUsize::new(0),
            peak_bytes: AtomicUsize::new(0),
        }
    }

    /// Keeps a sixteenth for small messages, so that they do not wait behind large ones.
    pub(crate) fn with_reserve_for_small(self) -> Budget {
        Budget { has_reserve_for_small: true, ..self }
    }

    fn kept_units(&self, units: usize) -> usize {
        if self.has_reserve_for_small { units / 16 } else { 0 }
    }

    /// Makes this budget a share of `total`: what the other shares leave, divided by `divisor`.
    pub(super) fn share_of(self, total: &Arc<Total>, divisor: usize) -> Budget {
        Budget { share: Some(Share { total: total.clone(), divisor }), ..self }
    }

    /// Sizes a share by what the others leave, like the dynamic threshold of a switch's shared
    /// buffer (Choudhury and Hahne, 1998): no share takes all free memory, so the next finds some.
    pub(super) fn fit_to_total(&self) {
        let Some(Share { total, divisor }) = &self.share else { return };
        let shares = total.shares.get().into_iter().flatten().filter_map(Weak::upgrade);
        let others = shares.filter(|share| share.name != self.name);
        let taken_bytes = others.map(|share| share.used_bytes()).sum();
        let left_bytes = total.bytes.load(Relaxed).saturating_sub(taken_bytes);
        // The grants of `try_keep` must remain at most a quarter of the share.
        let least_bytes = LARGE_BYTES.max(4 * self.lasting.used() * UNIT_BYTES);
        let bytes = (left_bytes / divisor).max(least_bytes);
        self.resize(bytes, bytes / 4 * 3);
    }

    /// Makes each reservation take from a pool as well.
    pub(super) fn within(self, pool: &Arc<Budget>) -> Budget {
        Budget { pool: Some(pool.clone()), ..self }
    }

    /// Changes the budget's size and its limit for large reservations. Reservations stay valid,
    /// and waiting requests are capped like new ones.
    pub(super) fn resize(&self, limit_bytes: usize, large_bytes: usize) {
        let [units, large_units] = [limit_bytes, large_bytes].map(to_units);
        self.large_units.store(large_units, Relaxed);
        self.units.store(units, Relaxed);
        // The units for small messages lie beyond the capacity, where only borrowing reaches them.
        self.all.resize(units - self.kept_units(units), large_units);
        self.large.set_capacity(large_units);
    }

    fn units(&self) -> usize {
        self.units.load(Relaxed)
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn limit_bytes(&self) -> usize {
        self.units() * UNIT_BYTES
    }

    pub fn used_bytes(&self) -> usize {
        self.all.used() * UNIT_BYTES + self.charged_bytes.load(Relaxed)
    }

    /// Makes reservations wait while more than `bytes` are reserved, except in the part that
    /// `with_reserve_for_small` keeps.
    pub(super) fn throttle(&self, bytes: usize) {
        self.all.throttle(to_units(bytes).max(self.kept_units(self.units())));
    }

    pub(super) fn has_waiters(&self) -> bool {
        self.queue.waiting() > 0 || self.pool.as_ref().is_some_and(|pool| pool.has_waiters())
    }

    /// Lets a connection keep reserved bytes indefinitely without being closed. Such grants total
    /// at most a quarter of the budget, so the largest reservation still fits.
    pub(super) fn try_keep(&self, holder: Holder, bytes: usize) -> Option<Grant> {
        let mut grant = self.lasting.nothing_for(holder);
        grant.try_borrow_to(self.units_for(bytes), self.units() / 4).then_some(grant)
    }

    /// An empty reservation, which can grow.
    pub fn nothing(self: &Arc<Self>) -> Reservation {
        Reservation {
            budget: self.clone(),
            granted_bytes: 0,
            all: None,
            large: None,
            pooled: None,
            is_pooled: true,
        }
    }

    /// An empty reservation that bypasses the pool, for bytes derived from data that the pool
    /// already covers. Waiting for the pool while holding that data could deadlock.
    pub fn nothing_unpooled(self: &Arc<Self>) -> Reservation {
        Reservation { is_pooled: false, ..self.nothing() }
    }

    /// Reserves bytes if they are free, and nobody waits who would be served first.
    pub fn try_reserve(self: &Arc<Self>, bytes: usize) -> Option<Reservation> {
        let mut reservation = self.nothing();
        reservation.try_resize(bytes).then_some(reservation)
    }

    /// Reserves bytes, waiting until the deadline at most. The caller must hold no other
    /// reservation of this budget.
    pub async fn reserve(
        self: &Arc<Self>,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, RequestError> {
        self.reserve_with_pool(bytes, bytes, deadline).await
    }

    /// Like `reserve`, but takes `pooled_bytes` from the pool, to build and encode the message.
    pub(crate) async fn reserve_with_pool(
        self: &Arc<Self>,
        bytes: usize,
        pooled_bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, RequestError> {
        let mut reservation = self.reserve_own(bytes, deadline).await?;
        if let Some(pool) = self.pool().filter(|_| pooled_bytes > 0) {
            reservation.pooled = Some(pool.reserve_own(pooled_bytes, deadline).await?.into());
        }
        Ok(reservation)
    }

    fn pool(&self) -> Option<&Arc<Budget>> {
        self.pool.as_ref().filter(|_| !is_planted!(SkipsPool))
    }

    /// Reserves bytes of this budget alone, without its pool.
    async fn reserve_own(
        self: &Arc<Self>,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, RequestError> {
        let mut reservation = self.nothing();
        if reservation.try_resize_own(bytes) || reservation.try_borrow(bytes) {
            return Ok(reservation);
        }
        let time_left = deadline.saturating_duration_since(Instant::now());
        let grace = OWN_GRACE_PERIOD.min(time_left / 3);
        // Boxed to keep the futures of ordinary requests small.
        Box::pin(self.queue.wait(deadline, self.wait_for(bytes, grace))).await
    }

    /// Like [`Budget::reserve_with_pool`], but with no deadline. The caller bounds the waiters.
    pub(crate) async fn reserve_eventually(
        self: &Arc<Self>,
        bytes: usize,
        pooled_bytes: usize,
    ) -> Reservation {
        let mut reservation = self.reserve_own_eventually(bytes).await;
        if let Some(pool) = self.pool() {
            reservation.pooled = Some(pool.reserve_own_eventually(pooled_bytes).await.into());
        }
        reservation
    }

    async fn reserve_own_eventually(self: &Arc<Self>, bytes: usize) -> Reservation {
        let _counted = self.queue.enter();
        loop {
            match self.wait_for(bytes, OWN_GRACE_PERIOD).await {
                Ok(reservation) => return reservation,
                Err(Rejected) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Waits for memory, closing slow connections. Those of its own client are spared for `grace`.
    async fn wait_for(
        self: &Arc<Self>,
        bytes: usize,
        grace: Duration,
    ) -> Result<Reservation, Rejected> {
        let take = async |limit: &Limit, units| match units {
            0 => Ok(None),
            units => limit.take(units).await.map(Some),
        };
        let units = self.units_for(bytes);
        let reserve = async {
            let large = take(&self.large, large_units(units)).await?;
            // Take only what `large` granted, which is less if the budget has shrunk meanwhile.
            let units = large.as_ref().map_or(units, Grant::amount);
            let all = take(&self.all, units).await?;
            self.record_peak();
            Ok(Reservation { granted_bytes: bytes, all, large, ..self.nothing() })
        };
        tokio::select! {
            biased;
            result = reserve => result,
            never = self.evict_slow_holders(Instant::now() + grace) => never,
        }
    }

    /// Closes slow connections periodically. All waiters run this, but only one acts per period.
    async fn evict_slow_holders(&self, spares_own_until: Instant) -> ! {
        loop {
            sleep(RETRY_INTERVAL).await;
            let spares_own = Instant::now() < spares_own_until;
            let mut evicted_at =
                lock(if spares_own { &self.evicted_others_at } else { &self.evicted_any_at });
            if evicted_at.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL) {
                *evicted_at = Some(Instant::now());
                let why = "it transfers large messages slowly, and others wait for their memory";
                for limit in [&self.large, &self.all] {
                    limit.evict_slow_holders(&self.clients, UNIT_BYTES, spares_own, why);
                }
            }
        }
    }

    /// Counts bytes that can neither wait nor be rejected. Their owner must free memory once
    /// [`Budget::used_bytes`] exceeds the limit.
    pub fn charge(&self, bytes: usize) {
        self.charged_bytes.fetch_add(bytes, Relaxed);
        self.record_peak();
    }

    /// Undoes [`Budget::charge`].
    pub(crate) fn refund(&self, bytes: usize) {
        self.charged_bytes.fetch_sub(bytes, Relaxed);
    }

    /// Counts a request as rejected because this budget is used up, and returns its error.
    pub fn reject(&self) -> RequestError {
        self.queue.reject()
    }

    pub(crate) fn describe(&self) -> MemoryShare {
        MemoryShare {
            limit_bytes: self.limit_bytes(),
            used_bytes: self.used_bytes(),
            peak_bytes: self.peak_bytes.load(Relaxed),
            waiting: self.queue.waiting(),
            rejected: self.queue.rejected(),
        }
    }

    /// Converts bytes to units, capped at the limit for large reservations. So even a response that
    /// exceeds its share is served, one at a time, and leaves memory for others.
    fn units_for(&self, bytes: usize) -> usize {
        bytes.div_ceil(UNIT_BYTES).min(self.large_units.load(Relaxed))
    }

    fn record_peak(&self) {
        self.peak_bytes.fetch_max(self.used_bytes(), Relaxed);
    }
}

fn to_units(bytes: usize) -> usize {
    (bytes / UNIT_BYTES).min(u32::MAX as usize)
}

/// What a reservation of `units` takes from the limit `large`: all of them if it is large, and
/// otherwise none. The field of the same name is the capacity of that limit.
fn large_units(units: usize) -> usize {
    if units > to_units(LARGE_BYTES) { units } else { 0 }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    const KIB: usize = 1 << 10;

    fn budget(limit_bytes: usize) -> Arc<Budget> {
        Budget::new("test", limit_bytes, Arc::default()).into()
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    #[tokio::test(start_paused = true)]
    async fn waiters_are_served_in_order_and_newcomers_do_not_overtake() {
        let budget = budget(100 * KIB);
        let mut held = budget.try_reserve(70 * KIB).unwrap();
        let mut large = Box::pin(budget.reserve(60 * KIB, soon()));
        let mut small = Box::pin(budget.reserve(KIB, soon()));
        assert!(poll!(&mut large).is_pending() && poll!(&mut small).is_pending());
        assert!(budget.try_reserve(KIB).is_none() && !held.try_resize(71 * KIB));
        held.shrink_to(40 * KIB);
        let large = large.await.unwrap();
        assert!(poll!(&mut small).is_pending());
        drop((held, large));
        let _small = small.await.unwrap();
        let expected = serde_json::json!({
            "limitBytes": 100 * KIB, "usedBytes": KIB, "peakBytes": 100 * KIB,
            "waiting": 0, "rejected": 0,
        });
        assert_eq!(serde_json::json!(budget.describe()), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiter_is_rejected_at_its_deadline_or_by_a_full_queue() {
        let (budget, deadline) = (budget(100 * KIB), soon());
        let _held = budget.try_reserve(70 * KIB).unwrap();
        let mut waiters = Vec::new();
        for _ in 0..Limit::MAX_WAITING {
            waiters.push(Box::pin(budget.reserve(60 * KIB, deadline)));
            assert!(poll!(waiters.last_mut().unwrap()).is_pending());
        }
        assert_eq!(budget.reserve(KIB, deadline).await.err(), Some(RequestError::Overloaded));
        assert!(Instant::now() < deadline);
        assert_eq!(waiters.pop().unwrap().await.err(), Some(RequestError::Overloaded));
        assert!(Instant::now() >= deadline);
        drop(waiters);
        assert_eq!((budget.queue.waiting(), budget.queue.rejected()), (0, 2));
        assert_eq!(budget.used_bytes(), 70 * KIB);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_large_reservation_holds_up_no_smaller_one() {
        const MIB: usize = 1 << 20;
        let budget = budget(100 * MIB);
        let mut slow_client = budget.try_reserve(40 * MIB).unwrap();
        let mut list = Box::pin(budget.reserve(usize::MAX, soon()));
        assert!(poll!(&mut list).is_pending());
        let small = budget.try_reserve(2 * MIB).unwrap();
        assert!(budget.try_reserve(3 * MIB).is_none());
        slow_client.shrink_to(MIB);
        let list = list.await.unwrap();
        assert_eq!(budget.used_bytes(), 78 * MIB);
        drop((list, small, slow_client));
        assert!(budget.try_reserve(usize::MAX).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn shares_wait_for_their_pool_and_get_no_more_than_it_has() {
        const MIB: usize = 1 << 20;
        let pool = budget(0);
        pool.resize(100 * MIB, 90 * MIB);
        let share = || Arc::new(Budget::new("test", 8 * MIB, Arc::default()).within(&pool));
        let (reads, writes) = (share(), share());
        let mut list = reads.reserve_with_pool(40 * MIB, 80 * MIB, soon()).await.unwrap();
        assert_eq!((reads.used_bytes(), pool.used_bytes()), (6 * MIB, 80 * MIB));
        assert!(writes.try_reserve(40 * MIB).is_none() && writes.used_bytes() == 0);
        let mut deletion = Box::pin(writes.reserve_with_pool(40 * MIB, 80 * MIB, soon()));
        assert!(poll!(&mut deletion).is_pending() && reads.has_waiters());
        assert!(list.try_resize(40 * MIB) && reads.try_reserve(MIB).is_some());
        pool.resize(50 * MIB, 45 * MIB);
        assert!(poll!(&mut deletion).is_pending());
        drop(list);
        assert_eq!(deletion.await.unwrap().pooled_bytes(), Some(45 * MIB));
        assert_eq!(pool.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiter_whose_budget_shrinks_still_fits_beside_a_lasting_reservation() {
        for (grows_again, expected) in [(false, 30 * KIB), (true, 60 * KIB)] {
            let budget = budget(100 * KIB);
            let _spooled = budget.try_reserve(10 * KIB).unwrap();
            let other = budget.try_reserve(60 * KIB).unwrap();
            let mut list = Box::pin(budget.reserve(60 * KIB, soon()));
            assert!(poll!(&mut list).is_pending());
            budget.resize(40 * KIB, 30 * KIB);
            assert!(poll!(&mut list).is_pending());
            match grows_again {
                true => budget.resize(200 * KIB, 150 * KIB),
                false => drop(other),
            }
            assert_eq!(list.await.unwrap().bytes(), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_oversized_reservation_stays_valid_when_its_budget_grows() {
        let budget = budget(100 * KIB);
        let mut list = budget.reserve(500 * KIB, soon()).await.unwrap();
        budget.resize(200 * KIB, 150 * KIB);
        let _other = budget.try_reserve(100 * KIB).unwrap();
        assert!(list.try_resize(400 * KIB) && !list.try_resize(401 * KIB));
    }

    #[test]
    fn one_oversized_reservation_fits_and_leaves_memory_on_any_thread() {
        let budget = budget(100 * KIB);
        let shared = budget.clone();
        let oversized = std::thread::spawn(move || shared.try_reserve(usize::MAX)).join().unwrap();
        assert!(oversized.is_some() && budget.try_reserve(usize::MAX).is_none());
        assert!(budget.try_reserve(25 * KIB).is_some());
    }
}
