//! Reports the acceptors' wall clocks to the proposer and to the node's Redis clients.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caspaxos::{AcceptorId, Effect, Proposer};
use raft::Clock;
use service::node::clocks::Clocks;

/// The minimum time between two readings. A reading is only taken while handling other events.
const INTERVAL: Duration = Duration::from_millis(50);

/// The time that the clocks of a majority of the acceptors have reached.
#[derive(Default)]
pub(crate) struct MajorityTime {
    clock: Clock,
    /// The majority's Unix time at the zero of `clock`, in microseconds; 0 while it is unknown.
    origin_us: AtomicU64,
}

impl MajorityTime {
    /// The majority's Unix time in milliseconds, or `None` while too few clocks are known.
    pub fn unix_ms(&self) -> Option<i64> {
        match self.origin_us.load(Relaxed) {
            0 => None,
            origin_us => {
                Some((Duration::from_micros(origin_us) + self.clock.now()).as_millis() as i64)
            }
        }
    }

    fn set(&self, time: Duration) {
        self.origin_us.store(time.saturating_sub(self.clock.now()).as_micros() as u64, Relaxed);
    }
}

/// Reads the acceptors' clocks for the shard that expires keys.
pub(crate) struct ClockReader {
    own_acceptor: Option<AcceptorId>,
    next_at: Duration,
}

impl ClockReader {
    pub fn new(own_acceptor: Option<AcceptorId>) -> ClockReader {
        ClockReader { own_acceptor, next_at: Duration::ZERO }
    }

    /// If a reading is due, passes the clocks to the proposer and publishes the majority's time.
    pub fn read(
        &mut self,
        now: Duration,
        core: &mut Proposer,
        clock: &Clock,
        clocks: &Clocks,
        time: &MajorityTime,
        effects: &mut Vec<Effect>,
    ) {
        if now < self.next_at {
            return;
        }
        self.next_at = now + INTERVAL;
        // Read the acceptors' clocks before `clock.now()` below, so that none seems to be ahead.
        let read = |id: &AcceptorId| match self.own_acceptor.as_ref() == Some(id) {
            true => std::time::UNIX_EPOCH.elapsed().ok(),
            false => clocks.of_acceptor(id),
        };
        let acceptors = core.configuration().acceptors();
        let readings = BTreeMap::from_iter(acceptors.map(|id| (id.clone(), read(id))));
        if let Some(reached) = core.read_clocks(clock.now(), |id| *readings.get(id)?, effects) {
            time.set(reached);
        }
    }
}
