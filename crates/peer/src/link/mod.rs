//! A *link* queues the calls (requests) for one `Destination`, a CASPaxos acceptor or a Raft
//! replica, and sends them in batches. Its *window* limits the number and the size of the batches
//! in flight.
//!
//! Calls collect while earlier batches are in flight, so batches grow with the load and a lone call
//! is not delayed. Every call ends with a reply or an error, unless fault injection drops it: then,
//! as on a real network, the caller is not notified.
//!
//! A call passes `send`, `send_gathered`, `begin_batch`, `exchange` and `deliver`. To *gather* is
//! to let other ready tasks add their calls before a batch leaves. A destination's *distance* is
//! its round-trip time without load.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use net::chaos::{Chaos, Delivery};
use prometheus::{Histogram, HistogramVec, exponential_buckets, register_histogram_vec};
use raft::{Gatherer, RpcError, gather};
use service::RepeatedWarning;
use service::node::context::Context;
use service::node::round_trips::{Meter, unexplained};
use tokio::time::sleep;
use window::Window;

pub use self::destination::{CallResult, Destination};
use super::batch::MAX_BATCH_CALLS;

/// The longest that a call sent with `may_wait` is held back to fill a batch.
const LONGEST_WAIT: Duration = Duration::from_millis(3);

/// The limit on queued calls, and on calls that fault injection delays. More are rejected.
const MAX_QUEUE: usize = 16_384;

const TOO_OLD: &str = "calls timed out in the send queue";

/// Round-trip times by peer URL. The metric is process-wide, because a process is one node.
static ROUND_TRIPS: LazyLock<HistogramVec> = LazyLock::new(|| {
    let name = "etcd_network_peer_round_trip_time_seconds";
    let help = "Round-trip time of a batch of calls to a peer.";
    let buckets = exponential_buckets(0.0001, 2.0, 16).expect("they grow");
    register_histogram_vec!(name, help, &["To"], buckets).expect("it is registered once")
});

/// How busy a link is.
pub struct LinkLoad {
    /// How many calls wait for a batch.
    pub queued: usize,
    /// How many batches are in flight.
    pub batches_in_flight: usize,
    /// The latency of the last batch that got a response.
    pub round_trip: Duration,
    /// How long the destination has been unresponsive while a call was outstanding.
    pub silence: Duration,
}

/// A link to one destination, for use on the thread that created it. Clones share it. Batches in
/// flight finish even if it is dropped.
pub struct Link<D: Destination>(Rc<Shared<D>>);

struct Shared<D: Destination> {
    name: Option<String>,
    destination: D,
    chaos: Chaos,
    /// The latency histogram, or `None` if the destination is on this node.
    round_trips: Option<Histogram>,
    state: RefCell<State<D>>,
}

struct State<D: Destination> {
    queue: VecDeque<QueuedCall<D>>,
    /// When the queued calls must be sent.
    due: Option<Instant>,
    /// How many calls fault injection is delaying before they enter the queue.
    delayed: usize,
    calls_in_flight: usize,
    window: Window,
    /// Whether a timer is already set for when the window allows the next batch.
    awaits_window: bool,
    /// Whether a task is already scheduled to send the queued calls.
    sends_soon: bool,
    gatherer: Gatherer,
    round_trip: Duration,
    /// Measures the network latency to the destination; `None` if that is on this node.
    meter: Option<Meter>,
    /// When the first call since the latest reply was submitted.
    silent_since: Option<Instant>,
    warning: RepeatedWarning,
}

struct QueuedCall<D: Destination> {
    submitted_at: Instant,
    id: D::CallId,
    call: D::Call,
}

/// The calls that were taken from the queue for one batch.
struct OutgoingBatch<D: Destination> {
    call_ids: Vec<D::CallId>,
    calls: Vec<D::Call>,
    bytes: usize,
    timeout: Duration,
    /// The calls that have timed out in the queue, and fail instead of being sent.
    too_old: Vec<D::CallId>,
}

impl<D: Destination> Link<D> {
    /// Creates a link to `destination`, whose messages `chaos` may delay and drop. With a `name`,
    /// its failures are logged.
    pub fn new(context: &Context, name: Option<String>, destination: D, chaos: Chaos) -> Self {
        let url = destination.url();
        let window =
            if destination.awaits_syncs() { Window::awaiting_syncs() } else { Window::default() };
        let state = RefCell::new(State {
            queue: VecDeque::new(),
            due: None,
            delayed: 0,
            calls_in_flight: 0,
            window,
            awaits_window: false,
            sends_soon: false,
            gatherer: Gatherer::default(),
            round_trip: Duration::ZERO,
            meter: url.map(|url| context.distances.meter(url, D::EXTENDS_DEADLINES)),
            silent_since: None,
            warning: RepeatedWarning::default(),
        });
        let round_trips = url.map(|url| ROUND_TRIPS.with_label_values(&[url]));
        Link(Rc::new(Shared { name, destination, chaos, round_trips, state }))
    }

    /// Returns the link's current queue length, batches in flight and latency.
    pub fn load(&self) -> LinkLoad {
        let state = self.0.state.borrow();
        let batches_in_flight = state.window.in_flight();
        let State { round_trip, silent_since, .. } = *state;
        let silence = silent_since.map_or(Duration::ZERO, |since| since.elapsed());
        let distance = state.meter.as_ref().map_or(Duration::ZERO, Meter::distance);
        let silence = unexplained(silence, distance);
        LinkLoad { queued: state.queue.len(), batches_in_flight, round_trip, silence }
    }

    /// How many calls wait or are in flight.
    pub(super) fn open_calls(&self) -> usize {
        let state = self.0.state.borrow();
        state.queue.len() + state.calls_in_flight
    }

    pub(super) fn destination(&self) -> &D {
        &self.0.destination
    }

    pub(super) fn chaos(&self) -> &Chaos {
        &self.0.chaos
    }

    /// Copies the distance from `other`, a link to the same node. A link that carries large batches
    /// cannot measure it, because their round trips include the transfer time.
    pub(super) fn adopt_distance(&self, other: &Link<impl Destination>) {
        self.0.state.borrow_mut().window.adopt_distance(&other.0.state.borrow().window);
    }

    /// Queues a call. With `may_wait`, it is not urgent: it is sent with a full batch, with an
    /// urgent call or after 3 ms, and a congested link rejects it.
    pub fn send(&self, call_id: D::CallId, call: D::Call, may_wait: bool) {
        let now = Instant::now();
        self.fail_old_calls(now);
        let Shared { destination, chaos, state, .. } = &*self.0;
        let mut state = state.borrow_mut();
        state.silent_since.get_or_insert(now);
        let is_shed = may_wait && state.window.is_congested(state.queue.len());
        match chaos.call_delivery(destination.url()) {
            Delivery::Deliver if state.queue.len() < MAX_QUEUE && !is_shed => {
                state.queue.push_back(QueuedCall { submitted_at: now, id: call_id, call });
                self.send_soon(&mut state, now, may_wait);
            }
            Delivery::Delay(after) if state.delayed < MAX_QUEUE => {
                state.delayed += 1;
                self.later(after, move |link| {
                    let mut state = link.0.state.borrow_mut();
                    state.delayed -= 1;
                    state.queue.push_back(QueuedCall { submitted_at: now, id: call_id, call });
                    link.send_soon(&mut state, Instant::now(), false);
                });
            }
            Delivery::Deliver | Delivery::Delay(_) => {
                drop(state);
                self.fail([call_id], RpcError::NotSent("the send queue is full".into()));
            }
            Delivery::Drop => destination.forget(call_id),
        }
    }

    /// Fails the queued calls that have waited too long, which a stuck link would otherwise keep.
    fn fail_old_calls(&self, now: Instant) {
        let (mut state, mut too_old) = (self.0.state.borrow_mut(), Vec::new());
        while let Some(QueuedCall { submitted_at: at, id, .. }) = state.queue.front()
            && self.0.destination.timeout(id, now.saturating_duration_since(*at)).is_none()
        {
            too_old.extend(state.queue.pop_front().map(|it| it.id));
        }
        if state.queue.is_empty() {
            state.due = None;
        }
        drop(state);
        if !too_old.is_empty() {
            self.fail(too_old, RpcError::NotSent(TOO_OLD.into()));
        }
    }

    /// Schedules the queued calls: now if urgent or a full batch, else within [`LONGEST_WAIT`].
    fn send_soon(&self, state: &mut State<D>, now: Instant, may_wait: bool) {
        if !may_wait {
            state.due = Some(now);
        } else if state.due.is_none() {
            state.due = Some(now + LONGEST_WAIT);
            self.later(LONGEST_WAIT, |link| link.send_gathered(&mut link.0.state.borrow_mut()));
        }
        if !may_wait || state.queue.len() >= MAX_BATCH_CALLS {
            self.send_gathered(state);
        }
    }

    /// Spawns a task that sends the due calls. Unless calls have been arriving singly, it first lets
    /// other ready tasks add theirs.
    fn send_gathered(&self, state: &mut State<D>) {
        if !state.queue.is_empty() && !std::mem::replace(&mut state.sends_soon, true) {
            let link = self.clone();
            let gathers = self.0.destination.gathers() && state.gatherer.expects_company();
            actix::spawn(async move {
                if gathers {
                    gather(|| link.0.state.borrow().queue.len() >= MAX_BATCH_CALLS).await;
                }
                link.0.state.borrow_mut().sends_soon = false;
                while let Some(next) = link.begin_batch() {
                    actix::spawn(link.exchange(next));
                }
            });
        }
    }

    fn later(&self, after: Duration, then: impl FnOnce(&Self) + 'static) {
        let link = self.clone();
        actix::spawn(async move {
            sleep(after).await;
            then(&link);
        });
    }

    /// Takes the next batch and counts it as in flight, or returns `None` if none may be sent now.
    fn begin_batch(&self) -> Option<OutgoingBatch<D>> {
        while !self.0.state.borrow().queue.is_empty() {
            let now = Instant::now();
            let mut next = self.next_batch(now)?;
            if !next.too_old.is_empty() {
                self.fail(std::mem::take(&mut next.too_old), RpcError::NotSent(TOO_OLD.into()));
            }
            if !next.calls.is_empty() {
                let mut state = self.0.state.borrow_mut();
                state.window.begin(now);
                state.calls_in_flight += next.calls.len();
                // A call that overlaps an earlier batch has not arrived singly either.
                let calls = state.calls_in_flight;
                state.gatherer.note(calls);
                return Some(next);
            }
        }
        None
    }

    /// Sends a batch and delivers its results. The future is boxed, as spawning copies it.
    fn exchange(&self, batch: OutgoingBatch<D>) -> LocalBoxFuture<'static, ()> {
        let (link, OutgoingBatch { call_ids, calls, bytes, timeout, .. }) = (self.clone(), batch);
        Box::pin(async move {
            let began = Instant::now();
            let result = link.0.destination.exchange(calls, bytes, timeout).await;
            let (took, mut state) = (began.elapsed(), link.0.state.borrow_mut());
            state.calls_in_flight -= call_ids.len();
            state.window.end(result.is_ok().then_some(took));
            state.window.resize(result.is_ok(), took, timeout);
            if result.is_ok() {
                state.round_trip = took;
                // An overloaded node responds late too, which must not be mistaken for distance.
                if !link.0.destination.spares_handshakes() {
                    state.window.note_route(bytes, took);
                }
                state.meter.iter_mut().for_each(|meter| meter.note_answer(bytes, took));
                link.0.round_trips.iter().for_each(|all| all.observe(took.as_secs_f64()));
            }
            drop(state);
            match result {
                Ok(replies) => link.deliver(call_ids, replies),
                Err(why) => link.fail(call_ids, why),
            }
            link.send_gathered(&mut link.0.state.borrow_mut());
        })
    }

    /// Takes the next batch from the queue, if the queue is due or full and the window is open. If
    /// the window opens later, it sets a timer. During an overload it adds no TLS connection.
    fn next_batch(&self, now: Instant) -> Option<OutgoingBatch<D>> {
        let mut state = self.0.state.borrow_mut();
        let is_due = state.due.is_some_and(|due| due <= now);
        let is_full = state.queue.len() >= MAX_BATCH_CALLS;
        let wait = state.window.wait(now).filter(|_| is_due || is_full)?;
        if state.window.is_at_peak() && self.0.destination.spares_handshakes() {
            return None;
        }
        if !wait.is_zero() {
            if !std::mem::replace(&mut state.awaits_window, true) {
                self.later(wait, |link| {
                    let mut state = link.0.state.borrow_mut();
                    state.awaits_window = false;
                    link.send_gathered(&mut state);
                });
            }
            return None;
        }
        let count = state.queue.len().min(state.window.calls());
        let (call_ids, calls, too_old) =
            (Vec::with_capacity(count), Vec::with_capacity(count), Vec::new());
        let mut next =
            OutgoingBatch { call_ids, calls, bytes: 0, timeout: Duration::ZERO, too_old };
        while next.calls.len() < count {
            let Some(bytes) = state.queue.front().map(|it| D::size_bytes(&it.call)) else { break };
            if !next.calls.is_empty() && !state.window.fits(next.bytes, bytes) {
                break;
            }
            let QueuedCall { submitted_at, id, call } =
                state.queue.pop_front().expect("it was just seen");
            let Some(timeout) = self.0.destination.timeout(&id, now - submitted_at) else {
                next.too_old.push(id);
                continue;
            };
            next.timeout = next.timeout.max(timeout);
            next.bytes += bytes;
            next.call_ids.push(id);
            next.calls.push(call);
        }
        if state.queue.is_empty() {
            state.due = None;
        }
        Some(next)
    }

    /// Delivers the replies of a batch, unless fault injection delays or drops them.
    fn deliver(&self, call_ids: Vec<D::CallId>, replies: Vec<D::Reply>) {
        let Shared { name, destination, chaos, state, .. } = &*self.0;
        if let Some(name) = name {
            state.borrow_mut().warning.end(name);
        }
        let mut replies = replies.into_iter();
        let mut ended = Vec::with_capacity(call_ids.len());
        for call_id in call_ids {
            let Some(reply) = replies.next() else {
                let why = "its response lacked the reply to this call".into();
                ended.push((call_id, Err(RpcError::MaybeDelivered(why))));
                continue;
            };
            match chaos.reply_delivery(destination.url()) {
                Delivery::Deliver => {
                    state.borrow_mut().silent_since = None;
                    ended.push((call_id, Ok(reply)));
                }
                Delivery::Delay(after) => self.later(after, |link| {
                    link.0.state.borrow_mut().silent_since = None;
                    link.0.destination.end(vec![(call_id, Ok(reply))]);
                }),
                Delivery::Drop => destination.forget(call_id),
            }
        }
        destination.end(ended);
    }

    fn fail(&self, call_ids: impl IntoIterator<Item = D::CallId>, why: RpcError) {
        let Shared { name, destination, state, .. } = &*self.0;
        if let Some(name) = name {
            state.borrow_mut().warning.note(name, &why);
        }
        destination.end(call_ids.into_iter().map(|id| (id, Err(why.clone()))).collect());
    }
}

impl<D: Destination> Clone for Link<D> {
    fn clone(&self) -> Self {
        Link(self.0.clone())
    }
}

mod destination;
mod latency;
pub(crate) mod resend;
pub(crate) mod stall;
#[cfg(test)]
mod tests;
pub(crate) mod window;
