//! Turns measurements into a stage. No I/O and no clock.

use disk::MemoryStage;

/// A stage ends this far below its start, so that it does not flap.
const HYSTERESIS_PERMILLE: u64 = 20;
/// How far the memory may rise while new data fills the gaps of removed data.
const REUSE_PERMILLE: u64 = 10;

#[derive(Clone, Copy)]
pub struct Sample {
    pub used_bytes: u64,
    pub limit_bytes: u64,
    /// The size of the data by its counts.
    pub estimated_bytes: u64,
}

impl Sample {
    fn permille(self) -> u64 {
        self.used_bytes * 1000 / self.limit_bytes
    }
}

#[derive(Clone, Default)]
pub struct Stages {
    measured: MemoryStage,
    /// A sample from before any data was removed, while the memory is tight or worse.
    peak: Option<Sample>,
}

impl Stages {
    pub fn update(&mut self, sample: Sample) -> MemoryStage {
        let is_reached = |stage: &MemoryStage| {
            let margin = if *stage <= self.measured { HYSTERESIS_PERMILLE } else { 0 };
            sample.permille() + margin >= 10 * stage.percent()
        };
        self.measured = MemoryStage::ALL.into_iter().rfind(is_reached).unwrap_or_default();
        if self.measured < MemoryStage::Tight {
            self.peak = None;
            return self.measured;
        }
        // Scattered deletes free no whole page, but the allocator reuses their gaps. So writes
        // resume once a tenth of the data is gone, for as long as they need no more memory.
        let peak = self.peak.get_or_insert(sample);
        if sample.estimated_bytes >= peak.estimated_bytes
            || sample.permille() > peak.permille() + REUSE_PERMILLE
        {
            *peak = sample;
        }
        let has_gaps = sample.estimated_bytes < peak.estimated_bytes / 10 * 9;
        if has_gaps && self.measured < MemoryStage::Exhausted {
            MemoryStage::Low
        } else {
            self.measured
        }
    }
}

/// The lowest stage that some majority is within; `None` unless a majority has reported.
pub fn of_majority(
    members: impl ExactSizeIterator<Item = Option<MemoryStage>>,
) -> Option<MemoryStage> {
    let middle = members.len() / 2;
    let mut known = Vec::from_iter(members.flatten());
    known.sort_unstable();
    known.get(middle).copied()
}

/// Whether a node rejects the clients that add the most. A small member does not, while a majority
/// has ample room. Reports arrive late, so it does not wait for a majority that is close behind.
pub fn limits_clients(own: MemoryStage, majority: Option<MemoryStage>) -> bool {
    let majority = majority.unwrap_or(own);
    majority >= MemoryStage::Tight || own >= MemoryStage::Tight && majority >= MemoryStage::Low
}

#[cfg(test)]
mod tests {
    use disk::MemoryStage::{Ample, Exhausted, Full, Low, Tight};

    use super::*;

    fn stages<const N: usize>(samples: [(u64, u64); N]) -> [MemoryStage; N] {
        let mut stages = Stages::default();
        samples.map(|(used_bytes, estimated_bytes)| {
            stages.update(Sample { used_bytes, limit_bytes: 100, estimated_bytes })
        })
    }

    #[test]
    fn three_quarters_are_accepted_and_a_burst_leaves_nothing_behind() {
        let samples = [69, 75, 80, 79, 88, 95, 75, 60].map(|used| (used, 50));
        assert_eq!(stages(samples), [Ample, Low, Tight, Tight, Full, Exhausted, Low, Ample]);
    }

    #[test]
    fn gaps_may_be_refilled_until_the_data_is_back_or_the_memory_rises() {
        assert_eq!(stages([(88, 100), (88, 95), (88, 50), (88, 90)]), [Full, Full, Low, Full]);
        assert_eq!(stages([(80, 100), (80, 50), (82, 60), (82, 60)]), [Tight, Low, Tight, Tight]);
        assert_eq!(stages([(95, 100), (95, 50)]), [Exhausted, Exhausted]);
    }

    #[test]
    fn clients_are_limited_only_if_no_majority_has_room() {
        for (members, expected) in [
            ([Some(Full), Some(Ample), Some(Ample)], false),
            ([Some(Low), Some(Full), Some(Low)], false),
            ([Some(Ample), None, None], false),
            ([Some(Tight), Some(Low), Some(Low)], true),
            ([Some(Ample), Some(Tight), None], true),
            ([Some(Tight), None, None], true),
        ] {
            let majority = of_majority(members.into_iter());
            assert_eq!(limits_clients(members[0].unwrap(), majority), expected, "{members:?}");
        }
    }
}
