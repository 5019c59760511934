//! What operators can do about the acceptors of a node's proposer.

mod former;
mod merged;
mod nodes;
mod reach;
mod repairs;
mod sweeps;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::Addr;
use futures::stream::{FuturesUnordered, StreamExt, TryStreamExt};
use requests::Service;
use requests::context::context;
use serde::Serialize;
use tokio::sync::oneshot;

use crate::actors::admin::{
    Collect, Describe, FindObstacles, Inquire, IsTransferring, MAX_TRANSFER_TIME, Obstacles,
    ProposerView, Reconfigure,
};
use crate::actors::proposer::Proposer;
use crate::caspaxos::{
    AcceptorAddress, AcceptorId, AcceptorStatus, Ballot, Collected, Configuration,
    ConfigurationStep, Epoch, ListKind, ListPage, ListRequest, MembershipRequest, Observed,
    ProposerId, ReconfigurationError, RegisterRequest, Reply, Request, UnsafeConfiguration,
};
use crate::kv::{Command, Key, Record, Refusal};
use crate::rpc;

/// What operators do to a proposer and, through it, to its acceptors.
#[derive(Clone)]
pub struct AcceptorAdmin {
    proposer: ProposerId,
    /// All that share the keys of this node; the first one does what is asked.
    shards: Vec<Addr<Proposer>>,
    view: Arc<ProposerView>,
    service: Service,
    /// Where the deployment says that nodes are.
    deployed: Arc<[AcceptorAddress]>,
    /// The acceptors of the deployment file. Links prefer these addresses to stored ones.
    founders: Arc<BTreeMap<AcceptorId, AcceptorAddress>>,
    /// Whether a rescan sends each value to all acceptors, even if a quorum holds it.
    rewrites: bool,
}

/// What an acceptor holds of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyCopy {
    /// The highest ballot that it has met.
    pub promised: Ballot,
    /// That of the value.
    pub accepted: Ballot,
    /// What clients see of the value.
    pub record: Record,
}

/// A part of the keys was rescanned.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rescanned {
    /// How many keys.
    pub rescanned: usize,
    /// The configuration under which.
    pub config_version: Epoch,
    /// Where to go on; `None` when all are done.
    pub after: Option<Key>,
}

/// Why a part of the keys was not rescanned.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RescanError {
    /// Too few acceptors told their keys.
    #[error("could not list keys from a quorum of acceptors")]
    NoQuorum,
    /// Another configuration came into force meanwhile.
    #[error("the configuration changed from version {} to {}; start again", .0.0, .1.0)]
    Reconfigured(Epoch, Epoch),
    /// A key could not be read.
    #[error("key {0}: {1}")]
    Refused(Key, Refusal),
}

/// Why an acceptor was not emptied.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum WipeError {
    /// It has a say in the configuration.
    #[error(
        "acceptor {0} belongs to the configuration; take it out first: gryadkactl acceptors \
         shrink {0}"
    )]
    Member(AcceptorId),
    /// It said why not.
    #[error("{0}")]
    Refused(String),
    /// It may be empty now, or not.
    #[error("acceptor {0} does not answer; start it")]
    Silent(AcceptorId),
}

/// What an acceptor told of its registers.
pub type AcceptorPage = Result<ListPage, String>;

impl AcceptorAdmin {
    /// How long one answer of an acceptor may take.
    const TIMEOUT: Duration = Duration::from_secs(1);
    /// How often an acceptor is asked whose fence was raised meanwhile.
    const TRIES: usize = 5;
    /// How long a step may take.
    const STEP_TIMEOUT: Duration = Duration::from_secs(5);
    /// How long a wipe may take.
    const WIPE_TIMEOUT: Duration = Duration::from_secs(60);
    /// How long a key may take while it is rescanned.
    const KEY_TIMEOUT: Duration = Duration::from_secs(5);
    /// Keys that are rescanned at once.
    const KEYS_AT_ONCE: usize = 32;
    /// The size of the pages that acceptors are asked for, in bytes.
    const PAGE_BYTES: u32 = 64 << 10;

    /// A handle on proposers that share the keys of a node, one at least; the view
    /// is that of the first, the service that of all. The deployment calls them all
    /// `proposer`, and says that there are nodes at the addresses `deployed`.
    pub fn new(
        proposer: ProposerId,
        shards: Vec<Addr<Proposer>>,
        view: Arc<ProposerView>,
        service: Service,
        deployed: Vec<AcceptorAddress>,
    ) -> Self {
        // What is rescanned is read under the configuration of this view.
        let service = service.through(shards[0].clone().recipient());
        AcceptorAdmin {
            proposer,
            shards,
            view,
            service,
            deployed: deployed.into(),
            founders: Arc::default(),
            rewrites: false,
        }
    }

    pub(crate) fn with_founders(self, founders: BTreeMap<AcceptorId, AcceptorAddress>) -> Self {
        AcceptorAdmin { founders: Arc::new(founders), ..self }
    }

    pub(crate) fn deployed_address(&self, id: &AcceptorId) -> Option<&AcceptorAddress> {
        self.founders.get(id)
    }

    /// Runs commands through the shard whose configuration this shows.
    pub(super) fn service(&self) -> &Service {
        &self.service
    }

    /// The id of the proposer.
    pub fn proposer(&self) -> ProposerId {
        self.proposer
    }

    /// The configuration in force on this node.
    pub fn configuration(&self) -> Configuration {
        self.view.configuration()
    }

    /// The addresses that this node knows by itself: of its deployment, and of the
    /// configurations that were in force here.
    pub fn known_addresses(&self) -> Vec<AcceptorAddress> {
        let mut addresses = self.view.addresses();
        addresses.extend(self.deployed.iter().cloned());
        addresses
    }

    /// Makes a step to another configuration.
    pub async fn reconfigure(
        &self,
        step: ConfigurationStep,
    ) -> Result<Epoch, ReconfigurationError> {
        let (answer, result) = oneshot::channel();
        let timeout = Self::STEP_TIMEOUT;
        self.first().do_send(Reconfigure { step, timeout, answer });
        // It is answered once it is on this node's disk, which may hang.
        match tokio::time::timeout(2 * timeout, result).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(ReconfigurationError::Unknown),
        }
    }

    /// Removes deleted registers from all acceptors: of keys that were deleted with these
    /// modified indices, and not again since.
    pub async fn collect(&self, keys: Vec<(Key, u64)>, timeout: Duration) -> Collected {
        let left = keys.len();
        let (answer, result) = oneshot::channel();
        self.first().do_send(Collect { keys, timeout, answer });
        result.await.unwrap_or(Collected { removed: 0, left })
    }

    /// How each acceptor of the configuration stands; `None` when it is silent.
    pub async fn statuses(&self) -> Vec<(AcceptorId, Option<AcceptorStatus>)> {
        let configuration = self.configuration();
        let each = configuration
            .acceptors()
            .map(async |id| (id.clone(), self.status(id.clone(), None).await));
        futures::future::join_all(each).await
    }

    /// How an acceptor stands, also one that is in no list; `None` when it is
    /// silent.
    pub async fn status(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
    ) -> Option<AcceptorStatus> {
        match self.ask(id, address, Request::Status, Self::TIMEOUT).await {
            Some(Reply::Status(status)) => Some(status),
            _ => None,
        }
    }

    /// One page of what an acceptor holds.
    pub async fn page(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
        kind: ListKind,
        after: Option<Key>,
    ) -> AcceptorPage {
        let limit_bytes = Self::PAGE_BYTES;
        self.list(id, address, ListRequest { kind, prefix: String::new(), after, limit_bytes })
            .await
    }

    async fn list(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
        request: ListRequest,
    ) -> AcceptorPage {
        match self.ask(id.clone(), address, Request::List(request), Self::TIMEOUT).await {
            Some(Reply::Listed(page)) => Ok(page),
            Some(other) => Err(refusal(&id, &other)),
            None => Err(format!("acceptor {id} does not answer")),
        }
    }

    /// What each acceptor of the configuration holds of a key; `None` when it is silent.
    pub async fn copies(&self, key: &Key) -> Vec<(AcceptorId, Option<KeyCopy>)> {
        let configuration = self.configuration();
        let each = configuration.acceptors().map(async |id| {
            let ask = |request| {
                let request = Request::Register(key.clone(), request);
                self.ask(id.clone(), None, request, Self::TIMEOUT)
            };
            // No acceptor promises the lowest ballot: it says what it has promised.
            let prepare = RegisterRequest::Prepare { ballot: Ballot::ZERO };
            let copy = match futures::join!(ask(RegisterRequest::Read), ask(prepare)) {
                (
                    Some(
                        Reply::WasRead { accepted, record }
                        | Reply::Observed(Observed::WasRead(accepted, record, _)),
                    ),
                    Some(Reply::Conflict { seen }),
                ) => Some(KeyCopy { promised: seen, accepted, record }),
                _ => None,
            };
            (id.clone(), copy)
        });
        futures::future::join_all(each).await
    }

    /// Removes all registers of an acceptor that is in no list any more.
    pub async fn wipe(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
    ) -> Result<(), WipeError> {
        let wipe = Request::Membership(MembershipRequest::Wipe);
        let reply = self.ask(id.clone(), address, wipe, Self::WIPE_TIMEOUT).await;
        // The proposer sends a member no such request.
        let is_member = self.configuration().acceptors().any(|member| *member == id);
        match reply {
            Some(Reply::Wiped) => Ok(()),
            _ if is_member => Err(WipeError::Member(id)),
            Some(other) => Err(WipeError::Refused(refusal(&id, &other))),
            None => Err(WipeError::Silent(id)),
        }
    }

    /// Rescans every key under the configuration of an epoch.
    pub async fn rescan_all(&self, epoch: Epoch) -> Result<(), ReconfigurationError> {
        let mismatch = |found| UnsafeConfiguration::Mismatch { expected: epoch, found }.into();
        let mut after = None;
        loop {
            let page = self.rescan(after, usize::MAX).await.map_err(|error| match error {
                RescanError::Reconfigured(_, found) => mismatch(found),
                RescanError::NoQuorum | RescanError::Refused(..) => ReconfigurationError::Failed,
            })?;
            if page.config_version != epoch {
                return Err(mismatch(page.config_version));
            }
            after = page.after;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Reads the next keys after one, `most` of them at most, so that accept
    /// quorums of the configuration in force hold their values.
    ///
    /// The keys are the union of those that a prepare quorum tells: that meets
    /// every accept quorum by which a value was ever chosen (CASPaxos §2.3).
    pub async fn rescan(&self, after: Option<Key>, most: usize) -> Result<Rescanned, RescanError> {
        let configuration = self.configuration();
        let (mut keys, mut after) = self.next_keys(&configuration, after).await?;
        if keys.len() > most {
            keys.truncate(most);
            after = keys.last().cloned();
        }
        let rescanned = self.read_all(keys).await?.len();
        let config_version = self.configuration().epoch;
        if config_version != configuration.epoch {
            return Err(RescanError::Reconfigured(configuration.epoch, config_version));
        }
        Ok(Rescanned { rescanned, config_version, after })
    }

    /// The records of the next keys after one, each as it was at some moment since this was
    /// called, and where to go on.
    pub async fn records(
        &self,
        after: Option<Key>,
    ) -> Result<(Vec<(Key, Record)>, Option<Key>), RescanError> {
        loop {
            let configuration = self.configuration();
            let (mut keys, end) = self.next_keys(&configuration, after.clone()).await?;
            // No client may see the cluster's own keys.
            keys.retain(|key| !key.is_reserved());
            let records = self.read_all(keys).await?;
            // Else they may be those of acceptors that are no quorum any more.
            if self.configuration().epoch == configuration.epoch {
                return Ok((records, end));
            }
        }
    }

    async fn read_all(&self, keys: Vec<Key>) -> Result<Vec<(Key, Record)>, RescanError> {
        let reads = keys.into_iter().map(async |key| {
            let submit =
                |command| self.service.submit_within(key.clone(), command, Self::KEY_TIMEOUT);
            // A restore rejects writes, and a read is enough for safety.
            if self.rewrites
                && !key.is_reserved()
                && let Ok(answer) = submit(crate::caspaxos::repair::rewrite()).await
            {
                return Ok((key, answer.outcome.after));
            }
            match submit(Command::Get).await {
                Ok(answer) => Ok((key, answer.outcome.after)),
                Err(refusal) => Err(RescanError::Refused(key, refusal)),
            }
        });
        futures::stream::iter(reads).buffered(Self::KEYS_AT_ONCE).try_collect().await
    }

    /// A page of the union of a prepare quorum's keys, and where it ends.
    async fn next_keys(
        &self,
        configuration: &Configuration,
        after: Option<Key>,
    ) -> Result<(Vec<Key>, Option<Key>), RescanError> {
        let (kind, limit_bytes) = (ListKind::Accepted, Self::PAGE_BYTES);
        let request = ListRequest { kind, prefix: String::new(), after, limit_bytes };
        let asked = configuration
            .prepare
            .acceptors
            .iter()
            .map(async |id| (id.clone(), self.list(id.clone(), None, request.clone()).await));
        let mut pages: FuturesUnordered<_> = asked.collect();
        let (mut told, mut keys, mut end) = (Vec::new(), Vec::new(), None::<Key>);
        while !configuration.prepare.is_met_by(&told) {
            let Some((id, page)) = pages.next().await else { return Err(RescanError::NoQuorum) };
            let Ok(page) = page else { continue };
            told.push(id);
            keys.extend(page.entries.into_iter().map(|entry| entry.key));
            // Beyond the first end, one of them has not told.
            end = match (end, page.more_after) {
                (Some(one), Some(other)) => Some(one.min(other)),
                (one, other) => one.or(other),
            };
        }
        keys.retain(|key| end.as_ref().is_none_or(|end| key <= end));
        keys.sort_unstable();
        keys.dedup();
        Ok((keys, end))
    }

    /// What the proposer knows and does; where some share the keys, the first, and
    /// in `shards` all of them. `None` when it has ended.
    pub async fn describe(&self) -> Option<serde_json::Value> {
        let mut each = Vec::new();
        for shard in &self.shards {
            let (answer, description) = oneshot::channel();
            shard.do_send(Describe { answer });
            each.push(description.await.ok()?);
        }
        let mut shown = each[0].clone();
        if each.len() > 1 {
            shown["shards"] = each.into();
        }
        Some(shown)
    }

    /// Combines the obstacles of all shards, because each knows only of its own writes. Returns
    /// `None` if a proposer has stopped.
    pub(crate) async fn obstacles(&self) -> Option<Obstacles> {
        let mut all = Obstacles::default();
        for shard in &self.shards {
            let found = shard.send(FindObstacles).await.ok()?;
            all.full_acceptors.extend(found.full_acceptors);
            all.is_quorum_full |= found.is_quorum_full;
            all.is_stalled |= found.is_stalled;
        }
        Some(all)
    }

    fn first(&self) -> &Addr<Proposer> {
        &self.shards[0]
    }

    async fn ask(
        &self,
        to: AcceptorId,
        address: Option<AcceptorAddress>,
        request: Request,
        timeout: Duration,
    ) -> Option<Reply> {
        let mut tries = 0..Self::TRIES;
        loop {
            tries.next()?;
            match self.ask_once(to.clone(), address.clone(), request.clone(), timeout).await {
                // The proposer follows the fence, or the acceptor is told of it, so
                // that the next try may pass.
                Some(Reply::Fenced(_) | Reply::Behind) if !tries.is_empty() => {}
                reply => return reply,
            }
        }
    }

    async fn ask_once(
        &self,
        to: AcceptorId,
        address: Option<AcceptorAddress>,
        request: Request,
        timeout: Duration,
    ) -> Option<Reply> {
        let (answer, mut reply) = oneshot::channel();
        self.first().do_send(Inquire { to: to.clone(), address, request, answer });
        let (timeout, began) =
            (rpc::raised(timeout) + 3 * context().distances.farthest(), Instant::now());
        loop {
            match tokio::time::timeout(timeout, &mut reply).await {
                Ok(reply) => return reply.ok()?,
                Err(_) if began.elapsed() > MAX_TRANSFER_TIME => return None,
                Err(_) if self.first().send(IsTransferring(to.clone())).await.ok()? => {}
                Err(_) => return None,
            }
        }
    }
}

fn refusal(id: &AcceptorId, reply: &Reply) -> String {
    match reply {
        Reply::Fenced(fence) => {
            format!("acceptor {id} has moved on to configuration {}; try again", fence.epoch.0)
        }
        Reply::NotAMember => {
            format!("acceptor {id} belongs to no cluster: it lost its data, or was never added")
        }
        Reply::OtherCluster { held } => format!("acceptor {id} belongs to another cluster, {held}"),
        Reply::Unconfirmed(_) => format!(
            "acceptor {id} is not serving until its store is confirmed to be current; if this \
             persists, see the node logs"
        ),
        Reply::Behind => {
            format!("acceptor {id} has not taken over the current configuration; see the node logs")
        }
        _ => format!("acceptor {id} sent an unexpected response"),
    }
}
