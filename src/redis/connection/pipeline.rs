//! A connection's commands that have been read, and whose replies have not been written.
//!
//! Neighbouring commands on one key form a group, which commits as one request. A group starts when
//! a command on another key follows, or the input runs out. Groups leave in the order in which they
//! came, whichever ends first.
//!
//! The bounds count weights: 1 for a command, and more for what it may hold in memory.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use resp::{Protocol, Reply, Request};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::Instant;

use crate::actors::{Delivery, Service, WriteOrder};
use crate::kv::Key;
use crate::redis::accounting::Subject;

const BYTES_PER_WEIGHT: usize = 4 << 10;
/// What one connection may have in flight.
const MAX_WEIGHT: usize = 1024;
/// What it may have while the node has more in flight than it admits at once.
const MIN_WEIGHT: usize = 16;
const MAX_NODE_WEIGHT: usize = Service::MAX_COMMANDS;
/// A command that may return a value weighs this much, or as much as the last such reply.
const READ_WEIGHT: usize = 4;
const MAX_REMEMBERED_KEYS: usize = 1024;

/// One reply that a group owes.
pub enum Part {
    /// It needs no key, such as `QUEUED`.
    Known(Reply),
    Command {
        subject: Subject,
        may_write: bool,
        may_return_value: bool,
    },
}

#[derive(Default)]
pub struct Group {
    pub request: Option<Request>,
    /// `HELLO` may change the protocol in the middle.
    pub parts: Vec<(Part, Protocol)>,
    weight: usize,
    loads_script: bool,
}

/// A group that has started.
pub struct Started {
    pub parts: Vec<(Part, Protocol)>,
    pub began: Instant,
    pub progress: Progress,
    pub key: Option<Key>,
    /// A request that cannot write, in case its reply is dropped.
    pub read: Option<Request>,
    weight: usize,
    loads_script: bool,
}

pub enum Progress {
    Waiting(oneshot::Receiver<Delivery>),
    Ended(Delivery),
}

pub struct Pipeline {
    open: Group,
    started: VecDeque<Started>,
    /// Of the groups that have started, on this connection and on the node.
    weight: usize,
    node_weight: Arc<AtomicUsize>,
    read_weight: usize,
    /// How many of the groups that have started put a script in the cache.
    loading: usize,
    /// The latest keys that have been written since the connection was idle. The second set is older.
    written: [HashSet<Key, foldhash::fast::RandomState>; 2],
    pub writes: Arc<WriteOrder>,
}

impl Pipeline {
    pub fn new(node_weight: Arc<AtomicUsize>) -> Pipeline {
        let (open, started, written, writes) = Default::default();
        let (weight, read_weight, loading) = (0, READ_WEIGHT, 0);
        Pipeline { open, started, weight, node_weight, read_weight, loading, written, writes }
    }

    pub fn has_open_group(&self) -> bool {
        !self.open.parts.is_empty()
    }

    pub fn has_started(&self) -> bool {
        !self.started.is_empty()
    }

    pub fn open_group_loads_script(&self) -> bool {
        self.open.loads_script
    }

    pub fn loads_script(&self) -> bool {
        self.open.loads_script || self.loading > 0
    }

    /// Whether an earlier request of the same pipeline has written, or tried to write, this key.
    pub fn has_written(&self, key: &Key) -> bool {
        self.written.iter().any(|keys| keys.contains(key))
    }

    pub fn note_write(&mut self, key: Key) {
        if self.written[0].len() >= MAX_REMEMBERED_KEYS {
            self.written[1] = std::mem::take(&mut self.written[0]);
        }
        self.written[0].insert(key);
    }

    pub fn has_writes(&self) -> bool {
        !self.written[0].is_empty()
    }

    pub fn forget_writes(&mut self) {
        self.written = Default::default();
    }

    pub fn open_bytes(&self) -> usize {
        self.open.request.as_ref().map_or(0, Request::size_bytes)
    }

    /// Adds a request to the open group, or returns it if that group must start first.
    pub fn add(&mut self, request: Request, protocol: Protocol) -> Option<Request> {
        let (subject, may_write) = (Subject::of(&request), !request.is_read_only());
        let (may_return_value, loads_script) = (request.may_return_value(), request.loads_script());
        let weight = request.size_bytes() / BYTES_PER_WEIGHT
            + if may_return_value { self.read_weight } else { 1 };
        match &mut self.open.request {
            Some(first) => {
                if let Some(request) = first.join(request) {
                    subject.discard();
                    return Some(request);
                }
            }
            None => self.open.request = Some(request),
        }
        self.open.loads_script |= loads_script;
        self.open.parts.push((Part::Command { subject, may_write, may_return_value }, protocol));
        self.open.weight += weight;
        None
    }

    /// Adds a reply to the open group, and returns whether that is now full.
    pub fn add_reply(&mut self, reply: Reply, protocol: Protocol) -> bool {
        self.open.weight += 1 + reply.size_bytes() / BYTES_PER_WEIGHT;
        self.open.parts.push((Part::Known(reply), protocol));
        self.open.weight >= MAX_WEIGHT
    }

    /// Whether the open group may start. The first one always may.
    pub fn has_room(&self) -> bool {
        let weight = self.weight + self.open.weight;
        let is_node_busy = || self.node_weight.load(Relaxed) >= MAX_NODE_WEIGHT;
        !self.has_started() || weight <= MIN_WEIGHT || (weight <= MAX_WEIGHT && !is_node_busy())
    }

    pub fn take_open_group(&mut self) -> Group {
        std::mem::take(&mut self.open)
    }

    pub fn push(&mut self, group: Group, key: Option<Key>, began: Instant, progress: Progress) {
        let Group { request: read, parts, weight, loads_script } = group;
        self.loading += usize::from(loads_script);
        self.weight += weight;
        self.node_weight.fetch_add(weight, Relaxed);
        self.started.push_back(Started { parts, began, progress, key, read, weight, loads_script });
    }

    /// Resolves when the first group has ended, and never if there is none. It can be canceled.
    pub async fn first_ended(&mut self) {
        match self.started.front_mut().map(|first| &mut first.progress) {
            Some(progress) => {
                if let Progress::Waiting(receiver) = progress {
                    *progress =
                        Progress::Ended(receiver.await.unwrap_or_else(|_| Delivery::stopped()));
                }
            }
            None => std::future::pending().await,
        }
    }

    /// Removes the first group, if it has ended.
    pub fn pop_ended(&mut self) -> Option<Started> {
        let first = self.started.front_mut()?;
        if let Progress::Waiting(receiver) = &mut first.progress {
            first.progress = Progress::Ended(match receiver.try_recv() {
                Ok(delivery) => delivery,
                Err(TryRecvError::Closed) => Delivery::stopped(),
                Err(TryRecvError::Empty) => return None,
            });
        }
        self.weight -= first.weight;
        self.loading -= usize::from(first.loads_script);
        self.node_weight.fetch_sub(first.weight, Relaxed);
        self.started.pop_front()
    }

    pub fn note_value(&mut self, reply: &Reply) {
        self.read_weight = READ_WEIGHT.max(reply.size_bytes() / BYTES_PER_WEIGHT);
    }

    /// Prepares for running a read of this key again, and returns whether that keeps the key's
    /// order. Later reads are then repeated too, but a later write cannot be taken back.
    pub fn repeat_reads(&mut self, key: Option<&Key>) -> bool {
        let is_later = |group: &Started| group.key.as_ref() == key;
        if self.started.iter().any(|group| is_later(group) && group.read.is_none()) {
            return false;
        }
        for group in self.started.iter_mut().filter(|group| is_later(group)) {
            group.progress = Progress::Ended(Delivery::Dropped);
        }
        true
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        self.node_weight.fetch_sub(self.weight, Relaxed);
    }
}
