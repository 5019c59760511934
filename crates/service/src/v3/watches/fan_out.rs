//! `FanOut`, the actor that serves the etcd v3 watch streams of one thread. It does the I/O for a
//! [`Hub`], the state machine that decides what to send to each watcher. The *publisher* (`Watches`
//! in `mod.rs`) sends it each applied batch of changes. A *lagging* watcher needs events that the
//! hub does not have, and reads them from the store in *pages*.
//!
//! The actor shares its event loop with connections, and maybe with Raft's heartbeats, so it wakes
//! a few streams at a time and reads history on the blocking pool. Streams that wait for their turn
//! get larger batches.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use actix::fut::wrap_future;
use actix::{Actor, Addr, AsyncContext, Context, Handler, Message};
use etcd_proto::Error;
use etcd_proto::watch_request::RequestUnion;
use foldhash::HashMap;
use mvcc::Changes;
use mvcc::watch::{Counts, Delivery, Fetch, Hub, Limits, Page, Response, SharedCounters, StreamId};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::clients::Requester;
use crate::memory::Encoding;
use crate::v3::metrics::COUNTERS;
use crate::v3::watches::pages::Pages;

const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// How many bytes of responses the actor delivers before it yields to other tasks.
const TURN_BYTES: usize = 512 << 10;
/// Waking a stream costs about as much as sending this many bytes.
const WAKEUP_BYTES: usize = 16 << 10;
/// How long the actor processes changes before other tasks run. Other threads may write so fast
/// that the mailbox is never empty.
const TURN_TIME: Duration = Duration::from_millis(10);

pub(super) type Batch = Result<Vec<Response>, Error>;

/// The state shared by all hubs of a member.
pub(crate) struct Shared {
    pub common: SharedCounters,
    pub pages: Pages,
    pub limits: Limits,
    pub progress_interval: Duration,
    /// Whether the member cannot confirm that it is up to date.
    pub is_stale: AtomicBool,
}

/// Tells the publisher what a hub needs: events at all, and their previous values. If a batch lacks
/// what is needed, the hub's watchers read the store instead.
#[derive(Default)]
pub(super) struct Hints {
    pub has_watchers: AtomicBool,
    pub needs_previous: AtomicBool,
    /// The size of the events in its mailbox.
    pub backlog_bytes: AtomicUsize,
}

#[derive(Message)]
#[rtype(result = "()")]
pub(super) enum Input {
    Publish {
        changes: Arc<Changes>,
        bytes: usize,
    },
    /// Advances to a revision without its events.
    SkipTo {
        revision: i64,
        compacted: i64,
    },
    Open(StreamId, mpsc::UnboundedSender<Batch>, Requester, Encoding),
    /// A stream's requests. An `Err` stands for a create request that is rejected for that reason.
    Requests(StreamId, Vec<Result<RequestUnion, String>>),
    /// The stream is ready for one more batch of responses.
    Demand(StreamId),
    /// A page of history that was read for a lagging watcher of the stream.
    Fetched(StreamId, Result<Page, Error>),
    Close(StreamId),
    NotifyProgress,
    /// Resumes delivery after the actor has yielded at `TURN_BYTES`.
    NextTurn,
}

pub(super) struct FanOut {
    hub: Hub,
    shared: Arc<Shared>,
    hints: Arc<Hints>,
    streams: HashMap<StreamId, (mpsc::UnboundedSender<Batch>, Requester, Encoding)>,
    /// Bytes delivered since the actor last yielded.
    turn_bytes: usize,
    /// Time spent on changes since the actor last paused.
    turn_time: Duration,
    /// The counts that this hub last added to the metrics.
    reported: Counts,
}

impl Actor for FanOut {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Context<Self>) {
        context.run_interval(METRICS_INTERVAL, |actor, _| actor.report());
        context.run_interval(self.shared.progress_interval, |_, context| {
            context.notify(Input::NotifyProgress)
        });
    }
}

impl Handler<Input> for FanOut {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Context<Self>) {
        match input {
            Input::Publish { changes, bytes } => {
                let Shared { pages, limits, .. } = &*self.shared;
                // Shrink the hub's cache of recent events if the node has little memory.
                self.hub.set_recent_bytes(pages.shared_account().cache_bytes(limits.recent_bytes));
                self.advance(context, |hub| hub.publish(&changes));
                self.hints.backlog_bytes.fetch_sub(bytes, Relaxed);
            }
            Input::SkipTo { revision, compacted } => {
                self.advance(context, |hub| hub.skip_to(revision, compacted));
            }
            Input::Open(id, sender, requester, encoding) => {
                self.streams.insert(id, (sender, requester, encoding));
                self.hub.open(id);
            }
            Input::Requests(id, requests) => requests.into_iter().for_each(|it| match it {
                Ok(request) => self.hub.request(id, &request),
                Err(reason) => self.hub.reject(id, reason),
            }),
            Input::Demand(id) => self.hub.demand(id),
            Input::Fetched(id, Ok(page)) => self.hub.fetched(id, page),
            Input::Fetched(id, Err(error)) => self.send(id, Err(error)),
            Input::Close(id) => {
                self.streams.remove(&id);
                self.hub.close(id);
            }
            // Clients would take a progress notification as a sign that this member is up to date.
            Input::NotifyProgress if self.shared.is_stale.load(Relaxed) => {}
            Input::NotifyProgress => self.hub.notify_progress(),
            Input::NextTurn => self.turn_bytes = 0,
        }
        self.hints.has_watchers.store(self.hub.has_watchers(), Relaxed);
        self.hints.needs_previous.store(self.hub.needs_previous(), Relaxed);
        if self.turn_bytes < TURN_BYTES {
            self.deliver(context);
        }
    }
}

impl FanOut {
    /// Starts a hub on this thread.
    pub fn launch(shared: Arc<Shared>) -> (Addr<Self>, Arc<Hints>) {
        let hints = Arc::<Hints>::default();
        let actor = FanOut {
            hub: Hub::sharing(shared.limits, shared.common.clone()),
            shared,
            hints: hints.clone(),
            streams: HashMap::default(),
            turn_bytes: 0,
            turn_time: Duration::ZERO,
            reported: Counts::default(),
        };
        (actor.start(), hints)
    }

    /// Runs `take` on the hub. Once such runs add up to `TURN_TIME`, yields to other tasks.
    fn advance(&mut self, context: &mut Context<Self>, take: impl FnOnce(&mut Hub)) {
        let began = Instant::now();
        take(&mut self.hub);
        self.turn_time += began.elapsed();
        if self.turn_time >= TURN_TIME {
            self.turn_time = Duration::ZERO;
            context.wait(wrap_future(tokio::task::yield_now()));
        }
    }

    /// Delivers responses until no stream is ready, or until it yields at `TURN_BYTES`.
    fn deliver(&mut self, context: &Context<Self>) {
        while self.turn_bytes < TURN_BYTES {
            let Some(Delivery { stream, responses, fetch, .. }) = self.hub.next_delivery() else {
                return;
            };
            self.turn_bytes +=
                WAKEUP_BYTES + responses.iter().map(Response::encoded_len).sum::<usize>();
            if !responses.is_empty() {
                self.send(stream, Ok(responses));
            }
            if let Some(fetch) = fetch {
                self.fetch(stream, fetch, context.address());
            }
        }
        let actor = context.address();
        actix::spawn(async move {
            tokio::task::yield_now().await;
            actor.do_send(Input::NextTurn);
        });
    }

    fn send(&self, id: StreamId, batch: Batch) {
        if let Some((stream, ..)) = self.streams.get(&id) {
            // Ignore a dropped stream, whose `Input::Close` follows.
            let _ = stream.send(batch);
        }
    }

    fn fetch(&self, id: StreamId, fetch: Fetch, actor: Addr<Self>) {
        let (stream, requester, encoding) = self.streams[&id].clone();
        let pages = self.shared.pages.clone();
        actix::spawn(async move {
            tokio::select! {
                biased;
                () = stream.closed() => {}
                page = requester.scope(pages.read(fetch, encoding)) => {
                    actor.do_send(Input::Fetched(id, page));
                }
            }
        });
    }

    fn report(&mut self) {
        let now = self.hub.counts();
        let before = std::mem::replace(&mut self.reported, now);
        COUNTERS.streams.add(now.streams as i64 - before.streams as i64);
        COUNTERS.watchers.add(now.watchers as i64 - before.watchers as i64);
        COUNTERS.lagging.add(now.lagging as i64 - before.lagging as i64);
        COUNTERS.events.inc_by(now.events_sent - before.events_sent);
    }
}
