//! The load generator: clients that increment counters, with one line of results per second.
//!
//! There are two workloads, modelled on *upstream* programs such as Rystsov's Perseus; see
//! `docs/origins/README.md`. In [`increments`], every connection increments its own key, so only a
//! failure can stop it. In [`counters`], a few clients race to increment a few keys on random
//! nodes. An iteration is a read followed by a write.
//!
//! Start with the [`LoadGenerator`], the actor that runs the clients and keeps time. A [`Tally`]
//! counts iterations, a [`config::LoadFormat`] selects which upstream program's output is printed,
//! and a [`LoadReport`] has the final results.
//!
//! Clients do not retry under the same `Idempotency-Key`, because recovering a lost response would
//! hide the failures that the results should show.
//!
//! Think time, other value sizes and fixed rates are not supported. The clients are closed loops,
//! like the upstream ones, so a slow node gets less load.

pub mod charts;
pub mod cluster;
pub mod counters;
pub mod driver;
mod generator;
pub mod increments;
mod iteration;
mod lines;
mod perform;
mod plan;
mod plot;
mod report;
mod tally;

use std::time::Duration;

pub use generator::{LoadGenerator, LoadHandle};
pub use iteration::{Cause, Failure, FailureLabel, Iteration, Step, Success};
pub use perform::perform;
pub use plan::LoadPlan;
pub use report::{Counts, Latency, LoadReport, RowReport};
pub use tally::{SharedTally, Tally};

/// How long a client waits after an error, so that it does not retry a dead or rejecting node in a
/// tight loop. There is no pause after a timeout, because the client has already waited.
pub const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);
