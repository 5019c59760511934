//! Logs with etcd's levels, outputs and JSON keys.

use std::fs::File;
use std::io::{self, Write};

use gryadka::process::{LIBRARY_LOG_FILTER, log_tracing_events};
use log::LevelFilter;

use crate::given::{Given, invalid};

#[derive(Debug, PartialEq, Eq)]
pub struct Logging {
    pub level: LevelFilter,
    pub is_json: bool,
    /// `stderr`, `stdout` or the path of a file.
    pub outputs: Vec<String>,
}

impl Logging {
    pub fn plan(given: &Given) -> Result<Logging, String> {
        use LevelFilter::{Debug, Error, Info, Warn};
        let levels = [
            ("debug", Debug),
            ("info", Info),
            ("warn", Warn),
            ("error", Error),
            ("panic", Error),
            ("fatal", Error),
        ];
        let level = given.choice("log-level", &levels)?;
        // systemd puts a service's stderr in the journal.
        let output = |name: String| match name.as_str() {
            "default" | "systemd/journal" => "stderr".to_owned(),
            _ => name,
        };
        let mut outputs: Vec<_> = given.list("log-outputs").into_iter().map(output).collect();
        outputs.sort();
        outputs.dedup();
        Ok(Logging {
            level: if given.is_on("debug") { Debug } else { level },
            is_json: given.choice("log-format", &[("json", true), ("console", false)])?,
            outputs,
        })
    }

    /// `RUST_LOG` replaces the level.
    pub fn start(&self) -> Result<(), String> {
        let outputs = self.outputs.iter().map(|name| {
            open(name).map_err(|error| invalid("log-outputs", format!("{name}: {error}")))
        });
        let outputs = Outputs(outputs.collect::<Result<_, _>>()?);
        // The HTTP/2 and TLS libraries log every frame at the debug level.
        let libraries = self.level.min(LevelFilter::Info);
        let own = ["gryadka", "raft", "disk", "store"].map(|name| format!("{name}={}", self.level));
        let filter = format!("{libraries},{},{LIBRARY_LOG_FILTER}", own.join(","));
        let environment = env_logger::Env::default().default_filter_or(filter);
        let mut builder = env_logger::Builder::from_env(environment);
        if self.is_json {
            builder.format(|line, record| {
                let level = record.level().as_str().to_ascii_lowercase();
                let (time, logger) = (line.timestamp_millis(), record.target());
                let message = serde_json::Value::from(record.args().to_string());
                writeln!(
                    line,
                    r#"{{"level":"{level}","ts":"{time}","logger":"{logger}","msg":{message}}}"#
                )
            });
        }
        builder.target(env_logger::Target::Pipe(Box::new(outputs))).init();
        log_tracing_events();
        Ok(())
    }
}

fn open(name: &str) -> io::Result<Box<dyn Write + Send>> {
    Ok(match name {
        "stderr" => Box::new(io::stderr()),
        "stdout" => Box::new(io::stdout()),
        path => Box::new(File::options().create(true).append(true).open(path)?),
    })
}

/// Writes to all of them, even if one is full or closed.
struct Outputs(Vec<Box<dyn Write + Send>>);

impl Write for Outputs {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        for output in &mut self.0 {
            let _ = output.write_all(bytes).and_then(|()| output.flush());
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
