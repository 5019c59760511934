//! When each lease expires, and when its remaining TTL is next saved (a *checkpoint*).

use std::time::Duration;

use kv::packed::Table;

use crate::index::leases::{pack_id, unpack_id};

/// The countdown of a lease since the grant or renewal that `stamp` identifies.
#[derive(Clone, Copy, Default)]
pub struct Timer {
    pub id: i64,
    pub stamp: u64,
    /// The remaining TTL according to the stored lease.
    pub stored_ms: u64,
    pub deadline: Duration,
    /// The next checkpoint, or the deadline if there is none before it.
    pub checkpoint: Duration,
}

/// All lease timers. Expiries have their own queue, so that none waits behind checkpoints.
#[derive(Default)]
pub struct Timers {
    by_id: Table<1, 5>,
    expiries: Queue,
    checkpoints: Queue,
}

/// Pairs of a due time in nanoseconds and a lease ID, earliest first.
type Queue = Table<2, 2>;

/// Converts to nanoseconds. A `u64` covers twice the longest TTL.
fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn unpack([id, stamp, stored_ms, deadline, checkpoint]: [u64; 5]) -> Timer {
    let [deadline, checkpoint] = [deadline, checkpoint].map(Duration::from_nanos);
    Timer { id: unpack_id(id), stamp, stored_ms, deadline, checkpoint }
}

impl Timers {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.by_id.memory_bytes() + self.expiries.memory_bytes() + self.checkpoints.memory_bytes()
    }

    pub fn get(&self, id: i64) -> Option<Timer> {
        self.by_id.get([pack_id(id)]).map(unpack)
    }

    /// The timer with the lowest lease ID above `id`, or the first timer if `id` is `None`.
    pub(crate) fn after(&self, id: Option<i64>) -> Option<Timer> {
        let first = id.map_or(Some(0), |id| pack_id(id).checked_add(1))?;
        self.by_id.ascending([first]).next().map(unpack)
    }

    pub(crate) fn insert(&mut self, timer: Timer) {
        let id = pack_id(timer.id);
        let [deadline, checkpoint] = [timer.deadline, timer.checkpoint].map(nanos);
        let old = self.by_id.insert([id, timer.stamp, timer.stored_ms, deadline, checkpoint]);
        self.dequeue(old);
        self.expiries.insert([deadline, id]);
        if checkpoint < deadline {
            self.checkpoints.insert([checkpoint, id]);
        }
    }

    pub(crate) fn remove(&mut self, id: i64) {
        let old = self.by_id.remove([pack_id(id)]);
        self.dequeue(old);
    }

    fn dequeue(&mut self, record: Option<[u64; 5]>) {
        if let Some([id, _, _, deadline, checkpoint]) = record {
            self.expiries.remove([deadline, id]);
            self.checkpoints.remove([checkpoint, id]);
        }
    }

    /// The timers whose deadline is no later than `time`, earliest first.
    pub(crate) fn expired(&self, time: Duration) -> impl Iterator<Item = Timer> {
        self.due(&self.expiries, time)
    }

    /// The timers whose checkpoint is no later than `time`, earliest first.
    pub(crate) fn to_checkpoint(&self, time: Duration) -> impl Iterator<Item = Timer> {
        self.due(&self.checkpoints, time)
    }

    fn due(&self, queue: &Queue, time: Duration) -> impl Iterator<Item = Timer> {
        let due = queue.iter().take_while(move |[due, _]| *due <= nanos(time));
        due.filter_map(|[_, id]| self.get(unpack_id(id)))
    }

    /// The earliest deadline or checkpoint.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        let firsts = self.expiries.iter().take(1).chain(self.checkpoints.iter().take(1));
        firsts.map(|[due, _]| Duration::from_nanos(due)).min()
    }
}
