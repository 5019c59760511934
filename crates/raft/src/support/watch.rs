//! tokio's watched value, with waiters that are woken in the order in which they came.
//!
//! tokio itself wakes them in an order that is drawn anew in each run, which a
//! simulation cannot repeat.

use std::sync::Arc;

use openraft::{OptionalSend, OptionalSync};
use openraft_rt::watch::{self, RecvError, SendError};
use tokio::sync::Notify;
use tokio::sync::watch as tokio_watch;

/// The kind of channel, for openraft.
pub struct Watch;

/// Changes the value.
pub struct Sender<T> {
    value: tokio_watch::Sender<T>,
    /// Dropped after the value, so that waiters find that the last sender is gone.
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
    /// A value to watch.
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

/// Waits for changes.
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
    pub async fn changed(&mut self) -> bool {
        loop {
            // Made before the value is looked at, so that no change is missed.
            let changed = self.changed.notified();
            if self.value.borrow_and_update().has_changed() {
                return true;
            }
            if self.value.has_changed().is_err() {
                return false;
            }
            changed.await;
        }
    }

    /// Waits for a value that `fits`. Returns false if all senders are gone instead.
    pub async fn wait_until(&mut self, fits: impl Fn(&T) -> bool) -> bool {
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
