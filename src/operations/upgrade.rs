//! Reads and raises two cluster-wide numbers, on either protocol: the feature level, which says
//! which data formats are in use, and the index floor, which the index of any later change exceeds.
//!
//! An operator raises the feature level after a rolling upgrade, and older releases cannot rejoin
//! afterwards. A restore raises the index floor, so that no index is issued twice.

use caspaxos::{Configuration, ReconfigurationError};
use futures::future::join_all;
use identity::{FeatureLevel, Raise};
use kv::{Command, Key, RequestError};
use peer::{Batch, BatchCalls, PeerClient};
use raft::ChangeError;
use service::RaftBackend;
use service::Service;

use super::acceptor_admin::AcceptorAdmin;
use super::location::Location;

/// A handle for reading and raising the cluster's feature level and index floor.
pub(crate) struct Upgrader<'a> {
    pub cluster: &'a str,
    pub node: &'a str,
    pub service: &'a Service,
    /// The handle to the CASPaxos acceptors, or `None` on Raft.
    pub acceptors: Option<&'a AcceptorAdmin>,
}

/// A member whose release must be checked. Redis acceptors have none: proposers supply their code.
struct Peer {
    name: String,
    url: String,
    /// An empty batch, whose response reveals the member's feature level.
    probe: BatchCalls,
}

impl Upgrader<'_> {
    /// The feature level as this node knows it. The cluster's may be higher.
    pub fn known_level(&self) -> FeatureLevel {
        match self.acceptors {
            Some(acceptors) => acceptors.configuration().feature_level(),
            None => self.service.raft().map_or_default(|it| it.replica().state().feature_level()),
        }
    }

    /// The feature level, confirmed by a quorum.
    pub async fn level(&self) -> Result<FeatureLevel, RequestError> {
        self.index().await.map(|_| self.known_level())
    }

    /// Returns the cluster's change index, confirmed by a quorum. A new key gets a higher index.
    pub async fn index(&self) -> Result<u64, RequestError> {
        // Reading a key that no client can write costs one quorum round, which also brings this
        // node's feature level up to date.
        let absent = Key::try_from("\0absent").expect("a constant");
        let Some(acceptors) = self.acceptors else {
            let index = self.service.submit(absent.clone(), Command::Get).await?.index;
            let due =
                self.service.raft().and_then(|raft| Some((raft, raft.replica().level_due()?)));
            let Some((raft, level)) = due else { return Ok(index) };
            // A new cluster serves reads before its initial level is committed, so commit it now.
            let raised = raft.raise(Raise::FeatureLevel(level)).await;
            raised.map_err(|error| {
                RequestError::Failed(format!("the cluster is starting: {error}"))
            })?;
            return Ok(self.service.submit(absent, Command::Get).await?.index);
        };
        let timeout = self.service.context().timeout();
        // On CASPaxos, an absent key reports an upper bound on the indices of collected keys.
        let collected = acceptors.submit(absent, Command::Get, timeout).await?.index;
        Ok(collected.max(acceptors.configuration().index_floor()))
    }

    /// Rejects a feature whose level the cluster has not reached.
    pub async fn require(&self, needed: FeatureLevel) -> Result<(), ChangeError> {
        if self.known_level() >= needed {
            return Ok(());
        }
        self.level().await?.require(needed).map_err(|low| ChangeError::Conflict(low.to_string()))
    }

    /// Raises a cluster-wide number. The feature level rises only if every member supports it.
    pub async fn raise(&self, raise: Raise) -> Result<(), ChangeError> {
        let limit =
            self.acceptors.map_or(raft::MAX_INDEX_FLOOR, |_| Configuration::MAX_INDEX_FLOOR);
        raise.check(limit).map_err(ChangeError::Conflict)?;
        let current = self.level().await?;
        match raise {
            Raise::FeatureLevel(level) if level < current => {
                let why =
                    format!("the cluster is at feature level {current}, which cannot be lowered");
                return Err(ChangeError::Conflict(why));
            }
            Raise::FeatureLevel(level) if level > current => self.check_members(level).await?,
            _ => self.require(raise.level()).await?,
        }
        if let Some(raft) = self.service.raft() {
            return raft.raise(raise).await;
        }
        let acceptors =
            self.acceptors.ok_or(RequestError::Failed("this node has no replica".into()))?;
        let Some(step) = acceptors.configuration().step_to_raise(raise) else { return Ok(()) };
        match acceptors.reconfigure(step).await {
            // Call all acceptors, so that any that missed the step record the new feature level.
            // The result of the call does not matter.
            Ok(_) => drop(acceptors.copies(&Key::configuration()).await),
            Err(error @ ReconfigurationError::Unknown) => {
                Err(RequestError::Unknown(error.to_string()))?
            }
            Err(error) => Err(RequestError::Failed(error.to_string()))?,
        }
        Ok(())
    }

    async fn check_members(&self, level: FeatureLevel) -> Result<(), ChangeError> {
        if let Some(target) = self.acceptors.and_then(|it| it.configuration().repairing()) {
            let why = format!("acceptor {} is being repaired; wait for that", target.id);
            return Err(RequestError::Failed(why).into());
        }
        let checks = self.peers().into_iter().map(|peer| self.check_member(peer, level));
        join_all(checks).await.into_iter().collect()
    }

    async fn check_member(&self, peer: Peer, level: FeatureLevel) -> Result<(), ChangeError> {
        let Peer { name, url, probe: calls } = peer;
        let (cluster, sender) = (self.cluster.to_owned(), self.node.to_owned());
        let timeout_ms = Service::REQUEST_TIMEOUT.as_millis() as u32;
        let client = PeerClient::new(self.service.context(), &url);
        if let Err(error) = client.exchange(&Batch { cluster, sender, timeout_ms, calls }).await {
            let why = format!("{name} did not report its release ({error}); start it or remove it");
            return Err(RequestError::Failed(why).into());
        }
        match client.shared_level() >= level {
            true => Ok(()),
            false => Err(ChangeError::Conflict(format!(
                "{name} at {url} does not support feature level {level}; upgrade it first"
            ))),
        }
    }

    fn peers(&self) -> Vec<Peer> {
        let Some(acceptors) = self.acceptors else {
            // Skip a sole member: it is this node, whose certificate may not let it call itself.
            let members =
                self.service.raft().map(RaftBackend::members).filter(|members| members.len() > 1);
            let members = members.into_iter().flatten();
            let peers = members.map(|member| Peer {
                name: format!("member {}", member.id),
                url: member.peer_url,
                probe: BatchCalls::Replica { from: member.id, to: member.id, calls: Vec::new() },
            });
            return peers.collect();
        };
        let configuration = acceptors.configuration();
        let peers = configuration.acceptors().filter_map(|id| {
            let Location::Peer(url) = acceptors.location(&configuration, id)? else { return None };
            let probe = BatchCalls::Acceptor { to: id.clone(), calls: Vec::new() };
            Some(Peer { name: format!("acceptor {id}"), url: url.to_string(), probe })
        });
        peers.collect()
    }
}
