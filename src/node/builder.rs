//! The steps that start a node. `Node::start` calls them in order.
//!
//! The *deployment* is the node's settings. It gives the node any of three roles: a CASPaxos
//! acceptor, a CASPaxos proposer and a Raft replica. Each proposer or replica has a `Service`, but
//! only one of them serves clients. A node that `has_endpoints` runs as `gryadka-etcd`, the drop-in
//! replacement for etcd, and takes its listeners and certificates from etcd's flags.

use std::sync::Arc;
use std::thread::JoinHandle;

use actix::Arbiter;
use config::{ChaosAccess, Deployment, Serving};
use identity::ClusterId;
use net::chaos::Chaos;
use os::spawn_background;
use raft::Replica;
use service::Service;
use service::node::context::Context;

use super::caspaxos::{start_own_acceptor, start_proposer};
use super::error::StartError;
use super::listeners::{Clients, Listener, ReservedPorts, listen_as_etcd, listen_for_peers};
use super::monitors::health::HealthWatch;
use super::monitors::memory::MemoryWatch;
use super::monitors::voters::Voters;
use super::replica::{farewell, start_replica};
use super::security::Security;
use super::store::disk::NodeDisk;
use super::store::repair::Repair;
use super::store::safety_copies;
use super::threads::Pool;
use crate::frontend::credentials::BOTH_KINDS_OF_USERS;
use crate::http::{ClientState, PeerState};
use crate::operations::{AcceptorAdmin, scrub};

/// The parts of a node that have started so far.
pub struct NodeBuilder<'a> {
    context: &'a Arc<Context>,
    deployment: &'a Deployment,
    /// The event loops of the acceptor and of the proposer's shards, which partition the keys.
    pub arbiters: Vec<Arbiter>,
    pub services: Vec<Service>,
    /// The replica, and the message to log if it is removed from the cluster.
    pub replica: Option<(Replica, String)>,
    /// The replica's self-repair handle, and its store's cluster at startup.
    pub repair: Option<(Repair, Option<ClusterId>)>,
    pub security: Security,
    /// The client-facing state of the protocol that serves clients, if any.
    clients: Option<ClientState>,
    acceptors: Option<AcceptorAdmin>,
    peer_state: PeerState,
    /// Fault injection.
    chaos: Chaos,
    pub disk: NodeDisk,
}

impl<'a> NodeBuilder<'a> {
    /// Loads the certificates and users, and checks the data directory for safety copies: backups
    /// that an earlier repair has saved.
    pub fn prepare(context: &'a Arc<Context>) -> Result<Self, StartError> {
        let deployment = &context.config.deployment;
        let security = match context.config.has_endpoints() {
            true => Security::for_endpoints(context),
            false => Security::load(context)?,
        };
        let disk = NodeDisk::new(context.clone());
        safety_copies::review(&deployment.data_dir);
        spawn_background(safety_copies::watch(context.clone()));
        let chaos = match deployment.chaos {
            ChaosAccess::Nobody => Chaos::default(),
            ChaosAccess::Loopback => Chaos::allowed(&deployment.node, false),
            ChaosAccess::Anywhere => Chaos::allowed(&deployment.node, true),
        };
        let peer_state = PeerState {
            context: context.clone(),
            cluster: deployment.cluster.clone(),
            node: deployment.node.clone(),
            acceptor: None,
            replica: None,
            chaos: chaos.clone(),
        };
        Ok(NodeBuilder {
            context,
            deployment,
            arbiters: Vec::new(),
            services: Vec::new(),
            replica: None,
            repair: None,
            security,
            clients: None,
            acceptors: None,
            peer_state,
            chaos,
            disk,
        })
    }

    /// Starts the acceptor, if the deployment has one.
    pub fn start_acceptor(&mut self) -> Result<(), StartError> {
        let Some(acceptor) = &self.deployment.actors.acceptor else { return Ok(()) };
        let (address, arbiter) = start_own_acceptor(self.context, &acceptor.id, &mut self.disk)?;
        self.peer_state.acceptor = Some((acceptor.id.clone(), address));
        self.arbiters.push(arbiter);
        Ok(())
    }

    /// Starts the proposer, if the deployment has one. It calls a local acceptor without HTTP.
    pub fn start_proposer(&mut self, threads: &mut Vec<JoinHandle<()>>) -> Result<(), StartError> {
        let Some(proposer) = &self.deployment.actors.proposer else { return Ok(()) };
        let running = start_proposer(
            self.context,
            proposer,
            self.peer_state.acceptor.clone(),
            &self.disk,
            &self.chaos,
            threads,
        )?;
        self.acceptors = Some(running.acceptors);
        self.arbiters.extend(running.arbiters);
        self.add_service(Serving::Proposer, running.clients);
        Ok(())
    }

    /// Starts the replica, if the deployment has one.
    pub async fn start_replica(
        &mut self,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> Result<(), StartError> {
        let deployment = self.deployment;
        let Some(actor) = &deployment.actors.raft else { return Ok(()) };
        let mut running =
            start_replica(self.context, actor, &mut self.disk, &self.chaos, threads).await?;
        if deployment.users.is_some() && running.replica.state().pin_v3().auth().is_enabled() {
            return Err(StartError::Security(BOTH_KINDS_OF_USERS.into()));
        }
        let members = running.replica.state().members();
        self.security.add_nodes(members.profiles.values().map(|profile| profile.name.clone()));
        self.security
            .guard_members(deployment, &running.replica, &mut running.clients.service)
            .await?;
        self.security.replica = Some(running.replica.clone());
        self.peer_state.replica = Some(running.address);
        self.repair = running.repair;
        self.add_service(Serving::Raft, running.clients);
        self.replica = Some((running.replica, farewell(&self.context.config, actor)));
        if deployment.self_repair && deployment.actors.acceptor.is_some() {
            log::warn!("self-repair does not cover a store that an acceptor and a replica share");
        }
        Ok(())
    }

    fn add_service(&mut self, protocol: Serving, clients: ClientState) {
        self.services.push(clients.service.clone());
        if self.deployment.serving() == Some(protocol) {
            self.clients = Some(clients);
        }
    }

    /// Starts the tasks that scrub the store (reread it to find corruption), and that compare it
    /// with the other members' stores.
    pub fn start_store_checks(&self) {
        let api = &self.context.config.api;
        let v3 = self.services.iter().find_map(Service::v3);
        if let Some(disk) = self.disk.opened() {
            if let Some(v3) = v3.clone() {
                spawn_background(scrub::scrub_on_request(self.context.clone(), disk.clone(), v3));
            }
            // The periodic check compares states only with self-repair or an explicit scrub
            // interval, because a mismatch stops all writes until the member is repaired.
            let compares = self.repair.is_some() || api.scrub_interval.is_some();
            let interval = api.scrub_interval.unwrap_or(scrub::DAILY);
            let context = self.context.clone();
            spawn_background(scrub::repeat(context, interval, disk, v3.clone(), compares));
        }
        if let Some(v3) = v3 {
            spawn_background(scrub::raise_alarms(v3.clone()));
            if let Some(interval) = api.compaction_check_interval {
                spawn_background(scrub::compare_after_compactions(v3, interval));
            }
        }
    }

    /// Starts the tasks that account for memory usage and release freed memory.
    pub fn start_memory_watch(&self) {
        if let Some(directory) = self.disk.data.opened() {
            self.context.memory().spool.set_directory(directory);
        }
        let (context, chaos) = (self.context.clone(), self.chaos.clone());
        MemoryWatch { context, voters: self.voters(), disk: self.disk.opened(), chaos }.start();
        for arbiter in &self.arbiters {
            arbiter.spawn(self.context.clone().keep_releasing());
        }
    }

    fn voters(&self) -> Voters {
        Voters {
            deployment: self.deployment.clone(),
            services: self.services.clone(),
            acceptors: self.acceptors.clone(),
        }
    }

    /// Starts the connection threads, unless the node serves no clients.
    pub fn start_connection_threads(
        &self,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> Result<Pool, StartError> {
        match self.clients {
            Some(_) => Pool::start(self.context, threads),
            None => Ok(Pool::local()),
        }
    }

    /// With `--await-restore`, makes the node reject clients until a restore ends. With
    /// `--root-password-file`, enables authentication. Call it before `ClientState` is cloned.
    pub fn restrict_clients(&mut self) {
        let Some(state) = &mut self.clients else { return };
        if self.deployment.await_restore {
            state.await_restore();
        }
        state.require_users();
    }

    /// Returns the task that reports the node's health, or `None` if the node serves no clients.
    pub fn health_watch(&self) -> Option<HealthWatch> {
        Some(HealthWatch {
            state: self.clients.clone()?,
            voters: self.voters(),
            acceptor: self.deployment.actors.acceptor.as_ref().map(|it| it.id.clone()),
            advice_without_quorum: self.context.config.member.advice_without_quorum.clone(),
        })
    }

    /// Opens the listeners for peers, clients and operators.
    pub fn listen(
        &mut self,
        pool: &Pool,
        reserved: ReservedPorts,
    ) -> Result<Vec<Listener>, StartError> {
        if self.context.config.has_endpoints() {
            return self.listen_as_etcd(pool, reserved);
        }
        let mut listeners = Vec::from_iter(self.listen_for_peers(pool)?);
        if let Some(mut state) = self.clients.take() {
            let redis = self.deployment.listen.redis;
            state.service.redis_address = redis;
            state.service.start_monitor();
            let clients = Clients::new(self.deployment, &self.security, pool, state);
            if let Some(address) = redis {
                listeners.push(clients.listen_for_redis(address)?);
            }
            listeners.extend(clients.listen()?);
        }
        Ok(listeners)
    }

    fn listen_as_etcd(
        &mut self,
        pool: &Pool,
        reserved: ReservedPorts,
    ) -> Result<Vec<Listener>, StartError> {
        let parts = self.disk.opened().zip(self.replica.clone()).zip(self.clients.take());
        let ((disk, (replica, _)), state) = parts.expect("it runs a replica");
        state.service.start_monitor();
        let clients = Clients::new(self.deployment, &self.security, pool, state);
        let listeners =
            listen_as_etcd((self.peer_state.clone(), disk, replica), &clients, reserved)?;
        Ok(listeners)
    }

    fn listen_for_peers(&self, pool: &Pool) -> Result<Option<Listener>, StartError> {
        // Peers call only a proposer, an acceptor or a replica. The latter two open the disk.
        if self.disk.opened().is_none() && self.acceptors.is_none() {
            return Ok(None);
        }
        let replica = self.replica.as_ref().map(|(replica, _)| replica.clone());
        listen_for_peers(
            self.context,
            &self.security,
            pool,
            self.peer_state.clone(),
            (self.disk.opened(), replica),
            self.acceptors.clone(),
        )
    }
}
