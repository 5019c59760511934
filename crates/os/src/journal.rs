//! Gives lines their priority in systemd's journal, with the prefixes of `sd-daemon(3)`.

use std::os::fd::AsFd;

use log::Level;

/// Whether `stream` leads to the journal. `JOURNAL_STREAM` alone does not show that, because a
/// process whose output is redirected inherits it too.
pub fn is_journal(stream: impl AsFd) -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|journal| {
        rustix::fs::fstat(stream).is_ok_and(|it| journal == format!("{}:{}", it.st_dev, it.st_ino))
    })
}

/// Puts the level's prefix before each line, because the journal makes each line an entry.
pub fn with_priority(level: Level, text: &str) -> String {
    let prefix = match level {
        Level::Error => "<3>",
        Level::Warn => "<4>",
        Level::Info => "<6>",
        Level::Debug | Level::Trace => "<7>",
    };
    text.split_inclusive('\n').flat_map(|line| [prefix, line]).collect()
}
