//! `perseus suite`: sends a fixed number of requests, and verifies their responses.

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use gryadka::process::{input_path, parse_duration};
use lab::suite::{
    Condition, Layout, MAX_CLIENTS, MAX_REQUESTS, Ratio, Suite, SuiteError, SuitePlan, SuiteReport,
    Workload, plot,
};
use structopt::StructOpt;
use structopt::clap::AppSettings;
use tokio::signal::unix::{SignalKind, signal};

use super::errors::{bad_arguments, count, failed};
use super::plot::{Plot, draw, open_plot, report_output};

const MAX_KEYS: usize = 1024;

const EXAMPLES: &str = "EXAMPLES:
    perseus suite static configs/gryadka-cluster.json
        one client: 100 puts, then 100 gets of random keys
    perseus suite static configs/raft-cluster.json --clients 5 --type mix \\
      --ratio 1:3
        five clients, one put for every three gets
    perseus suite dynamic cluster.json --rounds 4 --plot suite.svg
        kills and revives a random node twice; requires \"chaos\": true

EXIT CODES:
    0    all responses were correct
    1    a wrong value, a non-linearizable history, no successful request,
         a failure to kill or revive a node, or an output error
    2    invalid arguments or files
    130  stopped by Ctrl-C; 143: by SIGTERM";

#[derive(StructOpt)]
#[structopt(after_help = EXAMPLES, setting = AppSettings::AllowNegativeNumbers)]
pub struct Arguments {
    /// static: no faults; dynamic: kill and revive a random node
    #[structopt(value_name = "static|dynamic")]
    condition: Condition,
    /// The cluster file of a running cluster
    #[structopt(parse(from_os_str = input_path), value_name = "CLUSTER.json")]
    cluster: PathBuf,
    /// Number of concurrent clients (default: 1)
    #[structopt(long, parse(try_from_str = count::<MAX_CLIENTS>), value_name = "N")]
    clients: Option<usize>,
    /// Workload (default: all puts, then all gets)
    #[structopt(long = "type", value_name = "put|get|put-then-get|mix")]
    workload: Option<Workload>,
    /// Ratio of puts to gets for --type mix (default: 35:65)
    #[structopt(long, value_name = "PUTS:GETS")]
    ratio: Option<Ratio>,
    /// Puts, gets or put-get pairs per client per round (default: 100)
    #[structopt(long, parse(try_from_str = count::<MAX_REQUESTS>), value_name = "N")]
    requests: Option<usize>,
    /// Number of keys; each run uses new keys (default: 20)
    #[structopt(long, parse(try_from_str = count::<MAX_KEYS>), value_name = "N")]
    keys: Option<usize>,
    /// Number of rounds in a dynamic suite (default: 10)
    #[structopt(long, parse(try_from_str = count::<1000>), value_name = "N")]
    rounds: Option<usize>,
    /// Random seed, to reproduce a run (default: random)
    #[structopt(long, value_name = "N")]
    seed: Option<u64>,
    /// Timeout per request attempt (default: 2s)
    #[structopt(long, parse(try_from_str = parse_duration), value_name = "TIME")]
    timeout: Option<Duration>,
    /// Output format (default: table)
    #[structopt(short = "w", long = "write-out", value_name = "table|json")]
    form: Option<Form>,
    /// Write an SVG plot of request latency; - is standard output
    #[structopt(long, parse(from_os_str), value_name = "FILE.svg")]
    plot: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Table,
    Json,
}

impl FromStr for Form {
    type Err = String;

    fn from_str(text: &str) -> Result<Form, String> {
        match text {
            "table" => Ok(Form::Table),
            "json" => Ok(Form::Json),
            unknown => Err(format!("there is no form \"{unknown}\"; choose table or json")),
        }
    }
}

fn plan(arguments: &Arguments) -> Result<SuitePlan, String> {
    let condition = match (arguments.condition, arguments.rounds) {
        (Condition::Static, Some(_)) => {
            return Err("--rounds is for dynamic suites; a static one is one round".to_owned());
        }
        (Condition::Dynamic { .. }, Some(rounds)) => Condition::Dynamic { rounds },
        (condition, None) => condition,
    };
    let workload = match (arguments.workload, arguments.ratio) {
        (Some(Workload::Mix(_)), Some(ratio)) => Workload::Mix(ratio),
        (_, Some(_)) => return Err("--ratio is for --type mix; give that too".to_owned()),
        (workload, None) => workload.unwrap_or(Workload::PutsThenGets),
    };
    let plan = SuitePlan {
        condition,
        workload,
        clients: arguments.clients.unwrap_or(1),
        requests: arguments.requests.unwrap_or(100),
        keys: arguments.keys.unwrap_or(20),
        seed: arguments.seed.unwrap_or_else(rand::random),
        request_timeout: arguments.timeout.unwrap_or(Duration::from_secs(2)),
    };
    match plan.total_requests() {
        0..=MAX_REQUESTS => Ok(plan),
        total => Err(format!(
            "{total} requests are too many to check (the limit is {MAX_REQUESTS}); reduce \
             --clients, --requests or --rounds"
        )),
    }
}

/// Runs the suite that the arguments describe, and returns the exit code.
pub fn run(arguments: Arguments) -> ExitCode {
    match prepare(&arguments) {
        Ok((plan, layout, plot)) => {
            let form = arguments.form.unwrap_or(Form::Table);
            let output = report_output(arguments.plot.as_deref());
            actix::System::new().block_on(perform(plan, layout, form, plot, output))
        }
        Err(message) => bad_arguments(&format!("error: {message}")),
    }
}

/// Creates the plot file before the suite runs, so that a bad path does not waste the run.
fn prepare(arguments: &Arguments) -> Result<(SuitePlan, Layout, Option<Plot>), String> {
    let plan = plan(arguments)?;
    let layout = match plan.condition {
        Condition::Static => Layout::load(&arguments.cluster),
        Condition::Dynamic { .. } => Layout::load_dynamic(&arguments.cluster),
    };
    let layout = layout.map_err(|error| error.to_string())?;
    Ok((plan, layout, open_plot(arguments.plot.as_deref())?))
}

/// Runs the suite until it ends or a signal arrives. Revives any killed node, and cleans up keys.
async fn perform(
    plan: SuitePlan,
    layout: Layout,
    form: Form,
    file: Option<Plot>,
    mut output: Box<dyn Write>,
) -> ExitCode {
    let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    let (Ok(mut interrupt), Ok(mut terminate)) = signals else {
        return failed("the handlers for SIGINT and SIGTERM could not be installed");
    };
    let title = plan.to_string();
    // Discard the per-round lines for JSON output, whose single object includes the rounds.
    let lines: &mut dyn Write = match form {
        Form::Table => &mut output,
        Form::Json => &mut io::sink(),
    };
    let mut suite = Suite::new(plan, layout);
    let ran = tokio::select! {
        ran = suite.run(lines) => Ok(ran),
        _ = interrupt.recv() => Err(130),
        _ = terminate.recv() => Err(143),
    };
    let restored = suite.restore().await;
    if let Err(error) = &restored {
        eprintln!("error: {error}");
    }
    let finished = match ran {
        Ok(ran) => ran.and_then(|()| finish(&suite, &title, form, file, &mut output)),
        Err(signal) => {
            eprintln!("stopped before the end; nothing was checked");
            return ExitCode::from(signal);
        }
    };
    match finished {
        Ok(None) if restored.is_ok() => ExitCode::SUCCESS,
        Ok(None) => ExitCode::FAILURE,
        Ok(Some(failure)) => failed(&failure),
        Err(error) => failed(&error.to_string()),
    }
}

/// Prints the report and draws the plot. Returns the reason if the suite has failed.
fn finish(
    suite: &Suite,
    title: &str,
    form: Form,
    file: Option<Plot>,
    output: &mut dyn Write,
) -> Result<Option<String>, SuiteError> {
    let report: SuiteReport = suite.report();
    let text = match form {
        Form::Table => report.lines(),
        Form::Json => format!("{}\n", report.json()),
    };
    output.write_all(text.as_bytes())?;
    if let Some(mut file) = file {
        let recorder = suite.recorder();
        let svg = plot(title, recorder.samples(), recorder.marks())?;
        draw(&mut file, &svg)?;
    }
    Ok(report.failure())
}
