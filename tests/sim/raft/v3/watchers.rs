//! Watch clients that stall, move between replicas and resume, and check every response.

use std::cell::OnceCell;
use std::rc::Rc;

use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{Event, WatchCreateRequest, WatchProgressRequest, WatchResponse};
use mvcc::watch::{Fetch, StreamId};
use raft::{ReplicaId, State};
use rand::Rng;
use rand::seq::IteratorRandom;
use seeds::pick;

use super::model::Model;
use super::services::Services;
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
                world.check(|_| match open.step(&world, &mut watchers) {
                    Err(why) if why.contains("fsync failed") && world.is_crashing(open.replica) => {
                        Ok(())
                    }
                    stepped => stepped,
                });
            }
            _ => connection = Connection::open(&world, &watchers),
        }
    }
}

struct Connection {
    replica: Caller,
    state: State,
    services: Services,
    stream: StreamId,
    fetch: Option<Fetch>,
    has_demand: bool,
}

impl Connection {
    /// Often picks the replica that is furthest behind.
    fn open(world: &World, watchers: &[Watcher]) -> Option<Self> {
        let (machines, mut random) = (world.machines.borrow(), world.random());
        let running = machines.iter().filter_map(|(id, it)| Some((*id, it.replica()?.state())));
        let (id, state) = match random.random_bool(0.5) {
            true => running.min_by_key(|(_, state)| state.v3_status().revision)?,
            false => running.choose(&mut *random)?,
        };
        let life = machines[&id].life.as_ref()?;
        let (services, stream) = (life.v3.clone()?, world.tick());
        services.lock().hub.open(stream);
        watchers.iter().for_each(|watcher| services.lock().hub.request(stream, &watcher.create()));
        let (replica, state) = (Caller { id, life: life.number }, state.clone());
        Some(Connection { replica, state, services, stream, fetch: None, has_demand: false })
    }

    fn step(&mut self, world: &World, watchers: &mut [Watcher]) -> Result<(), String> {
        for response in self.receive(world)? {
            let id = response.watch_id;
            world.count(|counts| counts.v3_events += response.events.len() as u64);
            world.count(|counts| counts.v3_progress_responses += u64::from(id == -1));
            for watcher in watchers.iter_mut().filter(|it| [-1, it.request.watch_id].contains(&id))
            {
                watcher.check(&world.model.borrow(), &response).map_err(|why| {
                    format!(
                        "{why}: {} sent {response:?} for {:?}",
                        self.replica.id, watcher.request
                    )
                })?;
                if response.canceled {
                    world.count(|counts| counts.v3_compacted_watchers += 1);
                    self.services.lock().hub.request(self.stream, &watcher.create());
                }
            }
        }
        Ok(())
    }

    /// Runs a random part of what the hub's actor has to do.
    fn receive(&mut self, world: &World) -> Result<Vec<WatchResponse>, String> {
        let (mut actors, chance) = (self.services.lock(), |p| world.random().random_bool(p));
        if chance(0.7) {
            actors.run();
        }
        if chance(0.1) {
            actors.hub.notify_progress();
        }
        if chance(0.2) {
            actors
                .hub
                .request(self.stream, &RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
        if let Some(fetch) = self.fetch.take_if(|_| chance(0.8)) {
            world.count(|counts| counts.v3_history_pages += 1);
            let page = fetch.run(&self.state.v3()).map_err(|error| error.to_string())?;
            actors.hub.fetched(self.stream, page);
        }
        if !self.has_demand {
            actors.hub.demand(self.stream);
        }
        let mut responses = Vec::new();
        for delivery in actors.receive(self.stream) {
            self.fetch = delivery.fetch.or(self.fetch.take());
            responses.extend(delivery.responses.iter().map(|response| response.decode()));
        }
        self.has_demand = responses.is_empty();
        Ok(responses)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.services.lock().hub.close(self.stream);
        }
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
