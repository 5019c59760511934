//! The typical duration of a repeated operation.

use std::time::Duration;

const SAMPLES: usize = 5;
const MIN_SAMPLES: usize = 3;

/// A ring buffer of the last five durations of an operation.
#[derive(Clone, Copy, Debug, Default)]
pub struct Recent {
    samples: [Duration; SAMPLES],
    count: usize,
}

impl Recent {
    /// Adds a duration in place of the oldest one.
    pub fn push(&mut self, took: Duration) {
        self.samples[self.count % SAMPLES] = took;
        self.count += 1;
    }

    /// The shortest duration, which load hardly affects.
    pub(crate) fn shortest(self) -> Option<Duration> {
        self.samples[..self.count.min(SAMPLES)].iter().copied().min()
    }

    /// The median, which one or two outliers do not move. `None` until there are three durations.
    pub(crate) fn median(mut self) -> Option<Duration> {
        let samples = &mut self.samples[..self.count.min(SAMPLES)];
        samples.sort_unstable();
        (samples.len() >= MIN_SAMPLES).then(|| samples[samples.len() / 2])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_follows_a_lasting_change_and_ignores_outliers() {
        let mut recent = Recent::default();
        let medians = [1, 1, 1, 90, 90, 90].map(|milliseconds| {
            recent.push(Duration::from_millis(milliseconds));
            recent.median().map(|median| median.as_millis())
        });
        assert_eq!(medians, [None, None, Some(1), Some(1), Some(1), Some(90)]);
    }
}
