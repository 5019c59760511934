//! `AcceptorAdmin`, with which operators inspect and change the acceptors through a node's
//! proposer. Read this file first. The submodules add listings, repairs, readiness and tombstone
//! removal.
//!
//! A *rescan* reads every key through the proposer, which leaves each value on a quorum of the
//! current acceptors. An acceptor's *fence* is the lowest configuration number (epoch) and garbage
//! collection number (age) that it serves; it rejects calls that carry lower ones.
//!
//! The proposer is split into *shards*, actors that partition the keys. The *deployment file* holds
//! the node's settings, including the initial acceptors. *Reserved* keys hold the cluster's own
//! data.

mod deployment_drift;
mod merged;
mod nodes;
mod reachability;
mod repairs;
mod sweeps;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::Addr;
use caspaxos::{
    AcceptorAddress, AcceptorId, AcceptorStatus, Ballot, Configuration, ConfigurationStep, Epoch,
    ListKind, ListPage, ListRequest, MembershipRequest, Observed, ProposerId, ReconfigurationError,
    RegisterRequest, Reply, Request, UnsafeConfiguration,
};
use futures::stream::{FuturesUnordered, StreamExt, TryStreamExt};
use health::status::ProposerStatus;
use identity::ClusterId;
use kv::{Command, Key, KeyResponse, Record, RequestError, Submission};
use serde::Serialize;
use service::limits::admission::Admitter;
use service::node::context::Context;
use service::redis::registers::Operation;
use tokio::sync::oneshot;

use self::merged::{Merged, Newest, Scanned};
use super::Location;
use crate::actors::admin::{
    Describe, FindObstacles, Inquire, IsTransferring, MAX_TRANSFER_TIME, Obstacles, ProposerView,
    Reconfigure,
};
use crate::actors::proposer::Proposer;

/// A handle for administering a proposer and, through it, its acceptors.
#[derive(Clone)]
pub struct AcceptorAdmin {
    proposer: ProposerId,
    /// The proposer's shards. The first one executes administrative requests.
    shards: Vec<Addr<Proposer>>,
    view: Arc<ProposerView>,
    admitter: Arc<Admitter>,
    /// The peer address of each node in the deployment file, by the node's name.
    peers: Arc<BTreeMap<String, AcceptorAddress>>,
    /// The address of each initial acceptor in the deployment file. It overrides the address that
    /// the cluster's configuration has for that acceptor.
    initial: Arc<BTreeMap<AcceptorId, AcceptorAddress>>,
    /// Whether a rescan sends each value to all acceptors, even if a quorum holds it.
    rewrites: bool,
}

/// One acceptor's register for a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyCopy {
    /// The highest ballot that the acceptor has seen.
    pub promised: Ballot,
    /// The ballot of the accepted value.
    pub accepted: Ballot,
    /// The part of the value that clients see.
    pub record: Record,
}

/// The result of rescanning one page of keys: reading each, so that a current quorum holds it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rescanned {
    /// The number of keys that were rescanned.
    pub rescanned: usize,
    /// The epoch of the configuration under which they were rescanned.
    pub config_version: Epoch,
    /// The key to continue after, or `None` if the rescan is complete.
    pub after: Option<Key>,
}

/// Why a page of keys could not be rescanned.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RescanError {
    /// Too few acceptors listed their keys.
    #[error("could not list keys from a quorum of acceptors")]
    NoQuorum,
    /// The configuration changed during the rescan.
    #[error("the configuration changed from version {} to {}; start again", .0.0, .1.0)]
    Reconfigured(Epoch, Epoch),
    /// A key could not be read.
    #[error("key {0}: {1}")]
    Refused(Key, RequestError),
}

/// Why an acceptor was not wiped.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum WipeError {
    /// The acceptor is still in the configuration.
    #[error(
        "acceptor {0} belongs to the configuration; take it out first: gryadkactl acceptors \
         shrink {0}"
    )]
    Member(AcceptorId),
    /// The acceptor rejected the request for this reason.
    #[error("{0}")]
    Refused(String),
    /// The acceptor did not respond, so it may or may not have been wiped.
    #[error("acceptor {0} does not answer; start it")]
    Silent(AcceptorId),
}

/// One page of an acceptor's registers, or an error message.
pub type AcceptorPage = Result<ListPage, String>;

impl AcceptorAdmin {
    /// The timeout of one call to an acceptor.
    const CALL_TIMEOUT: Duration = Duration::from_secs(1);
    /// The most attempts at a call while acceptor and proposer disagree on the epoch or the age.
    const TRIES: usize = 5;
    /// The timeout of a reconfiguration step.
    const STEP_TIMEOUT: Duration = Duration::from_secs(5);
    const WIPE_TIMEOUT: Duration = Duration::from_secs(60);
    const KEY_TIMEOUT: Duration = Duration::from_secs(5);
    const KEYS_AT_ONCE: usize = 32;
    const PAGE_BYTES: u32 = 64 << 10;

    pub(crate) fn context(&self) -> &Arc<Context> {
        &self.admitter.context
    }

    /// Creates a handle on a node's proposer shards, of which there must be at least one. `view`
    /// belongs to the first shard. `peers` has the nodes' addresses, by their names.
    pub fn new(
        proposer: ProposerId,
        shards: Vec<Addr<Proposer>>,
        view: Arc<ProposerView>,
        admitter: Arc<Admitter>,
        peers: BTreeMap<String, AcceptorAddress>,
    ) -> Self {
        AcceptorAdmin {
            proposer,
            shards,
            view,
            admitter,
            peers: Arc::new(peers),
            initial: Arc::default(),
            rewrites: false,
        }
    }

    pub(crate) fn with_initial(self, initial: BTreeMap<AcceptorId, AcceptorAddress>) -> Self {
        AcceptorAdmin { initial: Arc::new(initial), ..self }
    }

    pub(crate) fn deployed_address(&self, id: &AcceptorId) -> Option<&AcceptorAddress> {
        self.initial.get(id)
    }

    /// Where an acceptor is. The deployment file overrides the configuration.
    pub(crate) fn location(&self, now: &Configuration, id: &AcceptorId) -> Option<Location> {
        let of_repaired = || now.repairing().filter(|target| target.id == *id)?.address;
        let listed = self.deployed_address(id).or(now.addresses.get(id)).cloned();
        listed.or_else(of_repaired)?.0.parse().ok()
    }

    /// The cluster's ID, once it is known.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.view.cluster().get()
    }

    /// The proposer's ID.
    pub fn proposer(&self) -> ProposerId {
        self.proposer
    }

    /// The configuration that is active on this node.
    pub fn configuration(&self) -> Configuration {
        self.view.configuration()
    }

    /// The addresses that this node knows without a caller's help: those in its deployment file,
    /// and those in the configurations that have been active here.
    pub fn known_addresses(&self) -> Vec<AcceptorAddress> {
        let mut addresses = self.view.addresses();
        addresses.extend(self.peers.values().chain(self.initial.values()).cloned());
        addresses
    }

    /// Applies one reconfiguration step, and returns the new epoch.
    pub async fn reconfigure(
        &self,
        step: ConfigurationStep,
    ) -> Result<Epoch, ReconfigurationError> {
        let (answer, result) = oneshot::channel();
        let timeout = Self::STEP_TIMEOUT;
        self.first().do_send(Reconfigure { step, timeout, answer });
        // The proposer responds only after writing to this node's disk, which may hang.
        match tokio::time::timeout(2 * timeout, result).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => Err(ReconfigurationError::Unknown),
        }
    }

    /// Returns the status of each acceptor in the configuration, or `None` if it does not respond.
    pub async fn statuses(&self) -> Vec<(AcceptorId, Option<AcceptorStatus>)> {
        let configuration = self.configuration();
        let each = configuration
            .acceptors()
            .map(async |id| (id.clone(), self.status(id.clone(), None).await));
        futures::future::join_all(each).await
    }

    /// Returns an acceptor's status, or `None` if it does not respond. The acceptor need not be in
    /// the configuration.
    pub async fn status(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
    ) -> Option<AcceptorStatus> {
        match self.ask(id, address, Request::Status, Self::CALL_TIMEOUT).await {
            Some(Reply::Status(status)) => Some(status),
            _ => None,
        }
    }

    /// Lists one page of an acceptor's registers.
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
        match self.ask(id.clone(), address, Request::List(request), Self::CALL_TIMEOUT).await {
            Some(Reply::Listed(page)) => Ok(page),
            Some(other) => Err(rejection(&id, &other)),
            None => Err(format!("acceptor {id} does not answer")),
        }
    }

    /// Returns each configured acceptor's register for a key, or `None` if it does not respond.
    pub async fn copies(&self, key: &Key) -> Vec<(AcceptorId, Option<KeyCopy>)> {
        let configuration = self.configuration();
        let each = configuration.acceptors().map(async |id| {
            let ask = |request| {
                let request = Request::Register(key.clone(), request);
                self.ask(id.clone(), None, request, Self::CALL_TIMEOUT)
            };
            // A prepare with the lowest ballot fails, and the conflict reveals the promised ballot.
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

    /// Removes all registers of an acceptor that has left the configuration.
    pub async fn wipe(
        &self,
        id: AcceptorId,
        address: Option<AcceptorAddress>,
    ) -> Result<(), WipeError> {
        let wipe = Request::Membership(MembershipRequest::Wipe);
        let reply = self.ask(id.clone(), address, wipe, Self::WIPE_TIMEOUT).await;
        // The proposer never wipes an acceptor of the configuration. Report that case as `Member`.
        let is_member = self.configuration().acceptors().any(|member| *member == id);
        match reply {
            Some(Reply::Wiped) => Ok(()),
            _ if is_member => Err(WipeError::Member(id)),
            Some(other) => Err(WipeError::Refused(rejection(&id, &other))),
            None => Err(WipeError::Silent(id)),
        }
    }

    /// Rescans every key. Fails unless the configuration stays at `epoch` throughout.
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

    /// Reads up to `most` keys that follow `after`. Each read leaves the key's value on an accept
    /// quorum of the active configuration.
    ///
    /// The keys are the union of a prepare quorum's listings, because that quorum intersects every
    /// accept quorum that has ever chosen a value (CASPaxos §2.3).
    pub async fn rescan(&self, after: Option<Key>, most: usize) -> Result<Rescanned, RescanError> {
        let configuration = self.configuration();
        let (mut registers, mut after) = self.next_registers(&configuration, after).await?;
        if registers.len() > most {
            registers.truncate(most);
            after = registers.last().map(|it| it.entry.key.clone());
        }
        let rescanned = registers.len();
        // Skip values that an accept quorum already holds, since reading them would change nothing.
        // `rewrites` still sends the live ones to all acceptors, but no acceptor needs such a
        // tombstone. Skipping those lets garbage collection resume much sooner.
        registers.retain(|it| !it.is_chosen || (self.rewrites && it.entry.record.is_live()));
        self.read_all(registers.into_iter().map(|it| it.entry.key).collect()).await?;
        let config_version = self.configuration().epoch;
        if config_version != configuration.epoch {
            return Err(RescanError::Reconfigured(configuration.epoch, config_version));
        }
        Ok(Rescanned { rescanned, config_version, after })
    }

    /// Runs a command on the first shard, so under the configuration that this handle shows.
    pub(super) async fn submit(
        &self,
        key: Key,
        command: impl Into<Submission>,
        timeout: Duration,
    ) -> Result<KeyResponse, RequestError> {
        let submission = command.into();
        let admission = self.admitter.admit_within(submission.size_bytes(), timeout).await?;
        let operation = Operation::Plain(submission);
        Ok(self.shards().first().submit(key, operation, Some(&admission)).await?.0)
    }

    async fn read_all(&self, keys: Vec<Key>) -> Result<Vec<(Key, Record)>, RescanError> {
        let reads = keys.into_iter().map(async |key| {
            let submit = |command| self.submit(key.clone(), command, Self::KEY_TIMEOUT);
            // Fall back to a read if the rewrite fails, as during a restore. A read is enough for
            // safety.
            if self.rewrites
                && !key.is_reserved()
                && let Ok(answer) = submit(caspaxos::repair::rewrite()).await
            {
                return Ok((key, answer.outcome.after));
            }
            match submit(Command::Get).await {
                Ok(answer) => Ok((key, answer.outcome.after)),
                Err(rejection) => Err(RescanError::Refused(key, rejection)),
            }
        });
        futures::stream::iter(reads).buffered(Self::KEYS_AT_ONCE).try_collect().await
    }

    /// Returns one page of the registers that a prepare quorum lists, and the key to continue after.
    async fn next_registers(
        &self,
        configuration: &Configuration,
        after: Option<Key>,
    ) -> Result<(Vec<Newest>, Option<Key>), RescanError> {
        let (kind, limit_bytes) = (ListKind::Accepted, Self::PAGE_BYTES);
        let request = ListRequest { kind, prefix: String::new(), after, limit_bytes };
        let asked = configuration
            .prepare
            .acceptors
            .iter()
            .map(async |id| (id.clone(), self.list(id.clone(), None, request.clone()).await));
        let mut pages: FuturesUnordered<_> = asked.collect();
        let mut merged = Merged::new(configuration);
        while !merged.has_quorum() {
            let (from, page) = pages.next().await.ok_or(RescanError::NoQuorum)?;
            if let Ok(page) = page {
                merged.add(Scanned { from, page, annotations: Vec::new() });
            }
        }
        Ok(merged.finish_with_reserved())
    }

    /// Describes the first shard's state. If there are several shards, `shards` lists all
    /// of them. Returns `None` if the proposer has stopped.
    pub async fn describe(&self) -> Option<ProposerStatus> {
        let mut each = Vec::new();
        for shard in &self.shards {
            let (answer, description) = oneshot::channel();
            shard.do_send(Describe { answer });
            each.push(description.await.ok()?);
        }
        let mut shown = each[0].clone();
        if each.len() > 1 {
            shown.shards = each;
        }
        Some(shown)
    }

    /// Returns what blocks writes, such as full acceptors, merged over all shards because each
    /// knows only of its own writes. Returns `None` if a shard has stopped.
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
                // Retry: the exchange has updated whichever side had the older epoch or age.
                Some(Reply::Fenced(_) | Reply::Behind) if !tries.is_empty() => {}
                reply => return reply,
            }
        }
    }

    /// Calls an acceptor once. The timeout is extended while a large transfer to or from it is
    /// advancing, up to `MAX_TRANSFER_TIME`.
    async fn ask_once(
        &self,
        to: AcceptorId,
        address: Option<AcceptorAddress>,
        request: Request,
        timeout: Duration,
    ) -> Option<Reply> {
        let (answer, mut reply) = oneshot::channel();
        self.first().do_send(Inquire { to: to.clone(), address, request, answer });
        let (timeout, began) = (
            peer::raised(self.context(), timeout) + 3 * self.context().distances.farthest(),
            Instant::now(),
        );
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

fn rejection(id: &AcceptorId, reply: &Reply) -> String {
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
