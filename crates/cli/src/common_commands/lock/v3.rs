//! Locks and elections that use the same keys as etcd's recipes, so they work alongside `etcdctl`.
//!
//! Each contender creates the key `NAME/LEASE` with a lease of its own, and the oldest key holds
//! the lock. Its creation revision is the fencing token. The contender chooses the lease's ID, so
//! every request is safe to repeat at another node.
//!
//! A contender may also take a lock of the same name in the v2 keyspace (`named.rs`). Its `Queue`
//! is then `Contenders`, so it waits only for keys of the form `NAME/LEASE`. With `AllKeys`, any
//! older key under `NAME/` blocks it, as in etcd's recipes.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use client::v3::{Client, Code, Status, etcd_error, prefix_range};
use client::{BootInstant, Lease, LeaseKeeper, LockLost};
use etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::{
    Compare, Error, KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest, WatchCreateRequest, request_op,
};
use futures::future::OptionFuture;
use os::terminal::warn;
use tokio::time::{sleep, sleep_until, timeout};

use super::command::LockCommand;
use super::keyspaces::{Queue, keyspaces};
use crate::cluster::ClusterHandle;
use crate::error::KeyError;
use crate::error::login::{is_denied_call, is_denied_v2};
use crate::etcd_commands::v3_keys::format::text;
use crate::gryadka_commands::v2_keys::{Keys, watch};
use crate::keyspace::v3::nodes::Nodes;
use crate::output::format::KeyFormat;
use crate::output::{is_output_closed, say};

/// An observer reads again after this long, in case its node has hung.
const OBSERVER_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// The lease IDs of contenders that also take the v2 lock. They start with "v2l" in ASCII. An
/// observer shows the v2 lock instead of their keys, because that lock supplies the token.
const ALSO_V2: Range<i64> = 0x7632_6c00_0000_0000..0x7632_6d00_0000_0000;
/// How many keys one request reads while it looks for a contender among other keys.
const PAGE_KEYS: i64 = 200;

/// A contender's lease and key, which are its place in the queue for the lock.
#[derive(Clone)]
struct Claim {
    lease_id: i64,
    key: String,
    ttl: Duration,
    /// The key's creation revision, once it is known to exist.
    token: Option<i64>,
}

impl Claim {
    fn new(LockCommand { name, ttl, .. }: &LockCommand, queue: Queue) -> Claim {
        let ids = if queue == Queue::Contenders { ALSO_V2 } else { 1..ALSO_V2.start };
        let lease_id = rand::random_range(ids);
        Claim { lease_id, key: format!("{name}/{lease_id:x}"), ttl: *ttl, token: None }
    }

    /// Creates the lease and the key. Returns the token, or `None` if either has ended meanwhile.
    async fn create(&self, client: &Client, value: &str) -> Result<Option<i64>, Status> {
        let grant = LeaseGrantRequest { id: self.lease_id, ttl: self.ttl.as_secs() as i64 };
        match client.call(grant).await {
            Err(status) if etcd_error(&status) != Error::LeaseExists => return Err(status),
            Ok(_) | Err(_) => {}
        }
        let key = Bytes::from(self.key.clone());
        let is_absent = Compare {
            key: key.clone(),
            result: CompareResult::Equal.into(),
            target: CompareTarget::Create.into(),
            target_union: Some(TargetUnion::CreateRevision(0)),
            ..Default::default()
        };
        let value = value.to_owned().into();
        let put = PutRequest { key, value, lease: self.lease_id, ..Default::default() };
        let success = vec![RequestOp { request: Some(request_op::Request::RequestPut(put)) }];
        match client.call(TxnRequest { compare: vec![is_absent], success, failure: vec![] }).await {
            Ok(_) => self.read_token(client).await,
            Err(status) if status.code() == Code::NotFound => Ok(None),
            Err(status) => Err(status),
        }
    }

    async fn read_token(&self, client: &Client) -> Result<Option<i64>, Status> {
        let key = client.get(self.key.clone()).await?;
        Ok(key.filter(|it| it.lease == self.lease_id).map(|it| it.create_revision))
    }

    /// Renews the lease, and checks that the key still exists. `None` if either has ended.
    async fn renew(&self, client: &Client) -> Result<Option<Lease>, Status> {
        let sent = BootInstant::now();
        let mut stream = client.open(LeaseKeepAliveRequest { id: self.lease_id }).await?;
        if stream.next().await?.ttl <= 0 {
            return Ok(None);
        }
        let token = self.read_token(client).await?.filter(|it| Some(*it) == self.token);
        Ok(token.map(|token| Lease::new(token as u64, sent, self.ttl)))
    }

    async fn next_lease(&self, nodes: &mut Nodes, last: Lease) -> Result<Lease, LockLost> {
        sleep_until(last.renew_at).await;
        loop {
            match nodes.attempt(async |client| self.renew(client).await).await {
                Ok(lease) => return lease.ok_or(LockLost::Revoked),
                Err(_) => nodes.fail_over().await,
            }
        }
    }
}

enum QueueState {
    Holds(Lease),
    /// The contender waits for the deletion of this key, which still existed at this revision.
    Waits(Bytes, i64),
}

pub(crate) struct V3Lock<'a> {
    contender: &'a LockCommand,
    nodes: Nodes,
    claim: Claim,
    pub(crate) lease_keeper: LeaseKeeper,
    /// Which keys block the contender. A change applies once the contender has left the queue.
    pub(crate) queue: Queue,
    /// Whether an attempt has failed because the user may not use the lock's keys.
    pub(crate) is_denied: bool,
}

impl<'a> V3Lock<'a> {
    pub(crate) async fn new(
        cluster: &ClusterHandle,
        contender: &'a LockCommand,
        queue: Queue,
    ) -> Result<Self, KeyError> {
        // Limit a request and all its retries to half of the TTL, so that a renewal is in time.
        let nodes = Nodes::new(cluster, cluster.timeouts().request.min(contender.ttl / 2)).await?;
        let (claim, lease_keeper) = (Claim::new(contender, queue), LeaseKeeper::default());
        Ok(V3Lock { contender, nodes, claim, lease_keeper, queue, is_denied: false })
    }

    /// Joins the queue if necessary, renews the lease, and returns the position in the queue.
    async fn advance(&mut self) -> Result<QueueState, Status> {
        loop {
            let (claim, LockCommand { name, value, .. }) = (&mut self.claim, self.contender);
            if claim.token.is_none() {
                claim.token = self.nodes.attempt(async |it| claim.create(it, value).await).await?;
            }
            if let Some(token) = claim.token {
                // Look for older keys before renewing. The lock is held only if this contender's
                // key still exists after all older ones are gone.
                let (older, revision) =
                    first_key(&mut self.nodes, name, Some(token), self.queue).await?;
                if let Some(lease) = self.nodes.attempt(async |it| claim.renew(it).await).await? {
                    return Ok(match older {
                        Some(before) => QueueState::Waits(before.key, revision),
                        None => QueueState::Holds(self.start_renewal(lease)),
                    });
                }
            }
            self.claim = Claim::new(self.contender, self.queue);
            sleep(RETRY_AFTER).await;
        }
    }

    fn start_renewal(&mut self, lease: Lease) -> Lease {
        let (claim, mut nodes) = (self.claim.clone(), self.nodes.clone());
        self.lease_keeper =
            LeaseKeeper::start(lease, async move |it| claim.next_lease(&mut nodes, it).await);
        lease
    }

    /// Leaves the queue, which the contender may join again. Returns whether its key still existed,
    /// or `None` if that is unconfirmed.
    pub(crate) async fn leave(&mut self) -> Option<bool> {
        self.lease_keeper = LeaseKeeper::default();
        let (claim, had_key) = (&self.claim, Cell::new(false));
        let revoke = async |client: &Client| {
            // `had_key` outlasts retries, because an attempt whose response was lost may have
            // deleted the key already.
            had_key.set(had_key.get() || claim.read_token(client).await?.is_some());
            match client.call(LeaseRevokeRequest { id: claim.lease_id }).await {
                Err(status) if status.code() != Code::NotFound => Err(status),
                Ok(_) | Err(_) => Ok(()),
            }
        };
        let released = self.nodes.attempt(revoke).await.ok().map(|()| had_key.get());
        self.claim = Claim::new(self.contender, self.queue);
        released
    }

    /// Returns `None` if another client holds the lock. The contender then stays in the queue.
    pub(crate) async fn try_acquire(&mut self) -> Result<Option<Lease>, KeyError> {
        let state = self.advance().await;
        self.is_denied = state.as_ref().is_err_and(is_denied_call);
        match state.map_err(|status| self.nodes.failure(&status))? {
            QueueState::Holds(lease) => Ok(Some(lease)),
            QueueState::Waits(..) => Ok(None),
        }
    }

    /// Waits until the lock is acquired, through any outage.
    pub(crate) async fn acquire(&mut self) -> Result<Lease, KeyError> {
        loop {
            match self.advance().await {
                Ok(QueueState::Holds(lease)) => return Ok(lease),
                Ok(QueueState::Waits(key, revision)) => {
                    // Wake up in time for `advance` to renew the waiting contender's lease.
                    let longest = self.contender.ttl / 5;
                    await_change(&mut self.nodes, (key, Bytes::new()), revision, longest).await;
                }
                Err(status) => tolerate_outage(&mut self.nodes, &status).await?,
            }
        }
    }

    /// Additional environment variables for the command.
    pub(crate) fn variables(&self) -> Vec<(&'static str, String)> {
        let revision = self.claim.token.unwrap_or_default().to_string();
        vec![("ETCD_LOCK_KEY", self.claim.key.clone()), ("ETCD_LOCK_REV", revision)]
    }
}

/// Prints the token and value of the current leader and of each later one, or `none`. The holder of
/// the v2 lock comes first. With `is_v3`, it uses only v3 keys, even where v2 is on.
pub async fn observe(cluster: &ClusterHandle, name: String, is_v3: bool) -> Result<(), KeyError> {
    let ((mut v3, v2), mut watcher) = (keyspaces(cluster, is_v3).await?, None);
    if let Some(nodes) = &v2 {
        let keys = || Keys::of(nodes, KeyFormat::Simple);
        match keys().into_connection().await?.entry(&name).await {
            Err(error) if v3.is_some() && is_denied_v2(&error) => v3 = Some(Queue::AllKeys),
            Err(error) => return Err(error.into()),
            Ok(_) => watcher = Some(keys().watch(&name).await?),
        }
    }
    let (mut nodes, mut shown) = (Nodes::new(cluster, cluster.timeouts().request).await?, None);
    loop {
        let (mut leader, mut revision) = (watcher.as_ref().and_then(watch::leader), None);
        if let Some(queue) = v3.filter(|_| leader.is_none()) {
            match first_key(&mut nodes, &name, None, queue).await {
                Ok((key, read_at)) => {
                    let is_all = queue == Queue::AllKeys;
                    // Hide a contender that also takes the v2 lock: it leads only once it has that.
                    let key = key.filter(|it| is_all || !ALSO_V2.contains(&it.lease));
                    leader = key.map(|it| format!("{}\t{}", it.create_revision, text(&it.value)));
                    revision = Some(read_at);
                }
                Err(status) if watcher.is_some() && is_denied_call(&status) => v3 = None,
                Err(status) if shown.is_none() => return Err(nodes.failure(&status)),
                Err(status) => {
                    tolerate_outage(&mut nodes, &status).await?;
                    continue;
                }
            }
        }
        if shown.replace(leader.clone()).as_ref() != Some(&leader) {
            say(leader.as_deref().unwrap_or("none"));
        }
        if is_output_closed() {
            return Ok(());
        }
        let range = prefix_range(format!("{name}/"));
        let in_v3 = revision.map(|it| await_change(&mut nodes, range, it, OBSERVER_INTERVAL));
        tokio::select! {
            Some(change) = OptionFuture::from(watcher.as_mut().map(watch::next)) => drop(change?),
            Some(()) = OptionFuture::from(in_v3) => {}
        }
    }
}

/// Reads the queue's oldest key, which holds the lock. With `before`, a contender's token, it reads
/// the key just ahead of that contender instead. Also returns the revision of the read.
///
/// The first request asks for one key. If that key is not in the queue, the search pages on by
/// creation revision.
async fn first_key(
    nodes: &mut Nodes,
    name: &str,
    before: Option<i64>,
    queue: Queue,
) -> Result<(Option<KeyValue>, i64), Status> {
    let (key, range_end) = prefix_range(format!("{name}/"));
    let order = if before.is_some() { SortOrder::Descend } else { SortOrder::Ascend };
    let mut request = RangeRequest {
        key,
        range_end,
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: order.into(),
        max_create_revision: before.map_or(0, |token| token - 1),
        ..Default::default()
    };
    let is_queued =
        |it: &&KeyValue| queue == Queue::AllKeys || it.key == format!("{name}/{:x}", it.lease);
    loop {
        let page = nodes.try_read(&request).await?;
        match (page.kvs.iter().find(is_queued), page.kvs.last()) {
            // The next page skips the rest of the revision that created `last`. That misses no
            // contender, because a contender's key is the only one that its revision creates.
            (None, Some(last)) if before.is_some() => {
                request.max_create_revision = last.create_revision - 1;
            }
            (None, Some(last)) => request.min_create_revision = last.create_revision + 1,
            (found, _) => return Ok((found.cloned(), revision_of(&page))),
        }
        request.limit = PAGE_KEYS;
    }
}

fn revision_of(response: &RangeResponse) -> i64 {
    response.header.map_or(0, |header| header.revision)
}

/// Waits until a key of the range may have changed since `revision`, but for `longest` at most.
async fn await_change(
    nodes: &mut Nodes,
    (key, range_end): (Bytes, Bytes),
    revision: i64,
    longest: Duration,
) {
    let request =
        WatchCreateRequest { key, range_end, start_revision: revision + 1, ..Default::default() };
    let change = async {
        let mut stream = nodes.client().await?.watch(request).await?;
        loop {
            let response = stream.next().await?;
            if response.canceled || !response.events.is_empty() {
                return Ok::<bool, Status>(!response.canceled);
            }
        }
    };
    if let Ok(Ok(false) | Err(_)) = timeout(longest, change).await {
        sleep(RETRY_AFTER).await;
    }
}

async fn tolerate_outage(nodes: &mut Nodes, status: &Status) -> Result<(), KeyError> {
    if !nodes.may_retry(status) {
        return Err(nodes.failure(status));
    }
    warn(format!("warning: {}; retrying", nodes.describe(status)));
    nodes.fail_over().await;
    Ok(())
}
