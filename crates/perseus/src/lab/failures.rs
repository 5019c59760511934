//! Counts the requests that failed at nodes other than the *victim*, the node that a fault hit.
//!
//! [`Run::failures`](super::Run::failures) includes the victim's clients, which fail whatever the
//! product does. These counts have their own file, so that the public `Run` keeps its fields.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use super::LabError;
use super::clients::Failure;
use super::fault::Fault;

const FILE: &str = "failures.json";

/// The number of failed requests in each run, keyed by the name of the run's history.
pub struct Failures(BTreeMap<String, u32>);

impl Failures {
    /// Reads the counts. They are empty for results of earlier releases, which lack the file.
    pub fn read(directory: &Path) -> Result<Failures, LabError> {
        let path = directory.join(FILE);
        let counts = match fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text).map_err(|error| error.to_string()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(error.to_string()),
        };
        counts.map(Failures).map_err(|why| LabError::File { path, why })
    }

    pub fn write(&self, directory: &Path) -> Result<(), LabError> {
        let path = directory.join(FILE);
        let written = fs::write(&path, serde_json::to_string(&self.0).expect("names and numbers"));
        written.map_err(|error| LabError::File { path, why: error.to_string() })
    }

    /// Counts the failures of a run. Without a victim, all of them count.
    pub fn add(&mut self, run: String, failures: &[Failure], victim: Option<usize>) {
        let count = failures.iter().filter(|failure| Some(failure.node) != victim).count();
        self.0.insert(run, count as u32);
    }

    /// Sums the failed requests of the first `runs` runs. `None` without runs, or if one is absent.
    pub fn sum(&self, target: &str, fault: Fault, runs: usize) -> Option<u32> {
        let counts = (1..=runs).map(|number| self.0.get(&format!("{target}-{fault}-{number}")));
        counts.sum::<Option<u32>>().filter(|_| runs > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_victims_clients_do_not_count_and_a_missing_run_is_not_zero() {
        let directory = tempfile::tempdir().unwrap();
        let failed = [0, 0, 1].map(|node| Failure { node, is_unknown: false, why: String::new() });
        let mut failures = Failures::read(directory.path()).unwrap();
        failures.add("raft-kill-1".into(), &failed, Some(0));
        failures.add("raft-kill-2".into(), &failed, None);
        failures.write(directory.path()).unwrap();
        let failures = Failures::read(directory.path()).unwrap();
        let sums = [0, 1, 2, 3].map(|runs| failures.sum("raft", Fault::Kill, runs));
        assert_eq!(sums, [None, Some(1), Some(4), None]);
    }
}
