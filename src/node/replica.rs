//! Starts Raft on a node: its replica and the links to the other replicas.
//!
//! `NodeBuilder` calls `start_replica`, which opens the store, starts Raft and its background
//! tasks, and builds the `Service` that the client APIs use. `actor` is the replica's part of the
//! node's settings (the *deployment*). With *self-repair*, a replica whose store is corrupt or lost
//! gets a new one from the cluster. The *repair record* is a file that remembers its cluster and
//! members for that purpose. A *scrub* rereads the store to find corruption.

use std::net::IpAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use actix::{AsyncContext, Recipient};
use config::{NodeConfig, PeerSchemes, RaftActor, ReadDefault};
use identity::start::Flags;
use identity::{ClusterId, Nonce, OwnCluster};
use kv::Consistency;
use net::chaos::Chaos;
use os::address::HttpUrl;
use os::{lock, spawn_background};
use peer::{OtherReplicas, ServeReplica, raised};
use raft::{
    Blocking, DistrustReason, Jobs, Profile, Replica, ReplicaId, SelfRepair, Settings, Snapshots,
    Store,
};
use serde_json::json;
use service::consensus::raft_loop::RaftLoop;
use service::limits::admission::Admitter;
use service::node::context::Context;
use service::v2::raft_keyspace::{Feed, ReplicaKeyspace};
use service::v3::{FeedSettings, V3Feed};
use service::{Backend, RaftBackend};
use service::{Service, V3};
use storage::{ReplicaIdentity, claim};

use super::error::StartError;
use super::store::disk::NodeDisk;
use super::store::repair::Repair;
use crate::actors::{self, start_replica_storage};
use crate::http::{ClientState, Configurations, Metrics, Protocol};
use crate::operations::scrub::repair_after_scrubs;
use crate::operations::{NodeList, track_learner};

/// How often idle peer connections are used to keep them open. It is below their idle timeout.
const KEEP_INTERVAL: Duration = Duration::from_secs(5);
/// The shorter keep-alive interval for peers with DNS names, so that a follower learns a peer's new
/// address while DNS still works.
const KEEP_NAMED_INTERVAL: Duration = Duration::from_secs(1);

/// Handles to a running replica.
pub struct RunningReplica {
    /// The handle to the Raft replica's state and operations.
    pub replica: Replica,
    /// The state from which the listeners serve clients and operators.
    pub clients: ClientState,
    /// The recipient of other replicas' calls.
    pub address: (ReplicaId, Recipient<ServeReplica>),
    /// The repair handle and the store's cluster at startup, or `None` without self-repair.
    pub repair: Option<(Repair, Option<ClusterId>)>,
}

/// Opens the replica's store and starts the replica.
pub async fn start_replica(
    context: &Arc<Context>,
    actor: &RaftActor,
    disk: &mut NodeDisk,
    chaos: &Chaos,
    threads: &mut Vec<JoinHandle<()>>,
) -> Result<RunningReplica, StartError> {
    let NodeConfig { deployment, api, member, peers, .. } = &context.config;
    let id = actor.id;
    // Wiping a shared store would also destroy the acceptor's registers.
    let self_repair = deployment.self_repair && deployment.actors.acceptor.is_none();
    let flags = Flags { self_repair, is_alone: actor.members.len() <= 1, ..Flags::default() };
    let repair = Repair::new(format!("replica {id}"), &disk.data, flags);
    let open = |disk: &mut NodeDisk| open_store(context, id, disk);
    let (store, mode) = repair.start(disk, open, |error| StartError::ReplicaStore { id, error })?;
    // `None` means that the store is unusable. `disk` is then an in-memory placeholder, on which
    // the replica runs until it is repaired.
    let mut store = match store {
        Some(store) => store,
        None => open(disk)?.0,
    };
    let (record, repair) = (repair.record(), self_repair.then_some(repair));
    let mut settings = Settings {
        self_repair: match (&repair, member.accepts_copies) {
            (Some(_), _) => SelfRepair::On,
            // Stop on a suspect store, unless the whole cluster was restored from copies.
            (None, true) => SelfRepair::Copies,
            (None, false) => SelfRepair::Off,
        },
        // A doubt is a reason not to trust the store until it has been checked or repaired.
        doubt: DistrustReason::in_mode(mode),
        ..settings(&context.config, actor)
    };
    if settings.doubt.is_some() {
        // The initial members may have left, so add those from the repair record.
        settings.members.extend(record.members.into_iter().filter(|(other, _)| *other != id));
    }
    let cluster =
        OwnCluster::new(store.cluster().or(record.cluster.filter(|_| settings.doubt.is_some())));
    let snapshots = Snapshots::new(cluster.clone(), Blocking::OnThreads);
    let store_cluster = store.cluster();
    let (state, log) = (store.state().clone(), store.log().clone());
    // The feeds pass applied changes to the v2 and v3 watchers.
    let feed = Feed::attach(context.clone(), &mut store);
    let v3_feed =
        V3Feed::attach(context.clone(), &mut store, feed.activity.clone(), FeedSettings::new(api));
    let (jobs, queue) = Jobs::queue();
    let thread = start_replica_storage(store, queue, disk.corruption.clone());
    let of = || format!("replica {id}");
    threads.push(thread.map_err(|error| StartError::Thread { of: of(), error })?);
    log::info!("{}: replica {id} in {disk}", deployment.node);

    let others = Arc::new(OtherReplicas::start(context, id, chaos.clone()));
    let own = cluster.clone();
    let started = Replica::start(settings, own, (state, log), jobs, snapshots, others);
    let replica = started.await.map_err(|error| StartError::Replica { id, error })?;
    if member.exits_if_wrongly_alone && stays_wrongly_alone(&replica).await {
        return Err(StartError::Stranger(format!(
            "{} has the data of a cluster of one, but --cluster lists other members. To form a \
             cluster with them, move that directory away. To keep its data, list only this member, \
             and add the others to it",
            deployment.data_dir.display()
        )));
    }
    if let Some(repair) = repair.clone() {
        spawn_background(repair.follow(id, replica.clone(), cluster.clone()));
        // After a scrub finds corruption, repair only once the others can do without this member.
        let spared = replica.clone();
        let take_turn = async move || spared.can_be_spared().await;
        spawn_background(repair_after_scrubs(context.clone(), disk.corruption.clone(), take_turn));
    }
    spawn_background(replica.share_token_uses(api.auth_token_ttl));
    let has_tls = peers.schemes != PeerSchemes::Uniform && client::tls_generation().is_some();
    spawn_background(keep_connections(context.clone(), replica.clone(), has_tls));
    if let Some(disk) = disk.opened() {
        spawn_background(track_learner(context.clone(), replica.clone(), id, disk));
    }
    let mailbox = actix::Context::new();
    let address = mailbox.address();
    let (raft, requests) = RaftLoop::new(replica.clone());
    spawn_background(feed.clone().keep_prompt(replica.clone()));
    spawn_background(replica.expire_leases(v3_feed.leases.timers.clone()));
    let keyspace = ReplicaKeyspace {
        context: context.clone(),
        raft: raft.clone(),
        feed,
        implicit_directories: actor.settings.implicit_directories,
    };
    let admitter = Admitter::new(context.clone());
    let (v3, renewals) = V3::new(raft, cluster.clone(), v3_feed, admitter.clone());
    let backend = RaftBackend::new(keyspace, v3, admitter.clone());
    let service = Service::new(Backend::Raft(backend), admitter);
    actors::Replica(replica.clone(), context.clone()).run(mailbox, requests, renewals);
    let clients = ClientState {
        service,
        node: deployment.node.clone(),
        cluster: deployment.cluster.clone(),
        cluster_id: cluster,
        nodes: NodeList::fixed(deployment.machines()),
        configuration: Configurations::Fixed(
            json!({ "id": id, "members": actor.members, "join": actor.join }),
        ),
        protocol: Protocol::Raft,
        v2_reads: match actor.settings.v2_default {
            ReadDefault::Linearizable => Consistency::Linearizable,
            ReadDefault::Stale => Consistency::Stale,
        },
        chaos: chaos.clone(),
        chaos_nodes: deployment.chaos_nodes.clone(),
        disk: disk.opened(),
        metrics: Metrics::new(disk.opened().as_ref(), deployment.slow()),
    };
    let repair = repair.map(|repair| (repair, store_cluster));
    Ok(RunningReplica { replica, clients, address: (id, address.recipient()), repair })
}

/// Whether the replica began as a cluster of one, and only its settings list other members. After a
/// crash, it may have yet to apply the entries that added them, so it must catch up first.
async fn stays_wrongly_alone(replica: &Replica) -> bool {
    let deadline = tokio::time::Instant::now() + Service::REQUEST_TIMEOUT;
    replica.is_wrongly_alone()
        && replica.catch_up(deadline).await.is_ok()
        && replica.is_wrongly_alone()
}

/// Keeps connections to all members open if they use TLS or DNS names. A later connect might fail:
/// a certificate may expire, or a name may stop resolving before one follower needs another.
async fn keep_connections(context: Arc<Context>, replica: Replica, has_tls: bool) {
    let is_name = |url: HttpUrl| url.host().trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    let has_names = || {
        let members = replica.state().members();
        let mut urls = members.membership.nodes().map(|(_, member)| member.peer_url.parse());
        urls.any(|url| url.is_ok_and(is_name))
    };
    while !has_tls && !has_names() {
        tokio::time::sleep(KEEP_NAMED_INTERVAL).await;
    }
    let interval = if has_names() { KEEP_NAMED_INTERVAL } else { KEEP_INTERVAL };
    replica.keep_connections(raised(&context, interval)).await;
}

/// Opens the replica's store, and returns whether it belongs to a cluster.
fn open_store(
    context: &Context,
    id: ReplicaId,
    disk: &mut NodeDisk,
) -> Result<(Store, bool), StartError> {
    let unopened = |error| StartError::ReplicaStore { id, error };
    let identity = ReplicaIdentity { cluster: context.config.deployment.cluster.clone(), id };
    let opened = disk.get().map_err(unopened)?;
    claim(&opened, disk.directory(), identity.into()).map_err(unopened)?;
    let store = Store::open(opened.clone(), Nonce(rand::random()));
    let store = store.map_err(|error| StartError::ReplicaData {
        id,
        error,
        is_io: opened.has_io_failure(),
    })?;
    store.state().set_memory_budget(super::monitors::memory::catch_up_bytes(context));
    // A new cluster's store holds only its members, in term 0. A converted one also has keys.
    let has_entries = lock(store.log()).last.is_some_and(|id| **id.committed_leader_id() > 0);
    disk.had_data |= has_entries || store.state().v3_status().revision > 1;
    let is_member = store.cluster().is_some();
    Ok((store, is_member))
}

fn settings(config: &NodeConfig, actor: &RaftActor) -> Settings {
    let NodeConfig { deployment, api, member, .. } = config;
    let members = actor.members.iter().map(|(id, url)| (*id, url.to_string()));
    let given = &actor.settings;
    let client_url = match &api.client_urls[..] {
        [] => deployment.client_url().map_or_default(|url| url.to_string()),
        advertised => advertised.join(","),
    };
    let milliseconds = Duration::from_millis;
    Settings {
        id: actor.id,
        members: members.collect(),
        joins: actor.join,
        profile: Profile { name: deployment.node.clone(), client_url },
        heartbeat: milliseconds(given.heartbeat_ms),
        election: raft::ElectionTimeout {
            min: milliseconds(given.election_ms.min),
            max: milliseconds(given.election_ms.max),
        },
        snapshot_entries: given.snapshot_entries.get(),
        snapshot_bytes: given.snapshot_bytes.get(),
        keep_entries: given.keep_entries,
        keep_bytes: given.keep_bytes,
        seed: rand::random(),
        ignores_address: member.ignores_address,
        can_be_called: deployment.listen.peer.is_some(),
        trusts_callers: !deployment.has_default_name(),
        priority: actor.settings.priority,
        awaits_restore: deployment.await_restore,
        empty_cluster: member.empty_cluster,
        lists_others: member.lists_others.unwrap_or(actor.members.len() > 1),
        ..Settings::default()
    }
}

/// The message to log when the member exits because it was removed from the cluster.
pub fn farewell(config: &NodeConfig, actor: &RaftActor) -> String {
    let (id, data) = (config.api.show_member(actor.id), config.deployment.data_dir.display());
    format!(
        "member {id} was removed from the cluster permanently; its data in {data} can be deleted"
    )
}
