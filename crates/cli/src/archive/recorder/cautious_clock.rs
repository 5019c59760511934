//! A clock that accepts a forward jump only after a delay, so that no archive file expires early.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::keyspace::v3::when::Time;

pub struct CautiousClock {
    delay: Duration,
    /// The older and the newer sample, each of the monotonic clock and the wall clock. The two
    /// samples start out equal, and are later at least `delay` apart.
    readings: Cell<Option<[(Instant, Time); 2]>>,
}

impl CautiousClock {
    pub fn new(delay: Duration) -> CautiousClock {
        CautiousClock { delay, readings: None.into() }
    }

    /// Returns the wall-clock `time` that was read at `instant`, minus any recent forward jump.
    pub fn at(&self, instant: Instant, time: Time) -> Time {
        let mut readings = self.readings.get().unwrap_or([(instant, time); 2]);
        if instant - readings[1].0 >= self.delay {
            readings = [readings[1], (instant, time)];
        }
        self.readings.set(Some(readings));
        readings.into_iter().map(|(then, time)| time.plus(instant - then)).fold(time, Time::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_forward_counts_only_after_the_delay() {
        let (start, clock) = (Instant::now(), CautiousClock::new(Duration::from_millis(10)));
        clock.at(start, Time(0));
        let read = |ms| clock.at(start + Duration::from_millis(ms), Time(5000 + ms as i64)).0;
        assert_eq!([9, 10, 19, 20].map(read), [9, 10, 19, 5020]);
    }
}
