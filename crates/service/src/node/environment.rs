//! A node's clocks, randomness, memory usage and blocking threads. A simulator supplies its own.
//!
//! Timeouts use tokio's clock instead, which a simulator pauses.

use std::cell::Cell;
use std::path::Path;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant, SystemTime};

use health::capacity::Measurement;
use os::lock;
use redis_commands::pipeline::Pause;
use rustix::time::{ClockId, clock_gettime};

use crate::memory::meter::Meter;
use crate::node::pauses;

pub trait Environment: Send + Sync {
    /// The time since any fixed moment. It also passes while the node is paused.
    fn now(&self) -> Duration;

    /// The node's latest pause before `now`.
    fn latest_pause(&self, now: Duration) -> Option<Pause>;

    /// The wall clock, in milliseconds since 1970.
    fn unix_ms(&self) -> i64;

    /// A clock that advances only while the calling thread runs.
    fn thread_clock(&self) -> fn() -> Instant;

    fn fill_random(&self, bytes: &mut [u8]);

    /// The memory limit and the current usage, if they are known.
    fn memory(&self) -> Option<Measurement>;

    /// Starts work that may wait for a disk, or take long.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>);
}

/// The environment of a real node.
pub(crate) struct System(Mutex<Meter>);

impl System {
    /// `declared_limit_bytes` is a memory limit that the process cannot see itself.
    pub fn new(declared_limit_bytes: Option<u64>) -> System {
        System(Meter::new(Path::new("/"), declared_limit_bytes).into())
    }
}

/// The latest reading of a thread's CPU clock, and when it was taken. A reading is a system call,
/// unlike one of the monotonic clock, and a script asks for the time every few instructions.
#[derive(Default)]
struct CoarseClock(Cell<Option<(Instant, Duration)>>);

impl CoarseClock {
    /// A tenth of the shortest time limit of a script.
    const RESOLUTION: Duration = Duration::from_micros(100);

    /// The thread's CPU time, which is too low by less than the resolution.
    fn read(&self, now: Instant, exact: impl FnOnce() -> Duration) -> Duration {
        let recent = self.0.get().filter(|(at, _)| now < *at + Self::RESOLUTION);
        let (at, used) = recent.unwrap_or_else(|| (now, exact()));
        self.0.set(Some((at, used)));
        used
    }
}

impl Environment for System {
    fn now(&self) -> Duration {
        pauses::now()
    }

    fn latest_pause(&self, now: Duration) -> Option<Pause> {
        pauses::latest(now)
    }

    fn unix_ms(&self) -> i64 {
        SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
    }

    fn thread_clock(&self) -> fn() -> Instant {
        static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
        thread_local!(static LATEST: CoarseClock = CoarseClock::default());
        || {
            let read = || {
                let used = clock_gettime(ClockId::ThreadCPUTime);
                Duration::new(used.tv_sec as u64, used.tv_nsec as u32)
            };
            *ORIGIN + LATEST.with(|it| it.read(Instant::now(), read))
        }
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        rand::fill(bytes);
    }

    fn memory(&self) -> Option<Measurement> {
        lock(&self.0).measure()
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        tokio::task::spawn_blocking(work);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_readings_do_not_keep_the_cpu_clock_from_advancing() {
        let (clock, start) = (CoarseClock::default(), Instant::now());
        let step = CoarseClock::RESOLUTION / 2;
        let readings = [0, 1, 2, 3, 9].map(|it| clock.read(start + step * it, || step * it));
        assert_eq!(readings, [0, 0, 2, 2, 9].map(|it| step * it));
    }
}
