//! Puts the server's request layer in front of a simulated replica.

use std::sync::Arc;
use std::time::Duration;

use config::EtcdOptions;
use futures::StreamExt;
use identity::OwnCluster;
use raft::{Bug, Clock, Replica, Store};
use seeds::pick;
use service::consensus::raft_loop;
use service::consensus::raft_loop::RaftLoop;
use service::limits::admission::Admitter;
use service::node::context::Context;
use service::v2::raft_keyspace::{Feed, ReplicaKeyspace};
use service::v3::{FeedSettings, V3Feed};
use service::{Service, V3};
use tokio::task::spawn_local;

use super::world::World;

/// How long a v3 request may take.
pub const TIMEOUT: Duration = Duration::from_millis(200);

/// What the clients of one replica call. They do so from its tasks, which end with a crash.
#[derive(Clone)]
pub struct Api {
    pub service: Service,
    /// The same, except that its v2 writes leave their parents implicit.
    pub implicit_service: Service,
    v3: Option<V3>,
}

/// Observes a store with small, random limits.
pub fn attach_v3(world: &World, admitter: &Admitter, store: &mut Store, clock: Clock) -> V3Feed {
    let random = &mut *world.random();
    let mut settings = FeedSettings::new(&EtcdOptions::default());
    settings.watch_limits.recent_bytes = *pick(random, &[300, 2_000, 1 << 20]);
    settings.watch_limits.delivery_bytes = *pick(random, &[50, 500, 1 << 20]);
    settings.watch_limits.fragment_bytes = 40;
    settings.progress_interval = Duration::from_millis(150);
    // Safety must not depend on the grace period.
    settings.lease_grace = Duration::from_millis(*pick(random, &[0, 500, 500]));
    settings.lease_clock = clock;
    settings.bug = world.bug.and_then(Bug::v3);
    V3Feed::attach(admitter.context.clone(), store, Arc::default(), settings)
}

impl Api {
    /// Starts the tasks that take the place of the replica actor's mailbox.
    pub fn start(
        replica: &Replica,
        cluster: OwnCluster,
        admitter: Arc<Admitter>,
        v2_feed: Feed,
        feed: Option<V3Feed>,
        options: EtcdOptions,
    ) -> Api {
        let (raft, inboxes) = RaftLoop::new(replica.clone());
        for inbox in inboxes {
            let replica = replica.clone();
            let context = admitter.context.clone();
            spawn_local(inbox.map(move |turn| raft_loop::serve(&replica, &context, turn)).count());
        }
        let v3 = feed.map(|feed| {
            spawn_local(feed.leases.timers.clone().expire(replica.clone()));
            let (v3, renewals) =
                V3::new(raft.clone(), cluster, feed, options.into(), admitter.clone());
            spawn_local(
                renewals.flat_map(futures::stream::iter).map(|it| spawn_local(it.run())).count(),
            );
            v3
        });
        let service = |implicit_directories| {
            let keys = ReplicaKeyspace {
                context: admitter.context.clone(),
                raft: raft.clone(),
                feed: v2_feed.clone(),
                implicit_directories,
            };
            Service::without_actors(keys, admitter.clone(), v3.clone())
        };
        Api { service: service(false), implicit_service: service(true), v3 }
    }

    pub fn context(&self) -> &Arc<Context> {
        &self.service.admitter.context
    }

    pub fn v3(&self) -> &V3 {
        self.v3.as_ref().expect("the seed uses v3, or has a liveness phase")
    }

    /// `None` unless the seed uses v3, or has a liveness phase.
    pub fn health_facts(&self) -> Option<health::Facts> {
        self.v3.as_ref().map(V3::health_facts)
    }
}
