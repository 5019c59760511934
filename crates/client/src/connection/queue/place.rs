//! The task that keeps one waiter in a queue, and finally removes it.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::list::{self, Position};
use crate::connection::backoff::Outage;
use crate::{ClientError, Connection, Expected, Watcher, Written};

/// How long the first waiter has to take a free lock.
pub(super) const GRACE: Duration = Duration::from_secs(2);
/// How much longer each further waiter lets the lock stay free, so that the first live one gets it.
const STAGGER: Duration = Duration::from_millis(250);
/// The list expires this long after its last waiter has died.
const TTL: Duration = Duration::from_secs(60);
/// A list that has not changed for about this long is written again, which restarts its TTL.
const RENEW_AFTER: Duration = Duration::from_secs(20);
/// The time between attempts once the connection has used up its own retries.
const OUTAGE_PAUSE: Duration = Duration::from_millis(500);

/// The IDs of the waiters ahead of a contender, or `None` until it has joined the queue.
pub(super) type Ahead = Option<Vec<String>>;

/// How long a waiter waits for those ahead of it to act: at most twice `GRACE`.
pub(super) fn patience(ahead: &Ahead) -> Duration {
    let further = ahead.as_ref().map_or(u32::MAX, |ids| ids.len().saturating_sub(1) as u32);
    GRACE + STAGGER.saturating_mul(further).min(GRACE)
}

/// What a contender tells its task about leaving the queue.
#[derive(Debug, Default)]
pub(super) struct Departure {
    /// The waiters that seem to be dead, and are removed too.
    pub dead: Vec<String>,
    /// The node that gave it the lock. The task's own may have frozen while it was idle.
    pub node: Option<usize>,
}

pub(super) struct Place {
    connection: Connection,
    key: String,
    id: String,
    /// The list and its modified index, as last seen. The list is empty if the key is absent.
    list: String,
    index: u64,
    /// The list that the contender read when it arrived, until this waiter has first joined.
    seen: Option<String>,
    /// What this waiter would put in a gap: the list that it has overwritten, or else the last one
    /// that it has seen whole.
    earlier: String,
    watcher: Option<Watcher>,
    /// How long it has waited for each other waiter to fill its gap, since the list was last whole.
    gap_times: HashMap<String, Duration>,
    /// The waiter leaves once this has no receiver.
    ahead: watch::Sender<Ahead>,
    departure: Rc<RefCell<Departure>>,
}

impl Place {
    pub fn new(
        connection: Connection,
        key: String,
        seen: Option<String>,
        ahead: watch::Sender<Ahead>,
        departure: Rc<RefCell<Departure>>,
    ) -> Place {
        let id = format!("{:016x}", rand::random::<u64>());
        let (list, earlier, gap_times) = Default::default();
        Place {
            connection,
            key,
            id,
            list,
            index: 0,
            seen,
            earlier,
            watcher: None,
            gap_times,
            ahead,
            departure,
        }
    }

    /// Runs until the waiter has left. If the list cannot be used, as without permission for it, the
    /// waiter counts as the first.
    pub async fn keep(mut self) {
        let mut outage = None::<Outage>;
        loop {
            match self.step(outage.is_some()).await {
                Ok(true) => return,
                Ok(false) => outage = None,
                Err(error) => {
                    match outage.get_or_insert_default().back_off(&self.connection, error).await {
                        Ok(()) => {}
                        Err(error) if error.may_pass() && !self.ahead.is_closed() => {
                            sleep(OUTAGE_PAUSE).await;
                        }
                        Err(_) => {
                            self.ahead.send_replace(Some(Vec::new()));
                            return;
                        }
                    }
                }
            }
        }
    }

    /// Acts once on the list as last seen. Returns whether the waiter has left.
    async fn step(&mut self, follows_error: bool) -> Result<bool, ClientError> {
        if let Some(node) = self.departure.borrow_mut().node.take() {
            self.connection.move_to(node);
        }
        // The failed request may have taken effect.
        if follows_error {
            self.read().await?;
        }
        let position = list::position(&self.list, &self.id);
        if matches!(position, Position::Behind(_) | Position::Missing) {
            self.gap_times.clear();
        }
        match (position, self.ahead.is_closed()) {
            (Position::Missing, true) => return Ok(true),
            (Position::Missing, false) => self.join().await?,
            (Position::OwnGap, _) => self.rewrite().await?,
            (Position::GapOf(maker), _) => self.await_filling(maker.to_owned()).await?,
            (Position::Behind(_), true) => {
                let rest = list::without(&self.list, &self.id, &self.departure.borrow().dead);
                self.replace(rest).await?;
            }
            (Position::Behind(ids), false) => {
                let ids = Some(ids.into_iter().map(str::to_owned).collect());
                if *self.ahead.borrow() != ids {
                    self.ahead.send_replace(ids);
                }
                self.earlier.clone_from(&self.list);
                let (sender, limit) = (self.ahead.clone(), patience(&self.ahead.borrow()));
                tokio::select! {
                    () = sender.closed() => {}
                    changed = self.await_change(RENEW_AFTER + limit) => changed?,
                }
            }
        }
        Ok(false)
    }

    async fn join(&mut self) -> Result<(), ClientError> {
        let list = list::joining(&self.id);
        match self.connection.set_with_ttl(&self.key, &list, TTL).await? {
            Written::Done { before, after } => {
                self.earlier = before.map_or_default(|node| node.value);
                if let Some(seen) = self.seen.take() {
                    self.earlier = list::backdated(&self.earlier, &self.id, &seen);
                }
                (self.list, self.index) = (list, after.modified_index);
                Ok(())
            }
            Written::Conflict(_) | Written::NotFound { .. } => self.read().await,
        }
    }

    /// Writes the list again, which renews it. If it has a gap, this waiter fills that.
    async fn rewrite(&mut self) -> Result<(), ClientError> {
        if self.replace(list::filled(&self.list, &self.earlier)).await? {
            self.earlier.clear();
        }
        Ok(())
    }

    /// Waits for `maker` to fill its gap. Newcomers keep changing the list even if it has died, so
    /// the time limit counts all the time for which its gap has been the first.
    async fn await_filling(&mut self, maker: String) -> Result<(), ClientError> {
        let (began, waited) = (Instant::now(), self.gap_times.remove(&maker).unwrap_or_default());
        let limit = patience(&self.ahead.borrow()).saturating_sub(waited);
        self.await_change(limit).await?;
        self.gap_times.insert(maker, waited + began.elapsed());
        Ok(())
    }

    /// Waits for another waiter to change the list. If none does in time, this one rewrites it.
    async fn await_change(&mut self, limit: Duration) -> Result<(), ClientError> {
        match timeout(limit, self.next_change()).await {
            Ok(changed) => changed,
            Err(_) => self.rewrite().await,
        }
    }

    async fn next_change(&mut self) -> Result<(), ClientError> {
        let watcher = match &mut self.watcher {
            Some(watcher) => watcher,
            none => none.insert(self.connection.watch(&self.key).await?),
        };
        loop {
            // The watch lags behind this waiter's own reads and writes.
            let entry = watcher.entries().next();
            match entry {
                Some(entry) if entry.modified_index > self.index => {
                    (self.list, self.index) = (entry.value.clone(), entry.modified_index);
                    return Ok(());
                }
                Some(_) => {}
                None => {
                    self.watcher = None;
                    return self.read().await;
                }
            }
            watcher.next().await?;
        }
    }

    /// Writes the list unless it has changed, and otherwise reads it. Returns whether it has written.
    async fn replace(&mut self, list: String) -> Result<bool, ClientError> {
        let (key, expected) = (&self.key, Expected::Index(self.index));
        let written = match list.is_empty() {
            true => self.connection.compare_and_delete(key, expected).await?,
            false => self.connection.swap_with_ttl(key, expected, list.as_bytes(), TTL).await?,
        };
        match written {
            Written::Done { after, .. } => {
                (self.list, self.index) = (list, after.modified_index);
                Ok(true)
            }
            Written::Conflict(_) | Written::NotFound { .. } => self.read().await.map(|()| false),
        }
    }

    async fn read(&mut self) -> Result<(), ClientError> {
        let node = self.connection.get(&self.key).await?;
        (self.list, self.index) = node.map_or_default(|node| (node.value, node.modified_index));
        Ok(())
    }
}
