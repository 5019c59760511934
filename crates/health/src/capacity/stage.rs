//! How close a member's memory is to its limit.

/// A stage ends this many percentage points below its start, so that it does not flap.
pub const HYSTERESIS_PERCENT: u64 = 2;

/// A level of memory pressure, which includes the lower levels. Members exchange it as a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Nothing is restricted.
    #[default]
    Ample,
    /// The member warns that its memory is low.
    Low,
    /// The clients that add the most data may not add more.
    Tight,
    /// The member counts as full: as a leader or an acceptor, it accepts no new data.
    Full,
    /// A Raft follower stops taking entries that add data.
    Exhausted,
}

impl Stage {
    /// All stages, in order.
    pub const ALL: [Self; 5] = [Self::Ample, Self::Low, Self::Tight, Self::Full, Self::Exhausted];

    /// The percentage of the limit that the counted data must reach for this stage to begin.
    pub const fn percent(self) -> u64 {
        match self {
            Self::Ample => 0,
            Self::Low => 70,
            Self::Tight => 80,
            Self::Full => 88,
            Self::Exhausted => 93,
        }
    }

    /// The stage at this position in [`Stage::ALL`], or the last stage if the number is too high.
    pub fn from_number(number: u8) -> Self {
        Self::ALL.get(usize::from(number)).copied().unwrap_or(Self::Exhausted)
    }

    /// The lowest stage that a majority is at or below; `None` unless a majority has reported.
    pub fn of_majority(members: impl ExactSizeIterator<Item = Option<Stage>>) -> Option<Stage> {
        let middle = members.len() / 2;
        let mut known = Vec::from_iter(members.flatten());
        known.sort_unstable();
        known.get(middle).copied()
    }
}
