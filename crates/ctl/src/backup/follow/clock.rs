//! A clock that believes a step forward only after a while, so that the step deletes no file early.

use std::cell::Cell;
use std::time::{Duration, Instant};

use crate::v3_data::when::Time;

pub struct CautiousClock {
    delay: Duration,
    /// Two readings of both system clocks, which are at least `delay` apart once that has passed.
    readings: Cell<[(Instant, Time); 2]>,
}

impl CautiousClock {
    pub fn new(delay: Duration) -> CautiousClock {
        CautiousClock { delay, readings: [(Instant::now(), Time::now()); 2].into() }
    }

    pub fn now(&self) -> Time {
        self.at(Instant::now(), Time::now())
    }

    fn at(&self, instant: Instant, time: Time) -> Time {
        let [_, newer] = self.readings.get();
        if instant - newer.0 >= self.delay {
            self.readings.set([newer, (instant, time)]);
        }
        let readings = self.readings.get().into_iter();
        readings.map(|(then, time)| time.plus(instant - then)).fold(time, Time::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_forward_counts_only_after_the_delay() {
        let start = Instant::now();
        let clock = CautiousClock {
            delay: Duration::from_millis(10),
            readings: [(start, Time(0)); 2].into(),
        };
        let read = |ms| clock.at(start + Duration::from_millis(ms), Time(5000 + ms as i64)).0;
        assert_eq!([9, 10, 19, 20].map(read), [9, 10, 19, 5020]);
    }
}
