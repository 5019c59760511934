//! Writes a backup.

use kv::v2::Node;
use serde::Serialize;
use xxhash_rust::xxh3::Xxh3;

use crate::Header;
use crate::entry::Entry;
use crate::item::{Format, Item};
use crate::trailer::Check;

/// Encodes a backup as chunks of lines, each with a checksum. The caller writes out the bytes.
pub struct Writer {
    checksum: Xxh3,
    keys: u64,
    format: Format,
}

impl Writer {
    /// Starts a backup of the given cluster. Returns the writer and the header line. `protected`
    /// says whether the source requires logins of users that the backup lacks.
    pub fn begin(
        cluster: &str,
        cluster_id: String,
        protocol: &str,
        index: Option<u64>,
        format: Format,
        protected: bool,
    ) -> (Writer, Vec<u8>) {
        let (backup, cluster, protocol) = (format as u32, cluster.to_owned(), protocol.to_owned());
        let first_line = Header { backup, cluster, cluster_id, protocol, index, protected };
        let mut writer = Writer { checksum: Xxh3::new(), keys: 0, format };
        let line = writer.line(&first_line);
        (writer, line)
    }

    pub fn format(&self) -> Format {
        self.format
    }

    /// Encodes the next nodes. Fails if the format cannot express one of them.
    pub fn nodes(&mut self, nodes: Vec<Node>) -> Result<Vec<u8>, &'static str> {
        let items: Vec<Item> = nodes.into_iter().filter_map(Item::from_node).collect();
        if items.iter().any(|item| item.format() > self.format) {
            return Err("the feature level was raised during the backup; take it again");
        }
        Ok(self.items(items))
    }

    /// Encodes the next items, which must fit the format.
    pub fn items(&mut self, items: Vec<Item>) -> Vec<u8> {
        self.entries(items.into_iter().map(Entry::Node))
    }

    /// Encodes the next entries, which must fit the format, followed by a checksum line.
    pub fn entries(&mut self, entries: impl IntoIterator<Item = Entry>) -> Vec<u8> {
        let mut lines = Vec::new();
        for entry in entries {
            self.keys += u64::from(entry.is_key());
            entry.write_line(&mut lines);
        }
        self.checksum.update(&lines);
        let check = self.check(false, None);
        lines.extend(self.line(&check));
        lines
    }

    /// Returns the final checksum line, which marks the backup as complete.
    pub fn end(mut self, log_index: Option<u64>) -> Vec<u8> {
        let check = self.check(true, log_index);
        self.line(&check)
    }

    fn check(&self, complete: bool, log_index: Option<u64>) -> Check {
        let checksum = format!("{:016x}", self.checksum.digest());
        Check { keys: self.keys, checksum, complete, log_index }
    }

    fn line(&mut self, fields: &impl Serialize) -> Vec<u8> {
        let mut line = serde_json::to_vec(fields).expect("texts and numbers");
        line.push(b'\n');
        self.checksum.update(&line);
        line
    }
}
