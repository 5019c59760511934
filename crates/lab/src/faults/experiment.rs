//! Runs a fault experiment: every fault on every *target* (system under test), a number of times.
//!
//! In each *run*, clients use a cluster of real processes before, during and after one fault, and
//! their history is checked for linearizability. The *site* is the running cluster, which
//! consecutive runs on a target reuse.

use std::fs;
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use load::cluster::ClusterError;

use super::LabError;
use super::deployment::DeployedTarget;
use super::fault::Fault;
use super::hosts::Host;
use super::plan::Plan;
use super::results::{Results, TestedTarget};
use super::run::{Run, run};
use super::target::Target;
use crate::jepsen;

/// The targets, faults and settings of an experiment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Experiment {
    /// The systems under test.
    pub targets: Vec<Target>,
    /// The faults to inject.
    pub faults: Vec<Fault>,
    /// The number of runs for each target and fault.
    pub runs: u32,
    /// The settings that all runs share.
    pub plan: Plan,
    /// Whether every run's history is saved. Otherwise only non-linearizable ones are.
    pub keeps_histories: bool,
}

/// The number of nodes in each target.
const NODES: u8 = 3;

impl Experiment {
    /// The total number of runs.
    pub fn len(&self) -> usize {
        self.targets.len() * self.faults.len() * self.runs as usize
    }

    /// Whether the experiment has no runs.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Estimates the duration of the experiment.
    pub fn duration(&self) -> Duration {
        /// The time per run for starting or recovering the target, and for checking the history.
        const REST: Duration = Duration::from_secs(3);
        let Plan { before, fault, after, .. } = self.plan;
        (before + fault + after + REST) * u32::try_from(self.len()).unwrap_or(u32::MAX)
    }

    /// Runs the experiment, in the process that [`isolated`](super::isolated) starts. The targets'
    /// files are in `directory/run`, and are kept after an error. A target that does not recover
    /// from a fault is restarted from scratch. Runs that are already in `results` are skipped.
    /// `results` stays valid if the future is dropped, and is saved after each fault's runs.
    pub async fn perform(&self, directory: &Path, results: &mut Results) -> Result<(), LabError> {
        for target in &self.targets {
            results.note_target(TestedTarget {
                name: target.to_string(),
                version: target.version()?,
            })?;
        }
        let done = |results: &Results, target: &Target, fault| {
            let runs = results.runs_of(&target.to_string(), fault).count() as u32;
            runs.min(self.runs)
        };
        let all =
            self.targets.iter().flat_map(|target| self.faults.iter().map(move |it| (target, it)));
        let left =
            all.map(|(target, fault)| self.runs - done(results, target, *fault)).sum::<u32>();
        let hosts = Host::make(NODES)?;
        if results.runs.is_empty() {
            // Remove the histories of an earlier experiment, if there are any.
            let _ = fs::remove_dir_all(directory.join("histories"));
        }
        let style = "{bar:30} {pos}/{len} runs, {eta} left: {msg}";
        let style = ProgressStyle::with_template(style).expect("a good template");
        let progress = ProgressBar::new(left.into()).with_style(style);
        for target in &self.targets {
            let mut site: Option<DeployedTarget> = None;
            for fault in &self.faults {
                for _ in done(results, target, *fault)..self.runs {
                    // Number a run by its position in the results, so a failed run takes no number.
                    let number = done(results, target, *fault) + 1;
                    progress.set_message(format!("{target}, {fault}"));
                    let run = self.run(target, *fault, number, &mut site, &hosts, directory);
                    let mut tried = run.await.map(|run| results.runs.push(run));
                    if let (Ok(()), Some(site)) = (&tried, &mut site) {
                        tried = site.wait_until_all_serve().await;
                    }
                    if let Err(error) = tried {
                        let what = format!("{target}, {fault}, run {number}: {error}");
                        progress.suspend(|| log::error!("{what}"));
                        results.errors.push(what);
                        site = None;
                        hosts.iter().try_for_each(Host::heal)?;
                    }
                    progress.inc(1);
                }
                // Save now, so that the results survive a crash of the machine.
                results.write(directory)?;
            }
        }
        progress.finish_and_clear();
        if results.errors.is_empty() {
            DeployedTarget::remove(&directory.join("run"))
        } else {
            Ok(())
        }
    }

    async fn run(
        &self,
        target: &Target,
        fault: Fault,
        number: u32,
        site: &mut Option<DeployedTarget>,
        hosts: &[Host],
        directory: &Path,
    ) -> Result<Run, LabError> {
        let has_small_disks = fault == Fault::FullDisk;
        if site.as_ref().is_none_or(|site| site.has_small_disks != has_small_disks) {
            // Drop the previous site first, because it uses the same addresses.
            *site = None;
            let place = directory.join("run").join(target.to_string());
            *site = Some(DeployedTarget::open(target, hosts, &place, has_small_disks).await?);
        }
        let site = site.as_mut().expect("it was just opened");
        let name = format!("{fault}{number}");
        let (run, record) = run(site, fault, self.plan, &name).await?;
        if self.keeps_histories || run.verdict.is_wrong() {
            let histories = directory.join("histories");
            let path = histories.join(format!("{target}-{fault}-{number}.edn"));
            let written = fs::create_dir_all(&histories)
                .and_then(|()| fs::write(&path, jepsen::write(&record.history)));
            written.map_err(ClusterError::of_file(path))?;
        }
        Ok(run)
    }
}
