//! Runs one seed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use linearizability::{CheckError, check_numbered};

use super::flaw::Flaw;
use super::parameters::Focus;
use super::statistics::Statistics;
use super::world::World;

/// What one seed came to.
pub struct Run {
    pub statistics: Statistics,
    pub trace: Vec<String>,
    pub result: Result<(), String>,
}

/// Runs one seed.
pub fn run(seed: u64, flaw: Flaw, is_traced: bool) -> Run {
    let focus = match (flaw, seed % 28) {
        (Flaw::Nothing, 6 | 13 | 20 | 27) => Focus::DiskLoss,
        (Flaw::Nothing, 1 | 9 | 15 | 23) => Focus::Wipes,
        (Flaw::Nothing, 3 | 8 | 17 | 22) => Focus::Coordination,
        (Flaw::Nothing, 4 | 11 | 18) => Focus::Restores,
        (Flaw::Nothing, 0 | 10 | 19) => Focus::Repairs,
        (Flaw::Nothing, 2 | 16) => Focus::Sweeps,
        _ => flaw.focus(),
    };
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
