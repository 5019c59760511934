//! Locks and leader election. Each uses a single key, so writes need no ordering across keys.
//!
//! The holder creates the key with a TTL and a value that is unique to it (its *claim*). Renewal
//! and release compare that value, so they are safe to repeat. If the outcome of the creation is
//! unknown, reading the key reveals it. The key's `createdIndex` is the fencing token. Contenders
//! that have to wait do so in a queue (`queue/mod.rs`), on which exclusion does not depend.

use std::time::Duration;

use awc::http::Method;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::backoff::Outage;
use super::directory::normalized;
use super::lease::{BootInstant, Lease, LockLost};
use super::lease_keeper::LeaseKeeper;
use super::queue::Queue;
use super::renewal::Renewer;
use super::{Connection, Expected, ttl};
use crate::{ClientError, Entry, ErrorKind, Written};

/// The JSON value of a lock's key: the holder's published value, and a random ID of the contender.
#[derive(Serialize, Deserialize)]
struct Claim {
    holder: String,
    id: String,
}

/// The holder of a lock, which is the leader of an election.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// The value that the holder published, such as its address.
    pub value: String,
    /// Its fencing token.
    pub token: u64,
}

impl From<&Entry> for Leader {
    /// Decodes a lock's key. A value that is not a JSON `Claim` becomes `Leader::value` unchanged.
    fn from(entry: &Entry) -> Leader {
        let claim = serde_json::from_str::<Claim>(&entry.value);
        let value = claim.map_or_else(|_| entry.value.clone(), |claim| claim.holder);
        Leader { value, token: entry.created_index }
    }
}

/// One contender for a lock or an election. Those that wait in [`Lock::acquire`] get the lock in
/// the order of their arrival.
///
/// An acquired lock is renewed by a task on the current thread, which must not be blocked.
/// Dropping the `Lock` stops the renewal and leaves the key to expire.
#[derive(Debug)]
pub struct Lock {
    /// The connection for reads and watches, which uses the caller's retry policy.
    reader: Connection,
    /// The connection for writes. It never retries, because a lease is timed from the sending of
    /// the one request that obtained it.
    writer: Connection,
    key: String,
    claim: String,
    ttl: Duration,
    /// Whether this contender has tried to create the lock's key, and so may have to delete it.
    may_hold: bool,
    lease_keeper: LeaseKeeper,
    queue: Queue,
    /// Whether the queue has just let this contender try the lock.
    has_turn: bool,
}

/// Takes a contender out of the queue when its wait fails or is canceled.
struct Waiting<'a>(&'a mut Lock);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.queue.leave();
    }
}

impl Connection {
    /// Prepares a contender for the lock or election at `key`. While it holds the lock, others
    /// see `value` as [`Leader::value`]. `ttl` is rounded up to whole seconds.
    pub fn lock(&self, key: &str, value: &str, ttl: Duration) -> Lock {
        let claim = Claim { holder: value.into(), id: format!("{:032x}", rand::random::<u128>()) };
        let (reader, key) = (self.fork(), normalized(key));
        Lock {
            writer: reader.fork().with_retries(None),
            reader,
            queue: Queue::of(&key),
            has_turn: false,
            key,
            claim: serde_json::to_string(&claim).expect("two strings"),
            ttl: Duration::from_secs(ttl::seconds(ttl).min(u32::MAX.into())),
            may_hold: false,
            lease_keeper: LeaseKeeper::default(),
        }
    }

    /// The current holder of a lock. To follow it, [watch](Connection::watch) the key and
    /// convert its entry with `Leader::from`.
    pub async fn leader(&mut self, key: &str) -> Result<Option<Leader>, ClientError> {
        let entry = self.entry(key).await?;
        Ok(entry.as_ref().filter(|entry| !entry.is_directory).map(Leader::from))
    }
}

impl Lock {
    /// Waits until the lock is acquired. Fails if a request is rejected, or if no node is available
    /// for [`Retries::within`](crate::Retries::within). An error or a cancellation gives up this
    /// contender's place in the queue. After one, call this method again or
    /// [release](Lock::release) the lock.
    pub async fn acquire(&mut self) -> Result<Lease, ClientError> {
        let waiting = Waiting(self);
        loop {
            if let Some(lease) = waiting.0.try_acquire_in_turn().await? {
                // The holder leaves the queue in its own time.
                std::mem::forget(waiting);
                return Ok(lease);
            }
            waiting.0.wait_for_turn().await?;
        }
    }

    /// Like [`Lock::try_acquire`], but also returns `None` if a waiter is ahead of this contender.
    #[doc(hidden)]
    pub async fn try_acquire_in_turn(&mut self) -> Result<Option<Lease>, ClientError> {
        let has_turn = std::mem::take(&mut self.has_turn);
        if !has_turn && !self.queue.is_clear(&mut self.reader).await? {
            return Ok(None);
        }
        self.claim_key(has_turn).await
    }

    /// Reads the queue, and joins it if others are waiting. Those who arrive later then come after
    /// this contender, however long it takes to call [`Lock::try_acquire_in_turn`].
    #[doc(hidden)]
    pub async fn arrive(&mut self) -> Result<(), ClientError> {
        if !self.queue.is_clear(&mut self.reader).await? {
            self.join_queue();
        }
        Ok(())
    }

    /// Joins the queue in the background. The contender stays in it until it has the lock.
    #[doc(hidden)]
    pub fn join_queue(&mut self) {
        self.queue.join(&self.reader);
    }

    /// Joins the queue, and waits until [`Lock::try_acquire_in_turn`] is worth calling.
    #[doc(hidden)]
    pub async fn wait_for_turn(&mut self) -> Result<(), ClientError> {
        self.join_queue();
        let mut watcher = self.reader.watch(&self.key).await?;
        self.queue.await_turn(&mut watcher, &self.claim).await?;
        self.reader.follow(&watcher.connection);
        self.has_turn = true;
        Ok(())
    }

    /// Waits until no other contender holds the lock, without acquiring it.
    pub async fn wait_until_free(&mut self) -> Result<(), ClientError> {
        let mut watcher = self.reader.watch(&self.key).await?;
        while watcher.entries().any(|entry| entry.value != self.claim) {
            watcher.next().await?;
        }
        self.reader.follow(&watcher.connection);
        Ok(())
    }

    /// Like [`Lock::acquire`], but returns `None` if another contender holds the lock. It takes a
    /// free lock even if others are waiting for it.
    pub async fn try_acquire(&mut self) -> Result<Option<Lease>, ClientError> {
        self.claim_key(false).await
    }

    /// Creates the lock's key unless another contender has it. `seems_free` saves the first read.
    async fn claim_key(&mut self, mut seems_free: bool) -> Result<Option<Lease>, ClientError> {
        let mut outage = Outage::default();
        loop {
            let current = match std::mem::take(&mut seems_free) {
                true => None,
                false => self.reader.entry(&self.key).await?,
            };
            self.writer.follow(&self.reader);
            let sent = BootInstant::now();
            let written = match current {
                Some(entry) if entry.is_directory => {
                    return Err(self.reader.error(&Method::GET, ErrorKind::IsDirectory));
                }
                Some(entry) if entry.value != self.claim => return Ok(None),
                Some(_) => self.confirm_claim().await,
                None => {
                    self.may_hold = true;
                    self.writer.create_with_ttl(&self.key, &self.claim, self.ttl).await
                }
            };
            let error = match written {
                Ok(Written::Done { after, .. }) => {
                    let lease = Lease::new(after.created_index, sent, self.ttl);
                    if let Some(lease) = self.start_renewal(lease).await {
                        self.queue.leave_soon(&self.writer);
                        return Ok(Some(lease));
                    }
                    // Too little of the lease is left to start work.
                    self.writer.error(&Method::PUT, ErrorKind::Timeout(self.ttl / 2))
                }
                Ok(Written::Conflict(_) | Written::NotFound { .. }) => continue,
                Err(error) => error,
            };
            self.reader.follow(&self.writer);
            outage.back_off(&self.reader, error).await?;
        }
    }

    /// Renews the lock's key after its creation was not confirmed. The node may only be slow, so
    /// this waits for up to half of the TTL, within the caller's retry time.
    async fn confirm_claim(&mut self) -> Result<Written, ClientError> {
        let within = self.reader.retries.map_or_default(|retries| retries.within);
        let timeout = within.min(self.ttl / 2).max(self.writer.request_timeout);
        let mut forked = self.writer.fork_with_timeout(timeout);
        forked.follow(&self.writer);
        let written = forked.renew(&self.key, &self.claim, self.ttl).await;
        self.writer.follow(&forked);
        written
    }

    /// Starts renewing in the background, and returns a lease of which more than half is left. If
    /// the nodes are too slow for that, it starts nothing and returns `None`.
    async fn start_renewal(&mut self, mut lease: Lease) -> Option<Lease> {
        let limit = self.ttl / 2;
        let mut renewer = Renewer::new(&self.writer, &self.key, &self.claim, self.ttl, lease);
        // If acquiring was slow, an equally slow renewal would come after the lease ends. So wait
        // for the first renewal before work starts; by then the next ones are already in flight.
        if lease.sent.elapsed() >= self.ttl / 4 {
            lease = timeout(limit, renewer.renew()).await.ok()?.ok()?;
        }
        if lease.sent.elapsed() >= limit {
            return None;
        }
        self.lease_keeper = LeaseKeeper::start(lease, async move |_| renewer.renew().await);
        Some(lease)
    }

    /// The current lease, unless work under the lock must stop.
    pub fn lease(&self) -> Result<Lease, LockLost> {
        self.lease_keeper.lease()
    }

    /// Waits for the next renewal, or until the lock is lost. It is safe to cancel.
    pub async fn renewed(&mut self) -> Result<Lease, LockLost> {
        self.lease_keeper.renewed().await
    }

    /// Waits until work under the lock must stop. It is safe to cancel.
    pub async fn lost(&mut self) -> LockLost {
        self.lease_keeper.lost().await
    }

    #[doc(hidden)]
    pub fn lease_keeper(&mut self) -> &mut LeaseKeeper {
        &mut self.lease_keeper
    }

    /// Removes the key if this contender holds it. Returns false if it certainly did not.
    /// After an error the key is left to expire.
    pub async fn release(mut self) -> Result<bool, ClientError> {
        self.lease_keeper = LeaseKeeper::default();
        self.queue.leave();
        let released = self.give_up_key().await;
        self.queue.close().await;
        released
    }

    async fn give_up_key(&mut self) -> Result<bool, ClientError> {
        if !self.may_hold {
            return Ok(false);
        }
        let (mut outage, mut unknown) = (Outage::default(), None);
        loop {
            let error = match self.delete_claim().await {
                Ok(is_deleted) => return Ok(is_deleted || unknown.is_some()),
                Err(error) => error,
            };
            if error.is_unknown() {
                unknown = Some(error.clone());
            }
            if let Err(error) = outage.back_off(&self.reader, error).await {
                return Err(unknown.unwrap_or(error));
            }
        }
    }

    /// Deletes the lock's key if it holds this contender's value. It compares by index, because a
    /// DELETE has no body and the value may not fit into a URL.
    async fn delete_claim(&mut self) -> Result<bool, ClientError> {
        while let Some(node) = self.writer.get(&self.key).await? {
            if node.value != self.claim {
                break;
            }
            let expected = Expected::Index(node.modified_index);
            if let Written::Done { .. } =
                self.writer.compare_and_delete(&self.key, expected).await?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
