//! Starts CASPaxos on a node: its acceptor, its proposer and the links to the acceptors.
//!
//! `NodeBuilder` calls `start_own_acceptor` and then `start_proposer`. An acceptor's store is
//! either embedded in a node or kept in a Redis server, which each proposer drives through a local
//! actor. These terms recur:
//!
//! - The *deployment file* holds the node's settings. It defines the initial (*founding*)
//!   configuration, and each later configuration has a higher *epoch*.
//! - With *self-repair*, proposers wipe a corrupt or stale acceptor and refill it from the others.
//!   A *safety copy* is a backup that is saved before a repair changes a store.
//! - A *scrub* rereads a store to find corruption. A store is *torn* if it has discarded an
//!   incomplete last write.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use acceptor_store::{
    AcceptorIdentity, AcceptorStore, ConfigurationFileError, EmbeddedStore, RedisError, RedisStore,
    SafetyCopyStore, read_configuration,
};
use actix::{Addr, Arbiter, ArbiterHandle, Recipient};
use caspaxos::{AcceptorAddress, AcceptorId, Configuration, Settings};
use config::{AcceptorLocation, AcceptorRef, Deployment, ProposerActor};
use identity::Nonce;
use identity::start::Flags;
use kv::Consistency;
use net::chaos::Chaos;
use os::spawn_background;
use peer::{
    AcceptorDestination, AcceptorLink, AcceptorRoute, InquiryClient, PeerClient, ServeAcceptor,
};
use rand::seq::IndexedRandom;
use service::Backend;
use service::Service;
use service::limits::admission::Admitter;
use service::node::clocks;
use service::node::context::Context;
use storage::DataDirectory;

use super::error::StartError;
use super::store::acceptor_repair::{CorruptStore, MonitoredStore};
use super::store::disk::NodeDisk;
use super::store::repair::Repair;
use super::store::safety_copies::SafetyCopies;
use crate::actors::{
    Acceptor, ConfigurationKeeper, CorruptionHandler, Countdowns, LinkTo, Proposer, ProposerView,
    Siblings, StoreProblems,
};
use crate::http::{ClientState, Configurations, Metrics, Protocol};
use crate::operations::scrub::repair_after_scrubs;
use crate::operations::{
    AcceptorAdmin, Collector, CollectorView, Location, NodeList, ProposerKeyspace,
};

/// Starts this node's acceptor on a dedicated event loop.
pub fn start_own_acceptor(
    context: &Arc<Context>,
    acceptor: &AcceptorId,
    disk: &mut NodeDisk,
) -> Result<(Recipient<ServeAcceptor>, Arbiter), StartError> {
    let deployment = &context.config.deployment;
    let identity =
        AcceptorIdentity { cluster: deployment.cluster.clone(), acceptor: acceptor.clone() };
    // Wiping a shared store would also destroy the replica's Raft log.
    let self_repair = deployment.self_repair && deployment.actors.raft.is_none();
    let flags = Flags { self_repair, ..Flags::default() };
    let repair = Repair::new(format!("acceptor {acceptor}"), &disk.data, flags);
    let unopened = |error| StartError::Store { acceptor: acceptor.clone(), error };
    let open = |disk: &mut NodeDisk| {
        let opened = disk.get().and_then(|it| {
            let mut store =
                EmbeddedStore::new(it.clone(), disk.directory(), identity.clone(), rand::random())?;
            let failed = |error| it.open_error(disk.directory(), error);
            store.note_tail(deployment.self_repair).map_err(failed).map(|()| store)
        });
        let store = opened.map_err(unopened)?;
        if store.membership().is_torn() {
            log::warn!(
                "acceptor {acceptor}: its store may lack its last writes after a power cut or a \
                 kill, so it serves only once a proposer with self-repair has rescanned all keys"
            );
        }
        let is_member = store.membership().cluster.is_some();
        disk.had_data |= is_member;
        Ok((store, is_member))
    };
    // `None` means that the store is unusable and awaits repair. An empty store opens normally:
    // only proposers, which know the other acceptors, can detect that this one has lost its data.
    let store: Box<dyn AcceptorStore> = match repair.start(disk, open, unopened)?.0 {
        None => {
            log::warn!("acceptor {acceptor} waits for a proposer with self-repair to repair it");
            Box::new(CorruptStore(repair, Nonce(rand::random())))
        }
        Some(opened) => {
            if self_repair && deployment.actors.proposer.is_none() {
                // Always allow the repair: this node has no proposer to ask the other acceptors.
                spawn_background(repair_after_scrubs(
                    context.clone(),
                    disk.corruption.clone(),
                    async || true,
                ));
            }
            // The guard keeps a wiped acceptor from bootstrapping a second cluster while its
            // previous cluster still calls it. With `--await-restore`, a new cluster is intended.
            let heeds_callers = deployment.listen.peer.is_some() && !deployment.await_restore;
            let guard = heeds_callers.then(Default::default);
            let copies = SafetyCopies::new(acceptor.clone(), &disk.data);
            // `SafetyCopyStore` saves safety copies, and `MonitoredStore` keeps the repair record
            // current.
            Box::new(MonitoredStore::new(
                context.clone(),
                SafetyCopyStore::new(acceptor.clone(), opened, copies),
                self_repair.then_some(repair),
                guard,
                disk.problems.clone(),
            ))
        }
    };
    log::info!("{}: acceptor {acceptor} in {disk}", deployment.node);
    let (address, arbiter) = Acceptor::start_over(acceptor, store, disk.corruption.clone())
        .map_err(|error| StartError::Thread { of: format!("acceptor {acceptor}"), error })?;
    Ok((address.recipient(), arbiter))
}

/// Handles to a running proposer.
pub struct RunningProposer {
    /// The state from which the listeners serve clients and operators.
    pub clients: ClientState,
    /// The admin handle, through which the peer listener responds to peers that have restarted.
    pub acceptors: AcceptorAdmin,
    /// The event loops of all shards but the first.
    pub arbiters: Vec<Arbiter>,
}

/// Starts a proposer with its last known configuration.
pub fn start_proposer(
    context: &Arc<Context>,
    proposer: &ProposerActor,
    own: Option<(AcceptorId, Recipient<ServeAcceptor>)>,
    disk: &NodeDisk,
    chaos: &Chaos,
    threads: &mut Vec<JoinHandle<()>>,
) -> Result<RunningProposer, StartError> {
    let deployment = &context.config.deployment;
    let path = deployment.data_dir.join(ConfigurationKeeper::FILE);
    let directory = disk.data.root().map_err(|error| {
        let path = path.display().to_string();
        StartError::Configuration(ConfigurationFileError::Unreadable { path, error })
    })?;
    let kept = match read_configuration(&path) {
        Err(ConfigurationFileError::Damaged { path, .. }) if deployment.self_repair => {
            log::warn!("{path} is damaged; fetching the configuration from the acceptors");
            None
        }
        kept => kept.map_err(StartError::Configuration)?,
    };
    let founding = founding(deployment, proposer);
    let cluster = kept.as_ref().map(|kept| kept.cluster);
    // Use the saved configuration only if it is newer than the initial one from the deployment
    // file. The acceptors later confirm whether the saved one is really the cluster's.
    let newer = kept.map(|kept| kept.configuration).filter(|kept| kept.epoch > founding.epoch);
    let configuration = newer.unwrap_or_else(|| founding.clone());
    check_redis(deployment, &configuration)?;
    let (keeper, thread) =
        ConfigurationKeeper::start(directory.clone(), disk.corruption.clone())
            .map_err(|error| StartError::Thread { of: "the configuration".into(), error })?;
    threads.push(thread);
    // Without a local acceptor, pick a random one as the nearest, so that proposers spread out.
    let any = || configuration.prepare.acceptors.choose(&mut rand::rng()).cloned();
    let nearest = own.as_ref().map(|(id, _)| id.clone()).or_else(any);
    let links = Links {
        context: context.clone(),
        corruption: disk.corruption.clone(),
        data: disk.data.clone(),
        own,
        founding: founding.addresses,
        chaos: chaos.clone(),
        problems: disk.problems.clone(),
    };
    if let (Some((id, _)), Some(disk)) = (&links.own, disk.opened()) {
        links.problems.set_own(id.clone(), disk);
    }
    let view = ProposerView::new(cluster, configuration, links.problems.clone());
    let (shards, arbiters) = start_shards(proposer, nearest, &links, &view, keeper)?;
    let admitter = Admitter::new(context.clone());
    let cluster_id = view.cluster().clone();
    let own_url = deployment.peer_url().map(|url| (deployment.node.clone(), url));
    let peers = deployment.peers.clone().into_iter().chain(own_url);
    let peers = peers.map(|(name, url)| (name, (&Location::Peer(url)).into())).collect();
    let acceptors = AcceptorAdmin::new(proposer.id, shards, view, admitter.clone(), peers)
        .with_initial(links.founding);
    let own_acceptor = links.own.as_ref().map(|(id, _)| id.clone());
    let keyspace = ProposerKeyspace::start(acceptors.clone(), own_acceptor);
    let service = Service::new(Backend::Caspaxos(Arc::new(keyspace)), admitter);
    ask_peers(deployment, &acceptors, chaos);
    // The collector removes the tombstones of deleted keys. Self-repair may remove an absent
    // acceptor that has blocked it for `absence_timeout`.
    let collector = CollectorView::default();
    let collection = Collector::new(acceptors.clone(), proposer.collection, collector.clone());
    let absence_timeout = collection.max_pause();
    spawn_background(collection.run());
    for url in deployment.peers.values() {
        spawn_background(net::dns::keep_fresh(url.host().to_owned()));
    }
    // If too many stores are torn, self-repair rescans the keys, which needs all acceptors. An
    // operator can end a rescan that has begun by starting a node without self-repair, and
    // `finish_resumption` carries this out.
    if deployment.self_repair {
        spawn_background(acceptors.clone().repair(absence_timeout));
    } else {
        spawn_background(acceptors.clone().finish_resumption());
    }
    // If a scrub finds corruption in this node's acceptor, repair it only once the others can do
    // without it. `take_turn` checks that, and removes the acceptor from the configuration.
    if let Some((id, _)) =
        links.own.filter(|_| deployment.self_repair && deployment.actors.raft.is_none())
    {
        let acceptors = acceptors.clone();
        spawn_background(repair_after_scrubs(
            context.clone(),
            disk.corruption.clone(),
            async move || acceptors.take_turn(&id).await,
        ));
    }
    let clients = ClientState {
        service,
        node: deployment.node.clone(),
        cluster: deployment.cluster.clone(),
        cluster_id,
        nodes: NodeList::follow(acceptors.clone(), chaos.clone()),
        configuration: Configurations::Acceptors { acceptors: acceptors.clone(), collector },
        protocol: Protocol::Caspaxos,
        v2_reads: Consistency::Linearizable,
        chaos: chaos.clone(),
        chaos_nodes: deployment.chaos_nodes.clone(),
        disk: disk.opened(),
        metrics: Metrics::new(disk.opened().as_ref(), deployment.slow()),
    };
    Ok(RunningProposer { clients, acceptors, arbiters })
}

/// Asks the other nodes how much of their keys' TTLs is left, and whether they can reach this
/// node's acceptor.
fn ask_peers(deployment: &Deployment, acceptors: &AcceptorAdmin, chaos: &Chaos) {
    let own = deployment.actors.acceptor.as_ref().map(|acceptor| acceptor.id.clone());
    let deployed = Vec::from_iter(deployment.peers.values().map(ToString::to_string));
    let (context, chaos) = (acceptors.context().clone(), chaos.clone());
    let peers = move |configuration: &Configuration| {
        let others = configuration.acceptors().filter(|id| Some(*id) != own.as_ref());
        let joined = others.filter_map(|id| match configuration.addresses.get(id)?.0.parse() {
            Ok(Location::Peer(url)) => Some(url.to_string()),
            Ok(Location::Redis { .. }) | Err(_) => None,
        });
        let urls = BTreeSet::from_iter(joined.chain(deployed.clone()));
        Vec::from_iter(urls.iter().map(|url| InquiryClient::new(&context, url, chaos.clone())))
    };
    for peer in peers(&acceptors.configuration()) {
        spawn_background(Countdowns::of(acceptors.shards()).learn_from(peer));
    }
    spawn_background(acceptors.await_reach(peers));
}

/// Starts the proposer's shards, which partition the keys. The first runs on this event loop with
/// `view`, and each other on its own loop. Other nodes see each shard as an independent proposer.
fn start_shards(
    proposer: &ProposerActor,
    nearest: Option<AcceptorId>,
    links: &Links,
    view: &Arc<ProposerView>,
    keeper: ConfigurationKeeper,
) -> Result<(Vec<Addr<Proposer>>, Vec<Arbiter>), StartError> {
    let count = proposer.shards.get();
    let settings = Settings::default();
    let cached_bytes = settings.cached_bytes / count as usize;
    let settings = Settings { nearest, cached_bytes, ..settings };
    let start = |arbiter: &ArbiterHandle, view, keeper| {
        let (context, links) = (links.context.clone(), links.clone());
        let link_to: LinkTo =
            Box::new(move |id, address, proposer| links.to(id, address, proposer));
        Proposer::start_on(context, arbiter, proposer.id, view, keeper, link_to, settings.clone())
    };
    let arbiters = (1..count).map(|_| Arbiter::try_new()).collect::<io::Result<Vec<Arbiter>>>();
    let of = "an event loop of the proposer";
    let arbiters = arbiters.map_err(|error| StartError::Thread { of: of.into(), error })?;
    let mut shards = vec![start(&Arbiter::current(), view.clone(), Some(keeper))];
    for arbiter in &arbiters {
        let view =
            ProposerView::new(view.cluster().get(), view.configuration(), links.problems.clone());
        shards.push(start(&arbiter.handle(), view, None));
    }
    for shard in &shards {
        let siblings = shards.iter().filter(|other| *other != shard);
        shard.do_send(Siblings(siblings.map(|other| other.clone().recipient()).collect()));
    }
    Ok((shards, arbiters))
}

/// Checks the Redis acceptors. An unreachable server may come back, so it only causes a warning.
/// An unsafe server is treated as down, and the check fails if the rest cannot form a quorum.
fn check_redis(deployment: &Deployment, configuration: &Configuration) -> Result<(), StartError> {
    let (mut usable, mut first) = (Vec::from_iter(configuration.acceptors().cloned()), None);
    for (acceptor, address) in &configuration.addresses {
        let Ok(Location::Redis { address, is_transient }) = address.0.parse() else { continue };
        match RedisStore::new(address, &deployment.cluster, acceptor, is_transient).check() {
            Ok(()) => {}
            Err(error @ RedisError::Unreachable { .. }) => {
                log::warn!("acceptor {acceptor} is unreachable and will be tried again: {error}");
            }
            Err(error) => {
                log::warn!("acceptor {acceptor} is not used: {error}");
                usable.retain(|id| id != acceptor);
                first.get_or_insert_with(|| (acceptor.clone(), error));
            }
        }
    }
    let Configuration { prepare, accept, .. } = configuration;
    match first.filter(|_| !prepare.is_met_by(&usable) || !accept.is_met_by(&usable)) {
        Some((acceptor, error)) => Err(StartError::Redis { acceptor, error }),
        None => Ok(()),
    }
}

/// Returns the initial configuration that the deployment file defines.
fn founding(deployment: &Deployment, proposer: &ProposerActor) -> Configuration {
    let location = |acceptor: &AcceptorRef| match &acceptor.place {
        AcceptorLocation::Redis { storage, is_transient } => {
            Some(Location::Redis { address: storage.clone(), is_transient: *is_transient })
        }
        AcceptorLocation::Node { node } => {
            let own = || deployment.peer_url();
            deployment.peers.get(node).cloned().or_else(own).map(Location::Peer)
        }
    };
    let addresses = proposer.acceptors.iter();
    let addresses = addresses.filter_map(|each| Some((each.id.clone(), (&location(each)?).into())));
    Configuration { addresses: addresses.collect(), ..proposer.configuration() }
}

/// The settings from which a proposer builds its link to each acceptor.
#[derive(Clone)]
struct Links {
    context: Arc<Context>,
    corruption: CorruptionHandler,
    data: DataDirectory,
    own: Option<(AcceptorId, Recipient<ServeAcceptor>)>,
    /// The addresses in the deployment file, which override those in the cluster's configuration.
    founding: BTreeMap<AcceptorId, AcceptorAddress>,
    chaos: Chaos,
    problems: Arc<StoreProblems>,
}

impl Links {
    fn to(
        &self,
        id: &AcceptorId,
        address: Option<&AcceptorAddress>,
        proposer: Addr<Proposer>,
    ) -> AcceptorLink {
        let own = self.own.as_ref().filter(|(own, _)| own == id);
        let location = self.founding.get(id).or(address).map(|address| address.0.parse());
        let (route, chaos) = match (own, location) {
            (Some((_, own)), _) => (AcceptorRoute::Local(own.clone()), self.chaos.clone()),
            (None, Some(Ok(Location::Peer(url)))) => (
                AcceptorRoute::Remote(PeerClient::new(&self.context, &url.to_string())),
                self.chaos.clone(),
            ),
            // A Redis server is not a node, so fault injection does not apply to its link.
            (None, Some(Ok(Location::Redis { address, is_transient }))) => {
                let cluster = &self.context.config.deployment.cluster;
                let mut store = RedisStore::new(address, cluster, id, is_transient);
                let (context, name) = (self.context.clone(), clocks::acceptor_name(id));
                store.report_clock(Box::new(move |unix_ms, requested| {
                    if let Some(reading) = clocks::ClockReading::new(unix_ms, Some(requested)) {
                        context.clocks.note(name.clone(), reading);
                    }
                }));
                let copies = SafetyCopies::new(id.clone(), &self.data);
                let store = match is_transient {
                    // A transient store gets no safety copies: it may be stale after each restart.
                    true => self.problems.observe(id, store),
                    false => {
                        self.problems.observe(id, SafetyCopyStore::new(id.clone(), store, copies))
                    }
                };
                let route = match Acceptor::start_over(id, store, self.corruption.clone()) {
                    Ok((acceptor, _)) => AcceptorRoute::Local(acceptor.recipient()),
                    Err(error) => {
                        log::error!("acceptor {id}: its thread cannot be started: {error}");
                        AcceptorRoute::Nowhere
                    }
                };
                (route, Chaos::default())
            }
            (None, Some(Err(why))) => {
                log::error!(
                    "acceptor {id}: cannot parse its address, which another release may have \
                     written: {why}"
                );
                (AcceptorRoute::Nowhere, Chaos::default())
            }
            (None, None) => {
                log::error!(
                    "acceptor {id}: neither the configuration nor the deployment file gives its \
                     address"
                );
                (AcceptorRoute::Nowhere, Chaos::default())
            }
        };
        let destination = AcceptorDestination {
            context: self.context.clone(),
            acceptor: id.clone(),
            route,
            reply_to: proposer.recipient(),
        };
        destination.link(chaos)
    }
}
