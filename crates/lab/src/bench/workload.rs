//! A workload is a named piece of work on a cluster, and a suite is a list of workloads.

use futures::future::LocalBoxFuture;

use super::error::Result;
use super::options::Setup;
use super::results::Sample;
use super::server::Subject;
use super::testbed::Testbed;

/// What runs on a cluster, and yields one value for each of its metrics.
pub struct Workload {
    pub name: String,
    /// Workloads of one group share a table in the report, and can be selected together.
    pub group: &'static str,
    pub subjects: &'static [Subject],
    pub setup: Setup,
    pub work: Box<dyn Work>,
}

impl Workload {
    /// Creates a workload for a default cluster.
    pub fn new(
        name: impl Into<String>,
        subjects: &'static [Subject],
        work: impl AsyncFn(&mut Testbed) -> Result<Sample> + 'static,
    ) -> Workload {
        let (name, work) = (name.into(), Box::new(work));
        Workload { name, group: "", subjects, setup: Setup::default(), work }
    }
}

/// An async closure in a form that can be boxed.
pub trait Work {
    fn run<'a>(&'a self, testbed: &'a mut Testbed) -> LocalBoxFuture<'a, Result<Sample>>;
}

impl<F: AsyncFn(&mut Testbed) -> Result<Sample>> Work for F {
    fn run<'a>(&'a self, testbed: &'a mut Testbed) -> LocalBoxFuture<'a, Result<Sample>> {
        Box::pin(self(testbed))
    }
}

/// Workloads whose results are compared with each other, and which therefore alternate.
pub struct Suite {
    /// What selects the suite on the command line. It is the group of workloads that have none.
    pub(super) name: &'static str,
    pub(super) schedule: Schedule,
    /// Returns the numbers of connection threads with which one of our subjects runs.
    pub(super) threads: Box<dyn Fn(Subject) -> Vec<Option<usize>>>,
    pub(super) workloads: Vec<Workload>,
}

impl Suite {
    pub(super) fn new(name: &'static str, schedule: Schedule, workloads: Vec<Workload>) -> Suite {
        Suite { name, schedule, threads: Box::new(|_| vec![None]), workloads }
    }
}

/// How often the workloads of a suite run, and on which clusters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    /// Each round has new clusters. Consecutive workloads with the same setup share one.
    Rounds,
    /// The same, but there is only one round.
    Once,
    /// Each workload keeps its own cluster for all rounds, so that it is filled only once. The
    /// clusters take turns: one runs while the others are suspended.
    Turns,
}
