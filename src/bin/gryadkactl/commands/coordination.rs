//! `gryadkactl watch`, `lock` and `elect`.
//!
//! This file only parses the arguments; the `cli` crate does the work. *v2* and *v3* are etcd's two
//! APIs, which have separate keys.

use std::ffi::OsString;
use std::time::Duration;

use cli::{KeyError, KeyFormat, LockCommand, WatchCommand, boxed, hold_lock};
use futures::FutureExt;
use gryadka::process::fail;
use kv::v2::MAX_TTL_SECONDS;
use structopt::StructOpt;

use super::keys::Target;
use crate::connection::hints::with_hints;
use crate::connection::variables::Effect;
use crate::runtime;

const DEFAULT_TTL: Duration = Duration::from_secs(10);

/// Print the changes of a key, prefix or directory
///
/// Each line is `set KEY VALUE`, `delete KEY` or `expire KEY`, separated by tabs, with control
/// characters and backslashes escaped. The watch resumes at another node after a failure. On v2
/// keys it may skip or repeat values, but never misses the latest.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl watch config/color
    gryadkactl watch --prefix config/
    gryadkactl watch --recursive --initial -w json services/web
        where the v2 API is on")]
pub struct Watch {
    #[structopt(flatten)]
    target: Target,
    /// The key, which need not exist
    #[structopt(name = "KEY")]
    key: String,
    /// Watch the keys that start with KEY (v3 only)
    #[structopt(long, conflicts_with = "recursive")]
    prefix: bool,
    /// Treat KEY as a directory and watch the keys under it, except hidden ones (v2 only)
    #[structopt(long)]
    recursive: bool,
    /// Print the current values first (v2 only)
    #[structopt(long)]
    initial: bool,
    /// Exit after N lines
    #[structopt(long, value_name = "N")]
    count: Option<usize>,
    /// Output format (default: simple)
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    #[structopt(possible_values = &["simple", "json"])]
    write: Option<KeyFormat>,
}

/// Run a command while holding a lock
///
/// Waiters get the lock in the order of their arrival.
///
/// The command gets GRYADKA_LOCK_KEY and GRYADKA_FENCING_TOKEN, a number that grows with each
/// holder. If the lock cannot be renewed or gryadkactl dies, the command and its descendants get
/// SIGTERM, then SIGKILL before the lock can expire. Processes that outlive the command are
/// stopped too. The command keeps the terminal, and gets each signal once.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl lock locks/report -- make report
        on Raft, also excludes `gryadkactl v3 lock` and `etcdctl lock` of that name
    gryadkactl v3 lock report -- make report
        uses only v3 keys, so its token is a revision even where v2 is on
    gryadkactl lock locks/report --wait 0s -- make report
        gives up if the lock is held
    gryadkactl lock locks/report --wait 0s --hold-at-least 5m -- make report
        in the crontab of several hosts, runs the job on only one of them

EXIT CODES:
    The command's exit code (128 + N for signal N), or:
    1    no node responded, the cluster was replaced, or the command could not be supervised
    2    invalid arguments, or the cluster rejected the request
    4    --wait elapsed
    5    unknown outcome: nothing ran, but the lock may be taken for one TTL
    75   the lock was lost
    126  the command could not be run; 127 if it was not found")]
pub struct Lock {
    #[structopt(flatten)]
    contender: Contender,
    /// Keep the lock for at least this long, even if COMMAND ends sooner
    #[structopt(long, value_name = "TIME", requires = "COMMAND", parse(try_from_str = parse_wait))]
    hold_at_least: Option<Duration>,
    /// The command (default: print the token and hold the lock until interrupted)
    #[structopt(name = "COMMAND", last = true)]
    _command: Vec<String>,
}

/// Campaign in a leader election, or observe it
///
/// An election is a lock whose holder publishes a value. See `gryadkactl lock --help` for the
/// command's environment and the exit codes.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl elect leaders/scheduler host-a:9000 -- ./scheduler
    gryadkactl elect leaders/scheduler --observe
    gryadkactl v3 elect scheduler host-a:9000 -- ./scheduler")]
pub struct Elect {
    #[structopt(flatten)]
    contender: Contender,
    /// The value to publish while leading, such as an address
    #[structopt(name = "VALUE", required_unless = "observe")]
    value: Option<String>,
    /// Print each leader's token and value, or `none`, instead of campaigning
    #[structopt(long, alias = "listen", conflicts_with_all = &["VALUE", "COMMAND", "ttl", "wait"])]
    observe: bool,
    /// The command to run while leading (default: print the token and lead until interrupted)
    #[structopt(name = "COMMAND", last = true)]
    _command: Vec<String>,
}

#[derive(StructOpt)]
struct Contender {
    #[structopt(flatten)]
    target: Target,
    /// The name of the lock
    #[structopt(name = "NAME")]
    key: String,
    /// How long others wait for a holder that has died (default: 10s)
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_ttl))]
    ttl: Option<Duration>,
    /// Wait at most this long for another holder (default: forever)
    #[structopt(long, value_name = "TIME", parse(try_from_str = parse_wait))]
    wait: Option<Duration>,
}

/// Replaces invalid UTF-8 in the COMMAND of `lock` and `elect`, which clap would reject. The
/// original bytes are read later by [`command`].
pub fn with_lossy_command(mut words: Vec<OsString>) -> Vec<OsString> {
    let position = if words.get(1).is_some_and(|name| name == "v3") { 2 } else { 1 };
    if words.get(position).is_some_and(|name| name == "lock" || name == "elect") {
        for word in words.iter_mut().skip_while(|word| *word != "--") {
            *word = word.to_string_lossy().into_owned().into();
        }
    }
    words
}

/// The words after the first `--`, byte for byte.
fn command() -> Vec<OsString> {
    std::env::args_os().skip_while(|word| word != "--").skip(1).collect()
}

/// Parses `--wait` and `--hold-at-least`, which may be zero, unlike other durations.
fn parse_wait(text: &str) -> Result<Duration, String> {
    match humantime::parse_duration(text) {
        Ok(Duration::ZERO) => Ok(Duration::ZERO),
        _ => gryadka::process::parse_duration(text),
    }
}

/// Parses a TTL. A bare number means seconds, as in etcdctl.
pub fn parse_ttl(text: &str) -> Result<Duration, String> {
    let ttl = text.parse().map(Duration::from_secs).or_else(|_| humantime::parse_duration(text));
    let range = 1..=u64::from(MAX_TTL_SECONDS);
    ttl.ok().filter(|ttl| ttl.subsec_nanos() == 0 && range.contains(&ttl.as_secs())).ok_or_else(
        || format!("{text:?} is not a TTL; use 1 to {MAX_TTL_SECONDS} whole seconds, such as 30s"),
    )
}

/// Prints changes, then exits.
pub fn watch(Watch { target, key, prefix, recursive, initial, count, write }: Watch) -> ! {
    let settings = target.settings(Effect::Reads);
    let command = WatchCommand {
        key,
        is_recursive: recursive,
        is_prefix: prefix,
        has_initial: initial,
        count,
        format: write.unwrap_or(KeyFormat::Simple),
    };
    let shown = async { boxed::watch(&settings.handle().await, command).await };
    runtime::run(shown, KeyError::exit_status, "interrupted")
}

/// Which keys a lock or an election uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Keyspace {
    /// The keys of every API that the nodes serve.
    Served,
    V3,
}

/// Holds a lock, then exits.
pub fn lock(Lock { contender, hold_at_least, .. }: Lock, keyspace: Keyspace) -> ! {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let value = format!("pid {} on {}", std::process::id(), host.trim());
    contend(contender, value, hold_at_least.unwrap_or_default(), keyspace)
}

/// Campaigns or observes, then exits.
pub fn elect(Elect { contender, value, observe, .. }: Elect, keyspace: Keyspace) -> ! {
    if !observe {
        contend(contender, value.expect("required without --observe"), Duration::ZERO, keyspace);
    }
    let Contender { target, key, .. } = contender;
    let settings = target.settings(Effect::Reads);
    let shown =
        async { boxed::observe(&settings.handle().await, key, keyspace == Keyspace::V3).await };
    runtime::run(shown, KeyError::exit_status, "interrupted")
}

/// Takes the lock with `value` as its contents, runs the command while holding it, and exits.
fn contend(
    Contender { target, key, ttl, wait }: Contender,
    value: String,
    hold_at_least: Duration,
    keyspace: Keyspace,
) -> ! {
    let (settings, ttl) = (target.settings(Effect::Writes), ttl.unwrap_or(DEFAULT_TTL));
    let is_v3 = keyspace == Keyspace::V3;
    let lock = LockCommand { name: key, value, ttl, wait, hold_at_least, is_v3 };
    match hold_lock(settings.handle().boxed_local(), &lock, &command()) {
        Ok(0) => runtime::end(),
        Ok(code) => std::process::exit(code),
        Err(error) => {
            let (status, system) = (error.exit_status(), actix::System::new());
            fail(status, system.block_on(with_hints(status, error.to_string())))
        }
    }
}
