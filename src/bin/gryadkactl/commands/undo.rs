//! `gryadkactl history` and `revert`. Only v3 keys have a history, so the word `v3` is optional.
//!
//! This file only parses the arguments; the `cli` crate does the work. An *archive* is a directory
//! of backups and later changes, which `gryadkactl backup --follow` maintains.

use std::path::PathBuf;

use bytes::Bytes;
use cli::{HistoryQuery, KeyError, KeyFormat, Selection, When, boxed};
use structopt::StructOpt;

use super::keys::Target;
use super::v3_options::{Options, READING, bytes};
use crate::connection::variables::Effect;
use crate::runtime;

/// The message for Ctrl-C during a revert. `READING` is the message for a command that only reads.
const REVERTING: &str = "interrupted; some keys may be reverted. To go on, repeat the command with the revision that it was reverting to";

/// List the past changes of a v3 key with their revisions and times, oldest first
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl history --prefix /shop/ --since '1h ago'
    gryadkactl history /shop/price --from /backups/archive")]
pub struct History {
    #[structopt(flatten)]
    options: Options,
    /// The key
    #[structopt(name = "KEY", parse(from_os_str = bytes))]
    key: Bytes,
    /// List the changes of the keys that start with KEY
    #[structopt(long)]
    prefix: bool,
    /// Start at this revision, or after this time (default: the oldest revision)
    #[structopt(long, value_name = "WHEN")]
    since: Option<When>,
    /// End at this revision or time
    #[structopt(long, default_value = "current", value_name = "WHEN")]
    until: When,
    /// List at most N changes
    #[structopt(long, value_name = "N")]
    limit: Option<usize>,
    /// Read this archive instead of the cluster
    #[structopt(long, value_name = "DIR", parse(from_os_str))]
    from: Option<PathBuf>,
}

/// Put v3 keys back as they were at a revision or time
///
/// Without --yes, it only shows what it would create, change and delete. It leaves keys with
/// leases alone, and keys that change while it runs. If it is interrupted, run it again with
/// the revision that it was reverting to.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl revert /shop/price --to 41
    gryadkactl revert --prefix /shop/ --to '10m ago'
    gryadkactl revert --prefix /shop/ --to 41 --deleted-only --yes
    gryadkactl revert --pattern '/registry/*/shop/*' --from archive --to 14:05
    gryadkactl revert --prefix /shop/ --from monday.backup

EXIT CODES:
    0  the keys are reverted, or the changes are shown
    1  incomplete, or the keys do not fit: the message says how to go on
    2  invalid arguments, an unknown KEY, a compacted revision, or a damaged
       source; nothing was written
    4  some keys changed meanwhile, and are listed; all others are reverted
    5  incomplete, and the outcome of the last writes is unknown")]
pub struct Revert {
    #[structopt(flatten)]
    target: Target,
    /// Revert only this key
    #[structopt(name = "KEY", parse(from_os_str = bytes), conflicts_with_all = &["prefix", "pattern"])]
    key: Option<Bytes>,
    /// Revert the keys that start with PREFIX; may be repeated
    #[structopt(long, value_name = "PREFIX", number_of_values = 1, parse(from_os_str = bytes))]
    #[structopt(required_unless_one = &["pattern", "KEY"])]
    prefix: Vec<Bytes>,
    /// Revert the keys that match PATTERN, in which * stands for any text; may be repeated
    #[structopt(long, value_name = "PATTERN", number_of_values = 1, parse(from_os_str = bytes))]
    pattern: Vec<Bytes>,
    /// The revision or time to go back to
    #[structopt(long, value_name = "WHEN", required_unless = "from")]
    to: Option<When>,
    /// Take the keys from this archive, backup or etcd snapshot, not from the history
    #[structopt(long, value_name = "PATH", parse(from_os_str))]
    from: Option<PathBuf>,
    /// Only bring back deleted keys, and leave all existing keys alone
    #[structopt(long)]
    deleted_only: bool,
    /// Leave keys alone that were written after this revision, or existed then and are gone
    #[structopt(long, value_name = "REVISION", conflicts_with = "deleted-only")]
    keep_after: Option<i64>,
    /// Write even if the keys seem not to fit the quota, the memory or the disk
    #[structopt(long)]
    ignore_limits: bool,
    /// Write keys from a store that requires logins into a cluster that does not
    #[structopt(long, requires = "from")]
    allow_open: bool,
    /// Make the changes
    #[structopt(long)]
    yes: bool,
}

/// Lists the changes, then exits.
pub fn history(arguments: History) -> ! {
    let History { options, key, prefix: is_prefix, since, until, limit, from } = arguments;
    let count = limit.unwrap_or(usize::MAX);
    let query = HistoryQuery { key, is_prefix, since, until, count };
    let Some(path) = from else {
        options.run(Effect::Reads, READING, |keys| boxed::v3_history(keys, query))
    };
    let format = options.write.unwrap_or(KeyFormat::Simple);
    let list = runtime::in_background(move || query.of_archive(&path, format));
    runtime::run(list, KeyError::exit_status, READING)
}

/// Shows or makes the changes, then exits.
pub fn revert(arguments: Revert) -> ! {
    let Revert {
        target,
        key,
        prefix,
        pattern,
        to,
        from,
        deleted_only,
        keep_after,
        ignore_limits,
        allow_open,
        yes,
    } = arguments;
    let selection = Selection { prefixes: prefix, patterns: pattern };
    let revert = cli::Revert {
        key,
        selection,
        ignores_limits: ignore_limits,
        allows_open: allow_open,
        to,
        from,
        // Every existing key was written after revision 0, so 0 leaves them all alone.
        keeps_after: deleted_only.then_some(0).or(keep_after),
        is_confirmed: yes,
    };
    let (options, run) = (Options { target, write: None }, |keys| boxed::v3_revert(keys, revert));
    if yes {
        options.run(Effect::Destroys, REVERTING, run)
    } else {
        options.run(Effect::Reads, READING, run)
    }
}
