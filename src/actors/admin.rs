//! What operators ask of a proposer: its configuration, and its acceptors one
//! by one.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, RwLock};
use std::thread::JoinHandle;
use std::time::Duration;

use actix::{Message, Recipient};
use tokio::sync::oneshot;

use super::acceptor::end_with_broken_disk;
use super::store_problems::StoreProblems;
use crate::caspaxos::{
    AcceptorAddress, AcceptorId, Collected, Configuration, ConfigurationStep, Epoch,
    ReconfigurationError, Reply, Request,
};
use crate::identity::{ClusterId, FeatureLevel, OwnCluster, RestoreMark};
use crate::kv::Key;
use crate::store::{StoredConfiguration, write_configuration};

/// Makes a step to another configuration.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Reconfigure {
    /// The step.
    pub step: ConfigurationStep,
    /// How long the operator waits.
    pub timeout: Duration,
    /// The version that is in force and on this node's disk, or why the step
    /// was not made.
    pub answer: oneshot::Sender<Result<Epoch, ReconfigurationError>>,
}

/// Removes deleted registers from all acceptors.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Collect {
    /// Their keys, as far as is known, with the modified indices of the deletions.
    pub keys: Vec<(Key, u64)>,
    /// How long it may take.
    pub timeout: Duration,
    /// What it came to.
    pub answer: oneshot::Sender<Collected>,
}

/// Asks one acceptor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Inquire {
    /// The acceptor.
    pub to: AcceptorId,
    /// Where it is, if the configuration does not say.
    pub address: Option<AcceptorAddress>,
    /// The question.
    pub request: Request,
    /// The reply; `None` when it is known that none will come.
    pub answer: oneshot::Sender<Option<Reply>>,
}

/// Asks a proposer what it knows and does, for people who look for a fault.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Describe {
    /// The description, in fields with names.
    pub answer: oneshot::Sender<serde_json::Value>,
}

/// Asks a proposer what keeps it from writing.
#[derive(Message)]
#[rtype(result = "Obstacles")]
pub(crate) struct FindObstacles;

/// What keeps a proposer from writing.
#[derive(Default)]
pub(crate) struct Obstacles {
    /// The acceptors that have rejected a write for lack of room.
    pub full_acceptors: BTreeSet<String>,
    /// Whether every quorum includes one of them.
    pub is_quorum_full: bool,
    /// Whether writes keep failing although a quorum responds to reads.
    pub is_stalled: bool,
}

/// Tells a proposer of all that share the keys of its node.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Siblings(pub Vec<Recipient<Follow>>);

/// How long one page may take on a slow link, however steadily data arrives.
pub(crate) const MAX_TRANSFER_TIME: Duration = Duration::from_secs(60);

/// Asks whether a large transfer to or from an acceptor is advancing.
#[derive(Message)]
#[rtype(result = "bool")]
pub(crate) struct IsTransferring(pub AcceptorId);

/// Tells a proposer of a configuration that is in force at a sibling.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Follow(pub Configuration);

/// What can be seen of a proposer from any thread.
pub struct ProposerView {
    cluster: OwnCluster,
    configuration: RwLock<Configuration>,
    /// Copied from the configuration, because every request on every thread reads them.
    restore_mark: AtomicU64,
    feature_level: AtomicU8,
    /// Where the acceptors of all configurations are that were in force here.
    addresses: RwLock<Vec<AcceptorAddress>>,
    pub(crate) store_problems: Arc<StoreProblems>,
}

// Part of the API since f643916. The disk lacks them, but the view only reads its status.
impl UnwindSafe for ProposerView {}
impl RefUnwindSafe for ProposerView {}

impl ProposerView {
    /// The view of a proposer that starts with this cluster, if it was one of it
    /// before, and this configuration.
    pub fn new(cluster: Option<ClusterId>, configuration: Configuration) -> Arc<Self> {
        Self::with_problems(cluster, configuration, Arc::default())
    }

    pub(crate) fn with_problems(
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

    /// The configuration in force here.
    pub fn configuration(&self) -> Configuration {
        self.configuration.read().expect(LOCK).clone()
    }

    pub(crate) fn restore_mark(&self) -> RestoreMark {
        self.restore_mark.load(Ordering::SeqCst).into()
    }

    pub(crate) fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::new(self.feature_level.load(Ordering::SeqCst))
    }

    /// Where the acceptors of this configuration and of earlier ones are.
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

    /// What is to be kept, once the cluster is known.
    pub(crate) fn to_store(&self) -> Option<StoredConfiguration> {
        Some(StoredConfiguration {
            cluster: self.cluster.get()?,
            configuration: self.configuration(),
        })
    }
}

const LOCK: &str = "nothing panics while it holds the lock";

type Job = Box<dyn FnOnce() + Send>;

/// Keeps the configuration of a proposer on the disk, on a thread of its own.
pub struct ConfigurationKeeper {
    path: PathBuf,
    jobs: Sender<Job>,
}

impl ConfigurationKeeper {
    /// Starts the thread; it ends when the keeper is dropped.
    pub fn start(path: PathBuf) -> std::io::Result<(Self, JoinHandle<()>)> {
        let (jobs, queue) = channel::<Job>();
        let thread = std::thread::Builder::new().name("configuration".into());
        let thread = thread.spawn(move || queue.into_iter().for_each(|job| job()))?;
        Ok((ConfigurationKeeper { path, jobs }, thread))
    }

    /// Keeps the cluster and the configuration.
    pub fn keep(&self, kept: StoredConfiguration) {
        let path = self.path.clone();
        self.then(move || {
            match write_configuration(&path, &kept) {
                Ok(()) => {}
                // The former one is there still, and the acceptors tell the newest.
                Err(error) if error.kind() == ErrorKind::StorageFull => {
                    log::error!("{}: cannot save the configuration: {error}", path.display());
                }
                Err(error) => {
                    let why = format!("cannot save the configuration: {error}");
                    end_with_broken_disk(path.display(), why);
                }
            }
        });
    }

    /// Does something after all that is to be kept by now is kept.
    pub fn then(&self, what: impl FnOnce() + Send + 'static) {
        // The thread lives as long as this, or the process ends.
        let _ = self.jobs.send(Box::new(what));
    }
}
