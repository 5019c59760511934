//! Runs benchmark *suites*, which are lists of workloads, on each server under test. The servers
//! alternate in each round, so a slowdown of the machine affects all alike.
//!
//! Each round normally starts new clusters (`Testbed`s). With `Schedule::Turns`, each workload
//! keeps its cluster for all rounds, so that it is filled only once, and the cluster is suspended
//! with SIGSTOP while the others run.

use std::net::Ipv4Addr;

use indicatif::ProgressBar;

use super::clients::closed_loop::fill_v2;
use super::error::Result;
use super::launch::Launch;
use super::options::Options;
use super::results::Results;
use super::server::Server;
use super::testbed::Testbed;
use super::workload::{Schedule, Suite, Workload};

/// The workloads that run on one cluster.
struct Slot<'a> {
    server: Server,
    workloads: Vec<&'a Workload>,
    /// The last byte of the cluster's address. Clusters that exist at the same time differ in it.
    number: u8,
    testbed: Option<Testbed>,
}

/// Runs the suites. A server that fails is skipped for the rest of its suite, but the others go on,
/// because a suite takes minutes. [`Results::check`] reports the failure.
pub async fn run(suites: &[Suite], options: &Options) -> Results {
    let mut results = Results::default();
    for suite in suites {
        let (mut slots, mut failed) = (slots(suite, options), Vec::new());
        let rounds = match suite.schedule {
            Schedule::Once => 1,
            Schedule::Rounds | Schedule::Turns => options.rounds,
        };
        let progress = ProgressBar::new((rounds * slots.len()) as u64);
        for index in (0..slots.len()).cycle().take(rounds * slots.len()) {
            let slot = &mut slots[index];
            if !failed.contains(&slot.server)
                && let Err(error) = slot.run(suite, options, &mut results, &progress).await
            {
                let failure = format!("{} by {} broke off: {error}", slot.server, suite.name);
                let nodes = slot.testbed.iter().flat_map(Testbed::processes);
                let logs = String::from_iter(nodes.map(|node| format!("\n\n{}", node.log_tail())));
                progress.suspend(|| log::error!("{failure}{logs}"));
                results.failures.push(failure);
                failed.push(slot.server);
            }
            match &mut slot.testbed {
                Some(testbed) if suite.schedule == Schedule::Turns => testbed.signal("STOP"),
                testbed => *testbed = None,
            }
            progress.inc(1);
        }
        progress.finish_and_clear();
    }
    results
}

/// Assigns workloads to clusters. Consecutive workloads with the same setup share one, except with
/// `Schedule::Turns`.
fn slots<'a>(suite: &'a Suite, options: &Options) -> Vec<Slot<'a>> {
    let (mut slots, takes_turns) = (Vec::new(), suite.schedule == Schedule::Turns);
    for workloads in suite.workloads.chunk_by(|a, b| !takes_turns && a.setup == b.setup) {
        for server in servers(suite, options) {
            let applies = |it: &&Workload| it.subjects.contains(&server.subject);
            let workloads = Vec::from_iter(workloads.iter().filter(applies));
            let number = if takes_turns { slots.len() as u8 + 1 } else { 1 };
            if !workloads.is_empty() {
                slots.push(Slot { server, workloads, number, testbed: None });
            }
        }
    }
    slots
}

/// Lists the servers to measure. Each of our subjects (systems under test) runs with each of the
/// suite's thread counts, after the earlier build that `--before` names, if there is one.
fn servers(suite: &Suite, options: &Options) -> Vec<Server> {
    let mut servers = Vec::new();
    for &subject in &options.subjects {
        let server = Server::of(subject);
        if subject.is_ours() {
            servers.extend(options.before.as_ref().map(|_| server.earlier()));
            let threads = (suite.threads)(subject).into_iter();
            servers.extend(threads.map(|threads| Server { threads, ..server }));
        } else {
            servers.push(server);
        }
    }
    servers
}

impl Slot<'_> {
    /// Starts or resumes the cluster, and runs each workload once.
    async fn run(
        &mut self,
        suite: &Suite,
        options: &Options,
        results: &mut Results,
        progress: &ProgressBar,
    ) -> Result {
        let (server, setup) = (self.server, self.workloads[0].setup);
        let testbed = match &mut self.testbed {
            Some(testbed) => {
                testbed.signal("CONT");
                testbed.start_nodes().await?;
                testbed
            }
            none => {
                let directory = options.directory.join(format!("cluster-{}", self.number));
                let (address, options) = (Ipv4Addr::new(127, 0, 0, self.number), options.clone());
                let launch = Launch { server, setup, options, directory, address };
                let testbed = none.insert(Testbed::start(launch).await?);
                fill_v2(testbed, setup.preloaded_keys).await?;
                testbed
            }
        };
        for Workload { name, group, work, .. } in &self.workloads {
            let sample = work.run(testbed).await.map_err(|error| format!("{name}: {error}"))?;
            let first = sample.first().map(|(metric, value)| format!(": {value:.2} {metric}"));
            progress.suspend(|| log::info!("{server}, {name}{}", first.unwrap_or_default()));
            results.add(if group.is_empty() { suite.name } else { group }, name, server, sample);
        }
        Ok(())
    }
}
