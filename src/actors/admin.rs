//! The administrative messages to a CASPaxos proposer actor, which `proposer/admin.rs` handles.
//! `ProposerView` shows the proposer's configuration to other threads, and `ConfigurationKeeper`
//! saves it on disk.
//!
//! A *configuration* lists the acceptors and the quorum sizes, and its *epoch* is its number. It
//! also carries the *feature level*, which is raised once all nodes support newer features, and the
//! *restore mark*, which says whether a restore from a backup is blocking clients.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, RwLock};
use std::thread::JoinHandle;
use std::time::Duration;

use acceptor_store::StoredConfiguration;
use actix::{Message, Recipient};
use caspaxos::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, ReconfigurationError,
    Reply, Request,
};
use identity::{ClusterId, FeatureLevel, OwnCluster, RestoreMark};
use storage::{Directory, RealDirectory, replace_json_in};
use tokio::sync::oneshot;

use super::corruption::CorruptionHandler;
use super::store_problems::StoreProblems;

/// Performs one step of a configuration change.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Reconfigure {
    /// The new acceptor lists and quorum sizes.
    pub step: ConfigurationStep,
    /// How long the operator waits.
    pub timeout: Duration,
    /// Receives the epoch that is active and saved on this node's disk, or the step's error.
    pub answer: oneshot::Sender<Result<Epoch, ReconfigurationError>>,
}

/// Sends a request to one acceptor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Inquire {
    /// The name of the acceptor to ask.
    pub to: AcceptorId,
    /// The acceptor's address, if the configuration lacks it.
    pub address: Option<AcceptorAddress>,
    /// The request to send.
    pub request: Request,
    /// The reply; `None` when it is known that none will come.
    pub answer: oneshot::Sender<Option<Reply>>,
}

/// Asks a proposer for its status, for troubleshooting.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Describe {
    pub answer: oneshot::Sender<health::status::ProposerStatus>,
}

/// Asks a proposer what keeps it from writing.
#[derive(Message)]
#[rtype(result = "Obstacles")]
pub(crate) struct FindObstacles;

/// The conditions that keep a proposer from writing.
#[derive(Default)]
pub(crate) struct Obstacles {
    /// The acceptors that have rejected a write for lack of room.
    pub full_acceptors: BTreeSet<String>,
    /// Whether a write cannot reach a quorum without one of the full acceptors.
    pub is_quorum_full: bool,
    /// Whether writes keep failing although a quorum responds to reads.
    pub is_stalled: bool,
}

/// Gives a proposer the addresses of its node's other shards (proposers with their own keys).
#[derive(Message)]
#[rtype(result = "()")]
pub struct Siblings(pub Vec<Recipient<Follow>>);

/// The time limit for fetching one page of keys over a slow link, even if data keeps arriving.
pub(crate) const MAX_TRANSFER_TIME: Duration = Duration::from_secs(60);

/// Asks whether a large transfer to or from an acceptor is advancing.
#[derive(Message)]
#[rtype(result = "bool")]
pub(crate) struct IsTransferring(pub AcceptorId);

/// Notifies a proposer of a configuration that is active at another shard.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Follow(pub Configuration);

/// The part of a proposer's state that any thread can read.
pub struct ProposerView {
    cluster: OwnCluster,
    configuration: RwLock<Configuration>,
    /// Copies of two configuration fields, so that requests can read them without taking the lock.
    restore_mark: AtomicU64,
    feature_level: AtomicU8,
    /// The acceptor addresses of every configuration that has been active on this node.
    addresses: RwLock<Vec<AcceptorAddress>>,
    pub(crate) store_problems: Arc<StoreProblems>,
}

impl ProposerView {
    /// Creates a starting proposer's shared state. `cluster` is `None` if it has not joined one.
    pub fn new(
        cluster: Option<ClusterId>,
        configuration: Configuration,
        store_problems: Arc<StoreProblems>,
    ) -> Arc<Self> {
        let addresses = RwLock::new(configuration.addresses.values().cloned().collect());
        Arc::new(ProposerView {
            cluster: OwnCluster::new(cluster),
            restore_mark: AtomicU64::new(configuration.restore_mark().into()),
            feature_level: AtomicU8::new(configuration.feature_level().number()),
            configuration: RwLock::new(configuration),
            addresses,
            store_problems,
        })
    }

    /// The cluster, once it is known.
    pub fn cluster(&self) -> &OwnCluster {
        &self.cluster
    }

    /// The configuration that is active on this node.
    pub fn configuration(&self) -> Configuration {
        self.configuration.read().expect(LOCK).clone()
    }

    pub(crate) fn restore_mark(&self) -> RestoreMark {
        self.restore_mark.load(Ordering::SeqCst).into()
    }

    pub(crate) fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::new(self.feature_level.load(Ordering::SeqCst))
    }

    /// The acceptor addresses of the current and all earlier configurations.
    pub fn addresses(&self) -> Vec<AcceptorAddress> {
        self.addresses.read().expect(LOCK).clone()
    }

    pub(crate) fn set(&self, configuration: Configuration) {
        let mut addresses = self.addresses.write().expect(LOCK);
        for address in configuration.addresses.values() {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        drop(addresses);
        self.restore_mark.store(configuration.restore_mark().into(), Ordering::SeqCst);
        self.feature_level.store(configuration.feature_level().number(), Ordering::SeqCst);
        *self.configuration.write().expect(LOCK) = configuration;
    }

    /// The state to save on disk, once the cluster is known.
    pub(crate) fn to_store(&self) -> Option<StoredConfiguration> {
        Some(StoredConfiguration {
            cluster: self.cluster.get()?,
            configuration: self.configuration(),
        })
    }
}

const LOCK: &str = "nothing panics while it holds the lock";

type Job = Box<dyn FnOnce() + Send>;

/// Saves a proposer's configuration on disk, using a dedicated thread.
pub struct ConfigurationKeeper {
    directory: RealDirectory,
    jobs: Sender<Job>,
    corruption: CorruptionHandler,
}

impl ConfigurationKeeper {
    /// The file's name in the data directory.
    pub(crate) const FILE: &str = "configuration.json";

    /// Starts the thread; it ends when the keeper is dropped.
    pub fn start(
        directory: RealDirectory,
        corruption: CorruptionHandler,
    ) -> std::io::Result<(Self, JoinHandle<()>)> {
        let (jobs, queue) = channel::<Job>();
        let thread = std::thread::Builder::new().name("configuration".into());
        let thread = thread.spawn(move || queue.into_iter().for_each(|job| job()))?;
        Ok((ConfigurationKeeper { directory, jobs, corruption }, thread))
    }

    /// Saves the cluster ID and the configuration in the background.
    pub(crate) fn keep(&self, kept: StoredConfiguration) {
        let (directory, path) = (self.directory.clone(), self.directory.path(Self::FILE));
        let corruption = self.corruption.clone();
        self.then(move || {
            match replace_json_in(&directory, Self::FILE, &kept) {
                Ok(()) => {}
                // A full disk or a deleted directory is not fatal: acceptors know the
                // configuration.
                Err(error)
                    if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::NotFound) =>
                {
                    log::error!("{}: cannot save the configuration: {error}", path.display());
                }
                Err(error) => {
                    let why = format!("cannot save the configuration: {error}");
                    corruption.exit(path.display(), why);
                }
            }
        });
    }

    /// Runs `what` after all pending saves have finished.
    pub(crate) fn then(&self, what: impl FnOnce() + Send + 'static) {
        // Sending can fail only while the process exits, as the thread outlives the keeper.
        let _ = self.jobs.send(Box::new(what));
    }
}
