//! The watch hub and the lease timers of a replica, fed as a node feeds them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mvcc::watch::{Delivery, Hub, Limits, StreamId};
use mvcc::{Changes, Lease, Lessor, Observer};
use raft::{Bug, Clock, LeaseTimers, Store};
use rand::Rng;
use seeds::pick;

use crate::raft::world::World;

/// The grace period of the replicas that have one.
const GRACE: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Services {
    actors: Arc<Mutex<Actors>>,
    pub timers: LeaseTimers,
}

pub struct Actors {
    pub hub: Hub,
    /// What the store has applied and the hub has not yet seen.
    mailbox: VecDeque<Changes>,
    deliveries: BTreeMap<StreamId, Vec<Delivery>>,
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
        let timers = LeaseTimers::new(Lessor::new(grace, bug), clock);
        let hub = Hub::new(limits, bug);
        let actors = Actors { hub, mailbox: VecDeque::new(), deliveries: BTreeMap::new() };
        let services = Services { actors: Arc::new(Mutex::new(actors)), timers };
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
        self.timers.change(std::mem::take(&mut changes.leases));
        changes.events = changes.events.filter(|_| actors.hub.has_watchers());
        actors.mailbox.push_back(changes);
    }

    fn reset(&mut self, revision: i64, compacted: i64, leases: Vec<Lease>) {
        let (mut actors, mut skip) = (self.lock(), Changes::default());
        (skip.revision, skip.compacted) = (revision, compacted);
        actors.mailbox.push_back(skip);
        self.timers.reset(&leases);
    }

    fn needs_previous(&mut self) -> bool {
        self.lock().hub.needs_previous()
    }
}
