//! The laboratory is tried itself: a store that answers wrongly is called so, and one that
//! is right is not.

mod histories;

use std::path::Path;
use std::process::{Command, Output};

use lab::faults::{Results, Verdict};
use serde_json::json;

use crate::support::browser::Browser;
use crate::support::campaign::judge;
use crate::support::{program, require, wait_until};

/// The command that tries the store of `fake.py` that is wrong in this way.
fn command(way: &str, fault: &str, directory: &Path) -> Command {
    crate::support::require_hosts();
    require("python3");
    let fake = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/tools/laboratory/fake.py");
    let start = format!("exec python3 '{}' $ADDRESS 2379 ../state {way}", fake.display());
    let product = json!({
        "name": way, "api": "etcd-v2", "port": 2379, "version": "echo 1", "start": [start],
    });
    std::fs::write(directory.join("fake.json"), product.to_string()).unwrap();
    let mut perseus = Command::new(program("perseus"));
    perseus.current_dir(directory);
    perseus.args(["experiment", "--runs", "1", "--before", "2s", "--after", "2s"]);
    perseus.args(["--fault", fault, "--victim", "random", "--target", "fake.json"]);
    perseus.args(["--histories", "--out", "out"]).env_remove("RUST_LOG");
    perseus
}

/// Tries it.
fn experiment(way: &str, fault: &str, directory: &Path) -> (Output, Results) {
    let output = command(way, fault, directory).output().unwrap();
    let results = Results::read(&directory.join("out"));
    (output.clone(), results.unwrap_or_else(|error| panic!("{error}: {output:?}")))
}

#[test]
fn a_store_that_is_right_is_not_called_wrong() {
    let directory = crate::support::directory();
    let command = || {
        let mut command = command("right", "kill", directory.path());
        command.args(["--target", "caspaxos"]);
        command
    };
    let output = command().output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let results = Results::read(&directory.path().join("out")).unwrap();
    assert_eq!(results.runs.len(), 2);
    for run in &results.runs {
        assert_eq!(run.verdict, Verdict::Linearizable);
        assert!(run.nodes.iter().all(|node| node.per_second[0] > 0.0), "{run:?}");
    }
    // What was done is not done again.
    let again = command().arg("--continue").output().unwrap();
    assert!(again.status.success(), "{again:?}");
    assert_eq!(Results::read(&directory.path().join("out")).unwrap(), results);
    let other = command().args(["--continue", "--rate", "9"]).output();
    let said = String::from_utf8(other.unwrap().stderr).unwrap();
    assert!(said.contains("had another victim, rate or duration"), "{said}");
}

#[test]
fn gryadka_etcd_loses_its_leader_and_failed_requests_are_counted() {
    crate::support::require_hosts();
    let directory = crate::support::directory();
    let mut perseus = Command::new(program("perseus"));
    perseus.args(["experiment", "--target", "gryadka-etcd", "--fault", "kill", "--runs", "1"]);
    perseus.args(["--before", "1500ms", "--lasts", "1s", "--after", "1s", "--out"]);
    let output = perseus.arg(directory.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let run = &Results::read(directory.path()).unwrap().runs[0];
    assert!(run.hit_the_leader, "{run:?}");
    let report = String::from_utf8(output.stdout).unwrap();
    let row = report.split_once("Failed requests").and_then(|(_, table)| table.lines().nth(4));
    let failed = row.and_then(|row| row.split('|').nth(2)?.trim().parse::<usize>().ok());
    // The killed node's clients fail too, and are left out.
    assert!(failed.is_some_and(|failed| failed < run.failures.values().sum::<usize>()), "{report}");
}

#[test]
fn a_store_that_is_wrong_is_called_so_first_of_all() {
    for (way, fault) in [("stale", "none"), ("early", "none"), ("forgets", "kill-all")] {
        // On a busy machine a client may read nothing that was forgotten. Others see what
        // was read, and judge the history by that alone.
        let mut tries = (0..5).map(|_| {
            let directory = crate::support::directory();
            let (output, results) = experiment(way, fault, directory.path());
            let history = directory.path().join(format!("out/histories/{way}-{fault}-1.edn"));
            let mut check = Command::new(program("perseus"));
            let check = check.arg("check").arg(history).output().unwrap();
            (directory, output, results, check)
        });
        let wrong = tries.find(|(.., check)| check.status.code() == Some(1));
        let (directory, output, results, _) = wrong.expect("it is wrong");
        let out = directory.path().join("out");
        assert_eq!(output.status.code(), Some(1), "{way}: {output:?}");
        let Verdict::Wrong(evidence) = &results.runs[0].verdict else {
            panic!("{way}: {:?}", results.runs[0].verdict)
        };
        assert!(!evidence.requests.is_empty(), "{way}");
        let said = String::from_utf8(output.stdout).unwrap();
        assert!(said.starts_with(&format!("**{way} answered wrongly in 1 runs.**")), "{said}");
        if way == "stale" {
            shows_what_was_wrong(&format!(
                "file://{}#stale/none/1",
                out.join("report.html").display()
            ));
        }
    }
}

fn shows_what_was_wrong(report: &str) {
    let page = Browser::open(report);
    wait_until("it shows two charts and what was wrong", || {
        let shown = page.content();
        let has = |part: &str| shown.contains(part);
        shown.matches("<canvas").count() == 2 && has("run 1 (wrong)") && has("<rect")
    });
    assert_eq!(page.console(), [""; 0]);
}

#[test]
fn all_that_the_laboratory_started_ends_with_it() {
    let directory = crate::support::directory();
    let mut perseus = command("right", "kill", directory.path()).spawn().unwrap();
    let nodes = || {
        let path = directory.path().join("out/run/right");
        let found =
            Command::new(require("pgrep")).args(["--full", "fake.py 198.18.0"]).output().unwrap();
        let processes = String::from_utf8(found.stdout).unwrap();
        let is_ours = |id: &&str| {
            std::fs::read_link(format!("/proc/{id}/cwd")).is_ok_and(|cwd| cwd.starts_with(&path))
        };
        processes.lines().filter(is_ours).count()
    };
    wait_until("the nodes run", || nodes() == 3);
    perseus.kill().unwrap();
    perseus.wait().unwrap();
    wait_until("they are gone", || nodes() == 0);
}

#[test]
fn an_outage_is_not_measured_shorter_than_it_is() {
    let directory = crate::support::directory();
    let (_, results) = experiment("silent", "none", directory.path());
    for node in &results.runs[0].nodes {
        let silence = node.silence_ms[1];
        assert!(silence > 690.0, "{silence}");
        judge("ms more than the 700 that a silence lasted", silence - 700.0, 20.0);
    }
}

/// Every round trip is longer than a heartbeat interval.
#[test]
fn both_protocols_serve_across_regions() {
    crate::support::require_hosts();
    let directory = crate::support::directory();
    let mut perseus = Command::new(program("perseus"));
    perseus.args(["regions", "--target", "caspaxos", "--target", "raft", "--duration", "1s"]);
    perseus.args(["--round-trips", "70ms,70ms,140ms", "--out"]).arg(directory.path());
    let output = perseus.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    let rows_with = |heading: &str, least: f64| {
        let mut rows = table.lines().map(|row| row.split('|').map(str::trim));
        let column = rows.next().unwrap().position(|it| it == heading).expect(heading);
        let cells = rows.filter_map(|mut row| row.nth(column)?.parse::<f64>().ok());
        cells.filter(|it| *it >= least).count()
    };
    // On any machine, a write takes at least one round trip, and an increment takes two.
    assert_eq!(rows_with("In round trips to the nearest quorum", 1.0), 6, "{table}");
    assert_eq!(rows_with("Mean increment, ms", 140.0), 6, "{table}");
    assert_eq!(rows_with("Mean write of a shared key, ms", 70.0), 6, "{table}");
    let plot = std::fs::read_to_string(directory.path().join("regions.svg")).unwrap();
    assert!(plot.contains("region C"));
}
