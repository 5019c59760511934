//! The results of a fault experiment, and their tables: a row per target and a column per fault.
//!
//! A *run* injects one fault into one *target* (a system under test), while a client on each node
//! increments a counter. The *victim* is the node that the fault hits, and a *silence* is a time
//! without a successful increment.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::LabError;
use super::fault::Fault;
use super::plan::Plan;
use super::run::{NodeResults, Run};
use super::verdict::Verdict;
use crate::numbers::{median, short};

/// The results of an experiment.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Results {
    /// The local date and time at which the experiment started.
    pub began: String,
    /// The targets that were tested.
    pub targets: Vec<TestedTarget>,
    /// The faults that were injected.
    pub faults: Vec<Fault>,
    /// The settings that all runs shared.
    pub plan: Plan,
    /// The results of each completed run, for all targets and faults.
    pub runs: Vec<Run>,
    /// The error messages of the runs that failed.
    pub errors: Vec<String>,
}

/// A target that was tested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TestedTarget {
    /// The target's name, which labels its row in the tables and matches `Run::target`.
    pub name: String,
    /// The version that the target reported. An experiment resumes only with the same version.
    pub version: String,
}

const FILE: &str = "results.json";

impl Results {
    /// Creates empty results.
    pub fn new(faults: &[Fault], plan: Plan) -> Results {
        let began = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M").to_string();
        let (targets, runs, errors) = Default::default();
        Results { began, targets, faults: faults.to_vec(), plan, runs, errors }
    }

    /// Reads the results that an experiment wrote to its directory.
    pub fn read(directory: &Path) -> Result<Results, LabError> {
        let path = directory.join(FILE);
        let failed = |why: String| LabError::File { path: path.clone(), why };
        let text = fs::read(&path).map_err(|error| failed(error.to_string()))?;
        serde_json::from_slice(&text).map_err(|error| failed(error.to_string()))
    }

    /// Loads earlier results with the same plan, to resume them. They are empty if there are none.
    pub fn continued(directory: &Path, faults: &[Fault], plan: Plan) -> Result<Results, LabError> {
        if !directory.join(FILE).exists() {
            return Ok(Results::new(faults, plan));
        }
        let mut results = Results::read(directory)?;
        if results.plan != plan {
            let why =
                "its runs had another victim, rate or duration, timeout, or other reads".to_owned();
            return Err(LabError::File { path: directory.join(FILE), why });
        }
        let new = faults.iter().filter(|fault| !results.faults.contains(fault));
        results.faults.extend(new.copied().collect::<Vec<_>>());
        // Forget the errors, because the resumed experiment retries the runs that failed.
        results.errors.clear();
        Ok(results)
    }

    /// Records a target once. Fails if earlier runs used another version of it.
    pub(super) fn note_target(&mut self, tried: TestedTarget) -> Result<(), LabError> {
        match self.targets.iter().find(|other| other.name == tried.name) {
            None => self.targets.push(tried),
            Some(before) if *before == tried => {}
            Some(TestedTarget { name, version }) => {
                let (target, before) = (name.clone(), version.clone());
                return Err(LabError::OtherVersion { target, before });
            }
        }
        Ok(())
    }

    /// Writes the JSON results, the Markdown report, the charts and the HTML page to `directory`.
    pub fn write(&self, directory: &Path) -> Result<(), LabError> {
        let json = serde_json::to_string(self).expect("numbers and texts");
        let mut files = vec![
            (FILE.to_owned(), json),
            ("report.md".to_owned(), self.markdown()),
            ("report.html".to_owned(), self.html()),
        ];
        files.extend(self.pictures());
        for (name, text) in files {
            let path = directory.join(name);
            let written = fs::create_dir_all(directory).and_then(|()| fs::write(&path, text));
            written.map_err(|error| LabError::File { path, why: error.to_string() })?;
        }
        Ok(())
    }

    /// Whether every run completed and was linearizable.
    pub fn is_good(&self) -> bool {
        self.errors.is_empty() && self.runs.iter().all(|run| run.verdict == Verdict::Linearizable)
    }

    /// The runs of a target and a fault.
    pub fn runs_of(&self, target: &str, fault: Fault) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(move |run| run.target == target && run.fault == fault)
    }

    /// Formats Markdown tables of the outages that clients saw, and of the nodes' resource use.
    pub fn markdown(&self) -> String {
        let mut lines = self.wrong();
        lines.push(
            "The longest time without an answer, in milliseconds: median / maximum of".into(),
        );
        lines
            .push("the runs, while the fault lasted, then after it. Clients ask again when".into());
        lines.push(format!("there is no answer for {:?}.\n", self.plan.timeout));
        lines.extend(self.table(&|target, fault| self.cell(target, fault)));
        lines.push(
            "\nUntil the node that was hit served its clients again, after the fault:\n".into(),
        );
        lines.extend(self.table(&|target, fault| {
            let returns = self.runs_of(target, fault).filter_map(Run::victims_return_ms);
            summary(&returns.collect::<Vec<_>>()).unwrap_or_else(|| "-".to_owned())
        }));
        lines.push(
            "\nFailed requests at the nodes that were not hit, summed over the runs:\n".into(),
        );
        lines.extend(self.table(&|target, fault| {
            let counts = self.runs_of(target, fault).map(|run| run.other_failures);
            let sum = counts.reduce(|sum, count| Some(sum? + count?)).flatten();
            sum.map_or("-".to_owned(), |sum| sum.to_string())
        }));
        lines.push("\nBefore the faults, medians of all runs; of a node:\n".into());
        lines.extend(self.usage());
        lines.extend(self.errors.iter().map(|error| format!("\nError: {error}")));
        lines.join("\n") + "\n"
    }

    /// Compares two experiments side by side, for the targets and faults of `self`.
    pub fn beside(&self, other: &Results) -> String {
        let mut lines = vec![format!("{} | {}\n", self.began, other.began)];
        lines.extend(self.table(&|target, fault| {
            let [one, two] = [self, other].map(|results| results.cell(target, fault));
            format!("{one} \\| {two}")
        }));
        lines.join("\n") + "\n"
    }

    fn table(&self, cell: &dyn Fn(&str, Fault) -> String) -> Vec<String> {
        let names: Vec<String> = self.faults.iter().map(Fault::to_string).collect();
        let mut lines = vec![format!("| target | {} |", names.join(" | "))];
        lines.push(format!("|---|{}", "---|".repeat(names.len())));
        for TestedTarget { name, .. } in &self.targets {
            let cells: Vec<String> = self.faults.iter().map(|fault| cell(name, *fault)).collect();
            lines.push(format!("| {name} | {} |", cells.join(" | ")));
        }
        lines
    }

    /// Formats the longest outage at the nodes that were not hit: its median and maximum over the
    /// runs during the fault, and then after it.
    fn cell(&self, target: &str, fault: Fault) -> String {
        let silences = self.runs_of(target, fault).map(Run::others_silence_ms);
        let (during, after): (Vec<f64>, Vec<f64>) = silences.map(|[one, two]| (one, two)).unzip();
        match (summary(&during), summary(&after)) {
            (Some(during), Some(after)) => format!("{during}, {after}"),
            _ => "-".to_owned(),
        }
    }

    /// Formats each target's throughput, latency and resource use per node. Index 0 of `latency`
    /// and `per_second` is the period before the fault.
    fn usage(&self) -> Vec<String> {
        let mut lines = vec![
            "| target | version | increments/s | p50 ms | p99 ms | processors | MiB written/s | MiB of memory |".to_owned(),
            "|---|---|---|---|---|---|---|---|".to_owned(),
        ];
        for TestedTarget { name, version } in &self.targets {
            let of_target = self.runs.iter().filter(|run| run.target == *name);
            let nodes: Vec<_> = of_target.flat_map(|run| &run.nodes).collect();
            let figure = |of: &dyn Fn(&NodeResults) -> Option<f64>| {
                let figures: Vec<f64> = nodes.iter().filter_map(|node| of(node)).collect();
                median(&figures).map_or("-".to_owned(), short)
            };
            let latency = |node: &NodeResults| node.latency[0];
            lines.push(format!(
                "| {name} | {version} | {} | {} | {} | {} | {} | {} |",
                figure(&|node| Some(node.per_second[0])),
                figure(&|node| Some(latency(node)?.p50)),
                figure(&|node| Some(latency(node)?.p99)),
                figure(&|node| Some(node.usage.processors)),
                figure(&|node| node.usage.written_mib_per_second),
                figure(&|node| Some(node.usage.memory_mib)),
            ));
        }
        lines
    }

    /// Returns the report's first lines, on targets with non-linearizable or undecided runs.
    fn wrong(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for TestedTarget { name, .. } in &self.targets {
            let count = |is_meant: fn(&Verdict) -> bool| {
                let of_target = self.runs.iter().filter(|run| run.target == *name);
                of_target.filter(|run| is_meant(&run.verdict)).count()
            };
            let wrong = count(Verdict::is_wrong);
            if wrong > 0 {
                lines.push(format!("**{name} answered wrongly in {wrong} runs.**\n"));
            }
            let undecided = count(|verdict| matches!(verdict, Verdict::Undecided(_)));
            if undecided > 0 {
                lines.push(format!("{undecided} runs of {name} could not be judged.\n"));
            }
        }
        lines
    }
}

/// Formats the median and the maximum.
fn summary(figures: &[f64]) -> Option<String> {
    let highest = figures.iter().copied().max_by(f64::total_cmp)?;
    Some(format!("{:.0} / {highest:.0}", median(figures)?))
}
