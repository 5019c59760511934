//! Writes the state of an archive as a temporary backup, which an ordinary restore reads.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{self, Write};

use backup::{Entry, Format, Writer};

use super::increments::{Overlay, name_of};
use crate::backup::input::{Input, unspooled};
use crate::backup::output::COMPRESSION;
use crate::error::ControlError;
use crate::keyspace::v3::sorter::Sorter;

/// The TTL for a lease that ended before the archive could record its real TTL.
const UNKNOWN_TTL_SECONDS: i64 = 60;
const ENTRIES_PER_PART: usize = 64;

pub struct Output {
    file: zstd::Encoder<'static, File>,
    writer: Writer,
    part: Vec<Entry>,
}

impl Output {
    pub fn new(cluster_id: String, is_protected: bool) -> io::Result<Output> {
        let (writer, first_line) =
            Writer::begin("archive", cluster_id, "raft", None, Format::WithAuth, is_protected);
        let mut file = zstd::Encoder::new(tempfile::tempfile()?, COMPRESSION)?;
        file.write_all(&first_line).map(|()| Output { file, writer, part: Vec::new() })
    }

    /// Adds the v2 keys and the users of the full backup `base`, as changed by `overlay`.
    pub fn push_v2_and_users(
        &mut self,
        base: &mut Input,
        overlay: Overlay,
    ) -> Result<(), ControlError> {
        let mut push = |entry| self.push(entry).map_err(unspooled);
        let mut written = overlay.nodes.iter().filter(|(_, it)| !it.is_removal).peekable();
        let mut users = Vec::new();
        for entry in base.entries()? {
            match entry? {
                Entry::Node(item) => {
                    let name = name_of(&item);
                    while let Some((_, change)) = written.next_if(|(next, _)| **next < name) {
                        push(Entry::Node(change.item.clone()))?;
                    }
                    if !overlay.nodes.contains_key(&name) {
                        push(Entry::Node(item))?;
                    }
                }
                Entry::Revision(_) => {}
                // The leases and v3 keys of a backup come last.
                Entry::Lease { .. } | Entry::KeyValue(_) => break,
                other => users.push(other),
            }
        }
        written.try_for_each(|(_, change)| push(Entry::Node(change.item.clone())))?;
        overlay.users.unwrap_or(users).into_iter().try_for_each(push)
    }

    fn push(&mut self, entry: Entry) -> io::Result<()> {
        self.part.push(entry);
        if self.part.len() >= ENTRIES_PER_PART { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.writer.entries(self.part.drain(..)))
    }

    /// Adds the v3 data. A lease without keys is left out, because it may have been revoked, and
    /// its client must not believe that it still holds a lock.
    pub fn finish(
        mut self,
        revision: i64,
        keys: Sorter,
        leases: &HashMap<i64, i64>,
    ) -> io::Result<File> {
        self.push(Entry::Revision(revision))?;
        let mut written = HashSet::from([0]);
        for pair in keys.finish()? {
            let pair = pair?;
            if written.insert(pair.lease) {
                let ttl_seconds = leases.get(&pair.lease).copied().unwrap_or(UNKNOWN_TTL_SECONDS);
                self.push(Entry::Lease { id: pair.lease, ttl_seconds })?;
            }
            self.push(Entry::KeyValue(pair))?;
        }
        self.flush()?;
        self.file.write_all(&self.writer.end(None))?;
        self.file.finish()
    }
}
