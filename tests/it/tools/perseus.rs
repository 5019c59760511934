//! `perseus run` prints the original programs' lines, byte for byte in form,
//! about a real etcd, also while it is dead, and about a cluster of each
//! protocol; it always ends with a summary.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{Connection, Endpoint};
use config::LoadFormat;
use jiff::civil::DateTime;
use load::{LoadGenerator, LoadPlan};

use crate::support::campaign::{is_campaign, judge};
use crate::support::{Cluster, Protocol, REFUSING_ADDRESS, TIMEOUT, program, require};

on_both_protocols! {
    totals_of_a_cluster_add_up
    counters_of_a_cluster_agree_in_every_line
}

fn perseus() -> Command {
    let mut command = Command::new(program("perseus"));
    command.env_remove("RUST_LOG").stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn endpoints(urls: &[String]) -> String {
    let endpoints = urls.iter().zip(1..).map(|(url, number)| format!("n{number}={url}"));
    endpoints.collect::<Vec<_>>().join(",")
}

/// Runs for three seconds, and gives the lines that are no comment.
fn three_seconds(arguments: &[&str]) -> (Output, Vec<String>) {
    // A machine that stands still for a second is no failure of the nodes.
    let sound = ["run", "--duration", "3s", "--timeout", "30s"];
    let output = perseus().args(sound).args(arguments).output().unwrap();
    let text = String::from_utf8(output.stdout.clone()).unwrap();
    assert!(output.status.success(), "{text}");
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    let lines = text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    (output, lines)
}

/// The second and the numbers of a line that is only numbers.
fn numbers(line: &str) -> (u64, Vec<u64>) {
    let cells: Vec<u64> = line.split('\t').map(|cell| cell.parse().unwrap()).collect();
    let again: Vec<String> = cells.iter().map(u64::to_string).collect();
    assert_eq!(again.join("\t"), line, "the numbers are written plainly");
    (cells[0], cells[1..].to_vec())
}

/// The second and the numbers of a Perseus line; its end is a time.
fn perseus_numbers(line: &str) -> (u64, Vec<u64>) {
    let (rest, time) = line.rsplit_once('\t').unwrap();
    let parsed = DateTime::strptime("%Y/%m/%d %H:%M:%S", time).unwrap();
    assert_eq!(parsed.strftime("%Y/%m/%d %H:%M:%S").to_string(), time);
    numbers(rest)
}

/// The second and `[attempts-reads-writes errors]` of each client.
fn counters(line: &str) -> (u64, Vec<[u64; 4]>) {
    let mut cells = line.split('\t');
    let second = cells.next().unwrap().parse().unwrap();
    let clients = cells.map(|cell| {
        let inner = cell.strip_prefix('[').and_then(|cell| cell.strip_suffix(']')).unwrap();
        let counts: Vec<u64> = inner.split(['-', ' ']).map(|cell| cell.parse().unwrap()).collect();
        let [attempts, reads, writes, errors] = counts.try_into().unwrap();
        assert_eq!(cell, format!("[{attempts}-{reads}-{writes} {errors}]"));
        [attempts, reads, writes, errors]
    });
    (second, clients.collect())
}

/// The number before this word in the summary's first line.
fn in_summary(output: &str, word: &str) -> u64 {
    let words: Vec<&str> =
        output.lines().find(|line| line.contains(" of unknown outcome")).map_or_else(
            || panic!("no summary: {output}"),
            |line| line.split([' ', ',']).filter(|word| !word.is_empty()).collect(),
        );
    let position = words.iter().position(|found| *found == word).unwrap();
    words[position - 1].parse().unwrap()
}

fn assert_totals_add_up(urls: &[String]) {
    let (output, lines) = three_seconds(&["--endpoints", &endpoints(urls), "--connections", "2"]);
    let mut sums = vec![0; 1 + urls.len()];
    for (line, expected_second) in lines.iter().zip(1..) {
        let (second, counts) = numbers(line);
        assert_eq!((second, counts.len()), (expected_second, sums.len()), "{line}");
        assert_eq!(counts[0], counts[1..].iter().sum::<u64>(), "{line}");
        sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
    }
    assert_eq!(lines.len(), 3);
    assert!(sums.iter().all(|sum| *sum > 0), "{lines:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(in_summary(&text, "increments"), sums[0], "{text}");
    assert_eq!((in_summary(&text, "errors"), in_summary(&text, "writes")), (0, 0), "{text}");
}

#[actix::test]
async fn totals_of_a_real_etcd_add_up() {
    let etcd = Cluster::etcd(1);
    assert_totals_add_up(&[etcd.url(0), etcd.url(0)]);
}

fn totals_of_a_cluster_add_up(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    assert_totals_add_up(&Cluster::start(protocol, 3).urls());
}

#[actix::test]
async fn perseus_lines_carry_errors_and_the_time() {
    let etcd = Cluster::etcd(1);
    let endpoints = format!("n1={},dead=http://{}", etcd.url(0), REFUSING_ADDRESS);
    let (output, lines) = three_seconds(&["--endpoints", &endpoints, "--format", "perseus"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(text.lines().next(), Some("#legend: time|n1|dead|n1:err|dead:err"));
    for (line, expected_second) in lines.iter().zip(1..) {
        let (second, counts) = perseus_numbers(line);
        let [alive, dead, alive_errors, dead_errors] = counts.try_into().unwrap();
        assert_eq!(second, expected_second, "{line}");
        assert!(alive_errors == 0 && dead == 0, "{line}");
        assert!((alive > 0 && dead_errors > 0) || !is_campaign(), "{line}");
        assert!(dead_errors <= 11, "a dead node is not asked in a loop: {line}");
    }
    assert_eq!(lines.len(), 3);
    assert!(lines.iter().any(|line| perseus_numbers(line).1[0] > 0), "{text}");
    assert!(lines.iter().any(|line| perseus_numbers(line).1[3] > 0), "{text}");
    assert!(text.contains("cannot connect"), "{text}");
}

fn assert_counters_agree_in_every_line(urls: &[String]) {
    for clients in [1, 3] {
        let (endpoints, count) = (urls.join(","), clients.to_string());
        let arguments = ["--endpoints", &endpoints, "--format", "counters", "--clients", &count];
        let (output, lines) = three_seconds(&arguments);
        let text = String::from_utf8(output.stdout).unwrap();
        let proposers = urls.len();
        let header =
            format!("# proposers: {proposers}\n# keys: 9\n# clients: {clients}\n0\t[0-0-0 0]");
        assert!(text.starts_with(&header), "{text}");
        for (line, expected_second) in lines.iter().zip(0..) {
            let (second, rows) = counters(line);
            assert_eq!((second, rows.len()), (expected_second, clients), "{line}");
            for [attempts, reads, writes, errors] in rows {
                assert_eq!((attempts, reads, errors), (reads, writes, 0), "{line}");
                assert!(attempts == 0 || second > 0, "{line}");
                // Only an idle machine is sure to complete an increment in every second.
                assert!(attempts > 0 || second == 0 || !is_campaign(), "{line}");
            }
        }
        for client in 0..clients {
            assert!(lines.iter().any(|line| counters(line).1[client][0] > 0), "{text}");
        }
        assert_eq!(lines.len(), 4);
    }
}

#[actix::test]
async fn counters_of_a_real_etcd_agree_in_every_line() {
    let etcd = Cluster::etcd(1);
    assert_counters_agree_in_every_line(&[etcd.url(0)]);
}

fn counters_of_a_cluster_agree_in_every_line(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    assert_counters_agree_in_every_line(&Cluster::start(protocol, 3).urls());
}

#[actix::test]
async fn the_next_run_goes_on_from_the_stored_values() {
    let etcd = Cluster::etcd(1);
    let mut increments = 0;
    for run in 1..=2 {
        let (output, lines) = three_seconds(&["--endpoints", &etcd.url(0), "--quiet"]);
        assert_eq!(lines, Vec::<String>::new());
        increments += in_summary(&String::from_utf8(output.stdout).unwrap(), "increments");
        let node = Connection::new(&etcd.url(0), TIMEOUT).get("key0").await.unwrap().unwrap();
        let writes = node.value.parse::<u64>().unwrap() + 1;
        // A run may end between a write and its answer.
        assert!((increments..=increments + run).contains(&writes), "{increments} {writes}");
    }
}

/// A `perseus run` that is under way, ended by force when it is dropped.
struct RunningLoad {
    process: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

impl RunningLoad {
    fn start(arguments: &[&str]) -> RunningLoad {
        let mut process = perseus().arg("run").args(arguments).spawn().unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines();
        RunningLoad { process, lines }
    }

    /// Reads lines until one is as wanted.
    fn until(&mut self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let line = self.lines.next().expect("it goes on").unwrap();
            if wanted(&line) {
                return line;
            }
        }
        panic!("no line: {what}");
    }

    /// Sends the signal; gives the exit code and what was printed after.
    fn signal(mut self, signal: &str) -> (Option<i32>, String) {
        let pid = self.process.id().to_string();
        assert!(Command::new(require("kill")).args([signal, &pid]).status().unwrap().success());
        let rest: Result<Vec<String>, _> = self.lines.by_ref().collect();
        (self.process.wait().unwrap().code(), rest.unwrap().join("\n"))
    }
}

impl Drop for RunningLoad {
    fn drop(&mut self) {
        // It has usually ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[actix::test]
async fn a_killed_node_shows_as_zeros_until_it_is_back() {
    let mut etcd = Cluster::etcd(1);
    let url = etcd.url(0);
    let mut run = RunningLoad::start(&["--endpoints", &format!("n1={url}"), "--format", "perseus"]);
    run.until("legend", |line| line == "#legend: time|n1|n1:err");
    // Marks of what happens to the nodes stand between the lines.
    let counts = |line: &str| {
        let is_mark = line.starts_with('#');
        (!is_mark).then(|| perseus_numbers(line).1).map(|counts| (counts[0], counts[1]))
    };
    run.until("alive", |line| counts(line).is_some_and(|(writes, _)| writes > 0));
    etcd.kill(0);
    run.until("dead", |line| {
        counts(line).is_some_and(|(writes, errors)| writes == 0 && errors > 0)
    });
    etcd.launch(0);
    run.until("a mark", |line| line == "# n1 does not answer");
    run.until("back", |line| {
        counts(line).is_some_and(|(writes, errors)| writes > 0 && errors == 0)
    });
    let (code, rest) = run.signal("-INT");
    assert_eq!(code, Some(0), "{rest}");
    assert!(in_summary(&rest, "errors") > 0, "{rest}");
    assert!(rest.lines().any(|line| line.starts_with("# node")), "{rest}");
    assert!(rest.lines().any(|line| line.starts_with("# n1: last error: ")), "{rest}");
}

#[actix::test]
async fn two_nodes_of_three_go_on_without_the_third() {
    let mut etcd = Cluster::etcd(3);
    let mut run = RunningLoad::start(&["--endpoints", &endpoints(&etcd.urls())]);
    let is_comment = |line: &str| line.starts_with('#');
    run.until("all alive", |line| {
        !is_comment(line) && numbers(line).1.iter().all(|count| *count > 0)
    });
    etcd.kill(1);
    // The others may not answer either, until one of them leads.
    run.until("a mark", |line| line == "# n2 does not answer");
    run.until("two alive", |line| {
        !is_comment(line) && {
            let counts = numbers(line).1;
            counts[1] > 0 && counts[2] == 0 && counts[3] > 0
        }
    });
    let (code, rest) = run.signal("-TERM");
    assert_eq!(code, Some(0), "{rest}");
    assert!(in_summary(&rest, "errors") > 0, "{rest}");
}

#[actix::test]
async fn counters_avoid_a_dead_node_while_others_live() {
    let etcd = Cluster::etcd(1);
    let endpoints = format!("{},{}", etcd.url(0), REFUSING_ADDRESS);
    let (_, lines) =
        three_seconds(&["--endpoints", &endpoints, "--format", "counters", "--clients", "1"]);
    let seconds: Vec<[u64; 4]> = lines.iter().map(|line| counters(line).1[0]).collect();
    let sum = |column: usize| seconds.iter().map(|counts| counts[column]).sum::<u64>();
    assert_eq!(sum(3), 1, "asked once, then avoided for ten seconds: {lines:?}");
    assert_eq!((sum(0), sum(1)), (sum(1) + 1, sum(2)), "{lines:?}");
}

#[actix::test]
async fn a_reader_that_leaves_ends_the_run_quietly() {
    let etcd = Cluster::etcd(1);
    let mut process = perseus().args(["run", "--endpoints", &etcd.url(0)]).spawn().unwrap();
    let mut output = BufReader::new(process.stdout.take().unwrap());
    output.read_line(&mut String::new()).unwrap();
    drop(output);
    assert_eq!(process.wait().unwrap().code(), Some(0));
    let mut errors = String::new();
    process.stderr.take().unwrap().read_to_string(&mut errors).unwrap();
    assert_eq!(errors, "");
}

#[test]
fn each_second_has_a_line_and_none_comes_early() {
    let started = Instant::now();
    let mut run = RunningLoad::start(&["--endpoints", REFUSING_ADDRESS]);
    for second in 1..=4 {
        run.until("this second", |line| line == format!("{second}\t0\t0"));
        let late = started.elapsed().checked_sub(Duration::from_secs(second));
        let late = late.expect("no line comes early");
        judge("perseus: a line is late by", late, Duration::from_millis(500));
    }
    let (code, rest) = run.signal("-INT");
    assert_eq!(code, Some(1), "nothing succeeded: {rest}");
}

#[test]
fn a_run_without_any_success_says_so() {
    let arguments = ["run", "--duration", "300ms", "--endpoints", REFUSING_ADDRESS];
    let output = perseus().args(arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.contains("no iteration succeeded"), "{errors}");
}

#[test]
fn bad_arguments_are_named_with_a_remedy() {
    let sound = ["--endpoints", "n1=127.0.0.1:1"];
    for (arguments, expected) in [
        (&["run"][..], &["--endpoints"][..]),
        (&["run", "--endpoints", "nowhere"], &["--endpoints", "\"nowhere\"", "HOST:PORT"]),
        (&["run", "--endpoints", "n1=h:1,n1=h:2"], &["--endpoints", "\"n1\"", "its own name"]),
        (&["run", "--endpoints", "n1=ftp://h:1"], &["--endpoints", "ftp", "http://HOST"]),
        (&["run", sound[0], sound[1], "--duration", "soon"], &["--duration", "\"soon\"", "10s"]),
        (&["run", sound[0], sound[1], "--duration", "0s"], &["--duration", "\"0s\"", "10s"]),
        (&["run", sound[0], sound[1], "--timeout", "0ms"], &["--timeout", "\"0ms\""]),
        (&["run", sound[0], sound[1], "--format", "pretty"], &["--format", "\"pretty\"", "totals"]),
        (&["run", sound[0], sound[1], "--connections", "0"], &["--connections", "\"0\"", "from 1"]),
        (&["run", sound[0], sound[1], "--keys", "x"], &["--keys", "\"x\"", "from 1"]),
        (&["run", sound[0], sound[1], "--clients", "-1"], &["--clients"]),
        (&["run", sound[0], sound[1], "--loud"], &["--loud"]),
        (&[], &["perseus"]),
    ] {
        let output = perseus().args(arguments).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {errors}");
        for part in expected {
            assert!(errors.contains(part), "{arguments:?}: {part} is not in: {errors}");
        }
    }
    let help = perseus().args(["run", "--help"]).output().unwrap();
    assert!(help.status.success());
    assert!(String::from_utf8(help.stdout).unwrap().contains("EXAMPLES"));
}

/// An output that a test can read.
#[derive(Clone, Default)]
struct Shared(Arc<Mutex<Vec<u8>>>);

impl Shared {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

impl Write for Shared {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

async fn wait_for(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{what} did not come");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[actix::test]
async fn the_actor_reports_when_it_is_stopped_and_ends_when_it_is_dropped() {
    let etcd = Cluster::etcd(1);
    let endpoint = Endpoint::new("n1", &etcd.url(0)).unwrap();
    let arbiter = actix::Arbiter::new();
    for is_dropped in [false, true] {
        let output = Shared::default();
        let mut plan = LoadPlan::new(vec![endpoint.clone()], Box::new(output.clone()));
        plan.format = LoadFormat::Counters;
        // A machine that stands still for a second is no failure of the node.
        plan.request_timeout = Duration::from_secs(30);
        let mut load = LoadGenerator::start_on(&arbiter.handle(), plan);
        let has_written = |client: usize| {
            let text = output.text();
            text.lines().any(|line| !line.starts_with('#') && counters(line).1[client][2] > 0)
        };
        wait_for("a write of each client", || has_written(0) && has_written(1) && has_written(2))
            .await;
        if is_dropped {
            drop(load);
            wait_for("the summary", || output.text().contains("# client")).await;
        } else {
            load.stop();
            let report = load.report().await.expect("the arbiter runs");
            assert_eq!((report.rows.len(), report.output_error), (3, None));
            for row in &report.rows {
                let counts = row.counts;
                assert!(counts.writes > 0 && row.latency.is_some(), "{row:?}");
                assert_eq!((counts.attempts, counts.reads), (counts.writes, counts.writes));
                assert!(row.failures.is_empty() && row.unknown == 0, "{row:?}");
            }
        }
    }
    arbiter.stop();
}
