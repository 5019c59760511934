//! A connection's commands on keys, from their arrival to their replies.
//!
//! This is a state machine without I/O, which the server and the simulator both drive. They report
//! the client's and the node's events, and carry out each [`Start`] and [`Output`].
//!
//! Consecutive commands on one key form a *group*, which commits as one request. The *open* group
//! still accepts commands. It starts when a command on another key follows or the input runs out,
//! provided that the flow-control window (`window.rs`) allows it. `rules.rs` decides whether its
//! write takes effect. Replies are sent in command order.
//!
//! With the order `key`, groups on different keys run concurrently. With the order `connection`,
//! they run one at a time, and wait in a queue that only renewals may pass (`queue.rs`). The keys
//! of the next writes are announced, so that the node can do early what has no visible effect.
//!
//! The *order* is the setting `redis_order`. A *renewal* is a command that only lengthens a TTL.
//! Whether a command is one shows only when it runs, so it passes the queue as an *attempt*, which
//! otherwise has no effect. The caller's loop is `add`, `start`, `on_ended` and `next_output`.

mod group;
mod node;
mod order;
mod queue;
mod replies;
mod rules;
mod window;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kv::{Key, RequestError};

use self::group::Group;
pub use self::node::{Clock, Ended, Node, Pause};
pub use self::order::Turn;
use self::queue::{MAX_AHEAD, Passed, Queue};
pub use self::replies::{Replies, Response};
use self::rules::Rules;
use self::window::{Weight, Window};
use crate::{Reply, Request, WITHDRAWN};

/// A request for the caller to commit, with a sequence number for [`Pipeline::on_ended`].
pub enum Start {
    /// The request must end before another one starts.
    Alone(u64, Request),
    /// The request joins its key's queue immediately, and others may start meanwhile. A write has a
    /// `Turn`, its place in the connection's write order. The caller must await `Turn::wait` before
    /// committing a batch that begins with the write, and call `Turn::end` with its result.
    Concurrent(u64, Request, Option<Arc<Turn>>),
}

/// The caller's next action for the oldest group.
pub enum Output<Tag> {
    /// Runs this read again, alone, because there was no memory to keep its reply.
    Repeat(u64, Request),
    /// Sends these replies.
    Replies(Replies<Tag>),
}

/// A group whose request has been passed to the caller to run.
struct Started<Tag> {
    /// Each command's tag, and its reply if that was known without running it.
    parts: Vec<(Tag, Option<Reply>)>,
    /// What the group takes of the window.
    weight: Weight,
    loads_script: bool,
    began: Duration,
    may_write: bool,
    /// The group's key, if the group runs concurrently.
    key: Option<Key>,
    turn: Option<Arc<Turn>>,
    /// A copy of a concurrent read, kept so that it can be repeated if its reply is dropped.
    read: Option<Request>,
    ended: Option<Ended>,
}

/// The commands of one connection that have no reply yet. The caller attaches a `Tag` to each.
pub struct Pipeline<Tag> {
    node: Arc<Node>,
    open: Group<Tag>,
    queue: Queue<Tag>,
    started: VecDeque<Started<Tag>>,
    /// The sequence number of the first group in `started`.
    first: u64,
    /// The sequence number of the first group that `upcoming_writes` has not looked at.
    unannounced: u64,
    /// Whether the latest write succeeded. Otherwise the next ones may well be rejected too.
    has_written: bool,
    /// How many groups in `queue` and `started` put a script in the cache.
    loading: usize,
    window: Window,
    rules: Rules,
}

impl<Tag> Pipeline<Tag> {
    /// The pipeline of a new connection.
    pub fn new(node: Arc<Node>) -> Self {
        Pipeline {
            open: Group::default(),
            queue: Queue::new(node.clone()),
            started: VecDeque::new(),
            first: 1,
            unannounced: 0,
            has_written: false,
            loading: 0,
            window: Window::new(node.clone()),
            rules: Rules::new(node.clone()),
            node,
        }
    }

    /// Whether any group, queued or open, has yet to [start](Pipeline::start).
    pub fn has_unstarted(&self) -> bool {
        !self.open.parts.is_empty() || !self.queue.is_empty()
    }

    /// The memory of the queued groups, in bytes. It is 0 only if there are none.
    pub fn queued_bytes(&self) -> usize {
        self.queue.bytes()
    }

    /// How long the oldest queued group has waited.
    pub fn queued_for(&self) -> Duration {
        let arrival = self.queue.oldest_arrival();
        arrival.map_or(Duration::ZERO, |at| self.node.clock.now().saturating_sub(at))
    }

    /// Whether any started group is still waiting for its replies to be output.
    pub fn has_started(&self) -> bool {
        !self.started.is_empty()
    }

    /// The memory of the request that is being assembled, in bytes.
    pub fn open_bytes(&self) -> usize {
        self.open.request.as_ref().map_or(0, Request::size_bytes)
    }

    /// Whether any group that has no reply yet puts a script in the cache.
    pub fn loads_script(&self) -> bool {
        self.open.loads_script || self.loading > 0
    }

    /// Whether another group must start before all scripts can be in the cache. `loading` counts
    /// started groups too, so this may be true although no queued group loads a script.
    pub fn must_start_to_load_scripts(&self) -> bool {
        self.open.loads_script || self.loading > 0 && !self.queue.is_empty()
    }

    /// Whether the open group, which collects one key's commands, can accept this request. If not,
    /// the group must be queued or start first.
    pub fn takes(&self, request: &Request) -> bool {
        self.open.request.as_ref().is_none_or(|first| first.can_join(request))
    }

    /// Adds a request to the open group. [`takes`](Pipeline::takes) must have returned true for it.
    pub fn add(&mut self, request: Request, tag: Tag) {
        self.open.loads_script |= request.loads_script();
        self.open.weight.add_request(&request, self.open.request.is_none());
        self.open.parts.push((tag, None));
        match &mut self.open.request {
            Some(first) => assert!(first.join(request).is_none(), "the group takes the request"),
            None => {
                self.open.request = Some(request);
                self.open.arrived_at = self.node.clock.now();
            }
        }
    }

    /// Queues a ready reply behind the earlier commands. Returns whether the open group is full.
    pub fn add_reply(&mut self, reply: Reply, tag: Tag) -> bool {
        self.open.weight.add_reply(&reply);
        self.open.parts.push((tag, Some(reply)));
        self.open.weight.is_full()
    }

    /// Moves the open group to the queue, so that later commands can be added before it starts. The
    /// caller bounds [`queued_bytes`](Pipeline::queued_bytes). With the order `key`, there is no
    /// queue, and this returns false.
    pub fn queue(&mut self) -> bool {
        if self.node.is_key_order {
            return false;
        }
        self.rules.on_input(self.node.clock.now());
        let group = self.take_open();
        self.queue.push(group, self.first + self.started.len() as u64);
        true
    }

    fn take_open(&mut self) -> Group<Tag> {
        self.loading += usize::from(self.open.loads_script);
        std::mem::take(&mut self.open)
    }

    /// Reports that all input so far has been added. If the open group may be a renewal behind
    /// queued groups, it is queued too, so that it can pass them. Any other group stays open, and
    /// may grow.
    pub fn on_input_added(&mut self) {
        if !self.queue.is_empty() && self.open.may_renew() {
            self.queue();
        }
    }

    /// Returns a queued request to try ahead of its turn, concurrently, with a sequence number for
    /// [`on_ended`](Pipeline::on_ended). It takes effect only if it is a renewal. Call this between
    /// two groups, until it returns `None`.
    pub fn next_attempt(&mut self) -> Option<(u64, Request)> {
        if self.queue.is_empty() || self.has_started() {
            return None;
        }
        let now = self.node.clock.now();
        let (number, mut request, arrived_at) = self.queue.begin_attempt(now)?;
        self.rules.govern_attempt(&mut request, arrived_at, now);
        Some((number, request))
    }

    /// The keys that the next few groups will probably write. Call this when a group has started.
    /// It names each group once, and several at a time, so that they can share a batch.
    pub fn upcoming_writes(&mut self) -> Vec<Key> {
        let next = self.first + self.started.len() as u64;
        // Name no more until all groups of the previous announcement have started. The early work
        // would be wasted if writes are being rejected, or if the client has gone.
        if self.unannounced > next || !self.has_written || self.has_client_gone() {
            return Vec::new();
        }
        let open = Some(&self.open).filter(|group| !group.parts.is_empty());
        let groups = self.queue.groups().chain(open).take(MAX_AHEAD);
        self.unannounced = next + groups.clone().count() as u64;
        groups.filter_map(Group::written_key).cloned().collect()
    }

    /// Whether the next group may start. It always may if nothing is in flight.
    pub fn may_start(&self) -> bool {
        if !self.node.is_key_order {
            return !self.has_started() && !self.queue.awaits_attempt();
        }
        // A group without a key, such as `SCRIPT LOAD`, must end before the next one starts.
        let runs_alone = |last: &Started<Tag>| last.key.is_none() && last.ended.is_none();
        self.started
            .back()
            .is_none_or(|last| !runs_alone(last) && self.window.takes(self.open.weight))
    }

    /// Starts the first queued group, or else the open one, and returns its request. `None` if the
    /// group ends without running.
    pub fn start(&mut self) -> Option<Start> {
        let (group, passed) = self.queue.pop().unwrap_or_else(|| (self.take_open(), None));
        let Group { request, parts, mut weight, loads_script, arrived_at } = group;
        let began = self.node.clock.now();
        let number = self.first + self.started.len() as u64;
        self.rules.on_input(began);
        self.window.on_started(&mut weight, began);
        self.started.push_back(Started {
            parts,
            weight,
            loads_script,
            began,
            may_write: false,
            key: None,
            turn: None,
            read: None,
            ended: None,
        });
        let group = self.started.back_mut().expect("it was just added");
        // A group with only ready replies has nothing to run.
        let Some(mut request) = request else {
            group.ended = Some(Ok(Reply::Null).into());
            return None;
        };
        group.key = request.key().filter(|_| self.node.is_key_order).cloned();
        group.may_write = request.key().is_some() && !request.is_read_only();
        // The group has already run ahead of its turn, as a renewal.
        if let Some(Passed { ended, took }) = passed {
            group.began = began.saturating_sub(took);
            self.on_ended(number, ended);
            return None;
        }
        if group.may_write {
            if self.rules.withdraws_unseen(&request, began) {
                group.ended = Some(Ok(WITHDRAWN).into());
                return None;
            }
            group.turn = self.rules.govern(&mut request, number, arrived_at, began);
        } else if group.key.is_some() {
            group.read = Some(request.clone());
        }
        Some(match group.key {
            Some(_) => Start::Concurrent(number, request, group.turn.clone()),
            None => Start::Alone(number, request),
        })
    }

    /// The sequence number of the oldest started request, if the next replies still wait for it.
    pub fn awaited(&self) -> Option<u64> {
        self.started.front().filter(|first| first.ended.is_none()).map(|_| self.first)
    }

    /// Records the result of a request. Ignores a request that is no longer awaited.
    pub fn on_ended(&mut self, number: u64, ended: Ended) {
        if let Some(began) = self.queue.tried_since(number) {
            let took = self.node.clock.now().saturating_sub(began);
            // The later groups have waited for this attempt, as for any command that times out.
            if let Some(result) = ended.result.as_ref().filter(|_| self.queue.is_first(number)) {
                self.rules.on_reply(result, took);
            }
            return self.queue.end_attempt(number, ended, took);
        }
        let group = number.checked_sub(self.first).and_then(|at| self.started.get_mut(at as usize));
        let Some(group) = group.filter(|group| group.ended.is_none()) else { return };
        let rejection = ended.result.as_ref().and_then(|result| result.as_ref().err());
        if group.may_write {
            self.has_written = rejection.is_none();
            self.rules.on_write_ended(number, group.turn.as_deref(), rejection);
        }
        group.ended = Some(ended);
    }

    /// Returns the next action for the oldest group, if that group has ended.
    pub fn next_output(&mut self) -> Option<Output<Tag>> {
        // A missing result means that the reply was dropped for lack of memory.
        if self.started.front()?.ended.as_ref()?.result.is_none()
            && let Some(read) = self.repeat_first()
        {
            return Some(Output::Repeat(self.first, read));
        }
        let group = self.started.pop_front()?;
        let ended = group.ended?;
        let now = self.node.clock.now();
        let took = now.saturating_sub(group.began);
        self.window.on_ended(group.weight, &ended, now);
        self.loading -= usize::from(group.loads_script);
        if let Some(result) = &ended.result {
            self.rules.on_reply(result, took);
            if group.may_write {
                self.rules.on_reply_to_write(self.first, result, now);
            }
        }
        self.first += 1;
        Some(Output::Replies(Replies::new(group.parts, ended.result, took)))
    }

    /// Returns the oldest group's read, to run it again. The results of later reads of that key are
    /// dropped and repeated too, or the client could see a newer value before an older one. Returns
    /// `None` if a later write to the key has started, because the read must not see that write.
    fn repeat_first(&mut self) -> Option<Request> {
        let read = self.started[0].read.take()?;
        let has_key = |group: &Started<Tag>| group.key.as_ref() == read.key();
        if self.started.iter().any(|group| has_key(group) && group.may_write) {
            return None;
        }
        for group in self.started.iter_mut().filter(|group| has_key(group)) {
            group.ended = Some(Ended { result: None, value_bytes: 0 });
        }
        self.started[0].ended = None;
        Some(read)
    }

    /// Records the result of a command that ran outside the pipeline, such as `WATCH`.
    pub fn on_other_reply(&mut self, result: &Result<Reply, RequestError>, took: Duration) {
        self.rules.on_input(self.node.clock.now().saturating_sub(took));
        self.rules.on_reply(result, took);
    }

    /// The reply to `WAIT`: the replicas that have the connection's writes, besides the first copy.
    /// That is `quorum - 1`, or 0 while commands are in flight or after an unknown outcome.
    pub fn confirmed_replicas(&mut self, quorum: usize) -> Reply {
        let is_open =
            self.has_unstarted() || self.has_started() || self.rules.report_unknown_outcome();
        Reply::Integer(if is_open { 0 } else { quorum.saturating_sub(1) as i64 })
    }

    /// Reports that the connection is about to wait for input. `has_input` returns whether input
    /// has arrived that is not in the pipeline yet. If the connection is still waiting, call this
    /// again after the returned delay, and also at `Pause::settled_at` after a process pause.
    pub fn on_waiting(&mut self, has_input: impl Fn() -> bool) -> Option<Duration> {
        let has_unstarted = self.has_unstarted();
        self.rules.on_waiting(|| has_unstarted || has_input())
    }

    /// Reports that the client no longer waits for any reply.
    pub fn on_client_gone(&self) {
        self.rules.on_client_gone();
    }

    /// Whether the client has stopped waiting for replies, as reported to `on_client_gone`.
    pub fn has_client_gone(&self) -> bool {
        self.rules.has_client_gone()
    }
}
