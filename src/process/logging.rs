//! Starts the ordinary log and the audit log of a process.

use std::env;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::str::FromStr;
use std::time::SystemTime;

use config::EXIT_BAD_CONFIG;
use env_logger::{Target, WriteStyle};
use log::Level;
use os::journal::{is_journal, with_priority};
use serde_json::{Value, json};
use service::clients::audit;

use super::audit_file::AuditFile;
use super::{fail, log_tracing_events};
use crate::log_output::Output;

/// A log filter that quiets the libraries. It hides openraft's harmless error that another leader
/// must finish a membership change, but keeps the warning that a follower has lost entries.
pub const LIBRARY_LOG_FILTER: &str = "actix_server=warn,openraft=error,\
    openraft::progress::entry::update=warn,openraft::raft::api::management=off,tracing=warn";

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line, for log collectors, with `time`, `level`, `target` and `message`.
    Json,
}

impl FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "text" => Ok(LogFormat::Text),
            "json" => Ok(LogFormat::Json),
            _ => Err(format!("there is no log format \"{text}\"; choose text or json")),
        }
    }
}

/// Starts logging to standard error. The filter is `RUST_LOG`, or by default the `info` level
/// without the libraries' noise.
pub fn start_log(format: LogFormat) {
    let filter = format!("info,{LIBRARY_LOG_FILTER}");
    let environment = env_logger::Env::default().default_filter_or(filter);
    let mut builder = env_logger::Builder::from_env(environment);
    if format == LogFormat::Json {
        builder.format(|line, record| {
            let shown = json!({
                "time": line.timestamp_millis().to_string(),
                "level": record.level().as_str(),
                "target": record.target(),
                "message": record.args().to_string(),
            });
            writeln!(line, "{shown}")
        });
    }
    // Detect a terminal here, because env_logger cannot when it writes to a custom target.
    if io::stderr().is_terminal()
        && ["RUST_LOG_STYLE", "NO_COLOR"].iter().all(|it| env::var_os(it).is_none())
    {
        builder.write_style(WriteStyle::Always);
    }
    let marker = move |count| match format {
        LogFormat::Text => format!("[{} WARN  gryadka] {}\n", now(), lost(count)),
        LogFormat::Json => {
            let (time, message) = (now().to_string(), lost(count));
            format!(
                "{}\n",
                json!({ "time": time, "level": "WARN", "target": "gryadka", "message": message })
            )
        }
    };
    builder.target(log_target(vec![Box::new(io::stderr())], marker)).init();
    log_tracing_events();
}

fn now() -> humantime::Rfc3339Timestamp {
    humantime::format_rfc3339_millis(SystemTime::now())
}

/// The message that replaces `count` lines that could not be written.
pub fn lost(count: u64) -> String {
    format!("lines that were lost here, because the log did not take them: {count}")
}

/// A file or a standard stream.
pub trait LogWriter: Write + AsFd + Send {}

impl<Writer: Write + AsFd + Send> LogWriter for Writer {}

/// Writes to each of `writers` from its own thread, so that a blocked writer stalls nothing.
/// `marker` formats the line that replaces a given number of lost lines.
pub fn log_target(
    writers: Vec<Box<dyn LogWriter>>,
    marker: impl Fn(u64) -> String + Clone + Send + 'static,
) -> Target {
    let start = |writer: Box<dyn LogWriter>| {
        let is_journal = is_journal(writer.as_fd());
        let marker = marker.clone();
        let marker =
            move |count| if is_journal { for_journal(&marker(count)) } else { marker(count) };
        Output::start("main", writer, Box::new(marker))
            .map(|output| Destination { output, is_journal })
    };
    let outputs = writers.into_iter().map(start).collect::<io::Result<_>>();
    Target::Pipe(Box::new(Outputs(outputs.unwrap_or_else(|error| {
        fail(1, format!("error: the thread of the log cannot start: {error}"))
    }))))
}

/// Prefixes a record with its journald priority. env_logger passes only the formatted record,
/// which is a JSON object or starts with `[TIME LEVEL`.
fn for_journal(record: &str) -> String {
    let object: Value = serde_json::from_str(record).unwrap_or_default();
    let level = object["level"].as_str().or_else(|| record.split(' ').nth(1));
    with_priority(level.and_then(|name| name.parse().ok()).unwrap_or(Level::Info), record)
}

struct Destination {
    output: Output,
    is_journal: bool,
}

struct Outputs(Vec<Destination>);

impl Write for Outputs {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        for Destination { output, is_journal } in &self.0 {
            match is_journal {
                true => {
                    output.push_and_wait(for_journal(&String::from_utf8_lossy(lines)).as_bytes())
                }
                false => output.push_and_wait(lines),
            }
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the audit log if the flag, or else `GRYADKA_AUDIT_LOG`, names a file or `-`. Exits if the
/// file cannot be opened.
pub fn start_audit_log(flag: Option<&Path>) {
    let variable = env::var_os("GRYADKA_AUDIT_LOG").filter(|path| !path.is_empty());
    if let Some(path) = flag.or(variable.as_deref().map(Path::new))
        && let Err(error) = open_audit_log(path)
    {
        fail(
            EXIT_BAD_CONFIG,
            format!("error: cannot open the audit log {}: {error}", path.display()),
        );
    }
}

fn open_audit_log(path: &Path) -> io::Result<()> {
    let (writer, path) = match path == Path::new("-") {
        true => (AuditFile::Stdout, Path::new("/dev/stdout")),
        false => (AuditFile::open(path)?, path),
    };
    let marker = |count| format!("{{\"time\":\"{}\",\"lostLines\":{count}}}\n", now());
    let output = Output::start("audit", Box::new(writer), Box::new(marker))?;
    audit::start(path.into(), Box::new(move |line| output.push(line)))
}
