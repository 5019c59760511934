//! The actor around the pure v3 watch [`Hub`].
//!
//! It shares the event loop with Raft's heartbeats, so it wakes a few streams at a time and reads
//! history on the blocking pool. Streams that wait for their turn get larger batches.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message};
use bytes::Bytes;
use etcd_proto::Error;
use etcd_proto::watch_request::RequestUnion;
use foldhash::HashMap;
use mvcc::Changes;
use mvcc::watch::{Delivery, Fetch, Hub, Limits, Page, Response, StreamId};
use prometheus::{IntCounter, IntGauge, register_int_counter, register_int_gauge};
use tokio::sync::mpsc;

use super::pages::Pages;
use crate::raft::State;

/// The default interval of progress notifications. kubeadm configures etcd likewise.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// As in etcd. Each round visits every watcher.
const MIN_PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const METRICS_INTERVAL: Duration = Duration::from_secs(1);
/// How much is handed to streams before other tasks run.
const TURN_BYTES: usize = 512 << 10;
/// Waking a stream costs about as much as sending this many bytes.
const WAKEUP_BYTES: usize = 16 << 10;

type Batch = Result<Vec<Response>, Error>;

/// A handle on the hub, for any thread.
#[derive(Clone)]
pub(crate) struct Watches {
    actor: Addr<WatchActor>,
    shared: Arc<Shared>,
}

/// The flags are hints: if changes lack what a new watcher needs, it reads the store.
#[derive(Default)]
struct Shared {
    has_watchers: AtomicBool,
    needs_previous: AtomicBool,
    /// Whether the member cannot show that it is current.
    is_stale: AtomicBool,
    next_stream: AtomicU64,
}

impl Watches {
    pub(super) fn start(state: State, progress_interval: Option<Duration>) -> Self {
        let shared = Arc::<Shared>::default();
        let actor = WatchActor {
            hub: Hub::new(Limits::default(), None),
            pages: Pages::new(state),
            shared: shared.clone(),
            streams: HashMap::default(),
            progress_interval: progress_interval
                .unwrap_or(PROGRESS_INTERVAL)
                .max(MIN_PROGRESS_INTERVAL),
            turn_bytes: 0,
            events_reported: 0,
        };
        Watches { actor: actor.start(), shared }
    }

    pub fn open(&self) -> WatchStream {
        let id = self.shared.next_stream.fetch_add(1, Relaxed);
        // Holds one batch per demand.
        let (sender, batches) = mpsc::unbounded_channel();
        self.actor.do_send(Input::Open(id, sender));
        let (actor, batch) = (self.actor.clone(), Vec::new().into_iter());
        WatchStream { id, actor, batches, batch, has_demand: false, last_event: None }
    }

    /// A stale member sends no periodic progress, which clients would take as a sign of health.
    pub fn set_stale(&self, is_stale: bool) {
        self.shared.is_stale.store(is_stale, Relaxed);
    }

    pub fn has_watchers(&self) -> bool {
        self.shared.has_watchers.load(Relaxed)
    }

    pub(super) fn needs_previous(&self) -> bool {
        self.shared.needs_previous.load(Relaxed)
    }

    pub(super) fn publish(&self, changes: Changes) {
        self.actor.do_send(Input::Publish(changes));
    }

    pub(super) fn skip_to(&self, revision: i64, compacted: i64) {
        self.actor.do_send(Input::SkipTo { revision, compacted });
    }
}

/// One stream of watchers. Dropping it cancels them.
pub(crate) struct WatchStream {
    id: StreamId,
    actor: Addr<WatchActor>,
    batches: mpsc::UnboundedReceiver<Batch>,
    batch: std::vec::IntoIter<Response>,
    has_demand: bool,
    /// Keeps a page counted as unsent while the transport holds a copy of it.
    last_event: Option<Bytes>,
}

impl WatchStream {
    /// Waits until the hub has the request, so that a client cannot fill the mailbox.
    pub async fn request(&self, request: RequestUnion) -> Result<(), Error> {
        self.actor.send(Input::Request(self.id, request)).await.map_err(|_| Error::Stopped)
    }

    /// Rejects a create request, in order with the other responses.
    pub async fn reject(&self, reason: String) -> Result<(), Error> {
        self.actor.send(Input::Reject(self.id, reason)).await.map_err(|_| Error::Stopped)
    }

    /// The next response. Cancel-safe.
    pub async fn next(&mut self) -> Result<Response, Error> {
        self.last_event = None;
        loop {
            if let Some(response) = self.batch.next() {
                self.last_event = response.events.last().cloned();
                return Ok(response);
            }
            if !std::mem::replace(&mut self.has_demand, true) {
                self.actor.do_send(Input::Demand(self.id));
            }
            self.batch = self.batches.recv().await.ok_or(Error::Stopped)??.into_iter();
            self.has_demand = false;
        }
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.actor.do_send(Input::Close(self.id));
    }
}

#[derive(Message)]
#[rtype(result = "()")]
enum Input {
    Publish(Changes),
    SkipTo { revision: i64, compacted: i64 },
    Open(StreamId, mpsc::UnboundedSender<Batch>),
    Request(StreamId, RequestUnion),
    Reject(StreamId, String),
    Demand(StreamId),
    Fetched(StreamId, Result<Page, Error>),
    Close(StreamId),
    NotifyProgress,
    NextTurn,
}

struct WatchActor {
    hub: Hub,
    pages: Pages,
    shared: Arc<Shared>,
    streams: HashMap<StreamId, mpsc::UnboundedSender<Batch>>,
    progress_interval: Duration,
    /// Spent since the actor last yielded.
    turn_bytes: usize,
    events_reported: u64,
}

impl Actor for WatchActor {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Context<Self>) {
        self.report();
        context.run_interval(METRICS_INTERVAL, |actor, _| actor.report());
        context.run_interval(self.progress_interval, |_, context| {
            context.notify(Input::NotifyProgress)
        });
    }
}

impl Handler<Input> for WatchActor {
    type Result = ();

    fn handle(&mut self, input: Input, context: &mut Context<Self>) {
        match input {
            Input::Publish(changes) => self.hub.publish(&changes),
            Input::SkipTo { revision, compacted } => self.hub.skip_to(revision, compacted),
            Input::Open(id, sender) => {
                self.streams.insert(id, sender);
                self.hub.open(id);
            }
            Input::Request(id, request) => self.hub.request(id, &request),
            Input::Reject(id, reason) => self.hub.reject(id, reason),
            Input::Demand(id) => self.hub.demand(id),
            Input::Fetched(id, Ok(page)) => self.hub.fetched(id, page),
            Input::Fetched(id, Err(error)) => self.send(id, Err(error)),
            Input::Close(id) => {
                self.streams.remove(&id);
                self.hub.close(id);
            }
            Input::NotifyProgress if self.shared.is_stale.load(Relaxed) => {}
            Input::NotifyProgress => self.hub.notify_progress(),
            Input::NextTurn => self.turn_bytes = 0,
        }
        self.shared.has_watchers.store(self.hub.has_watchers(), Relaxed);
        self.shared.needs_previous.store(self.hub.needs_previous(), Relaxed);
        if self.turn_bytes < TURN_BYTES {
            self.deliver(context);
        }
    }
}

impl WatchActor {
    /// Serves streams until none is ready or the turn is over.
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
        if let Some(stream) = self.streams.get(&id) {
            // A dropped stream is about to be closed.
            let _ = stream.send(batch);
        }
    }

    fn fetch(&self, id: StreamId, fetch: Fetch, actor: Addr<Self>) {
        let (pages, stream) = (self.pages.clone(), self.streams[&id].clone());
        actix::spawn(async move {
            tokio::select! {
                page = pages.read(fetch) => actor.do_send(Input::Fetched(id, page)),
                () = stream.closed() => {}
            }
        });
    }

    fn report(&mut self) {
        let counts = self.hub.counts();
        METRICS.streams.set(counts.streams as i64);
        METRICS.watchers.set(counts.watchers as i64);
        METRICS.lagging.set(counts.lagging as i64);
        METRICS.events.inc_by(counts.events_sent - self.events_reported);
        self.events_reported = counts.events_sent;
    }
}

struct Metrics {
    streams: IntGauge,
    watchers: IntGauge,
    lagging: IntGauge,
    events: IntCounter,
}

static METRICS: LazyLock<Metrics> = LazyLock::new(|| {
    let gauge = |name, help| register_int_gauge!(name, help).expect("it is registered once");
    Metrics {
        streams: gauge("gryadka_v3_watch_streams", "Open v3 watch streams."),
        watchers: gauge("gryadka_v3_watchers", "Watchers on v3 watch streams."),
        lagging: gauge(
            "gryadka_v3_lagging_watchers",
            "v3 watchers that are catching up from disk.",
        ),
        events: register_int_counter!(
            "etcd_debugging_mvcc_events_total",
            "Events sent to v3 watchers."
        )
        .expect("it is registered once"),
    }
});
