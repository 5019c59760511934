//! The requests that wait on a node, by key.
//!
//! A key has at most one batch in flight. Requests that arrive meanwhile form the next one, so
//! that they do not compete with each other and never use a read that began before they arrived.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};

use kv::{Key, RequestError};

use crate::execution::batch::Batch;
use crate::execution::request::Request;
use crate::limits::{
    MAX_BATCH_BYTES, MAX_QUEUED_BYTES, MAX_QUEUED_BYTES_PER_KEY, REQUEST_OVERHEAD_BYTES,
};

/// Bounded queues of requests, each request with the `Waiter` for its reply.
pub struct Queues<Waiter> {
    keys: HashMap<Key, Queue<Waiter>>,
    bytes: usize,
}

struct Queue<Waiter> {
    waiting: VecDeque<(Request, Waiter)>,
    /// The memory of the key's requests, including the batch in flight.
    bytes: usize,
    in_flight_bytes: usize,
}

fn cost(request: &Request) -> usize {
    REQUEST_OVERHEAD_BYTES + request.size_bytes()
}

impl<Waiter> Default for Queues<Waiter> {
    fn default() -> Self {
        Queues { keys: HashMap::new(), bytes: 0 }
    }
}

impl<Waiter> Queues<Waiter> {
    /// Makes a request the batch in flight, if its key is idle and there is room. The caller must
    /// then commit it, and [`take`](Queues::take) batches until there are none.
    pub fn try_begin(&mut self, key: &Key, request: &Request) -> bool {
        let bytes = cost(request);
        if !self.has_room(key, bytes) {
            return false;
        }
        let Entry::Vacant(idle) = self.keys.entry(key.clone()) else { return false };
        idle.insert(Queue { waiting: VecDeque::new(), bytes, in_flight_bytes: bytes });
        self.bytes += bytes;
        true
    }

    /// Appends a request. Returns true if the key was idle: the caller must then [`take`] batches
    /// until there are none.
    ///
    /// # Errors
    /// The key's queue or the node's is full.
    ///
    /// [`take`]: Queues::take
    pub fn push(
        &mut self,
        key: &Key,
        request: Request,
        waiter: Waiter,
    ) -> Result<bool, RequestError> {
        let bytes = cost(&request);
        if !self.has_room(key, bytes) {
            return Err(RequestError::Overloaded);
        }
        let Some(queue) = self.keys.get_mut(key) else {
            let waiting = VecDeque::from([(request, waiter)]);
            self.keys.insert(key.clone(), Queue { waiting, bytes, in_flight_bytes: 0 });
            self.bytes += bytes;
            return Ok(true);
        };
        if queue.bytes + bytes > MAX_QUEUED_BYTES_PER_KEY {
            return Err(RequestError::Overloaded);
        }
        queue.waiting.push_back((request, waiter));
        queue.bytes += bytes;
        self.bytes += bytes;
        Ok(false)
    }

    /// Whether the node can queue `bytes` more for `key`. Beyond the node's limit, there is a
    /// reserve of a sixteenth of it, of which `excess` would be in use. The unused rest must be at
    /// least eight times what the key would have queued. So the last of the reserve stays for keys
    /// with short queues, and busy keys cannot starve them.
    fn has_room(&self, key: &Key, bytes: usize) -> bool {
        let excess = (self.bytes + bytes).saturating_sub(MAX_QUEUED_BYTES);
        let own = || self.keys.get(key).map_or(0, |queue| queue.bytes) + bytes;
        excess == 0 || excess + 8 * own() <= MAX_QUEUED_BYTES / 16
    }

    /// Ends the key's batch in flight, and returns the next. After `None` the key is idle.
    pub fn take(&mut self, key: &Key) -> Option<(Vec<Request>, Vec<Waiter>)> {
        let queue = self.keys.get_mut(key)?;
        let ended = std::mem::take(&mut queue.in_flight_bytes);
        queue.bytes -= ended;
        self.bytes -= ended;
        if queue.waiting.is_empty() {
            self.keys.remove(key);
            return None;
        }
        let mut count = 0;
        for (request, _) in &queue.waiting {
            if count > 0 && queue.in_flight_bytes + cost(request) > MAX_BATCH_BYTES {
                break;
            }
            queue.in_flight_bytes += cost(request);
            count += 1;
        }
        Some(queue.waiting.drain(..count).unzip())
    }

    /// Moves the last `waiters.len()` requests of the batch in flight back to the queue's front.
    pub fn put_back(&mut self, key: &Key, batch: &Batch, waiters: Vec<Waiter>) {
        let queue = self.keys.get_mut(key).expect("the key has a batch in flight");
        for (request, waiter) in batch.requests().iter().rev().zip(waiters.into_iter().rev()) {
            queue.in_flight_bytes -= cost(request);
            queue.waiting.push_front((request.clone(), waiter));
        }
    }

    /// Makes the key idle when nothing will take its batches. Returns the remaining waiters.
    pub fn abandon(&mut self, key: &Key) -> Vec<Waiter> {
        let Some(queue) = self.keys.remove(key) else { return Vec::new() };
        self.bytes -= queue.bytes;
        queue.waiting.into_iter().map(|(_, waiter)| waiter).collect()
    }
}
