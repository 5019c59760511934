//! `Suite`: runs the clients round by round, reports the results, and cleans the cluster up.
//!
//! A *suite* (`perseus suite`) sends a fixed number of puts and gets to a running cluster, and
//! checks the results. A *static* suite has one round, without faults. Each round of a *dynamic*
//! suite kills a node or revives it, while the clients keep sending.

use std::cell::{Ref, RefCell};
use std::io::Write;
use std::rc::Rc;
use std::time::{Duration, Instant};

use client::Connection;
use futures::future::{join_all, try_join};
use indicatif::{ProgressBar, ProgressStyle};
use kv::Key;

use super::chaos::Chaos;
use super::client::{Shared, SuiteClient};
use super::nodes::Nodes;
use super::recorder::Recorder;
use super::{Condition, Counts, Layout, Round, SuiteError, SuitePlan, SuiteReport, judge};

/// One run of a suite on a cluster. It must be used within an actix system.
///
/// Call [`restore`](Suite::restore) after [`run`](Suite::run), even if that future was dropped
/// halfway.
pub struct Suite {
    plan: SuitePlan,
    shared: Rc<Shared>,
    clients: Vec<SuiteClient>,
    chaos: Chaos,
    rounds: Vec<Round>,
    total: Duration,
}

impl Suite {
    /// Prepares a run. A dynamic plan needs a layout from [`Layout::load_dynamic`].
    pub fn new(plan: SuitePlan, layout: Layout) -> Suite {
        let nodes = Rc::new(Nodes::new(layout.nodes.len()));
        // The key prefix is random even with a fixed seed, so that no two runs share a key.
        let run = rand::random::<u64>();
        let key = |place| format!("suite/{run:016x}/k{place}");
        let keys = (1..=plan.keys).map(|place| Key::try_from(key(place).as_str()));
        let shared = Rc::new(Shared {
            urls: layout.nodes.iter().map(|node| node.url.clone()).collect(),
            nodes: nodes.clone(),
            keys: keys.collect::<Result<_, _>>().expect("short names"),
            recorder: Rc::new(RefCell::new(Recorder::open())),
            bar: progress_bar(plan.total_requests()),
            request_timeout: plan.request_timeout,
        });
        let client = |number| SuiteClient::new(number, plan.seed, shared.clone());
        let clients = (0..plan.clients as u64).map(client).collect();
        let chaos = Chaos::new(layout, nodes, plan.seed);
        let (rounds, total) = (Vec::new(), Duration::ZERO);
        Suite { plan, shared, clients, chaos, rounds, total }
    }

    /// Sends all requests, and fails if no node responds. It writes the plan to `output`, and then
    /// a line for each round of a dynamic suite.
    pub async fn run(&mut self, output: &mut dyn Write) -> Result<(), SuiteError> {
        writeln!(output, "# {}", self.plan)?;
        if !self.clients[0].is_answered().await {
            return Err(no_answer(&self.shared));
        }
        if self.plan.workload.needs_keys() && !self.clients[0].fill().await {
            log::warn!("not every key could be written before the start");
        }
        let began = Instant::now();
        match self.plan.condition {
            Condition::Static => requests(&mut self.clients, &self.plan, &self.shared).await?,
            Condition::Dynamic { rounds } => {
                for number in 1..=rounds {
                    let round = self.round(number).await?;
                    self.shared.bar.suspend(|| writeln!(output, "{round}"))?;
                    self.rounds.push(round);
                }
            }
        }
        self.total = began.elapsed();
        Ok(())
    }

    async fn round(&mut self, number: usize) -> Result<Round, SuiteError> {
        let leader = self.chaos.leader().await;
        let first = self.recorder().samples().len();
        let began = Instant::now();
        let requests = requests(&mut self.clients, &self.plan, &self.shared);
        let recorder = &self.shared.recorder;
        let disturbance = async {
            let disturbance = self.chaos.disturb().await?;
            recorder.borrow_mut().mark(disturbance.to_string());
            Ok(disturbance)
        };
        let ((), disturbance) = try_join(requests, disturbance).await?;
        let elapsed = began.elapsed();
        let counts = Counts::of(&self.recorder().samples()[first..]);
        Ok(Round { number, disturbance, leader, counts, elapsed })
    }

    /// Revives the node that was killed, and deletes the keys that may have been written.
    pub async fn restore(&mut self) -> Result<(), SuiteError> {
        self.shared.bar.finish_and_clear();
        let revived = self.chaos.revive().await;
        let (first, others) = self.shared.urls.split_first().expect("there is a node");
        let connection = Connection::new(first, self.plan.request_timeout);
        let mut connection = others.iter().fold(connection, |all, url| all.with_other(url));
        let keys = self.recorder().written().cloned().collect::<Vec<_>>();
        for key in &keys {
            if let Err(error) = connection.delete(key.as_str()).await {
                log::warn!("{key} and the keys beside it are not deleted: {error}");
                return revived.map(|_| ());
            }
        }
        // Delete the run's directory too, because on Raft a directory outlives its keys.
        if let Some((directory, _)) = keys.first().and_then(|key| key.as_str().rsplit_once('/'))
            && let Err(error) = connection.delete_directory(directory).await
        {
            log::debug!("directory {directory} was not deleted: {error}");
        }
        revived.map(|_| ())
    }

    /// The recorded requests and events.
    pub fn recorder(&self) -> Ref<'_, Recorder> {
        self.shared.recorder.borrow()
    }

    /// Checks the histories, and returns the report.
    pub fn report(&self) -> SuiteReport {
        let recorder = self.recorder();
        let samples = recorder.samples();
        let all: Duration = samples.iter().map(|sample| sample.took).sum();
        SuiteReport {
            counts: Counts::of(samples),
            verdict: judge(recorder.histories(), self.plan.clients),
            total: self.total,
            average: all / u32::try_from(samples.len().max(1)).expect("the plan is bounded"),
            rounds: self.rounds.clone(),
            seed: self.plan.seed,
            last_error: recorder.last_error().map(str::to_owned),
        }
    }
}

/// Runs one round of requests on all clients. Fails if a client can no longer reach any node.
async fn requests(
    clients: &mut [SuiteClient],
    plan: &SuitePlan,
    shared: &Shared,
) -> Result<(), SuiteError> {
    join_all(clients.iter_mut().map(|client| client.run(plan.workload, plan.requests))).await;
    match clients.iter().any(SuiteClient::is_alone) {
        true => Err(no_answer(shared)),
        false => Ok(()),
    }
}

fn no_answer(shared: &Shared) -> SuiteError {
    let recorder = shared.recorder.borrow();
    SuiteError::NoAnswer { error: recorder.last_error().unwrap_or("none").to_owned() }
}

/// Creates a progress bar, which is visible only on a terminal.
fn progress_bar(requests: usize) -> ProgressBar {
    let style = "suite {bar:40} {pos}/{len} requests, {per_sec}, {eta} left";
    let style = ProgressStyle::with_template(style).expect("a good template");
    ProgressBar::new(requests as u64).with_style(style)
}
