//! Watch clients that stall, move between replicas and resume, and check every response.

use std::cell::OnceCell;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{Error, Event, WatchCreateRequest, WatchProgressRequest, WatchResponse};
use futures::FutureExt;
use raft::ReplicaId;
use rand::RngExt;
use rand::seq::IteratorRandom;
use seeds::pick;
use service::v3::WatchStream;

use super::model::Model;
use crate::raft::coordination::pause;
use crate::raft::network::Caller;
use crate::raft::parameters::Span;
use crate::raft::world::World;

const STEP: Span = Span(5, 40);
const STALL: Span = Span(100, 500);
const RANGES: [(&str, &str); 5] = [("a", "z"), ("a", "z"), ("b/", "b0"), ("b/2", "d"), ("c", "")];

/// Watches until the cluster has `healed` to these members and every event has arrived.
pub async fn follow(world: Rc<World>, healed: Rc<OnceCell<Vec<ReplicaId>>>) {
    let mut watchers = [1, 2].map(|id| Watcher::draw(&world, id));
    let mut connection: Option<Connection> = None;
    let is_behind = |it: &Watcher| it.request.start_revision <= world.model.borrow().revision();
    while healed.get().is_none() || watchers.iter().any(is_behind) {
        let stalls = healed.get().is_none() && world.random().random_bool(0.05);
        pause(&world, if stalls { STALL } else { STEP }).await;
        // In the end it stays with a member, so that reconnecting cannot hide a stuck stream.
        let stays = |id| match healed.get() {
            Some(members) => members.contains(&id),
            None => world.is_over() || world.random().random_bool(0.94),
        };
        match &mut connection {
            Some(open) if world.lives(open.replica) && stays(open.replica.id) => {
                if let Err(error) = open.step(&world, &mut watchers).await
                    && !(world.is_crashing(open.replica)
                        && (error == Error::Stopped || error.to_string().contains("fsync failed")))
                {
                    world.fail(format!("a watch stream has failed: {error}"));
                }
            }
            _ => connection = Connection::open(&world, &watchers).await,
        }
    }
}

struct Connection {
    replica: Caller,
    stream: WatchStream,
}

/// Often picks the replica that is furthest behind.
fn pick_replica(world: &World) -> Option<Caller> {
    let machines = world.machines.borrow();
    let mut random = world.random();
    let running = machines.iter().filter_map(|(id, it)| Some((*id, it.replica()?.state())));
    let (id, _) = match random.random_bool(0.5) {
        true => running.min_by_key(|(_, state)| state.v3_status().revision)?,
        false => running.choose(&mut *random)?,
    };
    Some(Caller { id, life: machines[&id].life.as_ref()?.number })
}

impl Connection {
    async fn open(world: &World, watchers: &[Watcher]) -> Option<Self> {
        let replica = pick_replica(world)?;
        let stream = world.within(replica.id, async |_, api| api.v3().open_watch()).await?;
        for watcher in watchers {
            stream.request(watcher.create()).await.ok()?;
        }
        Some(Connection { replica, stream })
    }

    /// Takes the responses that have arrived, and so asks for more.
    async fn step(&mut self, world: &World, watchers: &mut [Watcher]) -> Result<(), Error> {
        if let Some(life) = &world.machines.borrow()[&self.replica.id].life {
            world.count(|it| {
                it.v3_blocking_reads += life.environment.blocking_jobs.swap(0, Relaxed)
            });
        }
        if world.random().random_bool(0.2) {
            self.stream.request(RequestUnion::ProgressRequest(WatchProgressRequest {})).await?;
        }
        while let Some(response) = self.stream.next().now_or_never() {
            let response = response?.decode();
            let id = response.watch_id;
            world.count(|counts| counts.v3_events += response.events.len() as u64);
            world.count(|counts| counts.v3_progress_responses += u64::from(id == -1));
            for watcher in watchers.iter_mut().filter(|it| [-1, it.request.watch_id].contains(&id))
            {
                if let Err(why) = watcher.check(&world.model.borrow(), &response) {
                    let from = self.replica.id;
                    world
                        .fail(format!("{why}: {from} sent {response:?} for {:?}", watcher.request));
                }
                if response.canceled {
                    world.count(|counts| counts.v3_compacted_watchers += 1);
                    self.stream.request(watcher.create()).await?;
                }
            }
        }
        Ok(())
    }
}

struct Watcher {
    /// Its start revision advances with every response.
    request: WatchCreateRequest,
    fragments: Vec<Event>,
    is_created: bool,
}

impl Watcher {
    fn draw(world: &World, watch_id: i64) -> Self {
        let mut random = world.random();
        let (key, range_end) = *pick(&mut random, &RANGES);
        let request = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision: 1,
            progress_notify: random.random(),
            filters: Vec::from_iter(*pick(&mut random, &[None, None, None, Some(0), Some(1)])),
            prev_kv: random.random(),
            watch_id,
            fragment: random.random(),
        };
        Watcher { request, fragments: Vec::new(), is_created: false }
    }

    fn create(&self) -> RequestUnion {
        RequestUnion::CreateRequest(self.request.clone())
    }

    fn selects(&self, event: &Event) -> bool {
        let WatchCreateRequest { key, range_end, filters, .. } = &self.request;
        // Filters have the numbers of the event types that they exclude.
        !filters.contains(&event.r#type)
            && event
                .kv
                .as_ref()
                .is_some_and(|kv| kv.key == key || (key..range_end).contains(&&kv.key))
    }

    fn check(&mut self, model: &Model, response: &WatchResponse) -> Result<(), &'static str> {
        if response.canceled {
            let compacted = response.compact_revision;
            require(model.compactions.contains(&compacted), "a watch was canceled without cause")?;
            require(compacted > self.request.start_revision, "a watch was canceled without cause")?;
            (self.request.start_revision, self.is_created) = (compacted, false);
            return Ok(());
        }
        if response.created || !self.is_created {
            self.is_created = response.created;
            return require(response.events.is_empty(), "events preceded the created response");
        }
        self.fragments.extend_from_slice(&response.events);
        let header = response.header.unwrap_or_default().revision;
        if response.fragment {
            let last = response.events.last().map(revision);
            require(last == Some(header), "the header of a fragment is not at its last event")?;
            return require(self.request.fragment, "fragments were not requested");
        }
        let events = std::mem::take(&mut self.fragments);
        self.advance(model, &events, header)
    }

    /// Takes whole revisions of events or, without any, a progress notification.
    fn advance(
        &mut self,
        model: &Model,
        events: &[Event],
        header: i64,
    ) -> Result<(), &'static str> {
        let next = self.request.start_revision;
        let first = events.first().map_or(header + 1, revision);
        let last = events.last().map_or(header, revision);
        require(first >= next, "a watch went backwards")?;
        require((last..=model.revision()).contains(&header), "a header has the wrong revision")?;
        let expected = Vec::from_iter(model.events(next, last).filter(|it| self.selects(it)));
        require(!events.is_empty() || expected.is_empty(), "progress overtook events")?;
        require(events.len() >= expected.len(), "a watch lost events")?;
        require(events.len() == expected.len(), "a watch got extra events")?;
        for (event, expected) in events.iter().zip(expected) {
            require(
                event.r#type == expected.r#type && event.kv == expected.kv,
                "an event is wrong",
            )?;
            let previous = expected.prev_kv.as_ref().filter(|_| self.request.prev_kv);
            let is_compacted =
                event.prev_kv.is_none() && model.compactions.contains(&revision(event));
            require(event.prev_kv.as_ref() == previous || is_compacted, "prev_kv is wrong")?;
        }
        let skips = model.events(last + 1, header).any(|it| self.selects(it));
        require(!skips, "a header overtook events")?;
        self.request.start_revision = last + 1;
        Ok(())
    }
}

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn require(holds: bool, violation: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(violation)
}
