//! Test suites: a fixed number of puts and gets of random keys, whose results are checked for
//! correctness. Start at `Suite`, in `run.rs`.
//!
//! A suite runs against an existing cluster. In a **static** suite, all nodes stay up. In a
//! **dynamic** suite, a random node is killed in one round and revived in the next, while the
//! clients keep running. A suite with one client is sequential, and with several it is concurrent.
//! A [`Workload`] defines each client's requests.
//!
//! A client sends each request to a random live node. After a definite rejection or a failure to
//! connect, it retries at the next node, a bounded number of times. A put with an unknown outcome
//! is never resent: it stays unknown, in the counts and in the history.
//!
//! A [`Recorder`] keeps the history of each key and the latency of each request. At the end,
//! [`judge`] decides which gets were correct and whether every history is linearizable. That is
//! fast because every response shows the record before and after, which nearly determines the
//! order, and because an unobserved put with an unknown outcome is left out. A run has at most
//! [`MAX_REQUESTS`] requests, and at most [`MAX_CLIENTS`] in flight.
//!
//! Each run uses new keys, so that their histories begin with the run, and deletes them at the end.
//!
//! Other value sizes, fixed rates and more than one dead node are not supported.

mod chaos;
mod client;
mod counts;
mod error;
mod layout;
mod nodes;
mod plan;
mod plot;
mod recorder;
mod report;
mod round;
mod run;
mod verdict;
mod workload;

pub use chaos::FaultAction;
pub use counts::Counts;
pub use error::SuiteError;
pub use layout::{Layout, LayoutError, SuiteNode};
pub use plan::{Condition, SuitePlan};
pub use plot::{PlotError, plot};
pub use recorder::{Mark, Recorder, RequestKind, RequestOutcome, Sample};
pub use report::SuiteReport;
pub use round::Round;
pub use run::Suite;
pub use verdict::{Linearizable, SuiteVerdict, judge};
pub use workload::{BadWorkload, Ratio, Workload};

/// The maximum number of requests in a run.
pub const MAX_REQUESTS: usize = 100_000;

/// The maximum number of clients in a run.
pub const MAX_CLIENTS: usize = 100;
