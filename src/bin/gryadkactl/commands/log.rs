//! `gryadkactl log`: verifies or dumps a stopped node's store.

use std::path::{Path, PathBuf};

use cli::{say, show_store};
use config::EXIT_BAD_CONFIG;
use gryadka::process::fail;
use storage::{Contents, OpenError, StoppedStore, TornTail};
use structopt::StructOpt;

use crate::runtime;

/// Verify or dump a stopped node's store (read-only)
///
/// The store is the `store` subdirectory of the node's data directory.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl log verify data/p1/store
        verifies every checksum and reports the location of any corruption
    gryadkactl log dump data/p1/store --key color
        prints the node's stored state for one v2 key

EXIT CODES:
    0  the store is intact
    1  the store is corrupt; the message gives the location
    2  no usable store was found, or the node is running")]
pub enum Log {
    /// Check a store for corruption
    Verify {
        /// The store directory, such as data/p1/store
        #[structopt(name = "DIR", parse(from_os_str))]
        directory: PathBuf,
    },
    /// Verify a store and print one line per record
    Dump {
        /// The store directory, such as data/p1/store
        #[structopt(name = "DIR", parse(from_os_str))]
        directory: PathBuf,
        /// Print only this v2 key, with its full value; a Redis key is redis/NAME
        #[structopt(long)]
        key: Option<String>,
    },
}

/// Runs the command and exits.
pub fn run(command: Log) -> ! {
    match command {
        Log::Verify { directory } => {
            let contents = StoppedStore::open(&directory).and_then(|store| store.verify());
            let contents = contents.unwrap_or_else(|error| unreadable(&error));
            let contents = contents.unwrap_or_else(|| missing(&directory));
            let Contents { last_frame, segments, keys, live_bytes, torn } = contents;
            say(&format!("OK: verified through frame {last_frame} (segments: {segments})"));
            say(&format!("{keys} keys, {live_bytes} bytes with their values"));
            if let Some(TornTail { path, offset, bytes, .. }) = torn {
                let path = path.display();
                say(&format!("{path}: {bytes} bytes at {offset} are an incomplete final frame"));
            }
        }
        Log::Dump { directory, key } => match show_store(&directory, key.as_deref()) {
            Ok(true) => {}
            Ok(false) => missing(&directory),
            Err(error) => unreadable(&error),
        },
    }
    runtime::end()
}

fn missing(directory: &Path) -> ! {
    let inner = directory.join("store");
    let hint = if inner.is_dir() { format!("; try {}", inner.display()) } else { String::new() };
    fail(EXIT_BAD_CONFIG, format!("{} holds no store{hint}", directory.display()))
}

fn unreadable(error: &OpenError) -> ! {
    let is_damaged = matches!(error, OpenError::Failed { .. } | OpenError::Io { .. });
    fail(if is_damaged { 1 } else { EXIT_BAD_CONFIG }, error)
}
