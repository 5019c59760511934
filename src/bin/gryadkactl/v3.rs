//! `gryadkactl v3`: the key commands for the etcd v3 keyspace.

use std::ffi::OsStr;
use std::time::Duration;

use bytes::Bytes;
use gryadka::config::EXIT_BAD_CONFIG;
use gryadka::ctl::{KeyError, KeyFormat, V3Keys, boxed};
use gryadka::process::fail;
use mvcc::MAX_REQUEST_BYTES;
use structopt::StructOpt;
use structopt::clap::{AppSettings, ArgMatches};

use super::coordination::parse_ttl;
use super::keys::{Target, run_with_hint, value_up_to};

/// Read, write and watch etcd v3 keys (Raft only)
///
/// v3 keys are separate from the keys of the other commands. A write whose response is lost is
/// not retried, and exits with code 5.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl v3 put /config/color green
    gryadkactl v3 ls /registry/pods/
    gryadkactl v3 watch --prefix /config/")]
pub enum Command {
    /// Get the value of a key
    Get {
        #[structopt(flatten)]
        options: ReadOptions,
        /// The key
        #[structopt(name = "KEY", parse(from_os_str = bytes))]
        key: Bytes,
    },
    /// Set the value of a key
    #[structopt(setting = AppSettings::AllowNegativeNumbers)]
    Put {
        #[structopt(flatten)]
        options: Options,
        /// The key
        #[structopt(name = "KEY", parse(from_os_str = bytes))]
        key: Bytes,
        /// The value; @FILE reads it from a file, and - from standard input
        #[structopt(name = "VALUE")]
        value: String,
        /// Attach the key to a new lease with this TTL, in whole seconds
        #[structopt(long, value_name = "TIME", parse(try_from_str = parse_ttl))]
        ttl: Option<Duration>,
    },
    /// Delete a key, or all keys with a prefix
    Del {
        #[structopt(flatten)]
        options: Options,
        /// The key
        #[structopt(name = "KEY", parse(from_os_str = bytes))]
        key: Bytes,
        /// Atomically delete the keys that start with KEY, and print their number
        #[structopt(long)]
        prefix: bool,
        /// Skip the confirmation prompt
        #[structopt(long, requires = "prefix")]
        yes: bool,
    },
    /// List the keys with a prefix, as of one revision
    Ls {
        #[structopt(flatten)]
        options: ReadOptions,
        /// The prefix (default: all keys)
        #[structopt(name = "PREFIX", parse(from_os_str = bytes))]
        prefix: Option<Bytes>,
        /// List at most N keys
        #[structopt(long, value_name = "N")]
        limit: Option<u64>,
    },
    /// Print each change of a key once, in order, across node failures
    Watch {
        #[structopt(flatten)]
        options: Options,
        /// The key, which need not exist
        #[structopt(name = "KEY", parse(from_os_str = bytes))]
        key: Bytes,
        /// Watch the keys that start with KEY
        #[structopt(long)]
        prefix: bool,
        /// Start at this revision (default: the next one)
        #[structopt(long, value_name = "REVISION", parse(try_from_str = parse_revision))]
        rev: Option<i64>,
        /// Exit after N events
        #[structopt(long, value_name = "N")]
        count: Option<usize>,
    },
    /// Discard the history before a revision
    Compact {
        #[structopt(flatten)]
        options: Options,
        /// The oldest revision to keep, or `current`
        #[structopt(name = "REVISION", parse(try_from_str = parse_revision))]
        revision: i64,
    },
}

#[derive(StructOpt)]
pub struct Options {
    #[structopt(flatten)]
    target: Target,
    /// Output format (default: simple)
    #[structopt(short = "w", long, value_name = "FORMAT", possible_values = &["simple", "json"])]
    write: Option<KeyFormat>,
}

#[derive(StructOpt)]
pub struct ReadOptions {
    #[structopt(flatten)]
    target: Target,
    /// Output format: simple (default), raw (exact bytes), json (keys and values in base64) or
    /// table
    #[structopt(short = "w", long, value_name = "FORMAT")]
    write: Option<KeyFormat>,
    /// Read at this revision
    #[structopt(long, default_value = "current", value_name = "REVISION", parse(try_from_str = parse_revision))]
    rev: i64,
}

/// The key of a `v3` command: the only argument that may contain arbitrary bytes.
pub fn binary_key<'a>(matches: &'a ArgMatches<'a>) -> Option<&'a str> {
    let command = matches.subcommand_matches("v3")?.subcommand().1?;
    command.value_of("KEY").or(command.value_of("PREFIX"))
}

fn bytes(argument: &OsStr) -> Bytes {
    Bytes::copy_from_slice(argument.as_encoded_bytes())
}

fn parse_revision(text: &str) -> Result<i64, String> {
    match text.parse() {
        Ok(revision @ 1..) => Ok(revision),
        _ if text == "current" => Ok(0),
        _ => Err(format!("{text:?} is not a revision; use a positive number or `current`")),
    }
}

/// Runs the command, then exits.
pub fn run(command: Command) -> ! {
    match command {
        Command::Get { options: ReadOptions { target, write, rev }, key } => {
            Options { target, write }.run(READING, |keys| boxed::v3_get(keys, key, rev))
        }
        Command::Ls { options: ReadOptions { target, write, rev }, prefix, limit } => {
            Options { target, write }
                .run(READING, |keys| boxed::v3_list(keys, prefix.unwrap_or_default(), rev, limit))
        }
        Command::Watch { options, key, prefix, rev, count } => {
            options.run(READING, |keys| boxed::v3_watch(keys, key, prefix, rev.unwrap_or(0), count))
        }
        Command::Put { options, key, value, ttl } => {
            let value = value_up_to(MAX_REQUEST_BYTES, "VALUE", &value);
            if value.len() > MAX_REQUEST_BYTES {
                fail(EXIT_BAD_CONFIG, format!("the value exceeds {MAX_REQUEST_BYTES} bytes"));
            }
            options.run(WRITING, |keys| boxed::v3_put(keys, key, value, ttl))
        }
        Command::Del { options, key, prefix: true, yes } => {
            options.run(WRITING, |keys| boxed::v3_delete_prefix(keys, key, yes))
        }
        Command::Del { options, key, .. } => {
            options.run(WRITING, |keys| boxed::v3_delete(keys, key))
        }
        Command::Compact { options, revision } => {
            options.run(WRITING, |keys| boxed::v3_compact(keys, revision))
        }
    }
}

// What Ctrl-C prints.
const READING: &str = "interrupted";
const WRITING: &str = "interrupted; the outcome is unknown";

impl Options {
    fn run(
        self,
        interrupted: &str,
        command: impl AsyncFnOnce(V3Keys) -> Result<(), KeyError>,
    ) -> ! {
        let (endpoints, format) =
            (self.target.endpoints(), self.write.unwrap_or(KeyFormat::Simple));
        let keys = boxed::v3_keys(&endpoints, self.target.timeout(), format);
        let hint = async |key: &str| boxed::hint_at_v2(&endpoints, key).await;
        run_with_hint(async { command(keys.await?).await }, hint, interrupted)
    }
}
