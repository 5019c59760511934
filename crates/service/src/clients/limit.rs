//! A limit that all clients share fairly, on any thread: a semaphore that serves the waiting client
//! which holds the least. It limits requests in flight, memory and watchers, for example.
//!
//! `Scheduler` makes the decisions, and this file adds the lock and the waiting. A `Holder` is the
//! client and connection to which an amount is charged.

use std::sync::{Arc, Mutex};

use os::lock;
use tokio::sync::oneshot;

use super::current::{holder, note_rejection};
use super::registry::Registry;
use super::scheduler::{Claim, Holder, Scheduler, Ticket};

type Waiter = oneshot::Sender<Grant>;

/// A limited amount of a resource. Each grant is charged to the client of the current request.
/// Clones share the limit.
#[derive(Clone)]
pub struct Limit(Arc<Mutex<Scheduler<Waiter>>>);

/// An amount taken from a [`Limit`]. Dropping the grant releases it.
pub struct Grant {
    limit: Limit,
    holder: Holder,
    amount: usize,
    /// The part of `amount` that comes from `try_borrow_to`. It is released first.
    borrowed: usize,
}

/// The error when too many requests wait, and this request's client has the most of them.
#[derive(Debug, PartialEq, Eq)]
pub struct Rejected;

impl Limit {
    /// The default queue length. It exceeds one gRPC connection's calls, so that a burst fits.
    pub(crate) const MAX_WAITING: usize = 16_384;

    pub fn new(capacity: usize) -> Limit {
        Limit::with_queue(capacity, Limit::MAX_WAITING)
    }

    pub(crate) fn with_queue(capacity: usize, max_waiting: usize) -> Limit {
        Limit(Arc::new(Mutex::new(Scheduler::new(capacity, max_waiting))))
    }

    /// Creates a limit that never rejects a waiting request. The caller must bound their number.
    pub(crate) fn with_unbounded_queue(capacity: usize) -> Limit {
        Limit::with_queue(capacity, usize::MAX)
    }

    pub(crate) fn used(&self) -> usize {
        lock(&self.0).used()
    }

    /// Makes requests wait while more than `threshold` is in use, not counting borrowed amounts.
    pub(crate) fn throttle(&self, threshold: usize) {
        self.change(|scheduler| scheduler.throttle(threshold));
    }

    /// Changes the total amount. Existing grants stay valid.
    pub(crate) fn set_capacity(&self, capacity: usize) {
        self.change(|scheduler| scheduler.set_capacity(capacity));
    }

    /// Changes the capacity and the most that a waiting request is granted. They change together,
    /// because waiting requests are served after each change.
    pub(crate) fn resize(&self, capacity: usize, largest: usize) {
        self.change(|scheduler| {
            scheduler.set_capacity(capacity);
            scheduler.set_largest(largest);
        });
    }

    /// Grants nothing while `ceiling` or more is in use, and caps a bounded queue at that length.
    pub(crate) fn narrow(&self, ceiling: usize) {
        self.change(|scheduler| scheduler.narrow(ceiling));
    }

    /// The amount in use, plus one for each waiting request.
    pub(crate) fn demand(&self) -> usize {
        lock(&self.0).demand()
    }

    pub(crate) fn held_by(&self, client: u64) -> usize {
        lock(&self.0).held_by(client)
    }

    pub(crate) fn held_on(&self, holder: Holder) -> usize {
        lock(&self.0).held_on(holder)
    }

    /// An empty grant, which can grow.
    pub fn nothing(&self) -> Grant {
        self.nothing_for(holder())
    }

    pub(crate) fn nothing_for(&self, holder: Holder) -> Grant {
        Grant { limit: self.clone(), holder, amount: 0, borrowed: 0 }
    }

    /// Takes an amount if that needs no waiting.
    pub fn try_take(&self, amount: usize) -> Option<Grant> {
        let mut grant = self.nothing();
        grant.try_grow_to(amount).then_some(grant)
    }

    /// Waits for an amount. Dropping the future gives up its place.
    pub async fn take(&self, amount: usize) -> Result<Grant, Rejected> {
        self.take_for(holder(), amount).await
    }

    /// Like `take`, but charges the amount to `holder` instead of the current request's client.
    pub async fn take_for(&self, holder: Holder, amount: usize) -> Result<Grant, Rejected> {
        let (waiter, granted) = oneshot::channel();
        // If the queue overflows, dropping the returned waiter fails its request with `Rejected`.
        let (ticket, _) = self.change(|scheduler| scheduler.enqueue(holder, amount, waiter));
        let _place = QueueEntry(self, ticket);
        granted.await.map_err(|_| Rejected)
    }

    /// Closes the connections whose slow transfers keep the first queued request waiting. With
    /// `spares_own`, the connections of that request's own client stay open. `unit_bytes` is the
    /// size of one unit of this limit, and `why` is for the log.
    pub(crate) fn evict_slow_holders(
        &self,
        clients: &Registry,
        unit_bytes: usize,
        spares_own: bool,
        why: &str,
    ) {
        let scheduler = lock(&self.0);
        let session = |holder: Holder| clients.session(holder.connection);
        let held_bytes = |holder| scheduler.held_on(holder) * unit_bytes;
        let obstacles = scheduler.obstacles(
            |holder| session(holder).is_some_and(|it| it.is_slow(held_bytes(holder))),
            spares_own,
            |holder| session(holder).is_none_or(|it| !it.follows_eviction()),
        );
        drop(scheduler);
        obstacles.into_iter().for_each(|holder| clients.end_connection(holder.connection, why));
    }

    /// Changes the scheduler, and serves the requests for which that has made room.
    fn change<T>(&self, change: impl FnOnce(&mut Scheduler<Waiter>) -> T) -> T {
        let mut scheduler = lock(&self.0);
        let (result, mut served) = (change(&mut scheduler), Vec::new());
        served.extend(std::iter::from_fn(|| scheduler.serve_next()));
        // Unlocks first: a grant whose request is gone is dropped below, which takes the lock.
        drop(scheduler);
        for (holder, amount, waiter) in served {
            let _ = waiter.send(Grant { limit: self.clone(), holder, amount, borrowed: 0 });
        }
        result
    }
}

/// Removes a request from the queue when its future is dropped.
struct QueueEntry<'a>(&'a Limit, Ticket);

impl Drop for QueueEntry<'_> {
    fn drop(&mut self) {
        self.0.change(|scheduler| scheduler.cancel(self.1));
    }
}

impl Grant {
    pub(crate) fn amount(&self) -> usize {
        self.amount
    }

    /// Tries to grow to at least `amount` without waiting. A failure changes nothing.
    #[must_use]
    pub(crate) fn try_grow_to(&mut self, amount: usize) -> bool {
        let more = amount.saturating_sub(self.amount);
        let has_grown = more == 0 || lock(&self.limit.0).try_take(self.holder, more);
        self.amount += if has_grown { more } else { 0 };
        has_grown
    }

    /// Like `try_grow_to`, but may use a reserve beyond the limit: see [`Scheduler::try_borrow`].
    #[must_use]
    pub(crate) fn try_borrow_to(&mut self, amount: usize, reserve: usize) -> bool {
        let more = amount.saturating_sub(self.amount);
        let has_grown = lock(&self.limit.0).try_borrow(self.holder, more, reserve);
        if has_grown {
            self.amount += more;
            self.borrowed += more;
        }
        has_grown
    }

    /// Releases the part of the grant that exceeds `amount`.
    pub fn shrink_to(&mut self, amount: usize) {
        let excess = self.amount.saturating_sub(amount);
        if excess > 0 {
            let repaid = excess.min(self.borrowed);
            (self.amount, self.borrowed) = (amount, self.borrowed - repaid);
            self.limit.change(|scheduler| {
                scheduler.repay(repaid);
                scheduler.release(self.holder, excess);
            });
        }
    }

    /// Adds one unit of a long-held resource, such as a watcher, or returns false. This may close
    /// the connection that holds the most: see `Scheduler::claim`. `resource` is for the log.
    #[must_use]
    pub fn claim(&mut self, clients: &Registry, resource: &str) -> bool {
        let claim = lock(&self.limit.0).claim(self.holder);
        match claim {
            Claim::Granted => {}
            Claim::Displaces(other) => {
                clients.end_connection(other.connection, &format!("it has the most {resource}"));
            }
            Claim::Rejected => note_rejection(resource),
        }
        self.amount += usize::from(claim != Claim::Rejected);
        claim != Claim::Rejected
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[test]
    fn grants_beyond_a_lowered_capacity_do_not_use_up_the_reserve() {
        let limit = Limit::new(1000);
        let grant = |connection| limit.nothing_for(Holder { client: 1, connection });
        let borrow_all = || {
            let borrow = |mut it: Grant| it.try_borrow_to(10, 200).then_some(it);
            Vec::from_iter((1..100).map(grant).map_while(borrow))
        };
        let mut upload = grant(0);
        assert!(upload.try_grow_to(1000));
        assert_eq!(borrow_all().len(), 8);
        limit.set_capacity(600);
        let mut borrowed = borrow_all();
        assert_eq!(borrowed.len(), 8);
        upload.shrink_to(700);
        assert!(borrow_all().is_empty(), "only borrowers give the reserve back");
        borrowed.iter_mut().for_each(|it| it.shrink_to(5));
        // 40 are still borrowed, and each of these connections holds 5 of them.
        assert_eq!(borrow_all().len(), 3);
        drop(borrowed);
        assert!(upload.try_borrow_to(750, 4000));
        upload.shrink_to(700);
        assert_eq!(borrow_all().len(), 8, "a grant releases its borrowed part first");
        limit.throttle(500);
        assert_eq!(borrow_all().len(), 8, "a throttle leaves the reserve as it is");
    }

    #[tokio::test]
    async fn a_full_queue_rejects_its_heaviest_client_and_the_newcomer_is_served_next() {
        let [greedy, modest] = [1, 2].map(|client| Holder { client, connection: client });
        let limit = Limit::with_queue(2, 2);
        let _kept = limit.take_for(greedy, 1).await;
        let held = limit.take_for(greedy, 1).await;
        let mut waiting = [greedy, greedy, modest].map(|it| Box::pin(limit.take_for(it, 1)));
        for request in &mut waiting {
            assert!(poll!(request).is_pending());
        }
        let [mut first, second, newcomer] = waiting;
        assert_eq!(second.await.err(), Some(Rejected));
        drop(held);
        let granted = newcomer.await;
        assert!(granted.is_ok() && poll!(&mut first).is_pending());
        drop((granted, first));
        assert_eq!(limit.used(), 1, "a grant that nobody has taken returns");
    }
}
