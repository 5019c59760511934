//! An experiment: each target, each fault, so many times.

use std::fs;
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use super::LabError;
use super::failures::Failures;
use super::fault::Fault;
use super::hosts::Host;
use super::plan::Plan;
use super::results::{Results, Tried};
use super::run::{Run, run};
use super::site::Site;
use super::target::Target;
use crate::cluster::ClusterError;
use crate::jepsen;

/// What is tried.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Experiment {
    /// On what.
    pub targets: Vec<Target>,
    /// What goes wrong.
    pub faults: Vec<Fault>,
    /// How often each fault happens to each target.
    pub runs: u32,
    /// What is the same in all runs.
    pub plan: Plan,
    /// Whether all requests of all runs are written to files.
    pub keeps_histories: bool,
}

/// The nodes of a target.
const NODES: u8 = 3;

impl Experiment {
    /// How many runs there are.
    pub fn len(&self) -> usize {
        self.targets.len() * self.faults.len() * self.runs as usize
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// About how long it takes.
    pub fn duration(&self) -> Duration {
        /// To start a target, or to have it serve again after a run, and to judge it.
        const REST: Duration = Duration::from_secs(3);
        let Plan { before, fault, after, .. } = self.plan;
        (before + fault + after + REST) * u32::try_from(self.len()).unwrap_or(u32::MAX)
    }

    /// Does all of it, in the process that [`isolated`](super::isolated) starts. What the
    /// targets write is in `directory/run`, and stays when there was an error. A target that
    /// does not serve again after a fault is begun anew. Runs that are in `results` already are
    /// not done again. What is there counts also when this is dropped before its end, and is
    /// written each time that all runs of a fault are done.
    pub async fn perform(&self, directory: &Path, results: &mut Results) -> Result<(), LabError> {
        for target in &self.targets {
            results.note_target(Tried { name: target.to_string(), version: target.version()? })?;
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
            // Those of an earlier sitting; mostly there are none.
            let _ = fs::remove_dir_all(directory.join("histories"));
        }
        let style = "{bar:30} {pos}/{len} runs, {eta} left: {msg}";
        let style = ProgressStyle::with_template(style).expect("a good template");
        let progress = ProgressBar::new(left.into()).with_style(style);
        for target in &self.targets {
            let mut site: Option<Site> = None;
            for fault in &self.faults {
                for _ in done(results, target, *fault)..self.runs {
                    // As it is counted in the results.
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
                // What was measured stays when the machine does not.
                results.write(directory)?;
            }
        }
        progress.finish_and_clear();
        if results.errors.is_empty() { Site::remove(&directory.join("run")) } else { Ok(()) }
    }

    async fn run(
        &self,
        target: &Target,
        fault: Fault,
        number: u32,
        site: &mut Option<Site>,
        hosts: &[Host],
        directory: &Path,
    ) -> Result<Run, LabError> {
        let has_small_disks = fault == Fault::FullDisk;
        if site.as_ref().is_none_or(|site| site.has_small_disks != has_small_disks) {
            // The former one ends first: it has the same addresses.
            *site = None;
            let place = directory.join("run").join(target.to_string());
            *site = Some(Site::open(target, hosts, &place, has_small_disks).await?);
        }
        let site = site.as_mut().expect("it was just opened");
        let name = format!("{fault}{number}");
        let (run, record) = run(site, fault, self.plan, &name).await?;
        let mut failures = Failures::read(directory)?;
        failures.add(format!("{target}-{fault}-{number}"), &record.failures, run.victim);
        failures.write(directory)?;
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
