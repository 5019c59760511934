//! The watch hub and lessor of a replica, driven as their actors drive them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::{join, join_all};
use mvcc::watch::{Delivery, Hub, Limits, StreamId};
use mvcc::{Changes, Command, Lease, Lessor, Observer};
use raft::{Bug, Clock, Replica, ReplicaId, Store};
use rand::Rng;
use seeds::pick;
use tokio::time::{Instant, sleep};

use crate::raft::world::World;

const ROUND_TIMEOUT: Duration = Duration::from_millis(500);
/// The grace period of the replicas that have one.
const GRACE: Duration = Duration::from_millis(500);
/// A longer time without a quorum is an outage.
const MAX_GAP: Duration = Duration::from_millis(400);

#[derive(Clone)]
pub struct Services {
    actors: Arc<Mutex<Actors>>,
    clock: Clock,
}

pub struct Actors {
    pub hub: Hub,
    /// What the store has applied and the hub has not yet seen.
    mailbox: VecDeque<Changes>,
    deliveries: BTreeMap<StreamId, Vec<Delivery>>,
    lessor: Lessor,
}

impl Services {
    pub fn attach(world: &World, store: &mut Store, clock: Clock) -> Self {
        let (bug, mut limits) = (world.bug.and_then(Bug::v3), Limits::default());
        limits.recent_bytes = *pick(&mut world.random(), &[300, 2_000, 1 << 20]);
        limits.delivery_bytes = *pick(&mut world.random(), &[50, 500, 1 << 20]);
        limits.fragment_bytes = 40;
        // Safety must not depend on the grace period.
        let has_grace =
            world.random().random_bool(0.5) || bug == Some(mvcc::Bug::ElectionsKeepLeases);
        let grace = if has_grace { GRACE } else { Duration::ZERO };
        let (hub, lessor) =
            (Hub::new(limits, bug), Lessor::new(grace, bug).skipping_outages(MAX_GAP));
        let actors = Actors { hub, mailbox: VecDeque::new(), deliveries: BTreeMap::new(), lessor };
        let services = Services { actors: Arc::new(Mutex::new(actors)), clock };
        store.observe_v3(services.clone());
        services.lock().run();
        services
    }

    pub fn lock(&self) -> MutexGuard<'_, Actors> {
        self.actors.lock().expect("no panic")
    }
}

impl Actors {
    /// Lets the hub catch up with the store.
    pub fn run(&mut self) {
        self.mailbox.drain(..).for_each(|changes| self.hub.publish(&changes));
    }

    /// Serves all streams, and returns what has accumulated for one.
    pub fn receive(&mut self, stream: StreamId) -> Vec<Delivery> {
        while let Some(delivery) = self.hub.next_delivery() {
            self.deliveries.entry(delivery.stream).or_default().push(delivery);
        }
        self.deliveries.remove(&stream).unwrap_or_default()
    }
}

impl Observer for Services {
    fn changed(&mut self, mut changes: Changes) {
        let mut actors = self.lock();
        for (id, lease) in changes.leases.drain(..) {
            actors.lessor.set(id, lease, self.clock.now());
        }
        changes.events = changes.events.filter(|_| actors.hub.has_watchers());
        actors.mailbox.push_back(changes);
    }

    fn reset(&mut self, revision: i64, compacted: i64, leases: Vec<Lease>) {
        let (mut actors, mut skip) = (self.lock(), Changes::default());
        (skip.revision, skip.compacted) = (revision, compacted);
        actors.mailbox.push_back(skip);
        actors.lessor.reset(&leases, self.clock.now());
    }

    fn needs_previous(&mut self) -> bool {
        self.lock().hub.needs_previous()
    }
}

/// Counts leases down and expires them.
pub async fn expire(services: Services, replica: Replica, id: ReplicaId) {
    join(confirm_quorum(&services, &replica), propose_expiries(&services, &replica, id)).await;
}

async fn confirm_quorum(services: &Services, replica: &Replica) {
    loop {
        sleep(Lessor::ROUND_INTERVAL).await;
        if let Some(ago) = replica.since_quorum() {
            services.lock().lessor.confirm_quorum(ago, services.clock.now());
        }
    }
}

/// Proposes expiries whenever the replica believes that it leads.
async fn propose_expiries(services: &Services, replica: &Replica, id: ReplicaId) {
    loop {
        sleep(Lessor::ROUND_INTERVAL).await;
        let due = services.lock().lessor.round(replica.leader() == Some(id), services.clock.now());
        let deadline = Instant::now() + ROUND_TIMEOUT;
        let propose = async |due| replica.execute_v3(&Command::CountDown(due), deadline).await;
        join_all(due.into_iter().map(propose)).await;
    }
}
