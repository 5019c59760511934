//! Locks and elections that use the same keys as etcd's recipes, so they work alongside `etcdctl`.
//!
//! Each contender creates the key `NAME/LEASE` with a lease of its own, and the oldest key holds
//! the lock. Its creation revision is the fencing token. The contender chooses the lease's ID, so
//! every request is safe to repeat at another node.

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use client::v3::{Client, Code, Status, etcd_error, prefix_range};
use client::{BootInstant, Lease, LeaseKeeper, LockLost};
use etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::{
    Compare, Error, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, RangeResponse, RequestOp, TxnRequest, WatchCreateRequest, request_op,
};
use os::terminal::warn;
use tokio::time::{sleep, sleep_until, timeout};

use super::format::text;
use crate::KeyError;
use crate::cluster::ClusterHandle;
use crate::lock::contender::{Contender, LockCommand};
use crate::output::{is_output_closed, say};
use crate::v3_data::nodes::Nodes;

/// An observer reads again after this long, in case its node has hung.
const OBSERVER_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_millis(100);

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
    fn new(LockCommand { name, ttl, .. }: &LockCommand) -> Claim {
        let lease_id = rand::random_range(1..i64::MAX);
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
    lease_keeper: LeaseKeeper,
}

impl<'a> V3Lock<'a> {
    pub(crate) async fn new(
        cluster: &ClusterHandle,
        contender: &'a LockCommand,
    ) -> Result<Self, KeyError> {
        // Limit a request and all its retries to half of the TTL, so that a renewal is in time.
        let nodes = Nodes::new(cluster, cluster.timeouts().request.min(contender.ttl / 2)).await?;
        let (claim, lease_keeper) = (Claim::new(contender), LeaseKeeper::default());
        Ok(V3Lock { contender, nodes, claim, lease_keeper })
    }
}

impl V3Lock<'_> {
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
                let older = self.nodes.try_read(&first_key(name, Some(token))).await?;
                if let Some(lease) = self.nodes.attempt(async |it| claim.renew(it).await).await? {
                    return Ok(match older.kvs.first() {
                        Some(before) => QueueState::Waits(before.key.clone(), revision_of(&older)),
                        None => QueueState::Holds(self.start_renewal(lease)),
                    });
                }
            }
            self.claim = Claim::new(self.contender);
            sleep(RETRY_AFTER).await;
        }
    }

    fn start_renewal(&mut self, lease: Lease) -> Lease {
        let (claim, mut nodes) = (self.claim.clone(), self.nodes.clone());
        self.lease_keeper =
            LeaseKeeper::start(lease, async move |it| claim.next_lease(&mut nodes, it).await);
        lease
    }
}

impl Contender for V3Lock<'_> {
    async fn try_acquire(&mut self) -> Result<Option<Lease>, KeyError> {
        match self.advance().await.map_err(|status| self.nodes.failure(&status))? {
            QueueState::Holds(lease) => Ok(Some(lease)),
            QueueState::Waits(..) => Ok(None),
        }
    }

    async fn acquire(&mut self) -> Result<Lease, KeyError> {
        loop {
            match self.advance().await {
                Ok(QueueState::Holds(lease)) => return Ok(lease),
                Ok(QueueState::Waits(key, revision)) => {
                    let longest = self.contender.ttl / 5;
                    await_change(&mut self.nodes, (key, Bytes::new()), revision, longest).await;
                }
                Err(status) => tolerate_outage(&mut self.nodes, &status).await?,
            }
        }
    }

    fn lease_keeper(&mut self) -> &mut LeaseKeeper {
        &mut self.lease_keeper
    }

    fn variables(&self) -> Vec<(&'static str, String)> {
        let revision = self.claim.token.unwrap_or_default().to_string();
        vec![("ETCD_LOCK_KEY", self.claim.key.clone()), ("ETCD_LOCK_REV", revision)]
    }

    async fn release(mut self) -> Option<bool> {
        self.lease_keeper = LeaseKeeper::default();
        let (claim, had_key) = (&self.claim, Cell::new(false));
        let revoke = async |client: &Client| {
            had_key.set(had_key.get() || claim.read_token(client).await?.is_some());
            match client.call(LeaseRevokeRequest { id: claim.lease_id }).await {
                Err(status) if status.code() != Code::NotFound => Err(status),
                Ok(_) | Err(_) => Ok(()),
            }
        };
        self.nodes.attempt(revoke).await.ok().map(|()| had_key.get())
    }
}

/// Prints the token and value of the current leader and of each later one, or `none`.
pub(super) async fn observe(nodes: &mut Nodes, name: &str) -> Result<(), KeyError> {
    let (request, mut shown) = (first_key(name, None), String::new());
    while !is_output_closed() {
        let found = match nodes.try_read(&request).await {
            Ok(found) => found,
            Err(status) if shown.is_empty() => return Err(nodes.failure(&status)),
            Err(status) => {
                tolerate_outage(nodes, &status).await?;
                continue;
            }
        };
        let line = match found.kvs.first() {
            Some(leader) => format!("{}\t{}", leader.create_revision, text(&leader.value)),
            None => "none".to_owned(),
        };
        if line != shown {
            say(&line);
            shown = line;
        }
        let range = (request.key.clone(), request.range_end.clone());
        await_change(nodes, range, revision_of(&found), OBSERVER_INTERVAL).await;
    }
    Ok(())
}

/// Builds the read of the lock's oldest key, or of the newest key created before `before`.
fn first_key(name: &str, before: Option<i64>) -> RangeRequest {
    let (key, range_end) = prefix_range(format!("{name}/"));
    let order = if before.is_some() { SortOrder::Descend } else { SortOrder::Ascend };
    RangeRequest {
        key,
        range_end,
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: order.into(),
        max_create_revision: before.map_or(0, |token| token - 1),
        ..Default::default()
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
