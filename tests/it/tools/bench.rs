//! `gryadka-bench` measures what it says it does. Nothing here is judged by its
//! speed.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::support::{program, require};

/// The ports of the benchmarks' clusters are always the same. So these cases run in turn, and as
/// separate tests they would only keep other tests from starting.
#[test]
fn each_benchmark_measures_what_it_says() {
    // The cases that need the fewest other programs come first.
    a_curve_that_breaks_off_leaves_the_others_alone();
    a_round_measures_each_work_and_leaves_nothing();
    a_selected_workload_is_measured_over_grpc();
    growth_is_measured_and_drawn();
    a_soak_tells_of_each_window();
    random_arrivals_wait_for_delayed_syncs();
}

fn a_round_measures_each_work_and_leaves_nothing() {
    let directory = crate::support::directory();
    let subjects = "caspaxos,etcd-v2,limits";
    let arguments = ["--rounds", "1", "--duration", "1s", "--keys", "500", "--subjects", subjects];
    let (table, cells) = measured(&arguments, directory.path());
    let row = table.lines().find(|line| line.starts_with("| http-put | CASPaxos | per second"));
    let row: Vec<&str> = row.expect("a row").split(" | ").collect();
    assert!(row[5].ends_with('x') && row[5] != "0.000x", "{table}");
    for (workload, metric, subjects) in [
        ("http-put", "per_second", 3),
        ("v2-put", "per_second", 2),
        ("http-get", "per_second", 2),
        ("increments", "per_second", 2),
        ("http-put-hot", "failed", 1),
        ("many-keys", "restart_seconds", 1),
    ] {
        assert_eq!(figures(&cells, workload, metric).len(), subjects, "{workload}: {table}");
    }
    assert_eq!(fs::read_dir(directory.path().join("cluster")).unwrap().count(), 0);
}

/// The first round's value of a metric on each server.
fn figures(results: &Value, workload: &str, metric: &str) -> Vec<f64> {
    let all = results.as_array().expect("series").iter();
    let selected = all.filter(|it| it["workload"] == workload && it["metric"] == metric);
    selected.map(|it| it["figures"][0].as_f64().expect("a number")).collect()
}

fn a_selected_workload_is_measured_over_grpc() {
    let directory = crate::support::directory();
    let arguments = ["rows", "memory", "--keys", "100", "--duration", "10ms", "--connections", "2"];
    let (table, _) = measured(&arguments, directory.path());
    let row = table.lines().last().unwrap();
    assert!(row.starts_with("| memory | Raft | MiB") && row.contains("x | <= 1x |"), "{table}");
}

fn random_arrivals_wait_for_delayed_syncs() {
    require("strace");
    let directory = crate::support::directory();
    let arguments = ["rows", "put-random-arrivals", "--sync-ms=20", "--rounds=1", "--duration=1s"];
    let (table, samples) = measured(&arguments, directory.path());
    assert!(table.contains("| put-random-arrivals | Raft | median, ms |"), "{table}");
    let medians = figures(&samples, "put-random-arrivals", "median_ms");
    // On any machine, a write takes at least one sync.
    assert!(medians.len() == 2 && medians.iter().all(|ms| *ms >= 20.0), "{table}");
}

/// What `gryadka-bench` prints, and the figures that it wrote.
fn measured(arguments: &[&str], directory: &Path) -> (String, Value) {
    require("wrk");
    require("etcd");
    let json = directory.join("figures.json");
    let mut bench = Command::new(program("gryadka-bench"));
    bench.args(arguments).arg("--directory").arg(directory.join("cluster"));
    let output = bench.arg("--json").arg(&json).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let figures = serde_json::from_slice(&fs::read(&json).unwrap()).unwrap();
    (String::from_utf8(output.stdout).unwrap(), figures)
}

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
    for shards in ["shards-1", "shards-2"] {
        assert!(table.contains(&format!("| {shards} | CASPaxos before |")), "{table}");
        assert_eq!(figures(&growth, shards, "per_second").len(), 2, "{table}");
    }
    let svg = fs::read_to_string(svg).unwrap();
    assert!(svg.contains("PUT/s by shards") && svg.contains("CASPaxos"), "{svg}");
}

fn a_curve_that_breaks_off_leaves_the_others_alone() {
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
    assert!(complaint.contains("3 of the measurements broke off"), "{complaint}");
    assert_eq!(output.status.code(), Some(1));
}

fn a_soak_tells_of_each_window() {
    let directory = crate::support::directory();
    let arguments = ["soak", "raft", "--windows", "3", "--window", "1s", "--keys", "100"];
    let (table, soak) = measured(&arguments, directory.path());
    for metric in ["per_second", "memory_mib", "disk_mib"] {
        let [first, second, last] =
            ["window-1", "window-2", "last-window"].map(|it| figures(&soak, it, metric)[0]);
        assert!(first > 0.0 && second > 0.0 && last > 0.0, "{table}");
        assert!(table.contains(&format!("| {:.3}x | - | - |", last / second)), "{table}");
    }
}

#[test]
fn bad_arguments_are_refused() {
    for (arguments, needle) in [
        (["growth", "--dimensions=mass"], "there is no dimension \"mass\""),
        (["rows", "put,mass"], "there is no workload \"mass\""),
        (["soak", "mysql"], "unknown variant `mysql`"),
        (["soak", "limits"], "caspaxos, raft, caspaxos-on-redis and etcd-v2"),
        (["--rounds=1", "growth"], "growth"),
        (["--subjects", "mysql"], "unknown variant `mysql`"),
        (["--subjects", "raft-before"], "unknown variant `raft-before`"),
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
