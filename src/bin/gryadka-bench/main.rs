//! `gryadka-bench`: benchmarks the server against a real etcd. This file parses the arguments and
//! writes the results; start at `main`. The benchmarks are in `crates/lab/src/bench/mod.rs`.

use std::future::Future;
use std::io::{Write, stderr, stdout};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use cli::{FileKind, is_stream};
use gryadka::process::{self, LogFormat, fail, named_path, parse_duration, start_log};
use lab::bench::{
    Accumulation, BenchError, Dimension, GrowthOptions, Options, Place, RowResults, Scale,
    Selection, SoakOptions, Subject, boxed,
};
use serde::Serialize;
use structopt::StructOpt;
use structopt::clap::AppSettings;

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

const EXAMPLES: &str = "EXAMPLES:
    bin/bench
        runs the main benchmarks in five interleaved rounds: about 15 minutes
    bin/bench --rounds 1 --duration 2s --keys 0
        runs a short version: about two minutes
    bin/bench rows grpc --threads 4 --duration 2s
        compares the v3 API, also with four connection threads: about four minutes
    bin/bench rows put,put-random-arrivals --sync-ms 4
        compares writes on a slow disk: about a minute
    bin/bench rows v2,redis --subjects caspaxos --duration 2s
        compares the Redis API with Redis and with our v2 API: about two minutes
    bin/bench growth --svg growth.svg
        measures how write throughput scales: about 25 minutes
    bin/bench growth --dimensions leases,watchers,versions,deletes
        looks for quadratic costs in the v3 keyspace: under two minutes
    bin/bench soak raft
        runs at full load for ten minutes
    bin/bench --before ../old/target/release
        compares this build with an earlier one

EXIT CODES:
    0  success
    1  a measurement failed
    2  invalid arguments";

/// Benchmark gryadka against etcd on this machine and print Markdown. Starts one cluster at a
/// time on ports 28001 to 28407.
#[derive(StructOpt)]
#[structopt(
    name = "gryadka-bench",
    after_help = EXAMPLES,
    // The main table's options would be silently ignored if they came before a subcommand.
    setting = AppSettings::ArgsNegateSubcommands,
)]
struct Arguments {
    /// Runs of each workload on each system
    #[structopt(long, default_value = "5", value_name = "N")]
    rounds: usize,
    /// Duration of each run
    #[structopt(long, default_value = "5s", parse(try_from_str = parse_duration), value_name = "TIME")]
    duration: Duration,
    /// Number of keys for measuring memory use and startup time; 0 skips both
    #[structopt(long, default_value = "1000000", value_name = "N")]
    keys: u64,
    /// Comma-separated systems to benchmark: caspaxos, raft, caspaxos-on-redis, etcd-v2,
    /// etcd-v3, limits
    #[structopt(
        long,
        use_delimiter = true,
        default_value = "caspaxos,etcd-v2,raft,etcd-v3,caspaxos-on-redis,limits",
        value_name = "SUBJECTS"
    )]
    subjects: Vec<Subject>,
    #[structopt(flatten)]
    compared: Compared,
    #[structopt(flatten)]
    files: Files,
    #[structopt(subcommand)]
    instead: Option<Instead>,
}

#[derive(StructOpt)]
struct Compared {
    /// Also benchmark the binaries in DIR, such as ../old/target/release, alternating with this
    /// build
    #[structopt(long, parse(from_os_str), value_name = "DIR")]
    before: Option<PathBuf>,
}

#[derive(StructOpt)]
struct Files {
    /// Working directory for cluster data
    #[structopt(long, default_value = "data/bench", parse(try_from_str = named_path), value_name = "DIR")]
    directory: PathBuf,
    /// Write all results to FILE as JSON; - is standard output
    #[structopt(long, parse(from_os_str), value_name = "FILE")]
    json: Option<PathBuf>,
}

// The subcommands, which run instead of the main table.
#[derive(StructOpt)]
enum Instead {
    Rows(Rows),
    /// Measure how writes scale with connections, keys, value size, nodes and shards, and CPU
    /// time with leases, watchers, versions and deletes
    Growth {
        /// Runs per data point
        #[structopt(long, default_value = "3", value_name = "N")]
        rounds: usize,
        /// Duration of each run
        #[structopt(long, default_value = "4s", parse(try_from_str = parse_duration), value_name = "TIME")]
        duration: Duration,
        /// Comma-separated dimensions to vary: connections, keys, value-bytes, nodes, shards,
        /// leases, watchers, versions, deletes (default: all). The last four run once, on raft
        #[structopt(long, use_delimiter = true, value_name = "DIMENSIONS")]
        dimensions: Vec<Varied>,
        /// Comma-separated systems to benchmark: caspaxos, raft, caspaxos-on-redis, etcd-v2
        #[structopt(
            long,
            use_delimiter = true,
            default_value = "caspaxos,raft,etcd-v2",
            parse(try_from_str = parse_filled),
            value_name = "SUBJECTS"
        )]
        subjects: Vec<Subject>,
        /// Write an SVG plot to FILE; - is standard output
        #[structopt(long, parse(from_os_str), value_name = "FILE")]
        svg: Option<PathBuf>,
        #[structopt(flatten)]
        compared: Compared,
        #[structopt(flatten)]
        files: Files,
    },
    /// Track throughput, memory and disk use under sustained load
    Soak {
        /// System to test: caspaxos, raft, caspaxos-on-redis or etcd-v2
        #[structopt(parse(try_from_str = parse_filled))]
        subject: Subject,
        /// Number of consecutive measurement windows
        #[structopt(long, default_value = "10", value_name = "N")]
        windows: u32,
        /// Duration of each window
        #[structopt(long, default_value = "1m", parse(try_from_str = parse_duration), value_name = "TIME")]
        window: Duration,
        /// Number of keys
        #[structopt(long, default_value = "100000", value_name = "N")]
        keys: u64,
        #[structopt(flatten)]
        files: Files,
    },
}

/// Measure selected workloads, including the v3 API over gRPC
#[derive(StructOpt)]
struct Rows {
    /// Comma-separated workloads. The group grpc: put, put-all-members, put-1000-in-flight,
    /// put-one-client, put-one-client-follower, put-random-arrivals, range, range-all-members,
    /// range-one-client, kube-update, kube-list-page. The group v2: v2-put, v2-get. The group
    /// redis: redis-set, redis-get, redis-incr, redis-incr-own-keys, redis-incr-hot. The group
    /// pipeline, over one Redis connection on a slow disk: pipeline-incr, pipeline-renewal,
    /// pipeline-one-incr, pipeline-one-incr-expire. Others: watch, memory, compaction,
    /// large-store, idle, large-values, increments
    #[structopt(name = "WORKLOADS", default_value = "all")]
    workloads: Vec<Selection>,
    /// Also run the groups grpc, v2 and redis with these comma-separated numbers of connection
    /// threads
    #[structopt(long, require_delimiter = true, value_name = "N")]
    threads: Vec<NonZeroUsize>,
    /// Runs of each workload on each system; memory, compaction and large-store run once
    #[structopt(long, default_value = "3", value_name = "N")]
    rounds: usize,
    /// Duration of each run; idle takes six times as long
    #[structopt(long, default_value = "5s", parse(try_from_str = parse_duration), value_name = "TIME")]
    duration: Duration,
    /// Milliseconds that strace adds to every sync of every server; with 0, the group pipeline
    /// still adds 4
    #[structopt(long, default_value = "0", value_name = "N")]
    sync_ms: u16,
    /// Connections that the 64 gRPC clients of watch, memory and compaction share
    #[structopt(long, default_value = "64", value_name = "N")]
    connections: NonZeroUsize,
    /// Number of watchers
    #[structopt(long, default_value = "1000", value_name = "N")]
    watchers: NonZeroUsize,
    /// Number of keys for measuring memory use
    #[structopt(long, default_value = "1000000", value_name = "N")]
    keys: u64,
    /// Data to write before compacting; each of the three nodes stores a copy
    #[structopt(long, default_value = "10000", value_name = "N")]
    megabytes: u32,
    /// Comma-separated systems to benchmark, where a workload applies to them
    #[structopt(
        long,
        use_delimiter = true,
        default_value = "caspaxos,raft,etcd-v2,etcd-v3",
        possible_values = &["caspaxos", "raft", "etcd-v2", "etcd-v3"],
        value_name = "SUBJECTS"
    )]
    subjects: Vec<Subject>,
    #[structopt(flatten)]
    compared: Compared,
    #[structopt(flatten)]
    files: Files,
}

impl Rows {
    /// Measures the workloads and prints the results, even if they are partial because one failed.
    async fn measure(self) -> Result<(), BenchError> {
        let Rows { rounds, duration, subjects, files, mut threads, .. } = self;
        threads.sort_unstable();
        threads.dedup();
        let place = files.place(self.compared)?;
        let options = Options { rounds, duration, subjects, many_keys: self.keys, place };
        let data_bytes = u64::from(self.megabytes) * 1_000_000;
        let scale = Scale::new(self.connections.get(), self.watchers.get(), data_bytes)
            .with_sync_delay(Duration::from_millis(self.sync_ms.into()));
        let mut results = RowResults::default();
        let outcome = async {
            for selection in &self.workloads {
                boxed::add_rows(&mut results, selection, &options, scale, &threads).await?;
            }
            Ok(())
        };
        let outcome = outcome.await;
        files.write_json(&results)?;
        files.print(&results.markdown()).and(outcome)
    }
}

/// A value of `growth --dimensions`.
enum Varied {
    Dimension(Dimension),
    Accumulation(Accumulation),
}

impl FromStr for Varied {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let dimension = |_| text.parse().map(Varied::Dimension);
        let varied = text.parse().map(Varied::Accumulation).or_else(dimension);
        varied.map_err(|error| format!("{error}, `leases`, `watchers`, `versions`, `deletes`"))
    }
}

impl Varied {
    /// Splits `--dimensions` into throughput benchmarks and CPU time benchmarks (`Accumulation`).
    /// An empty list selects all that apply to the benchmarked systems.
    fn split(selected: Vec<Varied>, subjects: &[Subject]) -> (Vec<Dimension>, Vec<Accumulation>) {
        let has_raft = subjects.contains(&Subject::Raft);
        if selected.is_empty() {
            let accumulations = if has_raft { Accumulation::ALL } else { &[] };
            return (Dimension::ALL.into(), accumulations.into());
        }
        let (mut dimensions, mut accumulations) = (Vec::new(), Vec::new());
        for varied in selected {
            match varied {
                Varied::Dimension(dimension) => dimensions.push(dimension),
                Varied::Accumulation(it) if has_raft => accumulations.push(it),
                Varied::Accumulation(it) => {
                    fail(2, format!("error: {it} needs raft in --subjects"))
                }
            }
        }
        (dimensions, accumulations)
    }
}

/// Parses a system to benchmark, and rejects those that cannot be preloaded over the v2 API.
fn parse_filled(text: &str) -> Result<Subject, String> {
    match text.parse()? {
        Subject::EtcdV3 | Subject::Limits => {
            Err("this benchmark supports caspaxos, raft, caspaxos-on-redis and etcd-v2".into())
        }
        subject => Ok(subject),
    }
}

impl Files {
    /// Creates the working directory, and returns it and `before` as absolute paths. Exits now if
    /// the `--json` file could not be written later.
    fn place(&self, Compared { before }: Compared) -> Result<Place, BenchError> {
        if let Some(path) = &self.json {
            FileKind::Results.check(path).unwrap_or_else(|error| fail(2, error));
        }
        let directory = &self.directory;
        std::fs::create_dir_all(directory).map_err(BenchError::of_file(directory))?;
        let absolute = |path| std::path::absolute(path).map_err(BenchError::of_file(path));
        let before = before.as_ref().map(absolute).transpose()?;
        Ok(Place { directory: absolute(directory)?, before })
    }

    fn is_streamed(&self) -> bool {
        self.json.as_deref().is_some_and(is_stream)
    }

    fn print(&self, markdown: &str) -> Result<(), BenchError> {
        print(markdown, self.is_streamed())
    }

    fn write_json(&self, figures: &impl Serialize) -> Result<(), BenchError> {
        let text = serde_json::to_string_pretty(figures).expect("numbers and names");
        self.json.as_deref().map_or(Ok(()), |path| write(path, &text))
    }
}

fn write(path: &Path, text: &str) -> Result<(), BenchError> {
    if is_stream(path) {
        return print(text, false);
    }
    std::fs::write(path, text).map_err(BenchError::of_file(path))
}

/// Prints the results. Call it last, so that the files are saved even if the pipe is closed.
fn print(text: &str, uses_stderr: bool) -> Result<(), BenchError> {
    let output: &mut dyn Write = if uses_stderr { &mut stderr() } else { &mut stdout() };
    let written = output.write_all(text.as_bytes()).and_then(|()| output.flush());
    written.map_err(BenchError::of_file("standard output"))
}

fn main() {
    gryadka::process::end_on_panic();
    start_log(LogFormat::Text);
    let arguments: Arguments = process::arguments();
    let Arguments { rounds, duration, keys, subjects, compared, files, instead } = arguments;
    match instead {
        None => run(async {
            let place = files.place(compared)?;
            let options = Options { rounds, duration, subjects, many_keys: keys, place };
            let table = boxed::measure(&options).await?;
            files.write_json(&table)?;
            files.print(&table.markdown())
        }),
        Some(Instead::Rows(rows)) => run(rows.measure()),
        Some(Instead::Growth { rounds, duration, dimensions, subjects, svg, compared, files }) => {
            run(async {
                let (dimensions, accumulations) = Varied::split(dimensions, &subjects);
                if svg.is_some() && dimensions.is_empty() {
                    fail(2, "error: --svg plots PUT/s, which none of these dimensions measures");
                }
                if let Some(path) = &svg {
                    FileKind::Plot.check(path).unwrap_or_else(|error| fail(2, error));
                }
                let is_plot_streamed = svg.as_deref().is_some_and(is_stream);
                if is_plot_streamed && files.is_streamed() {
                    fail(2, "error: only one of --svg and --json can use standard output");
                }
                let place = files.place(compared)?;
                let options = GrowthOptions { rounds, duration, dimensions, subjects, place };
                let growth = boxed::measure_growth(&options, accumulations).await;
                if let Some(path) = svg {
                    write(&path, &growth.svg()?)?;
                }
                files.write_json(&growth)?;
                print(&growth.markdown(), is_plot_streamed || files.is_streamed())?;
                growth.check()
            })
        }
        Some(Instead::Soak { subject, windows, window, keys, files }) => run(async {
            let place = files.place(Compared { before: None })?;
            let soak = boxed::soak(&SoakOptions { subject, windows, window, keys, place }).await?;
            files.write_json(&soak)?;
            files.print(&soak.markdown())
        }),
    }
}

fn run(work: impl Future<Output = Result<(), BenchError>>) {
    let result = actix::System::new().block_on(async {
        tokio::select! {
            result = work => result.map(|()| true),
            _ = gryadka::process::told_to_stop(false) => Ok(false),
        }
    });
    match result {
        Ok(true) => {}
        Ok(false) => fail(130, "interrupted"),
        Err(error) => fail(1, error),
    }
}
