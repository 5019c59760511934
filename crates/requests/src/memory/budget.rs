//! A share of the memory total, and reservations of it.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kv::Refusal;
use raft::lock;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep};

use super::queue::Queue;
use crate::clients::{Grant, Holder, Limit, Registry, Rejected};

/// Reservations are multiples of this.
const UNIT_BYTES: usize = 1 << 10;
/// A reservation above 2 MiB is large.
const LARGE_UNITS: usize = (2 << 20) / UNIT_BYTES;
/// How long a request waits before slow connections must make room, and how often that is checked.
const PATIENCE: Duration = Duration::from_millis(500);
/// The same for the connections of its own client. `etcdctl` gives up after 5 s.
const OWN_PATIENCE: Duration = Duration::from_secs(2);

/// An amount of memory that any thread may reserve parts of. Clients share it fairly.
///
/// Large reservations first wait for one another, and together take at most three quarters.
/// Otherwise one that waits for a slow client's response would hold up all smaller ones.
pub struct Budget {
    name: &'static str,
    clients: Arc<Registry>,
    units: usize,
    /// The part of them that only clients who hold little may use.
    kept_units: usize,
    all: Limit,
    large: Limit,
    /// Counts the reserved units that never have to give way.
    lasting: Limit,
    /// When slow connections were last looked for: of any client, and of other clients only.
    evicted_at: Mutex<[Option<Instant>; 2]>,
    queue: Queue,
    charged_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
}

impl Budget {
    pub fn new(name: &'static str, limit_bytes: usize, clients: Arc<Registry>) -> Budget {
        let units = (limit_bytes / UNIT_BYTES).min(u32::MAX as usize);
        let (evicted_at, charged_bytes, peak_bytes) = Default::default();
        let (all, large) = (Limit::new(units), Limit::new(units / 4 * 3));
        let queue = Queue::new(format!("memory for {}", name.replace('_', " ")));
        Budget {
            name,
            clients,
            units,
            kept_units: 0,
            all,
            large,
            lasting: Limit::new(0),
            evicted_at,
            queue,
            charged_bytes,
            peak_bytes,
        }
    }

    /// Keeps a sixteenth for small messages, so that they do not wait behind large ones.
    pub fn with_room_for_small(self) -> Budget {
        let kept_units = self.units / 16;
        Budget { kept_units, all: Limit::new(self.units - kept_units), ..self }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn limit_bytes(&self) -> usize {
        self.units * UNIT_BYTES
    }

    pub fn used_bytes(&self) -> usize {
        self.all.used() * UNIT_BYTES + self.charged_bytes.load(Relaxed)
    }

    /// Makes large reservations wait sooner. The room for small messages stays.
    pub fn set_throttled(&self, is_throttled: bool) {
        self.all.set_throttled(is_throttled);
    }

    pub(super) fn has_waiters(&self) -> bool {
        self.queue.waiting() > 0
    }

    /// Allows a holder to keep reserved bytes for any time. All holders share a quarter of the
    /// budget for that, so the largest reservation still fits.
    pub(super) fn try_keep(&self, holder: Holder, bytes: usize) -> Option<Grant> {
        let mut grant = self.lasting.nothing_for(holder);
        grant.try_borrow_to(self.units_for(bytes), self.units / 4).then_some(grant)
    }

    /// An empty reservation, which can grow.
    pub fn nothing(self: &Arc<Self>) -> Reservation {
        Reservation { budget: self.clone(), all: None, large: None }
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
    ) -> Result<Reservation, Refusal> {
        let mut reservation = self.nothing();
        if reservation.try_resize_or_borrow(bytes) {
            return Ok(reservation);
        }
        // Boxed to keep the futures of ordinary requests small.
        let patience = OWN_PATIENCE.min(deadline.saturating_duration_since(Instant::now()) / 3);
        Box::pin(self.queue.wait(deadline, self.wait_for(bytes, patience))).await
    }

    /// Like [`Budget::reserve`], for work that has no deadline and bounds its own waiters.
    pub async fn reserve_eventually(self: &Arc<Self>, bytes: usize) -> Reservation {
        loop {
            match self.wait_for(bytes, OWN_PATIENCE).await {
                Ok(reservation) => return reservation,
                Err(Rejected) => sleep(PATIENCE).await,
            }
        }
    }

    /// Slow connections of the waiter's own client get `patience` before they must make room.
    async fn wait_for(
        self: &Arc<Self>,
        bytes: usize,
        patience: Duration,
    ) -> Result<Reservation, Rejected> {
        let take = async |limit: &Limit, units| match units {
            0 => Ok(None),
            units => limit.take(units).await.map(Some),
        };
        let units = self.units_for(bytes);
        let reserve = async {
            let large = take(&self.large, large_units(units)).await?;
            let all = take(&self.all, units).await?;
            self.record_peak();
            Ok(Reservation { budget: self.clone(), all, large })
        };
        tokio::select! {
            biased;
            result = reserve => result,
            never = self.evict_slow_holders(Instant::now() + patience) => never,
        }
    }

    /// Every waiter runs this, but only one of them acts in each period.
    async fn evict_slow_holders(&self, spares_own_until: Instant) -> ! {
        loop {
            sleep(PATIENCE).await;
            let spares_own = Instant::now() < spares_own_until;
            let evicted_at = &mut lock(&self.evicted_at)[usize::from(spares_own)];
            if evicted_at.is_none_or(|at| at.elapsed() >= PATIENCE) {
                *evicted_at = Some(Instant::now());
                let why = "it transfers large messages slowly, and others wait for their memory";
                [&self.large, &self.all].iter().for_each(|limit| {
                    limit.evict_slow_holders(&self.clients, UNIT_BYTES, spares_own, why)
                });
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
    pub fn refund(&self, bytes: usize) {
        self.charged_bytes.fetch_sub(bytes, Relaxed);
    }

    /// Counts a request that is rejected because this budget is used up.
    pub fn reject(&self) -> Refusal {
        self.queue.reject()
    }

    pub fn describe(&self) -> Value {
        json!({
            "limitBytes": self.limit_bytes(),
            "usedBytes": self.used_bytes(),
            "peakBytes": self.peak_bytes.load(Relaxed),
            "waiting": self.queue.waiting(),
            "rejected": self.queue.rejected(),
        })
    }

    /// Anything larger counts as three quarters of the budget. So even a response that exceeds
    /// the budget is served, one at a time, and leaves room for others.
    fn units_for(&self, bytes: usize) -> usize {
        bytes.div_ceil(UNIT_BYTES).min(self.units / 4 * 3)
    }

    fn record_peak(&self) {
        self.peak_bytes.fetch_max(self.used_bytes(), Relaxed);
    }
}

/// Part of a budget, until it is dropped.
pub struct Reservation {
    budget: Arc<Budget>,
    all: Option<Grant>,
    /// As many units again, if it is large.
    large: Option<Grant>,
}

fn large_units(units: usize) -> usize {
    if units > LARGE_UNITS { units } else { 0 }
}

fn try_grow(grant: &mut Option<Grant>, limit: &Limit, units: usize) -> bool {
    units == 0 || grant.get_or_insert_with(|| limit.nothing()).try_grow_to(units)
}

/// An empty grant is dropped, because its connection may have another user next time.
fn shrink(grant: &mut Option<Grant>, units: usize) {
    grant.take_if(|_| units == 0);
    grant.iter_mut().for_each(|grant| grant.shrink_to(units));
}

impl Reservation {
    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// Changes its size without waiting. Shrinking always succeeds; a failure changes nothing.
    #[must_use]
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let budget = &self.budget;
        let held = self.all.as_ref().map_or(0, Grant::amount);
        let units = budget.units_for(bytes);
        if units <= held {
            self.shrink_to(bytes);
            return true;
        }
        let has_grown = try_grow(&mut self.large, &budget.large, large_units(units))
            && try_grow(&mut self.all, &budget.all, units);
        match has_grown {
            true => budget.record_peak(),
            false => shrink(&mut self.large, large_units(held)),
        }
        has_grown
    }

    /// The same, but a client that holds little may also use the room for small messages.
    #[must_use]
    pub fn try_resize_or_borrow(&mut self, bytes: usize) -> bool {
        if self.try_resize(bytes) {
            return true;
        }
        let budget = &self.budget;
        let units = budget.units_for(bytes);
        let grant = self.all.get_or_insert_with(|| budget.all.nothing());
        let has_grown = units <= LARGE_UNITS && grant.try_borrow_to(units, budget.kept_units);
        budget.record_peak();
        has_grown
    }

    /// Frees what it holds beyond `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        let units = self.budget.units_for(bytes);
        shrink(&mut self.all, units);
        shrink(&mut self.large, large_units(units));
    }

    /// The same reservation, as `gryadka::rpc::Held`. That public type is a semaphore's
    /// permit, so a task keeps the reservation until the permit of a spare semaphore returns.
    pub fn into_permit(mut self) -> Option<SemaphorePermit<'static>> {
        static SPARE: Mutex<Vec<&Semaphore>> = Mutex::new(Vec::new());
        self.all.as_ref()?;
        self.large = None;
        let semaphore = lock(&SPARE).pop().unwrap_or_else(|| Box::leak(Semaphore::new(1).into()));
        let permit = semaphore.try_acquire().ok();
        tokio::spawn(async move {
            drop((semaphore.acquire().await, self));
            lock(&SPARE).push(semaphore);
        });
        permit
    }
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
        let expected = json!({
            "limitBytes": 100 * KIB, "usedBytes": KIB, "peakBytes": 100 * KIB,
            "waiting": 0, "rejected": 0,
        });
        assert_eq!(budget.describe(), expected);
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
        assert_eq!(budget.reserve(KIB, deadline).await.err(), Some(Refusal::Overloaded));
        assert!(Instant::now() < deadline);
        assert_eq!(waiters.pop().unwrap().await.err(), Some(Refusal::Overloaded));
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

    #[test]
    fn one_oversized_reservation_fits_and_leaves_room_on_any_thread() {
        let budget = budget(100 * KIB);
        let shared = budget.clone();
        let oversized = std::thread::spawn(move || shared.try_reserve(usize::MAX)).join().unwrap();
        assert!(oversized.is_some() && budget.try_reserve(usize::MAX).is_none());
        assert!(budget.try_reserve(25 * KIB).is_some());
    }
}
