//! Starts a node's actors and listeners from its `NodeConfig`, and shuts them down cleanly.
//!
//! `run` is the entry point, and `StartError` says why a start failed. Read `builder.rs` first:
//! its `NodeBuilder` starts the protocols (`caspaxos.rs`, `replica.rs`) and then the `listeners`.
//!
//! A node is a Raft *replica*, a CASPaxos acceptor or proposer, a load generator, or several of
//! these. With *self-repair*, it restarts to replace a store that is corrupt or stale.

mod builder;
mod caspaxos;
mod error;
mod listeners;
mod monitors;
mod replica;
mod security;
mod store;
mod threads;

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use actix::Arbiter;
use config::{Deployment, NodeConfig};
pub use error::StartError;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, OptionFuture, join_all};
use identity::ClusterId;
pub use listeners::{ReservedPorts, listen_for_bootstrap, try_addresses, try_endpoints};
use load::LoadHandle;
pub use monitors::systemd::{SystemdReports, notify_systemd, systemd_listens};
use os::spawn_background;
use raft::Replica;
pub use security::{check_security, secure_connections, tls_files};
use service::Service;
use service::node::context::Context;
use storage::Disk;
pub use store::data_directory::read_facts;
pub use store::directories::{check_directories, is_volume};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use self::builder::NodeBuilder;
use self::listeners::Listener;
use self::monitors::health::HealthWatch;
pub use self::monitors::peers::probe_peer;
use self::store::repair::Repair;
use self::threads::Pool;
use crate::actors::{CorruptionHandler, start_load};

/// How much longer than the request timeout a stopping node waits for requests in flight.
const DRAIN_MARGIN: Duration = Duration::from_secs(1);
/// A client that has used its connection this recently may be about to send another request.
const IDLE_TIME: Duration = Duration::from_secs(1);
/// The exit code after an invariant violation (`EX_SOFTWARE` of sysexits).
pub(crate) const BROKEN_STATUS: i32 = 70;

/// What `gryadka-etcd`, the drop-in replacement for etcd, has opened before its node starts, while
/// it converted etcd's data directory.
#[derive(Default)]
pub struct OpenedEarly {
    pub ports: ReservedPorts,
    /// The node's store, which would take seconds to open again.
    pub store: Option<Disk>,
}

/// Runs a node until `stop` resolves, then shuts it down cleanly: it stops accepting connections,
/// finishes the requests in flight and closes its stores.
pub fn run(
    config: NodeConfig,
    early: OpenedEarly,
    stop: LocalBoxFuture<'_, &'static str>,
) -> Result<(), StartError> {
    // The default limit is often 1,024, for the sake of programs that use select(2).
    if let Err(error) = rlimit::increase_nofile_limit(u64::MAX) {
        log::warn!("could not raise the open file limit: {error}");
    }
    let context = Arc::new(Context::from(config));
    let deployment = &context.config.deployment;
    let (mut threads, Deployment { node, cluster, .. }) = (Vec::new(), deployment);
    let (release, wire) = (env!("CARGO_PKG_VERSION"), peer::WIRE_VERSION);
    // `bin/optimize` sets this variable.
    let build = option_env!("GRYADKA_PROFILE_GUIDED").map_or("plain", |_| "profile-guided");
    log::info!(
        "{node}: starting in cluster {cluster}, release {release}, wire version {wire}, {build} build"
    );

    if let Err(error) = os::kernel::disable_huge_pages() {
        log::warn!("{node}: cannot turn huge pages off, so it may need more memory: {error}");
    }
    let measuring = context.start_measuring();
    measuring.map_err(|error| StartError::Thread { of: "the memory gauge".into(), error })?;
    context.memory().announce(node, context.accountant.account().memory.measurement);
    let runtime = threads::new_runtime()
        .map_err(|error| StartError::Thread { of: "the event loop".into(), error })?;
    let (disk, result) = actix::System::with_tokio_rt(|| runtime).block_on(async {
        let mut node = Node::start(&context, early, &mut threads).await?;
        if let Some(v3) = node.services.iter().find_map(Service::v3)
            && let Some(raft) = &deployment.actors.raft
        {
            // Start compaction first, because the quota task depends on the mode that it sets.
            let compaction = raft.settings.auto_compaction.unwrap_or_default();
            spawn_background(v3.clone().compact_automatically(compaction));
            spawn_background(v3.clone().watch_quota());
            spawn_background(v3.watch_untimed_revisions());
        }
        match node.health.take() {
            Some(health) => drop(spawn_background(health.run())),
            None => notify_systemd("READY=1"),
        }
        let disk = node.disk.take();
        Ok::<_, StartError>((disk, node.run_until(stop).await))
    })?;
    // The actors have stopped, so the storage threads exit after the connection threads exit.
    for thread in threads {
        if thread.join().is_err() {
            log::error!("a thread panicked");
        }
    }
    // Record how far the store is durable, so that the next start can tell corruption from an
    // interrupted write. Dropping the last handle would do this too, but the corruption handler
    // keeps one.
    if let Some(Err(error)) = disk.map(|disk| disk.mark()) {
        log::warn!("{node}: cannot record where its log ends: {error}");
    }
    let result = result.inspect(|()| log::info!("{node}: stopped"));
    crate::log_output::flush();
    result
}

/// Checks that a node is stopped and could start, before recovery changes its data.
pub fn preflight(deployment: &Deployment) -> Result<(), Box<dyn std::error::Error>> {
    if let Some(old) = deployment.old_data() {
        return Err(StartError::OldData(old).into());
    }
    try_addresses(deployment)?;
    check_security(deployment, &deployment.node)?;
    Ok(check_directories(deployment)?)
}

struct Node {
    context: Arc<Context>,
    corruption: CorruptionHandler,
    disk: Option<Disk>,
    services: Vec<Service>,
    /// The replica, and the message to log if it is removed from the cluster.
    replica: Option<(Replica, String)>,
    /// The replica's self-repair handle, and its store's cluster at startup.
    repair: Option<(Repair, Option<ClusterId>)>,
    listeners: Vec<Listener>,
    pool: Pool,
    /// The event loops of acceptors and shards.
    arbiters: Vec<Arbiter>,
    load: Option<LoadHandle>,
    /// `None` if the node serves no clients.
    health: Option<HealthWatch>,
}

impl Node {
    /// Opens the stores, starts the actors, and listens.
    async fn start(
        context: &Arc<Context>,
        early: OpenedEarly,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> Result<Node, StartError> {
        let NodeConfig { deployment, request_timeout, .. } = &context.config;
        // With a handler installed, closing the terminal does not terminate the node.
        let hangup = signal(SignalKind::hangup()).expect("a handler for SIGHUP");
        if let Some(old) = deployment.old_data() {
            return Err(StartError::OldData(old));
        }
        // `gryadka-etcd` has tried its endpoints, and may hold some of them.
        if !context.config.has_endpoints() {
            try_addresses(deployment)?;
        }

        let mut builder = NodeBuilder::prepare(context)?;
        builder.disk.opened_early = early.store;
        builder.start_acceptor()?;
        builder.start_proposer(threads)?;
        builder.start_replica(threads).await?;
        builder.start_store_checks();
        builder.start_memory_watch();
        let pool = builder.start_connection_threads(threads)?;
        builder.restrict_clients();
        let health = builder.health_watch();
        let listeners = builder.listen(&pool, early.ports)?;

        let (disk, corruption) = (builder.disk.opened(), builder.disk.corruption.clone());
        let NodeBuilder { security, services, replica, repair, arbiters, .. } = builder;
        spawn_background(security.reload_at(hangup));
        let load = deployment.actors.load.as_ref().map(|it| start_load(it, *request_timeout));
        Ok(Node {
            context: context.clone(),
            corruption,
            disk,
            services,
            replica,
            repair,
            listeners,
            pool,
            arbiters,
            load,
            health,
        })
    }

    /// Waits for `stop`, or for the replica or a load-only node to end, and then shuts down. If the
    /// cluster has rejected the replica's store and self-repair can help, the process restarts.
    async fn run_until(
        mut self,
        stop: impl Future<Output = &'static str>,
    ) -> Result<(), StartError> {
        let (context, name) = (&self.context, &self.context.config.deployment.node);
        let stop = stop.map(str::to_owned);
        let (mut refused, mut stopped_replica) = (Ok(()), None);
        let why = match self.load.take() {
            // A node that only generates load exits when the load ends.
            Some(mut load) if self.listeners.is_empty() => tokio::select! {
                why = stop => {
                    load.stop();
                    load.report().await;
                    why
                }
                _ = load.report() => "the load is over".into(),
            },
            Some(_) | None => match self.replica.take() {
                Some((replica, farewell)) => tokio::select! {
                    why = stop => {
                        // Move clients to other nodes first: the leadership transfer delays writes.
                        self.listeners.iter().for_each(Listener::drain);
                        stopped_replica = Some(replica);
                        why
                    }
                    end = replica.ended() => {
                        self.services.iter().for_each(Service::close);
                        let replacement = &context.config.member.replacement;
                        // If the cluster has rejected the store, repair it if possible. Otherwise
                        // add this binary's advice on replacing a member to the error.
                        let end = match (replica.rejection(), &self.repair, replacement) {
                            (Some((cause, Some(remedy))), Some((repair, cluster)), _) => {
                                log::error!("{name}: {cause}");
                                repair.restart_after(remedy.response(*cluster))
                            }
                            (Some((cause, _)), _, Some(how)) => raft::End::Refused(cause.explain(how)),
                            _ => end,
                        };
                        refused = end_if_broken(end, name, &replica, &self.corruption);
                        match &refused {
                            Ok(()) => {
                                // systemd counts an exit before READY as a failure, and restarts.
                                notify_systemd("READY=1");
                                farewell
                            }
                            Err(_) => "the replica cannot join or bootstrap a cluster".into(),
                        }
                    }
                },
                None => stop.await,
            },
        };
        log::info!("{name}: {why}; finishing the requests in flight");
        notify_systemd("STOPPING=1");
        self.listeners.iter().for_each(Listener::drain);
        self.finish_requests(stopped_replica).await;
        drop((self.listeners, self.pool));
        for arbiter in &self.arbiters {
            arbiter.stop();
        }
        for arbiter in self.arbiters {
            // Ignore the result: a panic on that thread would already have terminated the process.
            let _ = arbiter.join();
        }
        refused
    }

    /// Hands over the leadership of a replica that still runs, and lets the requests in flight
    /// finish. Without a quorum they cannot, so their clients get an error immediately.
    async fn finish_requests(&self, replica: Option<Replica>) {
        let context = &self.context;
        let close = async |timeout, idle_time| {
            let closed = self.listeners.iter().map(|listener| listener.close(idle_time));
            let _ = tokio::time::timeout(timeout, join_all(closed)).await;
        };
        let finish = async {
            if let Some(replica) = &replica {
                replica.hand_over(Instant::now() + replica.transfer_time()).await;
            }
            // Wait for connections to close while still serving them. An HTTP/1 client can be told
            // to disconnect only in a response, so it may send one last request.
            close(context.timeout(), IDLE_TIME).await;
            self.services.iter().for_each(Service::close);
            let timeout = context.timeout() + DRAIN_MARGIN;
            join_all(self.services.iter().map(|service| service.drained(timeout))).await;
            // Wait for connections again: watches and the last requests have a response to send.
            close(DRAIN_MARGIN, IDLE_TIME).await;
        };
        tokio::select! {
            () = finish => {}
            Some(()) = OptionFuture::from(replica.as_ref().map(Replica::until_no_quorum)) => {
                let name = &context.config.deployment.node;
                log::info!("{name}: it has no quorum, so pending writes have an unknown outcome");
                self.services.iter().for_each(Service::close);
                context.abandoned.cancel();
                close(DRAIN_MARGIN, Duration::ZERO).await;
            }
        }
    }
}

/// Exits immediately if the replica is broken. Returns `Ok` if it was removed from the cluster,
/// and an error if it cannot join or bootstrap one.
fn end_if_broken(
    end: raft::End,
    node: &str,
    replica: &Replica,
    corruption: &CorruptionHandler,
) -> Result<(), StartError> {
    match end {
        raft::End::Removed => Ok(()),
        raft::End::Refused(why) => Err(StartError::Stranger(why)),
        raft::End::Broken(why) => {
            // openraft may see a disk error before the storage thread has exited the process.
            if let Some(error) = replica.state().disk_error() {
                corruption.exit("replica", error);
            }
            log::error!("{node}: the replica cannot go on: {why}");
            crate::log_output::exit(BROKEN_STATUS);
        }
    }
}
