//! Code that all binaries share: argument parsing, logging, signals and exit codes.
//!
//! Start at `run_node`. The submodules set up the logs and the panic hook.

mod audit_file;
mod logging;
mod panics;
mod tracing_events;

use std::env;
use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write, copy, sink, stdin, stdout};
use std::sync::atomic::{AtomicBool, Ordering};

pub use config::parse_duration;
use config::{EXIT_BAD_CONFIG, NodeConfig, RedisOrder, Threads};
use futures::future::LocalBoxFuture;
use peer::WIRE_VERSION;
use storage::STORE_FORMAT;
use structopt::StructOpt;
use structopt::clap::{App, ArgMatches, ErrorKind};
use tokio::signal::unix::{SignalKind, signal};

pub use self::logging::{
    LIBRARY_LOG_FILTER, LogFormat, LogWriter, log_target, lost, start_audit_log, start_log,
};
pub use self::panics::end_on_panic;
pub use self::tracing_events::log_tracing_events;
use crate::{log_output, node};

const HELP_COLUMNS: usize = 80;

/// Parses the command line. Exits if it asks for help or is invalid.
pub fn arguments<Arguments: StructOpt>() -> Arguments {
    arguments_from(env::args_os().collect(), |_| None)
}

/// Like [`arguments`], for a binary that rewrites its command line first. `binary_argument`
/// selects the one argument that need not be UTF-8.
pub fn arguments_from<Arguments: StructOpt>(
    words: Vec<OsString>,
    binary_argument: for<'a> fn(&'a ArgMatches<'a>) -> Option<&'a str>,
) -> Arguments {
    // clap panics on non-UTF-8 in any argument but `binary_argument`, so check a lossy copy first.
    let mut invalid = words.iter().skip(1).filter(|word| word.to_str().is_none());
    if let Some(first) = invalid.next() {
        let lossy = words.iter().map(|word| word.to_string_lossy().into_owned().into());
        let matches = matches(Arguments::clap(), lossy.collect()).ok();
        let word = first.to_string_lossy();
        let attached = word.strip_prefix("--").and_then(|it| Some(it.split_once('=')?.1));
        let binary = matches.as_ref().and_then(binary_argument);
        let is_allowed = binary.is_some_and(|value| value == word || Some(value) == attached);
        if let Some(bad) = if is_allowed { invalid.next() } else { Some(first) } {
            fail(EXIT_BAD_CONFIG, format!("error: the argument {bad:?} is not UTF-8"));
        }
    }
    parse(words).unwrap_or_else(|error| match error.kind {
        ErrorKind::HelpDisplayed | ErrorKind::VersionDisplayed => show(&error.message),
        // clap prints the version itself, and does not say why that failed.
        ErrorKind::Io => fail(1, "error: the output cannot be written"),
        _ => fail(EXIT_BAD_CONFIG, with_whole_usage::<Arguments>(error.message)),
    })
}

/// Parses arguments, the first of which is the binary's name.
fn parse<Arguments: StructOpt>(
    words: impl IntoIterator<Item = impl Into<OsString>>,
) -> Result<Arguments, structopt::clap::Error> {
    let version = version();
    let program = Arguments::clap().set_term_width(HELP_COLUMNS).long_version(&*version);
    let words = words.into_iter().map(Into::into).collect();
    Ok(Arguments::from_clap(&matches(program, words)?))
}

/// Runs clap's parser. It is not generic, so that it is compiled once and not in each binary.
#[inline(never)]
fn matches<'a>(
    program: App<'a, '_>,
    words: Vec<OsString>,
) -> Result<ArgMatches<'a>, structopt::clap::Error> {
    program.get_matches_from_safe(words)
}

/// The text of `--version`. It names the wire version, which nodes must share to work together, and
/// the store format that this build reads.
///
/// The commit is known only to builds that set `GRYADKA_COMMIT`, as `bin/package` does. Asking git
/// in every build would recompile this crate after each commit.
pub fn version() -> String {
    let release = env!("CARGO_PKG_VERSION");
    let commit = option_env!("GRYADKA_COMMIT").filter(|it| !it.is_empty()).unwrap_or("unknown");
    format!("{release} (commit {commit}, wire version {WIRE_VERSION}, store format {STORE_FORMAT})")
}

/// The path from which to read a file argument; `-` is standard input.
pub fn input_path(argument: &std::ffi::OsStr) -> std::path::PathBuf {
    if argument == "-" { "/dev/stdin".into() } else { argument.into() }
}

/// Parses a path that cannot be a standard stream, such as a directory.
pub fn named_path(argument: &str) -> Result<std::path::PathBuf, String> {
    match argument {
        "-" => Err("this cannot be a standard stream; write ./- for that name".into()),
        path => Ok(path.into()),
    }
}

/// The `threads` setting: from the flag, else the environment, else the file. Exits if the
/// variable applies and is invalid.
pub fn threads(flag: Option<Threads>, file: Option<Threads>) -> Option<Threads> {
    let variable = || {
        Threads::from_variable(env::var_os(Threads::VARIABLE).as_deref())
            .unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why))
    };
    flag.or_else(variable).or(file)
}

/// Whether self-repair is on: by the flag, else by `GRYADKA_SELF_REPAIR`, else by the file. The
/// flag means `true` if it has no value.
pub fn self_repair(flag: Option<Option<bool>>, file: bool) -> bool {
    const VARIABLE: &str = "GRYADKA_SELF_REPAIR";
    if let Some(value) = flag {
        return value.unwrap_or(true);
    }
    match &*env::var_os(VARIABLE).unwrap_or_default().to_string_lossy() {
        "" => file,
        "true" | "1" => true,
        "false" | "0" => false,
        other => fail(EXIT_BAD_CONFIG, format!("{VARIABLE}: {other:?} is not true or false")),
    }
}

/// The order of Redis commands: by `GRYADKA_REDIS_ORDER`, else by the file.
pub fn redis_order(file: RedisOrder) -> RedisOrder {
    const VARIABLE: &str = "GRYADKA_REDIS_ORDER";
    match &*env::var_os(VARIABLE).unwrap_or_default().to_string_lossy() {
        "" => file,
        text => {
            text.parse().unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, format!("{VARIABLE}: {why}")))
        }
    }
}

/// Prints a text on standard output and exits.
pub fn show(text: &str) -> ! {
    let mut output = stdout();
    match writeln!(output, "{text}").and_then(|()| output.flush()) {
        // A broken pipe is not an error: the reader has all it wants.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            fail(1, format!("error: the output cannot be written: {error}"))
        }
        Ok(()) | Err(_) => std::process::exit(0),
    }
}

/// Replaces the usage in clap's error message with the usage from `--help`. clap's own version
/// shows the options that were passed as if they were required.
fn with_whole_usage<Arguments: StructOpt>(message: String) -> String {
    const USAGE: &str = "USAGE:\n";
    let Some((why, rest)) = message.split_once(USAGE) else { return message };
    let (shown, more) = rest.split_once("\n\n").unwrap_or((rest, ""));
    let words = shown.split_whitespace();
    let command = words.take_while(|word| !word.starts_with(['<', '[', '-'])).chain(["--help"]);
    let help = parse::<Arguments>(command).err().map(|error| error.message);
    let usage = help.as_deref().and_then(|help| help.split_once(USAGE));
    let usage = usage.and_then(|(_, rest)| rest.split_once("\n\n")).map(|(usage, _)| usage);
    format!("{why}{USAGE}{}\n\n{more}", usage.unwrap_or(shown))
}

/// Prints an error on standard error and exits with `status`.
pub fn fail(status: i32, error: impl Display) -> ! {
    log_output::flush();
    os::terminal::report_error(error);
    std::process::exit(status)
}

/// Makes a tool's connections use the certificates and token from the environment.
/// A node takes its certificates from its deployment file instead.
pub fn secure_connections() {
    match client::Security::from_environment() {
        Ok(security) => client::secure(security),
        Err(error) => fail(EXIT_BAD_CONFIG, error),
    }
}

/// Runs a node with the environment's variables, until the process gets a
/// [stop signal](told_to_stop). If the node cannot start, exits with a message that begins with
/// `source`, the origin of the deployment.
pub fn run_node(source: impl Display, config: NodeConfig, exits_with_stdin: bool) {
    let variable = |name: &str| Some(env::var_os(name)?.to_string_lossy().into());
    let config = config.with_variables(variable);
    let config = config.unwrap_or_else(|why| fail(EXIT_BAD_CONFIG, why));
    if let Err(error) = node::run(config, <_>::default(), Box::pin(told_to_stop(exits_with_stdin)))
    {
        fail(error.disk_status().unwrap_or(EXIT_BAD_CONFIG), format!("{source}: {error}"));
    }
}

/// Like [`told_to_stop`], but catches signals even before the returned future is first polled.
/// Until that poll the process has nothing to finish, so a signal makes it exit immediately.
pub fn stop_signal() -> LocalBoxFuture<'static, &'static str> {
    static IS_AWAITED: AtomicBool = AtomicBool::new(false);
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let why = actix::System::new().block_on(async {
            let _ignored = signal(SignalKind::hangup());
            told_to_stop(false).await
        });
        if !IS_AWAITED.load(Ordering::SeqCst) {
            log::info!("{why} while starting");
            log_output::exit(0);
        }
        let _ = sender.send(why);
    });
    Box::pin(async {
        IS_AWAITED.store(true, Ordering::SeqCst);
        receiver.await.expect("the thread ends only after a signal")
    })
}

/// Waits for SIGTERM, Ctrl-C or, with `exits_with_stdin`, the end of standard input. Returns the
/// reason as a log message.
pub async fn told_to_stop(exits_with_stdin: bool) -> &'static str {
    let mut terminate = signal(SignalKind::terminate()).expect("a handler for SIGTERM");
    let mut interrupt = signal(SignalKind::interrupt()).expect("a handler for SIGINT");
    let stdin_closed = async {
        match exits_with_stdin {
            true => end_of_stdin().await,
            false => std::future::pending().await,
        }
    };
    tokio::select! {
        _ = terminate.recv() => "received SIGTERM",
        _ = interrupt.recv() => "received Ctrl-C",
        () = stdin_closed => "standard input was closed",
    }
}

async fn end_of_stdin() {
    let (closed, is_closed) = tokio::sync::oneshot::channel();
    // A read of stdin cannot be cancelled, so it gets its own thread.
    std::thread::spawn(move || {
        // A read error counts as the end of input.
        let _ = copy(&mut stdin(), &mut sink());
        let _ = closed.send(());
    });
    let _ = is_closed.await;
}
