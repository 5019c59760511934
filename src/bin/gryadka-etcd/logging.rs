//! Sets up the logger of `gryadka-etcd`, with etcd's levels, outputs and JSON keys.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use config::etcd::raw_settings::{RawSettings, invalid};
use gryadka::process::{LIBRARY_LOG_FILTER, LogWriter, log_target, log_tracing_events, lost};
use log::{LevelFilter, Record};
use rustix::fs::{Access, access};
use serde_json::Value;
use url::Url;

#[derive(Debug, PartialEq, Eq)]
pub struct Logging {
    pub level: LevelFilter,
    pub is_json: bool,
    /// The log destinations. Each is `stderr`, `stdout` or the path of a file.
    pub outputs: Vec<String>,
}

impl Logging {
    /// Reads the logging options from etcd's settings, without opening any file.
    pub fn plan(given: &RawSettings) -> Result<Logging, String> {
        use LevelFilter::{Debug, Error, Info, Warn};
        let levels = [
            ("debug", Debug),
            ("info", Info),
            ("warn", Warn),
            ("error", Error),
            ("dpanic", Error),
            ("panic", Error),
            ("fatal", Error),
        ];
        let named = given.text("log-level");
        let level = match levels.iter().find(|(name, _)| name.eq_ignore_ascii_case(named)) {
            Some((_, level)) => *level,
            None => given.choice("log-level", &levels)?,
        };
        let outputs = given.list("log-outputs").into_iter().map(output);
        let mut outputs = outputs.collect::<Result<Vec<_>, _>>()?;
        outputs.sort();
        outputs.dedup();
        Ok(Logging {
            level: if given.is_on("debug") { Debug } else { level },
            is_json: given.choice("log-format", &[("json", true), ("console", false)])?,
            outputs,
        })
    }

    /// Describes each log file that could not be opened, without creating any.
    pub fn unwritable_files(&self) -> impl Iterator<Item = String> {
        let files =
            self.outputs.iter().filter(|name| !["stderr", "stdout"].contains(&name.as_str()));
        files.filter_map(|name| {
            let file = Path::new(".").join(name);
            let existing = if file.exists() { &file } else { file.parent()? };
            let error = access(existing, Access::WRITE_OK).err()?;
            Some(invalid("log-outputs", format!("{name}: {error}")))
        })
    }

    /// Starts the logger. `RUST_LOG` overrides the level.
    pub fn start(&self) -> Result<(), String> {
        let outputs = self.outputs.iter().map(|name| {
            open(name).map_err(|error| invalid("log-outputs", format!("{name}: {error}")))
        });
        let outputs = outputs.collect::<Result<_, _>>()?;
        // The HTTP/2 and TLS libraries log every frame at the debug level.
        let libraries = self.level.min(LevelFilter::Info);
        let own = ["gryadka", "raft", "storage"].map(|name| format!("{name}={}", self.level));
        let filter = format!("{libraries},{},{LIBRARY_LOG_FILTER}", own.join(","));
        let environment = env_logger::Env::default().default_filter_or(filter);
        let mut builder = env_logger::Builder::from_env(environment);
        let is_json = self.is_json;
        builder.format(move |line, record| {
            let (time, logger) = (line.timestamp_millis(), record.target());
            let message = with_etcds_ids(record.args().to_string(), logger.starts_with("raft"));
            if !is_json {
                return writeln!(line, "[{time} {:5} {logger}] {message}", record.level());
            }
            let level = record.level().as_str().to_ascii_lowercase();
            let (caller, message) = (Value::from(caller(record)), Value::from(message));
            writeln!(
                line,
                r#"{{"level":"{level}","ts":"{time}","logger":"{logger}","caller":{caller},"msg":{message}}}"#
            )
        });
        // This line replaces the `count` lines that were lost because an output did not accept
        // them.
        let marker = move |count| {
            let (time, message) =
                (humantime::format_rfc3339_millis(SystemTime::now()), lost(count));
            match is_json {
                true => {
                    format!(
                        r#"{{"level":"warn","ts":"{time}","logger":"gryadka","msg":"{message}"}}"#
                    ) + "\n"
                }
                false => format!("[{time} WARN  gryadka] {message}\n"),
            }
        };
        builder.target(log_target(outputs, marker)).init();
        log_tracing_events();
        Ok(())
    }
}

/// Resolves an item of `--log-outputs`. As in etcd, a file may be given as a URL.
fn output(name: String) -> Result<String, String> {
    // systemd puts a service's stderr in the journal.
    if ["default", "systemd/journal"].contains(&name.as_str()) {
        return Ok("stderr".into());
    }
    if !name.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("file:/")) {
        return Ok(name);
    }
    let url = Url::parse(&name).ok().filter(|it| it.query().or(it.fragment()).is_none());
    let path = url.and_then(|it| it.to_file_path().ok()?.into_os_string().into_string().ok());
    path.ok_or_else(|| invalid("log-outputs", format!("{name}: expected file:///PATH")))
}

/// Formats the `caller` field as etcd does: the last directory, the file and the line.
fn caller(record: &Record<'_>) -> String {
    let file = record.file().unwrap_or(record.target());
    let start = file.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    format!("{}:{}", &file[start..], record.line().unwrap_or(0))
}

/// Turns `replica 255` into `member ff`, as `etcdctl` shows it. The messages are shared with the
/// other binaries, which use decimal IDs. With `is_from_raft`, `member 255` is converted too.
fn with_etcds_ids(message: String, is_from_raft: bool) -> String {
    let mut words = Vec::from_iter(message.split(' ').map(str::to_owned));
    for at in 1..words.len() {
        let digits = words[at].bytes().take_while(u8::is_ascii_digit).count();
        let (id, rest) = words[at].split_at(digits);
        let is_member = words[at - 1] == "replica" || is_from_raft && words[at - 1] == "member";
        if let (true, Ok(id), "" | ":" | "," | ";" | ")" | "'s") =
            (is_member, id.parse::<u64>(), rest)
        {
            words[at] = format!("{id:x}{rest}");
            words[at - 1] = "member".into();
        }
    }
    words.join(" ")
}

fn open(name: &str) -> io::Result<Box<dyn LogWriter>> {
    Ok(match name {
        "stderr" => Box::new(io::stderr()),
        "stdout" => Box::new(io::stdout()),
        path => Box::new(File::options().create(true).append(true).open(path)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_file_may_be_a_url() {
        for name in ["file:///a%20b", "FILE://localhost/a%20b", "file:/a b", "/a b"] {
            assert_eq!(output(name.into()).as_deref(), Ok("/a b"));
        }
        for name in ["file://host/a", "file:///a?b", "file:///a#b"] {
            assert!(output(name.into()).unwrap_err().contains("expected file:///PATH"));
        }
    }

    #[test]
    fn members_are_logged_as_etcdctl_shows_them() {
        let line = "replica 255: replica 16 leads in term 17; member 10 has replica 1.5";
        let expected = "member ff: member 10 leads in term 17; member a has replica 1.5";
        assert_eq!(with_etcds_ids(line.into(), true), expected);
        assert_eq!(with_etcds_ids("member 10".into(), false), "member 10");
    }
}
