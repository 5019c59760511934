//! Benchmarks the cluster under test (the `Testbed`) over Redis's protocol, with `redis-benchmark`.
//!
//! That program exits at the first error reply, so each early exit counts as one failure.

use std::io;
use std::net::SocketAddr;
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use tokio::io::AsyncWriteExt;
use tokio::process::{self, Child};

use crate::bench::error::{Result, missing};
use crate::bench::meter::{Outcome, Usage};
use crate::bench::options::{CLIENTS, KEYS, VALUE};
use crate::bench::results::Sample;
use crate::bench::testbed::Testbed;

/// The requests in a warm-up. Keys are random, so it takes this many to write each almost surely.
const WARM_UP_REQUESTS: u64 = 20 * KEYS;
/// The placeholder that `redis-benchmark` replaces with a random number of twelve digits.
const RANDOM: &str = "__rand_int__";

#[derive(Clone, Copy, Debug)]
pub enum Command {
    Set,
    Get,
    Incr(Counters),
}

/// Which counters the clients increment. That decides how much the nodes contend for keys.
#[derive(Clone, Copy, Debug)]
pub enum Counters {
    /// All nodes use the same 1,000 counters.
    Shared,
    /// Each node has its own 1,000 counters.
    PerNode,
    /// All nodes use a single counter.
    One,
}

pub async fn measure(command: Command, testbed: &Testbed) -> Result<Sample> {
    let (key, value) = (format!("k{RANDOM}"), "v".repeat(VALUE.len()));
    let set = ["SET", &key, &value];
    let measured = match command {
        Command::Set => plain(&set, &set, testbed).await,
        Command::Get => plain(&set, &["GET", &key], testbed).await,
        Command::Incr(counters) => increments(counters, testbed).await,
    };
    Ok(measured.map_err(missing("redis-benchmark"))?)
}

/// Measures the command `words` on the first node, after `fill` has written the keys. The program
/// takes a request count, so a warm-up finds how many requests last for the planned duration.
async fn plain(fill: &[&str], words: &[&str], testbed: &Testbed) -> io::Result<Sample> {
    let address = testbed.launch.redis_address(0);
    let run = async |words: &[&str], requests: u64| {
        let output = spawn(address, CLIENTS, requests, words)?.wait_with_output().await?;
        io::Result::Ok(outcome(&output, requests))
    };
    let mut warm_up = run(fill, WARM_UP_REQUESTS).await?;
    let mut failed = warm_up.failed;
    if words != fill {
        warm_up = run(words, WARM_UP_REQUESTS).await?;
        failed += warm_up.failed;
    }
    let requests = warm_up.succeeded as f64 * testbed.duration().div_duration_f64(warm_up.elapsed);
    let before = Usage::read(testbed);
    let outcome = run(words, KEYS.max(requests as u64)).await?;
    let outcome = Outcome { failed: failed + outcome.failed, ..outcome };
    Ok(Usage::read(testbed).sample(&before, &outcome))
}

/// Runs one `redis-benchmark` per node, all for the same time, so that the nodes contend until the
/// end. The counters start absent, so their final sum is the number of successful increments.
async fn increments(counters: Counters, testbed: &Testbed) -> io::Result<Sample> {
    let addresses =
        Vec::from_iter((0..testbed.urls.len()).map(|it| testbed.launch.redis_address(it)));
    let pattern = |node: usize| match counters {
        Counters::Shared => format!("shared{RANDOM}"),
        Counters::PerNode => format!("own{node}-{RANDOM}"),
        Counters::One => "hot".into(),
    };
    let mut patterns: Vec<String> = (0..addresses.len()).map(pattern).collect();
    let (before, began, mut children) = (Usage::read(testbed), Instant::now(), Vec::new());
    for (node, address) in addresses.iter().enumerate() {
        let share = (CLIENTS + node) / addresses.len();
        children.push(spawn(*address, share, i32::MAX as u64, &["INCR", &patterns[node]])?);
    }
    tokio::time::sleep(testbed.duration()).await;
    children.iter_mut().try_for_each(Child::start_kill)?;
    let (elapsed, usage) = (began.elapsed(), Usage::read(testbed));
    let mut outputs = try_join_all(children.into_iter().map(Child::wait_with_output)).await?;
    // A process that was killed has no exit code, so this keeps the early exits.
    outputs.retain(|output| output.status.code().is_some());
    outputs.iter().for_each(log_failure);
    patterns.dedup();
    let sums = patterns.iter().zip(addresses).map(|(pattern, address)| sum(address, pattern));
    let succeeded = try_join_all(sums).await?.iter().sum();
    let outcome =
        Outcome { succeeded, failed: outputs.len() as u64, elapsed, ..Outcome::default() };
    Ok(usage.sample(&before, &outcome))
}

async fn sum(address: SocketAddr, pattern: &str) -> io::Result<u64> {
    let keys = if pattern.contains(RANDOM) { KEYS } else { 1 };
    let get = |number| format!("GET {}\n", pattern.replace(RANDOM, &format!("{number:012}")));
    let mut child = program("redis-cli", address).stdin(Stdio::piped()).spawn()?;
    let input: String = (0..keys).map(get).collect();
    child.stdin.take().expect("it is piped").write_all(input.as_bytes()).await?;
    let output = child.wait_with_output().await?;
    let unexpected = |line: &str| io::Error::other(format!("a counter was read as \"{line}\""));
    let values = String::from_utf8_lossy(&output.stdout);
    let values = values.lines().filter(|line| !line.is_empty());
    values.map(|line| line.parse::<u64>().map_err(|_| unexpected(line))).sum()
}

fn program(name: &str, address: SocketAddr) -> process::Command {
    let mut command = process::Command::new(name);
    command.args(["-h", &address.ip().to_string(), "-p", &address.port().to_string()]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

fn spawn(to: SocketAddr, connections: usize, requests: u64, words: &[&str]) -> io::Result<Child> {
    let options = format!("--csv -c {connections} -n {requests} -r {KEYS}");
    program("redis-benchmark", to).args(options.split(' ')).args(words).spawn()
}

fn outcome(output: &Output, requests: u64) -> Outcome {
    let figures = rate_and_p99(&String::from_utf8_lossy(&output.stdout));
    let Some((per_second, p99_ms)) = figures.filter(|_| output.status.success()) else {
        log_failure(output);
        return Outcome { failed: 1, elapsed: Duration::from_secs(1), ..Outcome::default() };
    };
    let elapsed = Duration::from_secs_f64(requests as f64 / per_second);
    let p99 = Some(Duration::from_secs_f64(p99_ms / 1e3));
    Outcome { succeeded: requests, failed: 0, elapsed, latencies: [None, p99, None] }
}

fn rate_and_p99(csv: &str) -> Option<(f64, f64)> {
    let mut lines = csv.lines().rev();
    let (values, names) = (lines.next()?, lines.next()?);
    let column = |wanted: &str| {
        let (_, value) =
            names.split(',').zip(values.split(',')).find(|it| it.0.contains(wanted))?;
        value.trim_matches('"').parse().ok()
    };
    Some((column("rps")?, column("p99_latency_ms")?))
}

fn log_failure(output: &Output) {
    let errors = String::from_utf8_lossy(&output.stderr);
    log::warn!("redis-benchmark failed: {}", errors.lines().last().unwrap_or_default());
}
