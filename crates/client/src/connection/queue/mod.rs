//! The queue in which the contenders for a lock wait for their turn.
//!
//! It is only advice: exclusion rests on the lock's key alone, so a client that ignores the queue
//! gets ahead, but never shares the lock. The queue is a list in a hidden key beside the lock's
//! (`list.rs`), which exists only while somebody waits. Each waiter has a task that keeps it in the
//! list (`place.rs`).
//!
//! The first waiter takes the lock as soon as it is free. If it stays free, that waiter is taken for
//! dead: the next one takes the lock, and removes those that were ahead. A waiter that was only slow
//! joins again at the end.

mod list;
mod place;

use std::cell::RefCell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use self::place::{Ahead, Departure, GRACE, Place, patience};
use super::{Connection, Watcher};
use crate::ClientError;

/// How long a new holder stays first in the list. The previous holder often joins again just then,
/// and if it is distant, a competing write would cost it several round trips and its next turn.
const STAY: Duration = Duration::from_secs(1);

/// One contender's view of a lock's queue. Dropping it leaves the queue in the background.
#[derive(Debug)]
pub(super) struct Queue {
    key: String,
    /// The list as this contender found it on arrival, until it joins or leaves.
    seen: Option<String>,
    /// It is set while this contender is in the queue, or joining it.
    ahead: Option<watch::Receiver<Ahead>>,
    departure: Rc<RefCell<Departure>>,
    task: Option<JoinHandle<()>>,
    /// The task that keeps a new holder in the queue.
    stay: Option<JoinHandle<()>>,
}

impl Queue {
    /// The queue of the lock at this normalized key.
    pub fn of(lock: &str) -> Queue {
        let (directory, name) = lock.split_at(lock.rfind('/').map_or(0, |slash| slash + 1));
        let key = format!("{directory}_lock-queue.{name}");
        Queue { key, seen: None, ahead: None, departure: Rc::default(), task: None, stay: None }
    }

    /// Whether nobody is ahead of this contender. That is also true if it may not use the queue.
    pub async fn is_clear(&mut self, connection: &mut Connection) -> Result<bool, ClientError> {
        if let Some(ahead) = &self.ahead {
            return Ok(ahead.borrow().as_ref().is_some_and(Vec::is_empty));
        }
        if self.seen.is_none() {
            self.seen = match connection.entry(&self.key).await {
                Err(error) if error.may_pass() => return Err(error),
                read => Some(read.ok().flatten().map_or_default(|entry| entry.value)),
            };
        }
        Ok(self.seen.as_deref() == Some(""))
    }

    /// Starts to join the queue, unless this contender is in it.
    pub fn join(&mut self, connection: &Connection) {
        if self.ahead.is_none() {
            let (sender, receiver) = watch::channel(None);
            let mut forked = connection.fork();
            forked.follow(connection);
            self.departure = Rc::default();
            let place = Place::new(
                forked,
                self.key.clone(),
                self.seen.take(),
                sender,
                self.departure.clone(),
            );
            (self.ahead, self.task) = (Some(receiver), Some(spawn_local(place.keep())));
        }
    }

    /// After `join`, waits until this contender should try the lock that `lock` watches. `claim` is
    /// its own value of the lock's key.
    pub async fn await_turn(&mut self, lock: &mut Watcher, claim: &str) -> Result<(), ClientError> {
        let receiver = self.ahead.as_mut().expect("the contender has joined");
        let mut quiet_since = Instant::now();
        loop {
            let ahead = receiver.borrow_and_update().clone();
            let holder = lock.entries().next().map(|entry| entry.value.clone());
            let is_free = holder.is_none();
            // A contender that gives up beside a free lock removes the first waiter. Otherwise a dead
            // one would block for ever all clients that wait for less than `GRACE` at a time.
            let first = ahead.iter().flatten().next().filter(|_| is_free);
            self.departure.borrow_mut().dead = first.cloned().into_iter().collect();
            if holder.as_deref() == Some(claim) || is_free && ahead == Some(Vec::new()) {
                return Ok(());
            }
            let moved = async {
                if receiver.changed().await.is_err() {
                    pending().await
                }
            };
            tokio::select! {
                change = lock.next() => quiet_since = change.map(|_| Instant::now())?,
                // This contender's own arrival says nothing about those ahead of it.
                () = moved => quiet_since = ahead.map_or(quiet_since, |_| Instant::now()),
                () = sleep_until(quiet_since + patience(&ahead)), if is_free => {
                    self.departure.borrow_mut().dead = ahead.unwrap_or_default();
                    return Ok(());
                }
            }
        }
    }

    /// Leaves the queue after `STAY`, or at `leave`. The contender has got the lock through
    /// `connection`.
    pub fn leave_soon(&mut self, connection: &Connection) {
        let ahead = self.ahead.clone();
        self.leave();
        self.departure.borrow_mut().node = Some(connection.current);
        self.stay = ahead.map(|ahead| spawn_local(sleep(STAY).map(|()| drop(ahead))));
    }

    /// Starts to leave the queue, if this contender is in it.
    pub fn leave(&mut self) {
        (self.ahead, self.seen) = (None, None);
        if let Some(stay) = self.stay.take() {
            stay.abort();
        }
    }

    /// Waits for `leave` to finish, so that the process can exit without delaying others.
    pub async fn close(self) {
        if let Some(task) = self.task {
            // An entry that stays behind only counts as a dead waiter.
            let _ = timeout(GRACE, task).await;
        }
    }
}
