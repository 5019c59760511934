//! Tracks the other members' wall clocks, using timestamps in the HTTP requests and responses
//! between nodes. A member is a Raft *replica* or a CASPaxos *acceptor*.
//!
//! Consensus and TTLs need no wall clock. But login tokens carry a date, Redis keys may have an
//! absolute deadline, and an operator wants to know when the times in the members' logs disagree. A
//! deadline has passed once the clocks of a majority of acceptors have reached it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use caspaxos::AcceptorId;
use os::lock;
use raft::ReplicaId;

use crate::node::environment::Environment;

/// The header with the sender's Unix time in milliseconds. Responses have it if the request did.
pub const HEADER: &str = "gryadka-clock";
/// A link sends the header at most this often.
pub const INTERVAL: Duration = Duration::from_secs(1);

/// As in etcd, a clock that differs from this node's by less than this causes no warning.
const TOLERANCE_MS: i64 = 1000;
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// A difference is reported for this long after it was measured.
const REPORTED_FOR: Duration = Duration::from_secs(60);
/// A reading of an acceptor's clock counts toward a majority only for this long. Otherwise clocks
/// that were ahead at different times could form a majority. Proposers read them every 1 to 2 s.
const COUNTS_FOR: Duration = Duration::from_secs(5);
/// A clock is forgotten after this long, as its member may have left.
const KEPT_FOR: Duration = Duration::from_secs(3600);
const MAX_CLOCKS: usize = 64;
const REPLICA: &str = "replica ";

/// The clocks that a node has read, by member name.
pub struct Clocks {
    environment: Arc<dyn Environment>,
    others: Mutex<BTreeMap<String, Clock>>,
}

/// One reading of another member's clock.
#[derive(Clone, Copy)]
pub struct ClockReading {
    unix_ms: i64,
    received: Instant,
    /// For a response, when its request was sent. The clock was read after that.
    requested: Option<Instant>,
}

struct Clock {
    /// The last two readings.
    readings: [ClockReading; 2],
    warned: Option<Instant>,
}

impl ClockReading {
    pub fn parse(header: &[u8], requested: Option<Instant>) -> Option<ClockReading> {
        ClockReading::new(str::from_utf8(header).ok()?.parse().ok()?, requested)
    }

    /// Creates a reading that has just arrived, or `None` for a negative or absurdly high time.
    pub fn new(unix_ms: i64, requested: Option<Instant>) -> Option<ClockReading> {
        // 48 bits leave room for the arithmetic below.
        (unix_ms >> 48 == 0).then(|| ClockReading { unix_ms, received: Instant::now(), requested })
    }

    /// A lower bound on the clock's current time, since the reading took time to arrive.
    fn at_least(&self, now: Instant) -> i64 {
        self.unix_ms + now.saturating_duration_since(self.received).as_millis() as i64
    }

    /// The Unix time that the clock has certainly reached, or `None` if the reading is too old. The
    /// reading's age is reduced, because the local clock that measures it may run fast.
    fn reached(&self, now: Instant) -> Option<Duration> {
        let age = now.saturating_duration_since(self.received);
        let shown = Duration::from_millis(self.unix_ms as u64);
        (age < COUNTS_FOR).then(|| shown + age.div_f64(raft::Clock::MAX_RATE))
    }

    /// How far the clock is certainly ahead of `own_ms`, or behind it if negative.
    fn certain_lead(&self, own_ms: i64, now: Instant) -> i64 {
        let at_most = |requested: Instant| self.unix_ms + (now - requested).as_millis() as i64;
        let behind = self.requested.map_or(0, |requested| (at_most(requested) - own_ms).min(0));
        behind + (self.at_least(now) - own_ms).max(0)
    }
}

impl Clock {
    /// The estimated Unix time. A delay makes a clock seem slow, so the higher estimate is better.
    fn unix_ms(&self, now: Instant) -> i64 {
        self.readings[0].at_least(now).max(self.readings[1].at_least(now))
    }

    fn age(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.readings[1].received)
    }
}

pub fn replica_name(id: ReplicaId) -> String {
    format!("{REPLICA}{id}")
}

pub fn acceptor_name(id: &AcceptorId) -> String {
    format!("acceptor {id}")
}

fn replica_id(name: &str) -> Option<ReplicaId> {
    name.strip_prefix(REPLICA)?.parse().ok()
}

impl Clocks {
    pub(crate) fn new(environment: Arc<dyn Environment>) -> Clocks {
        Clocks { environment, others: Mutex::default() }
    }

    /// A Unix time that an acceptor's clock has certainly reached, unless the clock was just set
    /// back. Returns `None` without a recent reading.
    pub fn of_acceptor(&self, id: &AcceptorId) -> Option<Duration> {
        lock(&self.others).get(&acceptor_name(id))?.readings[1].reached(Instant::now())
    }

    /// Forgets the clock of an acceptor that cannot be reached.
    pub fn forget_acceptor(&self, id: &AcceptorId) {
        lock(&self.others).remove(&acceptor_name(id));
    }

    /// Records a reading of a member's clock, and warns if it differs from this node's clock.
    pub fn note(&self, member: String, reading: ClockReading) {
        let (mut clocks, now) = (lock(&self.others), Instant::now());
        clocks.retain(|_, clock| clock.age(now) < KEPT_FOR);
        if clocks.len() >= MAX_CLOCKS && !clocks.contains_key(&member) {
            return;
        }
        let new = Clock { readings: [reading; 2], warned: None };
        let clock = clocks.entry(member.clone()).or_insert(new);
        clock.readings = [clock.readings[1], reading];
        let lead = reading.certain_lead(self.environment.unix_ms(), now);
        if lead.abs() >= TOLERANCE_MS && clock.warned.is_none_or(|at| now - at >= WARNING_INTERVAL)
        {
            clock.warned = Some(now);
            drop(clocks);
            let (seconds, side) =
                (lead.abs() as f64 / 1000.0, if lead > 0 { "ahead of" } else { "behind" });
            log::warn!(
                "high clock drift: the clock of {member} is {seconds:.1} s {side} this node's; \
             synchronize the clocks"
            );
        }
    }

    /// The current Unix time in milliseconds on each known replica's clock, this replica's first.
    pub(crate) fn of_replicas(&self, own_id: ReplicaId) -> Vec<(ReplicaId, i64)> {
        let (clocks, now) = (lock(&self.others), Instant::now());
        let others = clocks
            .iter()
            .filter_map(|(member, clock)| Some((replica_id(member)?, clock.unix_ms(now))));
        [(own_id, self.environment.unix_ms())].into_iter().chain(others).collect()
    }

    /// By how many milliseconds each recently read clock is ahead of this one. With `long_ids`,
    /// members have the hexadecimal IDs that `etcdctl` and the log show.
    pub fn leads(&self, long_ids: bool) -> BTreeMap<String, i64> {
        let name = |member: &str| match replica_id(member) {
            Some(id) if long_ids => format!("member {id:x}"),
            _ => member.to_owned(),
        };
        let (clocks, now, own) = (lock(&self.others), Instant::now(), self.environment.unix_ms());
        let recent = clocks.iter().filter(|(_, clock)| clock.age(now) < REPORTED_FOR);
        recent.map(|(member, clock)| (name(member), clock.unix_ms(now) - own)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_of_an_acceptor_that_has_stopped_does_not_count() {
        let reading = ClockReading::new(7000, None).unwrap();
        assert_eq!(reading.reached(reading.received), Some(Duration::from_secs(7)));
        assert_eq!(reading.reached(reading.received + COUNTS_FOR), None);

        let id = AcceptorId::from("stopped");
        let clocks = Clocks::new(Arc::new(crate::node::environment::System::new(None)));
        clocks.note(acceptor_name(&id), reading);
        clocks.forget_acceptor(&id);
        assert_eq!(clocks.of_acceptor(&id), None);
    }

    #[test]
    fn a_slow_response_is_not_mistaken_for_a_clock_difference() {
        let requested = Instant::now();
        let received = requested + Duration::from_secs(5);
        // This clock showed 100 s when the request left.
        let lead = |unix_ms, requested| {
            ClockReading { unix_ms, received, requested }.certain_lead(105_000, received)
        };
        for (unix_ms, expected) in [(100_000, 0), (105_000, 0), (98_000, -2000), (107_000, 2000)] {
            assert_eq!(lead(unix_ms, Some(requested)), expected);
            assert_eq!(lead(unix_ms, None), expected.max(0));
        }
    }
}
