//! Passes the events of libraries that use `tracing`, such as openraft and h2, to the log.
//!
//! Without a subscriber, `tracing` does that itself, but then builds every span, even those that
//! nothing logs. With this subscriber, spans and disabled events cost one comparison.

use std::fmt::{self, Write};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Installs the subscriber. Set the logger first: `tracing` caches whether an event is enabled.
pub fn log_tracing_events() {
    // Ignore a failure: a program that embeds a node may have installed its own subscriber.
    let _ = tracing::subscriber::set_global_default(ToLog);
}

/// How actix-http reports a client that does not speak HTTP, such as one that sends TLS to a plain
/// port. It is logged only at debug level: any client can cause it, and it names no client.
const MALFORMED_REQUEST: &str = "stream error: Request parse error";

struct ToLog;

impl Subscriber for ToLog {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && log::log_enabled!(target: metadata.target(), level(metadata))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(match log::max_level() {
            log::LevelFilter::Off => LevelFilter::OFF,
            log::LevelFilter::Error => LevelFilter::ERROR,
            log::LevelFilter::Warn => LevelFilter::WARN,
            log::LevelFilter::Info => LevelFilter::INFO,
            log::LevelFilter::Debug => LevelFilter::DEBUG,
            log::LevelFilter::Trace => LevelFilter::TRACE,
        })
    }

    fn event(&self, event: &Event<'_>) {
        let (metadata, mut line) = (event.metadata(), Line::default());
        event.record(&mut line);
        let is_noise = line.0.starts_with(MALFORMED_REQUEST);
        log::logger().log(
            &log::Record::builder()
                .level(if is_noise { log::Level::Debug } else { level(metadata) })
                .target(metadata.target())
                .module_path(metadata.module_path())
                .file(metadata.file())
                .line(metadata.line())
                .args(format_args!("{}", line.0))
                .build(),
        );
    }

    // No span is enabled, so the rest is never called.

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

fn level(metadata: &Metadata<'_>) -> log::Level {
    match *metadata.level() {
        Level::ERROR => log::Level::Error,
        Level::WARN => log::Level::Warn,
        Level::INFO => log::Level::Info,
        Level::DEBUG => log::Level::Debug,
        Level::TRACE => log::Level::Trace,
    }
}

/// The message and the other fields, as `name=value`.
#[derive(Default)]
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let space = if self.0.is_empty() { "" } else { " " };
        // Ignore a formatting error, which only leaves the line incomplete.
        let _ = match field.name() {
            "message" => write!(self.0, "{space}{value:?}"),
            name => write!(self.0, "{space}{name}={value:?}"),
        };
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "message" => self.record_debug(field, &format_args!("{value}")),
            _ => self.record_debug(field, &value),
        }
    }
}
