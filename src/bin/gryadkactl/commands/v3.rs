//! `gryadkactl v3`: the key commands for the etcd v3 keyspace.
//!
//! This file only parses the arguments; `cli::boxed` does the work. `Options::run` takes the harm
//! that the command could do to the wrong cluster (`Effect`), and the message for Ctrl-C.

use std::time::Duration;

use bytes::Bytes;
use cli::{KeyFormat, When, boxed};
use structopt::StructOpt;
use structopt::clap::{AppSettings, ArgMatches};

use super::coordination::{self, Keyspace, parse_ttl};
use super::keys::{self, Target};
use super::undo;
use super::v3_options::{Options, READING, WRITING, bytes};
use crate::connection::variables::Effect;

/// Read, write, watch, lock and revert etcd v3 keys (Raft only)
///
/// These use v3 keys even where the v2 API is on, and have more options. A write whose response is
/// lost is not retried, and exits with code 5. Wherever a command takes a revision, it also takes
/// a time, such as "10m ago" or "2026-12-30 14:05".
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl v3 put /config/color green
    gryadkactl v3 ls /registry/pods/
    gryadkactl v3 watch --prefix /config/
    gryadkactl v3 revert --prefix /config/ --to '10m ago'")]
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
        /// Start at this revision, or after this time (default: now)
        #[structopt(long, value_name = "WHEN")]
        rev: Option<When>,
        /// Exit after N events
        #[structopt(long, value_name = "N")]
        count: Option<usize>,
    },
    Lock(coordination::Lock),
    Elect(coordination::Elect),
    /// Discard the history before a revision, which ends undo for it
    Compact {
        #[structopt(flatten)]
        options: Options,
        /// The oldest revision or time to keep, or `current`. `all` also frees the names of the
        /// keys that were deleted last
        #[structopt(name = "REVISION", parse(try_from_str = parse_extent))]
        revision: Extent,
    },
    History(undo::History),
    #[structopt(usage = "gryadkactl v3 revert [FLAGS] [OPTIONS] --prefix <PREFIX>... --to <WHEN>
    gryadkactl v3 revert [FLAGS] [OPTIONS] <KEY> --to <WHEN>")]
    Revert(undo::Revert),
}

/// How much history a compaction discards.
pub enum Extent {
    Before(When),
    All,
}

fn parse_extent(text: &str) -> Result<Extent, String> {
    if text == "all" { Ok(Extent::All) } else { text.parse().map(Extent::Before) }
}

#[derive(StructOpt)]
pub struct ReadOptions {
    #[structopt(flatten)]
    target: Target,
    /// Output format: simple (default), raw (exact bytes), json (keys and values in base64) or
    /// table
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    write: Option<KeyFormat>,
    /// Read at this revision or time
    #[structopt(long, default_value = "current", value_name = "WHEN")]
    rev: When,
}

/// Returns the key argument of a v3 command. No other argument may hold invalid UTF-8.
pub fn binary_key<'a>(matches: &'a ArgMatches<'a>) -> Option<&'a str> {
    let command = match matches.subcommand() {
        ("v3", group) => group?.subcommand().1?,
        ("du" | "history" | "revert", command) => command?,
        _ => return None,
    };
    ["KEY", "PREFIX", "prefix", "pattern"].into_iter().find_map(|name| command.value_of(name))
}

/// Runs the command, then exits.
pub fn run(command: Command) -> ! {
    match command {
        Command::Get { options: ReadOptions { target, write, rev }, key } => {
            Options { target, write }.run(Effect::Reads, READING, async |mut keys| {
                let revision = boxed::v3_resolve(&mut keys, key.clone(), rev).await?;
                boxed::v3_get(keys, key, revision).await
            })
        }
        Command::Ls { options: ReadOptions { target, write, rev }, prefix, limit } => {
            Options { target, write }.run(Effect::Reads, READING, async |mut keys| {
                let prefix = prefix.unwrap_or_default();
                let revision = boxed::v3_resolve(&mut keys, prefix.clone(), rev).await?;
                boxed::v3_list(keys, prefix, revision, limit).await
            })
        }
        Command::Watch { options, key, prefix, rev, count } => {
            options.run(Effect::Reads, READING, async |mut keys| {
                let when = rev.unwrap_or(When::Current);
                let revision = boxed::v3_resolve(&mut keys, key.clone(), when).await?;
                // A time resolves to the last revision up to then, so start at the next one.
                let start = revision + i64::from(matches!(when, When::Time(_)));
                boxed::v3_watch(keys, key, prefix, start, count).await
            })
        }
        Command::Lock(arguments) => coordination::lock(arguments, Keyspace::V3),
        Command::Elect(arguments) => coordination::elect(arguments, Keyspace::V3),
        Command::Put { options, key, value, ttl } => {
            let value = keys::value("VALUE", &value);
            options.run(Effect::Writes, WRITING, |keys| boxed::v3_put(keys, key, value, ttl))
        }
        Command::Del { options, key, prefix: true, yes } => {
            options.run(Effect::Destroys, WRITING, |keys| boxed::v3_delete_prefix(keys, key, yes))
        }
        Command::Del { options, key, .. } => {
            options.run(Effect::Writes, WRITING, |keys| boxed::v3_delete(keys, key))
        }
        Command::Compact { options, revision } => {
            options.run(Effect::Destroys, WRITING, |keys| match revision {
                Extent::Before(when) => boxed::v3_compact(keys, when),
                Extent::All => boxed::v3_compact_all(keys),
            })
        }
        Command::History(arguments) => undo::history(arguments),
        Command::Revert(arguments) => undo::revert(arguments),
    }
}
