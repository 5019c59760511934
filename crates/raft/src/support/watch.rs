//! tokio's watch channel, changed so that it wakes its waiters in the order of their arrival.
//!
//! tokio itself wakes them in a random order, which a simulation cannot repeat.

use std::sync::Arc;

use openraft::{OptionalSend, OptionalSync};
use openraft_rt::watch::{self, RecvError, SendError};
use tokio::sync::{Notify, watch as tokio_watch};

/// Makes openraft use this module's channel, by implementing its `Watch` trait.
pub struct Watch;

/// The sending half of the channel.
pub struct Sender<T> {
    value: tokio_watch::Sender<T>,
    /// Dropped after `value`, so that the waiters which it wakes see that the last sender is gone.
    waiters: Waiters,
}

#[derive(Clone, Default)]
struct Waiters(Arc<Notify>);

impl Drop for Waiters {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender { value: self.value.clone(), waiters: self.waiters.clone() }
    }
}

impl<T> Sender<T> {
    /// Creates a channel with an initial value.
    pub fn new(value: T) -> Self {
        Sender { value: tokio_watch::Sender::new(value), waiters: Waiters::default() }
    }

    /// The current value.
    pub fn get(&self) -> T
    where
        T: Copy,
    {
        *self.value.borrow()
    }

    /// Replaces the value, and wakes the waiters if it differs.
    pub(crate) fn send_if_different(&self, value: T)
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
    pub(crate) fn notify(&self) {
        self.modify(|_| true);
    }

    /// A receiver that has seen the current value.
    pub(crate) fn subscribe(&self) -> Receiver<T> {
        Receiver { value: self.value.subscribe(), changed: self.waiters.0.clone() }
    }

    fn modify(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        let is_modified = self.value.send_if_modified(modify);
        if is_modified {
            self.waiters.0.notify_waiters();
        }
        is_modified
    }
}

/// The receiving half of the channel.
pub struct Receiver<T> {
    value: tokio_watch::Receiver<T>,
    changed: Arc<Notify>,
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver { value: self.value.clone(), changed: self.changed.clone() }
    }
}

impl<T> Receiver<T> {
    /// Waits for a value that it has not seen. Returns false if all senders are gone instead.
    pub(crate) async fn changed(&mut self) -> bool {
        loop {
            // Register for the notification before reading the value, so that no change is missed.
            let changed = self.changed.notified();
            // Check for closure before reading too, or a last value sent in between is missed.
            let is_closed = self.value.has_changed().is_err();
            if self.value.borrow_and_update().has_changed() {
                return true;
            }
            if is_closed {
                return false;
            }
            changed.await;
        }
    }

    /// Waits until `fits` returns true for the value. Returns false if all senders are gone first.
    pub(crate) async fn wait_until(&mut self, fits: impl Fn(&T) -> bool) -> bool {
        while !fits(&self.value.borrow_and_update()) {
            if !self.changed().await {
                return false;
            }
        }
        true
    }
}

impl watch::Watch for Watch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = tokio_watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender::new(init);
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> watch::WatchSender<Watch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.value.send(value).map_err(|error| SendError(error.0))?;
        self.waiters.0.notify_waiters();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.modify(modify)
    }

    fn borrow_watched(&self) -> tokio_watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Sender::subscribe(self)
    }
}

impl<T: OptionalSend + OptionalSync> watch::WatchReceiver<Watch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        Receiver::changed(self).await.then_some(()).ok_or(RecvError(()))
    }

    fn borrow_watched(&self) -> tokio_watch::Ref<'_, T> {
        self.value.borrow()
    }

    fn borrow_and_update(&mut self) -> tokio_watch::Ref<'_, T> {
        self.value.borrow_and_update()
    }
}

/// openraft's own suite runs in `runtime.rs`.
#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::executor::block_on;
    use futures::stream::{FuturesUnordered, StreamExt};

    use super::*;

    #[test]
    fn waiters_are_woken_in_order_while_others_come_and_go() {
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
