//! The arguments of `SCAN`.

use bytes::Bytes;

use crate::command::glob;
use crate::command::words::{Rejection, integer, is, syntax_error};
use crate::key::prefix_of;
use crate::limits::MAX_PATTERN_BYTES;

/// A parsed `SCAN`, which selects keys of a database.
#[derive(Clone)]
pub struct Scan {
    /// The cursor from the previous reply, or 0 to start a scan.
    pub cursor: u64,
    /// About how many keys to examine.
    pub count: usize,
    database: u8,
    pattern: Option<Bytes>,
    wants_strings: bool,
}

impl Scan {
    pub(crate) fn all(database: u8) -> Scan {
        Scan { cursor: 0, count: usize::MAX, database, pattern: None, wants_strings: true }
    }

    pub(crate) fn parse(database: u8, cursor: &[u8], options: &[Bytes]) -> Result<Scan, Rejection> {
        let cursor = str::from_utf8(cursor).ok().and_then(|digits| digits.parse().ok());
        let cursor = cursor.ok_or_else(|| Rejection::argument("ERR invalid cursor"))?;
        let mut scan = Scan { cursor, count: 10, ..Scan::all(database) };
        for pair in options.chunks(2) {
            match pair {
                [option, pattern] if is(option, "match") && pattern.len() > MAX_PATTERN_BYTES => {
                    let text = format!("ERR the pattern is longer than {MAX_PATTERN_BYTES} bytes");
                    return Err(Rejection::unsupported(text));
                }
                [option, pattern] if is(option, "match") => scan.pattern = Some(pattern.clone()),
                [option, kind] if is(option, "type") => scan.wants_strings = is(kind, "string"),
                [option, count] if is(option, "count") && integer(count)? > 0 => {
                    scan.count = integer(count)? as usize;
                }
                _ => return Err(syntax_error()),
            }
        }
        Ok(scan)
    }

    /// The directory that holds the database's registers.
    pub fn directory(&self) -> String {
        prefix_of(self.database).trim_end_matches('/').to_owned()
    }

    /// Whether `key` passes the scan's filters.
    pub fn selects(&self, key: &[u8]) -> bool {
        self.wants_strings && self.pattern.as_ref().is_none_or(|it| glob::matches(it, key))
    }
}
