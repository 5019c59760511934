//! Runs one seed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use linearizability::{CheckError, check_numbered};

use super::flaw::Flaw;
use super::parameters::Focus;
use super::statistics::Statistics;
use super::world::World;
use crate::bugs::Bug;

/// What one seed came to.
pub struct Run {
    pub statistics: Statistics,
    pub trace: Vec<String>,
    pub result: Result<(), String>,
}

/// The focuses that [`focus_of`] never chooses.
pub const RARE_FOCUSES: [Focus; 8] = [
    Focus::BallotsComeAgain,
    Focus::Changes,
    Focus::UnevenQuorums,
    Focus::FromFiveToThree,
    Focus::Collections,
    Focus::OnlyLocks,
    Focus::IndexWatchers,
    Focus::RedisConnections,
];

/// The focus of a seed in the main run, which has no planted bug.
pub fn focus_of(seed: u64) -> Focus {
    match seed % 28 {
        6 | 13 | 20 | 27 => Focus::DiskLoss,
        1 | 9 | 15 | 23 => Focus::Wipes,
        3 | 8 | 17 | 22 => Focus::Coordination,
        4 | 11 | 18 => Focus::Restores,
        0 | 10 | 19 => Focus::Repairs,
        2 | 16 => Focus::Sweeps,
        _ => Focus::Anything,
    }
}

/// Runs one seed. The world depends on the seed and the focus, and not on the flaw.
pub fn run(seed: u64, focus: Focus, flaw: Flaw, is_traced: bool) -> Run {
    let _planted = flaw.bug().map(Bug::plant);
    let mut world = World::new(seed, flaw, focus, is_traced);
    let ran = catch_unwind(AssertUnwindSafe(|| world.run()));
    let result = ran.unwrap_or_else(|_| Err("a panic; see above".to_string()));
    let result = result.and_then(|()| {
        match check_numbered(&world.history, world.index_order()) {
            // It proves nothing, so there must be next to none of them.
            Err(CheckError::GaveUp { .. }) => world.statistics.undecided = 1,
            checked => checked.map_err(|error| error.to_string())?,
        }
        Ok(())
    });
    Run { statistics: world.statistics, trace: world.trace.unwrap_or_default(), result }
}
