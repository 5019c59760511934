//! `gryadkactl du`: shows which prefixes have the space.

use bytes::Bytes;
use cli::{Format, KeyError, boxed};
use structopt::StructOpt;

use super::keys::Target;
use super::v3_options::{READING, bytes};
use crate::connection::variables::Effect;
use crate::runtime;

/// Show the space that keys take, by prefix, largest first
///
/// Each line is a child of PREFIX: a key, or all keys that agree up to the next slash. `live` is
/// the size of the current values, and `history` that of the versions that a compaction would
/// free. As in the quota, each version of a v3 key counts as its key, its value and 64 bytes. A v2
/// key counts as its key and its value, and the Redis keys are the v2 keys below /redis/. You need
/// the permission to read all of PREFIX.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl du
    gryadkactl du /registry/ -w json")]
pub struct Arguments {
    #[structopt(flatten)]
    target: Target,
    /// The prefix (default: all keys)
    #[structopt(name = "PREFIX", parse(from_os_str = bytes))]
    prefix: Option<Bytes>,
    /// Leave out the v2 and Redis keys
    #[structopt(long)]
    v3_only: bool,
    /// Output format: table or json (default: table)
    #[structopt(short = "w", long, alias = "write-out", value_name = "FORMAT")]
    write: Option<Format>,
}

/// Runs the command and exits.
pub fn run(Arguments { target, prefix, v3_only, write }: Arguments) -> ! {
    let settings = target.settings(Effect::Reads);
    let (prefix, format) = (prefix.unwrap_or_default(), write.unwrap_or(Format::Table));
    let shown =
        async { boxed::show_usage(&settings.handle().await, prefix, v3_only, format).await };
    runtime::run(shown, KeyError::exit_status, READING)
}
