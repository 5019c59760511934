//! A share of the memory total, and reservations of it.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::queue::Queue;
use crate::kv::Refusal;

/// The bytes per permit. A semaphore grants at most `u32::MAX` permits in one step.
const UNIT_BYTES: usize = 1 << 10;
/// A reservation above 2 MiB is large.
const LARGE_UNITS: usize = (2 << 20) / UNIT_BYTES;

/// An amount of memory that any thread may reserve parts of, first come first served.
///
/// Large reservations first wait for one another, and together take at most three quarters.
/// Otherwise one that waits for a slow client's response would hold up all smaller ones.
pub struct Budget {
    name: &'static str,
    units: usize,
    free: Semaphore,
    free_for_large: Semaphore,
    queue: Queue,
    charged_bytes: AtomicUsize,
    peak_bytes: AtomicUsize,
}

impl Budget {
    pub fn new(name: &'static str, limit_bytes: usize) -> Budget {
        let units = (limit_bytes / UNIT_BYTES).min(u32::MAX as usize);
        let (queue, charged_bytes, peak_bytes) = Default::default();
        let (free, free_for_large) = (Semaphore::new(units), Semaphore::new(units / 4 * 3));
        Budget { name, units, free, free_for_large, queue, charged_bytes, peak_bytes }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn limit_bytes(&self) -> usize {
        self.units * UNIT_BYTES
    }

    /// Includes what has been set aside for the first waiter.
    pub fn used_bytes(&self) -> usize {
        (self.units - self.free.available_permits()) * UNIT_BYTES + self.charged_bytes.load(Relaxed)
    }

    /// An empty reservation, which can grow.
    pub fn nothing(&'static self) -> Reservation {
        Reservation { budget: self, permit: None, large: None }
    }

    /// Reserves bytes if they are free and nobody waits.
    pub fn try_reserve(&'static self, bytes: usize) -> Option<Reservation> {
        let mut reservation = self.nothing();
        reservation.try_resize(bytes).then_some(reservation)
    }

    /// Reserves bytes, waiting until the deadline at most. The caller must hold no other
    /// reservation of this budget.
    pub async fn reserve(
        &'static self,
        bytes: usize,
        deadline: Instant,
    ) -> Result<Reservation, Refusal> {
        if let Some(reservation) = self.try_reserve(bytes) {
            return Ok(reservation);
        }
        // Boxed to keep the futures of ordinary requests small.
        Box::pin(self.queue.wait(deadline, self.reserve_eventually(bytes))).await
    }

    /// Like [`Budget::reserve`], for work that has no deadline and bounds its own waiters.
    pub async fn reserve_eventually(&'static self, bytes: usize) -> Reservation {
        let acquire = async |semaphore: &'static Semaphore, units| match units {
            0 => None,
            units => Some(semaphore.acquire_many(units as u32).await.expect("it is never closed")),
        };
        let units = self.units_for(bytes);
        let large = acquire(&self.free_for_large, large_units(units)).await;
        let permit = acquire(&self.free, units).await;
        self.record_peak();
        Reservation { budget: self, permit, large }
    }

    /// The rising amounts to reserve for a read of unknown size. The last one has no limit.
    pub fn steps_from(&self, first_bytes: usize) -> impl Iterator<Item = usize> + use<> {
        let middle = Some(self.limit_bytes() / 8).filter(|bytes| *bytes > first_bytes);
        [first_bytes].into_iter().chain(middle).chain([usize::MAX])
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
    budget: &'static Budget,
    permit: Permit,
    /// As many units again, if it is large.
    large: Permit,
}

type Permit = Option<SemaphorePermit<'static>>;

fn large_units(units: usize) -> usize {
    if units > LARGE_UNITS { units } else { 0 }
}

fn units_of(permit: &Permit) -> usize {
    permit.as_ref().map_or(0, SemaphorePermit::num_permits)
}

fn try_grow(permit: &mut Permit, semaphore: &'static Semaphore, units: usize) -> bool {
    let more @ 1.. = units.saturating_sub(units_of(permit)) else { return true };
    let Ok(more) = semaphore.try_acquire_many(more as u32) else { return false };
    match permit {
        Some(permit) => permit.merge(more),
        None => *permit = Some(more),
    }
    true
}

fn shrink(permit: &mut Permit, units: usize) {
    let excess = units_of(permit).saturating_sub(units);
    if let Some(permit) = permit.as_mut().filter(|_| excess > 0) {
        drop(permit.split(excess));
    }
}

impl Reservation {
    pub fn budget(&self) -> &'static Budget {
        self.budget
    }

    /// Changes its size without waiting. Shrinking always succeeds; a failure changes nothing.
    #[must_use]
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let (budget, held) = (self.budget, units_of(&self.permit));
        let units = budget.units_for(bytes);
        if units <= held {
            self.shrink_to(bytes);
            return true;
        }
        let has_grown = try_grow(&mut self.large, &budget.free_for_large, large_units(units))
            && try_grow(&mut self.permit, &budget.free, units);
        match has_grown {
            true => budget.record_peak(),
            false => shrink(&mut self.large, large_units(held)),
        }
        has_grown
    }

    /// Frees what it holds beyond `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        let units = self.budget.units_for(bytes);
        shrink(&mut self.permit, units);
        shrink(&mut self.large, large_units(units));
    }

    /// The same reservation, as [`rpc::Held`](crate::rpc::Held).
    pub fn into_permit(self) -> Option<SemaphorePermit<'static>> {
        self.permit
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::poll;

    use super::*;

    const KIB: usize = 1 << 10;

    fn budget(limit_bytes: usize) -> &'static Budget {
        Box::leak(Box::new(Budget::new("test", limit_bytes)))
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
        for _ in 0..Queue::MAX_WAITING {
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
        let oversized = std::thread::spawn(|| budget.try_reserve(usize::MAX)).join().unwrap();
        assert!(oversized.is_some() && budget.try_reserve(usize::MAX).is_none());
        assert!(budget.try_reserve(25 * KIB).is_some());
    }
}
