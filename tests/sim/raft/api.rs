//! Puts the server's request layer in front of a simulated replica.

use std::sync::Arc;
use std::time::Duration;

use config::ApiConfig;
use futures::StreamExt;
use identity::OwnCluster;
use raft::{Clock, Replica, Store};
use seeds::pick;
use service::consensus::raft_loop;
use service::consensus::raft_loop::RaftLoop;
use service::limits::admission::Admitter;
use service::node::context::Context;
use service::v2::raft_keyspace::{Feed, ReplicaKeyspace};
use service::v3::{FeedSettings, V3Feed};
use service::{Backend, RaftBackend};
use service::{Service, V3};

use super::tasks::spawn_local;
use super::world::World;

/// How long a v3 request may take.
pub const TIMEOUT: Duration = Duration::from_millis(200);

/// What the clients of one replica call. They do so from its tasks, which end with a crash.
#[derive(Clone)]
pub struct Api {
    pub service: Service,
    /// The same, except that its v2 writes leave their parents implicit.
    pub implicit_service: Service,
    v3: V3,
    /// Whether the seed uses v3, or has a liveness phase.
    has_leases: bool,
}

/// Observes a store. If the seed has leases, the limits are small and random.
pub fn attach_v3(
    world: &World,
    admitter: &Admitter,
    store: &mut Store,
    clock: Clock,
    has_leases: bool,
) -> V3Feed {
    let settings = match has_leases {
        true => random_settings(world),
        false => FeedSettings::new(&ApiConfig::default()),
    };
    let settings = FeedSettings { lease_clock: clock, ..settings };
    V3Feed::attach(admitter.context.clone(), store, Arc::default(), settings)
}

fn random_settings(world: &World) -> FeedSettings {
    let random = &mut *world.random();
    let mut settings = FeedSettings::new(&ApiConfig::default());
    settings.watch_limits.recent_bytes = *pick(random, &[300, 2_000, 1 << 20]);
    settings.watch_limits.delivery_bytes = *pick(random, &[50, 500, 1 << 20]);
    settings.watch_limits.fragment_bytes = 40;
    settings.progress_interval = Duration::from_millis(150);
    // Safety must not depend on the grace period.
    settings.lease_grace = Duration::from_millis(*pick(random, &[0, 500, 500]));
    settings
}

impl Api {
    /// Starts the tasks that take the place of the replica actor's mailbox.
    pub fn start(
        replica: &Replica,
        cluster: OwnCluster,
        admitter: Arc<Admitter>,
        v2_feed: Feed,
        (feed, has_leases): (V3Feed, bool),
    ) -> Api {
        let (raft, inboxes) = RaftLoop::new(replica.clone());
        for inbox in inboxes {
            let replica = replica.clone();
            let context = admitter.context.clone();
            spawn_local(inbox.map(move |turn| raft_loop::serve(&replica, &context, turn)).count());
        }
        let timers = feed.leases.timers.clone();
        let (v3, renewals) = V3::new(raft.clone(), cluster, feed, admitter.clone());
        if has_leases {
            spawn_local(replica.expire_leases(timers));
            spawn_local(
                renewals.flat_map(futures::stream::iter).map(|it| spawn_local(it.run())).count(),
            );
        }
        let service = |implicit_directories| {
            let keys = ReplicaKeyspace {
                context: admitter.context.clone(),
                raft: raft.clone(),
                feed: v2_feed.clone(),
                implicit_directories,
            };
            let backend = RaftBackend::new(keys, v3.clone(), admitter.clone());
            Service::new(Backend::Raft(backend), admitter.clone())
        };
        Api { service: service(false), implicit_service: service(true), v3, has_leases }
    }

    pub fn context(&self) -> &Arc<Context> {
        &self.service.admitter.context
    }

    pub fn v3(&self) -> &V3 {
        &self.v3
    }

    /// `None` unless the seed uses v3, or has a liveness phase.
    pub fn health_facts(&self) -> Option<health::Facts> {
        self.has_leases.then(|| self.v3.health_facts())
    }
}
