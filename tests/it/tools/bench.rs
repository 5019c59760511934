//! `gryadka-bench` measures what it says it does. Nothing here is judged by its
//! speed.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use serde_json::Value;

use crate::support::{Protocol, program, require};

#[test]
fn a_round_measures_each_work_and_leaves_nothing() {
    let directory = crate::support::directory();
    let subjects = "caspaxos,etcd-v2,limits";
    let arguments = ["--rounds", "1", "--duration", "1s", "--keys", "500", "--subjects", subjects];
    let (table, cells) = measured(&arguments, directory.path());
    let row = table.lines().find(|line| line.starts_with("| PUT/s, 64"));
    let row: Vec<&str> = row.expect("a row").split(" | ").collect();
    assert!(row[4].ends_with('x') && row[4] != "0.00x", "{table}");
    let cells = cells.as_array().expect("cells");
    let figures = |metric: &str| cells.iter().filter(|cell| cell["metric"] == metric).count();
    for (metric, subjects) in
        [("put", 3), ("v2-put", 1), ("get", 2), ("increments", 2), ("hot-errors", 1), ("start", 1)]
    {
        assert_eq!(figures(metric), subjects, "{metric}: {cells:#?}");
    }
    let left = fs::read_dir(directory.path().join("cluster")).unwrap().flatten();
    let left: Vec<_> = left.map(|entry| entry.file_name()).collect();
    assert_eq!(left, ["wrk.lua"], "{left:?}");
}

#[test]
fn a_selected_workload_is_measured_over_grpc() {
    let directory = crate::support::directory();
    let arguments = ["rows", "memory", "--keys", "100", "--duration", "10ms", "--connections", "2"];
    let (table, _) = measured(&arguments, directory.path());
    let [_, _, row] = table.lines().collect::<Vec<_>>()[..] else { panic!("{table}") };
    assert!(row.contains("v3 keys") && row.contains("x | <= 1x |"), "{table}");
}

#[test]
fn random_arrivals_wait_for_delayed_syncs() {
    require("strace");
    let directory = crate::support::directory();
    let arguments = ["rows", "put-random-arrivals", "--sync-ms=20", "--rounds=1", "--duration=1s"];
    let (table, samples) = measured(&arguments, directory.path());
    assert!(table.contains("| median over etcd's |"), "{table}");
    let samples = samples.as_array().expect("samples");
    assert_eq!(samples.len(), 2, "{samples:#?}");
    // On any machine, a write takes at least one sync.
    for sample in samples {
        assert!(sample["median_ms"].as_f64().is_some_and(|ms| ms >= 20.0), "{sample}");
    }
}

/// The ports of its clusters are always the same.
static PORTS: Mutex<()> = Mutex::new(());

/// What `gryadka-bench` prints, and the figures that it wrote.
fn measured(arguments: &[&str], directory: &Path) -> (String, Value) {
    require("wrk");
    require("etcd");
    let _held = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let json = directory.join("figures.json");
    let mut bench = Command::new(program("gryadka-bench"));
    bench.args(arguments).arg("--directory").arg(directory.join("cluster"));
    let output = bench.arg("--json").arg(&json).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let figures = serde_json::from_slice(&fs::read(&json).unwrap()).unwrap();
    (String::from_utf8(output.stdout).unwrap(), figures)
}

#[test]
fn growth_is_measured_and_drawn() {
    let directory = crate::support::directory();
    let svg = directory.path().join("growth.svg");
    let svg_path = svg.to_str().expect("a plain path");
    let programs = program("gryadka");
    let programs = programs.parent().and_then(Path::to_str).expect("a plain path");
    let arguments = [
        "growth",
        "--rounds",
        "1",
        "--duration",
        "1s",
        "--dimensions",
        "shards",
        "--svg",
        svg_path,
        "--before",
        programs,
    ];
    let (table, growth) = measured(&arguments, directory.path());
    for shards in ["| 1 |", "| 2 |"] {
        assert!(table.lines().any(|line| line.starts_with(shards)), "{table}");
    }
    assert!(table.contains("| shards | CASPaxos before PUT/s |"), "{table}");
    assert_eq!(growth["points"].as_array().map(Vec::len), Some(4), "{growth}");
    let svg = fs::read_to_string(svg).unwrap();
    assert!(svg.contains("PUT/s by shards") && svg.contains("CASPaxos"), "{svg}");
}

#[test]
fn a_curve_that_breaks_off_leaves_the_others_alone() {
    let _held = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let directory = crate::support::directory();
    let mut bench = Command::new(program("gryadka-bench"));
    bench.args(["growth", "--rounds", "1", "--duration", "1s", "--dimensions", "nodes"]);
    // There is neither wrk nor etcd.
    bench.arg("--directory").arg(directory.path().join("cluster")).env("PATH", directory.path());
    let output = bench.output().expect("it runs");
    let (said, complaint) = (String::from_utf8(output.stdout).unwrap(), output.stderr);
    for subject in ["CASPaxos", "Raft", "etcd v2"] {
        assert!(said.contains(&format!("{subject} by nodes broke off: ")), "{said}");
    }
    let complaint = String::from_utf8_lossy(&complaint);
    assert!(complaint.contains("3 of the curves broke off"), "{complaint}");
    assert_eq!(output.status.code(), Some(1));
}

on_both_protocols!(a_soak_tells_of_each_window);

fn a_soak_tells_of_each_window(protocol: Protocol) {
    let subject = if protocol == Protocol::Raft { "raft" } else { "caspaxos" };
    let directory = crate::support::directory();
    let arguments = ["soak", subject, "--windows", "3", "--window", "1s", "--keys", "100"];
    let (table, soak) = measured(&arguments, directory.path());
    let windows = soak["windows"].as_array().expect("windows");
    assert_eq!(windows.len(), 3, "{soak}");
    let ratio = |field| windows[2][field].as_f64().unwrap() / windows[1][field].as_f64().unwrap();
    let (memory, disk) = (ratio("memory_bytes"), ratio("disk_bytes"));
    assert!(table.contains(&format!("PUT/s, {memory:.2}x memory, {disk:.2}x disk.")), "{table}");
    for window in windows {
        let is_there = |field: &Value| field.as_u64().is_some_and(|number| number > 0);
        assert!(is_there(&window["memory_bytes"]) && is_there(&window["disk_bytes"]), "{window}");
    }
}

#[test]
fn bad_arguments_are_refused() {
    for (arguments, needle) in [
        (["growth", "--dimensions=mass"], "unknown variant `mass`"),
        (["soak", "mysql"], "unknown variant `mysql`"),
        (["soak", "limits"], "caspaxos, raft, caspaxos-on-redis and etcd-v2"),
        (["--rounds=1", "growth"], "growth"),
        (["--subjects", "mysql"], "unknown variant `mysql`"),
        (["--subjects", "raft-before"], "--before DIR measures"),
        (["--duration", "soon"], "soon"),
        (["rows", "--sync-ms=x"], "invalid digit"),
        (["--rounds", "x"], "invalid digit"),
    ] {
        let output = Command::new(program("gryadka-bench")).args(arguments).output().unwrap();
        assert_ne!(output.status.code(), Some(0));
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(complaint.contains(needle), "{arguments:?}: {complaint}");
    }
}
