//! A watch channel that wakes its waiters in the order of their arrival.
//!
//! tokio's channel wakes them in a random order, which a simulation cannot repeat. It also spreads
//! them over eight lists, and openraft changes a dozen values for each entry.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::task::{Context, Poll, Waker};

use futures::FutureExt;
use openraft::{OptionalSend, OptionalSync};
use openraft_rt::watch::{self, RecvError, SendError};
use util::lock;

/// The kind of channel, for openraft.
pub struct Watch;

struct Shared<T> {
    value: RwLock<T>,
    changes: Changes,
}

impl<T> Shared<T> {
    fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The part of the channel that does not depend on the type of the value.
struct Changes {
    /// Rises only while the value is locked for writing.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    waiters: Mutex<Waiters>,
}

#[derive(Default)]
struct Waiters {
    next_ticket: u64,
    /// In the order of their tickets.
    wakers: VecDeque<(u64, Waker)>,
}

impl Waiters {
    /// The position of a ticket's waker, unless it has been woken.
    fn position(&self, ticket: u64) -> Option<usize> {
        self.wakers.binary_search_by_key(&ticket, |(ticket, _)| *ticket).ok()
    }
}

impl Changes {
    fn wake_all(&self) {
        let mut waiters = lock(&self.waiters);
        if waiters.wakers.is_empty() {
            return;
        }
        let wakers = std::mem::take(&mut waiters.wakers);
        drop(waiters);
        wakers.into_iter().for_each(|(_, waker)| waker.wake());
    }
}

/// The sending half of the channel.
pub struct Sender<T>(Arc<Shared<T>>);

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.changes.senders.fetch_add(1, SeqCst);
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.changes.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.changes.wake_all();
        }
    }
}

impl<T> Sender<T> {
    /// Creates a channel with an initial value.
    pub fn new(value: T) -> Self {
        let (version, receivers, waiters) = Default::default();
        let changes = Changes { version, senders: 1.into(), receivers, waiters };
        Sender(Arc::new(Shared { value: RwLock::new(value), changes }))
    }

    /// The current value.
    pub fn get(&self) -> T
    where
        T: Copy,
    {
        *self.0.read()
    }

    /// Replaces the value, and wakes the waiters if it differs.
    pub fn send_if_different(&self, value: T)
    where
        T: PartialEq,
    {
        self.modify(|current| {
            let is_different = *current != value;
            *current = value;
            is_different
        });
    }

    /// Wakes the waiters although the value is the same.
    pub fn notify(&self) {
        self.modify(|_| true);
    }

    /// A receiver that has seen the current value.
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver::new(&self.0, self.0.changes.version.load(SeqCst))
    }

    fn modify(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let mut value = self.0.value.write().unwrap_or_else(PoisonError::into_inner);
        if !modify(&mut value) {
            return false;
        }
        self.0.changes.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.changes.wake_all();
        true
    }
}

/// The receiving half of the channel.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// The version that it has seen last.
    seen: u64,
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver::new(&self.shared, self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.changes.receivers.fetch_sub(1, SeqCst);
    }
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<Shared<T>>, seen: u64) -> Self {
        shared.changes.receivers.fetch_add(1, SeqCst);
        Receiver { shared: shared.clone(), seen }
    }

    /// Waits for a value that it has not seen. Returns false if all senders are gone instead.
    pub fn changed(&mut self) -> Changed<'_> {
        Changed { changes: &self.shared.changes, seen: &mut self.seen, ticket: None }
    }

    /// Waits for a value that `fits`. Returns false if all senders are gone instead.
    pub async fn wait_until(&mut self, fits: impl Fn(&T) -> bool) -> bool {
        while !fits(&self.read_and_mark_seen()) {
            if !self.changed().await {
                return false;
            }
        }
        true
    }

    fn read_and_mark_seen(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.read();
        self.seen = self.shared.changes.version.load(SeqCst);
        value
    }
}

/// The future of [`Receiver::changed`].
pub struct Changed<'a> {
    changes: &'a Changes,
    seen: &'a mut u64,
    /// Its place among the waiters, once it has had to wait.
    ticket: Option<u64>,
}

impl Future for Changed<'_> {
    type Output = bool;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<bool> {
        let Changed { changes, seen, ticket } = &mut *self;
        // A sender takes this lock after its change, so it finds the waker unless the change is seen.
        let mut waiters = lock(&changes.waiters);
        // The senders are counted first, so that the last value is not missed.
        let is_closed = changes.senders.load(SeqCst) == 0;
        let version = changes.version.load(SeqCst);
        let is_changed = std::mem::replace(*seen, version) != version;
        if is_changed || is_closed {
            // The sender has taken the waker, or is about to.
            *ticket = None;
            return Poll::Ready(is_changed);
        }
        if let Some(position) = ticket.and_then(|ticket| waiters.position(ticket)) {
            waiters.wakers[position].1.clone_from(context.waker());
        } else {
            let next = waiters.next_ticket;
            waiters.next_ticket += 1;
            waiters.wakers.push_back((next, context.waker().clone()));
            *ticket = Some(next);
        }
        Poll::Pending
    }
}

impl Drop for Changed<'_> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut waiters = lock(&self.changes.waiters);
        if let Some(position) = waiters.position(ticket) {
            waiters.wakers.remove(position);
        }
    }
}

impl watch::Watch for Watch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender::new(init);
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> watch::WatchSender<Watch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.0.changes.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        self.modify(|current| {
            *current = value;
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.modify(modify)
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        Sender::subscribe(self)
    }
}

impl<T: OptionalSend + OptionalSync> watch::WatchReceiver<Watch, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        Receiver::changed(self).map(|is_changed| is_changed.then_some(()).ok_or(RecvError(())))
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        self.read_and_mark_seen()
    }
}

/// openraft's own suite runs in `runtime.rs`.
#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use futures::stream::{FuturesUnordered, StreamExt};

    use super::*;

    #[test]
    fn waiters_are_woken_in_order_and_those_that_leave_are_forgotten() {
        let sender = Sender::new(0);
        let wait = async |(number, mut receiver): (u32, Receiver<u32>)| {
            receiver.changed().await;
            number
        };
        let mut waiting =
            FuturesUnordered::from_iter((0..50).map(|it| wait((it, sender.subscribe()))));
        for _ in 0..100 {
            assert_eq!(waiting.next().now_or_never(), None);
            assert_eq!(sender.subscribe().changed().now_or_never(), None);
        }
        assert_eq!(lock(&sender.0.changes.waiters).wakers.len(), 50);
        sender.notify();
        assert_eq!(block_on(waiting.collect::<Vec<_>>()), Vec::from_iter(0..50));
    }

    #[test]
    fn no_change_of_another_thread_is_missed() {
        const ROUNDS: u32 = 20_000;
        let (ping, pong) = (Sender::new(0), Sender::new(0));
        let (mut pings, mut pongs) = (ping.subscribe(), pong.subscribe());
        let other = std::thread::spawn(move || {
            for round in 1..=ROUNDS {
                assert!(block_on(pings.wait_until(|it| *it == round)));
                pong.send_if_different(round);
            }
        });
        for round in 1..=ROUNDS {
            ping.send_if_different(round);
            assert!(block_on(pongs.wait_until(|it| *it == round)));
        }
        assert!(!block_on(pongs.wait_until(|_| false)), "the sender is gone");
        other.join().unwrap();
    }
}
