//! Which thread gets a new connection.
//!
//! gRPC clients open few connections, keep them, and use them unequally, so a count says little.
//! The rules, in order of precedence:
//!
//! 1. A thread that is far busier than another gets nothing.
//! 2. The load of a new connection is unknown, so connections that arrive together take turns.
//! 3. The thread with the least load wins: its recent busy time, plus a little per connection.

use std::time::{Duration, Instant};

/// How long a connection's load is not yet reflected in its thread's busy time.
const SETTLING_TIME: Duration = Duration::from_secs(1);
/// A thread this many percentage points busier than the least busy one is skipped.
const OVERLOAD_PERCENT: usize = 75;

/// The load of each thread.
pub struct Balance {
    threads: Vec<Load>,
    placed: u64,
}

#[derive(Clone, Default)]
struct Load {
    connections: usize,
    /// A moving average.
    busy_percent: usize,
    /// The number and arrival of its latest connection, while that is open.
    latest: Option<(u64, Instant)>,
}

/// Identifies a placed connection.
#[derive(Clone, Copy)]
pub struct Ticket {
    pub thread: usize,
    number: u64,
}

impl Balance {
    pub fn new(threads: usize) -> Balance {
        Balance { threads: vec![Load::default(); threads], placed: 0 }
    }

    pub fn place(&mut self, now: Instant) -> Ticket {
        let least_busy = self.threads.iter().map(|load| load.busy_percent).min().unwrap_or(0);
        let rank = |load: &Load| {
            let is_overloaded = load.busy_percent >= least_busy + OVERLOAD_PERCENT;
            let unsettled = load.latest.filter(|(_, since)| now < *since + SETTLING_TIME);
            // An idle connection may become active, so each counts as one percent.
            (is_overloaded, unsettled, load.busy_percent + load.connections)
        };
        let best = self.threads.iter_mut().enumerate().min_by_key(|(_, load)| rank(load));
        let (thread, load) = best.expect("there is a thread");
        self.placed += 1;
        load.connections += 1;
        load.latest = Some((self.placed, now));
        Ticket { thread, number: self.placed }
    }

    /// The connection has closed. A short one, such as a probe, gives its turn back.
    pub fn release(&mut self, Ticket { thread, number }: Ticket) {
        let load = &mut self.threads[thread];
        load.connections -= 1;
        load.latest.take_if(|(latest, _)| *latest == number);
        if load.connections == 0 {
            load.busy_percent = 0;
        }
    }

    /// The thread has worked for `busy` of the last `interval`.
    pub fn observe(&mut self, thread: usize, busy: Duration, interval: Duration) {
        let percent = (100 * busy.as_micros() / interval.as_micros().max(1)).min(100) as usize;
        let load = &mut self.threads[thread];
        if load.connections > 0 {
            load.busy_percent = (load.busy_percent + percent) / 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Threads with these settled connections and busy percentages.
    fn balance(loads: [(usize, usize); 4]) -> Balance {
        let load = |(connections, busy_percent)| Load { connections, busy_percent, latest: None };
        Balance { threads: loads.map(load).into(), placed: 0 }
    }

    /// How many of `count` connections, `pause` apart, each thread gets.
    fn spread(balance: &mut Balance, count: u32, pause: Duration) -> [usize; 4] {
        let (start, mut counts) = (Instant::now(), [0; 4]);
        (0..count).for_each(|number| counts[balance.place(start + pause * number).thread] += 1);
        counts
    }

    #[test]
    fn eight_connections_at_once_are_two_per_thread() {
        for loads in [
            [(0, 0); 4],
            [(5, 0), (0, 0), (1, 0), (0, 0)],
            [(1, 50), (0, 0), (2, 3), (0, 0)],
            [(1, 100), (1, 90), (1, 95), (1, 60)],
        ] {
            for earlier in 0..4 {
                let mut balance = balance(loads);
                spread(&mut balance, earlier, Duration::ZERO);
                assert_eq!(spread(&mut balance, 8, Duration::ZERO), [2; 4], "{loads:?}");
            }
        }
    }

    #[test]
    fn activity_outweighs_the_count() {
        let mut unequal = balance([(1, 40), (10, 0), (1, 30), (12, 0)]);
        assert_eq!(spread(&mut unequal, 6, SETTLING_TIME), [0, 4, 0, 2]);
        let mut saturated = balance([(1, 99), (9, 0), (9, 10), (9, 0)]);
        assert_eq!(spread(&mut saturated, 6, Duration::ZERO), [0, 2, 2, 2]);
    }

    #[test]
    fn probes_do_not_take_the_turns_of_lasting_connections() {
        let (mut balance, now, mut counts) = (Balance::new(4), Instant::now(), [0; 4]);
        for _ in 0..8 {
            let probe = balance.place(now);
            balance.release(probe);
            counts[balance.place(now).thread] += 1;
        }
        assert_eq!(counts, [2; 4]);
    }

    #[test]
    fn load_fades_and_ends_with_the_last_connection() {
        let (mut balance, second) = (Balance::new(2), Duration::from_secs(1));
        let ticket = balance.place(Instant::now());
        let percents = [second * 3, second, Duration::ZERO].map(|busy| {
            balance.observe(0, busy, second);
            balance.threads[0].busy_percent
        });
        assert_eq!(percents, [50, 75, 37]);
        balance.release(ticket);
        balance.observe(0, second, second);
        assert_eq!(balance.threads[0].busy_percent, 0);
    }
}
