//! `gryadka-bench`: benchmarks the server against a real etcd. This file parses the arguments and
//! writes the results; start at `main`. The benchmarks are in `crates/lab/src/bench/mod.rs`.

use std::io::{Write, stderr, stdout};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cli::{FileKind, is_stream};
use gryadka::process::{self, LogFormat, fail, named_path, parse_duration, start_log};
use lab::bench::suites::{self, growth, rows, training};
use lab::bench::{Options, Result, Subject, Suite, file_error};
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
    /// Measure how writes scale with connections, keys, value size, nodes and shards
    Growth {
        /// Runs per data point
        #[structopt(long, default_value = "3", value_name = "N")]
        rounds: usize,
        /// Duration of each run
        #[structopt(long, default_value = "4s", parse(try_from_str = parse_duration), value_name = "TIME")]
        duration: Duration,
        /// Comma-separated dimensions to vary: connections, keys, value-bytes, nodes, shards
        /// (default: all)
        #[structopt(long, use_delimiter = true, value_name = "DIMENSIONS")]
        dimensions: Vec<String>,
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
    /// Run the workloads from which bin/optimize takes its profile, on free ports
    Train {
        /// Duration of each workload
        #[structopt(long, default_value = "1500ms", parse(try_from_str = parse_duration), value_name = "TIME")]
        duration: Duration,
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
    /// pipeline-one-incr, pipeline-one-incr-expire. Others: watch, memory, large-values,
    /// increments
    #[structopt(name = "WORKLOADS", default_value = "all")]
    workloads: Vec<String>,
    /// Also run the groups grpc, v2 and redis with these comma-separated numbers of connection
    /// threads
    #[structopt(long, require_delimiter = true, value_name = "N")]
    threads: Vec<NonZeroUsize>,
    /// Runs of each workload on each system; memory runs once
    #[structopt(long, default_value = "3", value_name = "N")]
    rounds: usize,
    /// Duration of each run
    #[structopt(long, default_value = "5s", parse(try_from_str = parse_duration), value_name = "TIME")]
    duration: Duration,
    /// Milliseconds that strace adds to every sync of every server; with 0, the group pipeline
    /// still adds 4
    #[structopt(long, default_value = "0", value_name = "N")]
    sync_ms: u16,
    /// Connections that the 64 gRPC clients of watch and memory share
    #[structopt(long, default_value = "64", value_name = "N")]
    connections: NonZeroUsize,
    /// Number of watchers
    #[structopt(long, default_value = "1000", value_name = "N")]
    watchers: NonZeroUsize,
    /// Number of keys for measuring memory use
    #[structopt(long, default_value = "1000000", value_name = "N")]
    keys: u64,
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

/// Parses a system to benchmark, and rejects those that cannot be preloaded over the v2 API.
fn parse_filled(text: &str) -> Result<Subject, String> {
    match text.parse::<Subject>().map_err(|error| error.to_string())? {
        Subject::EtcdV3 | Subject::Limits => {
            Err("this benchmark supports caspaxos, raft, caspaxos-on-redis and etcd-v2".into())
        }
        subject => Ok(subject),
    }
}

/// What a command measures, and where its results go.
struct Plan {
    suites: Vec<Suite>,
    options: Options,
    json: Option<PathBuf>,
    svg: Option<PathBuf>,
}

impl Plan {
    /// Translates the arguments. An error means that they are invalid.
    fn of(arguments: Arguments) -> Result<Plan> {
        let Arguments { rounds, duration, keys, subjects, compared, files, instead } = arguments;
        Ok(match instead {
            None => {
                Plan::new(suites::main(keys), subjects, (rounds, duration), compared.before, files)?
            }
            Some(Instead::Rows(mut it)) => {
                let Rows { connections, watchers, keys, rounds, duration, .. } = it;
                let scale = rows::Scale { connections, watchers, keys };
                let suites = rows::select(&it.workloads, scale, &it.threads)?;
                // Only CASPaxos serves the Redis API, so a real Redis is compared along with it.
                it.subjects
                    .extend(it.subjects.contains(&Subject::Caspaxos).then_some(Subject::Redis));
                let mut plan = Plan::new(
                    suites,
                    it.subjects,
                    (rounds, duration),
                    it.compared.before,
                    it.files,
                )?;
                plan.options.sync_delay = Duration::from_millis(it.sync_ms.into());
                plan
            }
            Some(Instead::Growth {
                rounds,
                duration,
                dimensions,
                subjects,
                svg,
                compared,
                files,
            }) => {
                let suites = growth::select(&dimensions)?;
                Plan {
                    svg,
                    ..Plan::new(suites, subjects, (rounds, duration), compared.before, files)?
                }
            }
            Some(Instead::Soak { subject, windows, window, keys, files }) => {
                Plan::new(suites::soak(windows, keys), vec![subject], (1, window), None, files)?
            }
            Some(Instead::Train { duration, files }) => {
                let mut plan = Plan::new(Vec::new(), Vec::new(), (1, duration), None, files)?;
                plan.suites.push(training::suite(&mut plan.options)?);
                plan
            }
        })
    }

    fn new(
        suites: Vec<Suite>,
        subjects: Vec<Subject>,
        (rounds, duration): (usize, Duration),
        before: Option<PathBuf>,
        Files { directory, json }: Files,
    ) -> Result<Plan> {
        let options = Options {
            subjects,
            rounds,
            duration,
            directory: std::path::absolute(directory)?,
            programs: std::env::current_exe()?.with_file_name(""),
            before: before.map(std::path::absolute).transpose()?,
            sync_delay: Duration::ZERO,
            base_port: 28_000,
            is_isolated: false,
        };
        Ok(Plan { suites, options, json, svg: None })
    }

    /// Fails now if a file could not be written later.
    fn checked(self) -> Result<Plan> {
        self.json.iter().try_for_each(|path| FileKind::Results.check(path))?;
        self.svg.iter().try_for_each(|path| FileKind::Plot.check(path))?;
        match self.streamed_files() {
            2 => Err("only one of --svg and --json can use standard output".into()),
            _ => Ok(self),
        }
    }

    fn streamed_files(&self) -> usize {
        self.json.iter().chain(&self.svg).filter(|path| is_stream(path)).count()
    }

    /// Measures and writes the results, even if they are partial because a measurement failed.
    async fn run(&self) -> Result {
        let directory = &self.options.directory;
        std::fs::create_dir_all(directory).map_err(file_error(directory))?;
        let results = lab::bench::run(&self.suites, &self.options).await;
        if let Some(path) = &self.json {
            write(path, &serde_json::to_string_pretty(&results)?)?;
        }
        if let Some(path) = &self.svg {
            write(path, &growth::svg(&results)?)?;
        }
        print(&results.markdown(), self.streamed_files() > 0)?;
        results.check()
    }
}

fn write(path: &Path, text: &str) -> Result {
    if is_stream(path) {
        return print(text, false);
    }
    Ok(std::fs::write(path, text).map_err(file_error(path))?)
}

/// Prints the results. Call it last, so that the files are saved even if the pipe is closed.
fn print(text: &str, uses_stderr: bool) -> Result {
    let output: &mut dyn Write = if uses_stderr { &mut stderr() } else { &mut stdout() };
    let written = output.write_all(text.as_bytes()).and_then(|()| output.flush());
    Ok(written.map_err(|error| format!("standard output: {error}"))?)
}

fn main() {
    process::end_on_panic();
    start_log(LogFormat::Text);
    let plan = Plan::of(process::arguments()).and_then(Plan::checked);
    let plan = plan.unwrap_or_else(|error| fail(2, format!("error: {error}")));
    // An interruption drops the run, which kills its servers.
    let result = actix::System::new().block_on(async {
        tokio::select! {
            result = plan.run() => Some(result),
            // Waits for SIGTERM or Ctrl-C; `false` ignores the end of standard input.
            _ = process::told_to_stop(false) => None,
        }
    });
    match result {
        Some(Ok(())) => {}
        Some(Err(error)) => fail(1, error),
        None => fail(130, "interrupted"),
    }
}
