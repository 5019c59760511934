//! The backup file format: all keys of a cluster as JSON lines. Start here, at `Writer` and
//! `Reader`.
//!
//! ```text
//! {"backup":1,"cluster":"demo","clusterId":"178273c747ff094f","protocol":"raft","index":9}
//! {"key":"color","value":"green","createdIndex":3,"modifiedIndex":7}
//! {"key":"photo","base64":"/9j/4A==","createdIndex":4,"modifiedIndex":4}
//! {"keys":2,"checksum":"c1f5b3e0a9d8674f"}
//! {"keys":2,"checksum":"9a3c…","complete":true,"logIndex":41}
//! ```
//!
//! Key lines without a header or checksums can be read too, for hand-written or filtered input.
//!
//! Binary values are base64-encoded. Each *part* (a run of lines) is followed by a line with the
//! XXH3 checksum of everything before it, which detects and locates corruption. The last such line
//! marks the backup as complete. Keys are sorted.
//!
//! Format 2 adds `"ttl"` (seconds left), `"dir":true` and `"lossy":true`. It has its own number
//! because readers of format 1 ignore unknown fields and would make expiring keys permanent.
//! It also adds the lines of etcd v3's keyspace: its revision, its leases, and then its keys.
//!
//! ```text
//! {"v3Revision":12}
//! {"v3Lease":"694d7f2a1c0b3e05","ttl":60}
//! {"v3Key":"/a","value":"1","createRevision":4,"modRevision":9,"version":2}
//! ```
//!
//! Format 3 is used only if there are users or roles of etcd's Auth service, and adds their lines.
//!
//! ```text
//! {"v3Role":"app","permissions":[{"permType":"READWRITE","key":"L2E="}]}
//! {"v3User":"ann","bcrypt":"$2a$10$…","roles":["app"]}
//! {"v3AuthEnabled":true,"revision":7}
//! ```

mod auth;
mod batch;
mod entry;
mod etcd_heading;
mod item;
mod segment;
mod trailer;
mod v3;

use std::collections::HashSet;
use std::io::{self, BufRead, Read};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

#[doc(hidden)]
pub use self::batch::{Batch, Loaded};
#[doc(hidden)]
pub use self::entry::Entry;
#[doc(hidden)]
pub use self::etcd_heading::EtcdHeading;
#[doc(hidden)]
pub use self::item::Format;
pub use self::item::Item;
#[doc(hidden)]
pub use self::segment::{ARCHIVE_FORMAT, Segment};
use self::trailer::Check;
#[doc(hidden)]
pub use self::trailer::Trailer;
use kv::v2::Node;
use kv::{Key, Record};

const NEWEST_FORMAT: u32 = Format::WithAuth as u32;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The header line, which names the format version and the source cluster.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Heading {
    backup: u32,
    cluster: String,
    cluster_id: String,
    protocol: String,
    /// The v2 index that the cluster had reached. It can exceed the index of every live key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    /// Whether the source requires logins, of users that the backup does not have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    protected: bool,
}

/// Encodes a backup as chunks of lines, each with a checksum. The caller writes out the bytes.
pub struct Writer {
    checksum: Xxh3,
    keys: u64,
    format: Format,
}

impl Writer {
    /// Starts a backup of the given cluster. Returns the writer and the header line.
    pub fn begin(cluster: &str, cluster_id: String, protocol: &str) -> (Writer, Vec<u8>) {
        Writer::begin_at(cluster, cluster_id, protocol, None, Format::Plain)
    }

    #[doc(hidden)]
    pub fn begin_at(
        cluster: &str,
        cluster_id: String,
        protocol: &str,
        index: Option<u64>,
        format: Format,
    ) -> (Writer, Vec<u8>) {
        Writer::begin_protected(cluster, cluster_id, protocol, index, format, false)
    }

    /// Starts a backup that says whether its source requires logins of users that it lacks.
    #[doc(hidden)]
    pub fn begin_protected(
        cluster: &str,
        cluster_id: String,
        protocol: &str,
        index: Option<u64>,
        format: Format,
        protected: bool,
    ) -> (Writer, Vec<u8>) {
        let (backup, cluster, protocol) = (format as u32, cluster.to_owned(), protocol.to_owned());
        let heading = Heading { backup, cluster, cluster_id, protocol, index, protected };
        let mut writer = Writer { checksum: Xxh3::new(), keys: 0, format };
        let line = writer.line(&heading);
        (writer, line)
    }

    #[doc(hidden)]
    pub fn format(&self) -> Format {
        self.format
    }

    /// Encodes the next keys, followed by a checksum line.
    pub fn part(&mut self, records: Vec<(Key, Record)>) -> Vec<u8> {
        let nodes = records.into_iter().map(|(key, record)| Node::from_record(key, record));
        self.items(nodes.filter_map(Item::from_node).collect())
    }

    /// Encodes the next nodes. Fails if the format cannot express one of them.
    #[doc(hidden)]
    pub fn nodes(&mut self, nodes: Vec<Node>) -> Result<Vec<u8>, &'static str> {
        let items: Vec<Item> = nodes.into_iter().filter_map(Item::from_node).collect();
        if items.iter().any(|item| item.format() > self.format) {
            return Err("the feature level was raised during the backup; take it again");
        }
        Ok(self.items(items))
    }

    /// Encodes the next items, which must fit the format.
    #[doc(hidden)]
    pub fn items(&mut self, items: Vec<Item>) -> Vec<u8> {
        self.entries(items.into_iter().map(Entry::Node))
    }

    /// Encodes the next entries, which must fit the format, followed by a checksum line.
    #[doc(hidden)]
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

/// Why a backup cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Reading the input failed.
    #[error("it cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    /// The input does not start with a backup header.
    #[error("not a gryadkactl backup: invalid header")]
    Foreign,
    /// The format version is not supported.
    #[error("it is in format {0}, and this program reads formats 1 to {NEWEST_FORMAT} only")]
    OtherFormat(u32),
    /// The backup is truncated.
    #[error("it is cut off after line {0}")]
    CutOff(u64),
    /// There is data after the end of the backup.
    #[error("unexpected line {0} after the end of the backup; were several backups concatenated?")]
    TooLong(u64),
    /// A line is invalid (in input without checksums), or has data that the `Reader` method cannot
    /// return, such as a TTL in `next_key`.
    #[error("line {line}: {why}")]
    BadLine {
        /// The line number, starting at 1.
        line: u64,
        /// Why the line was rejected.
        why: String,
    },
    /// The backup is corrupt.
    #[error("it is damaged between lines {from} and {to}")]
    Damaged {
        /// The last line that is known to be intact.
        from: u64,
        /// The line at which the corruption was detected.
        to: u64,
    },
}

/// Reads a backup, key by key.
pub struct Reader<R> {
    input: R,
    checksum: Xxh3,
    /// The fingerprints of the entries read, to reject duplicates. `None` if there are checksums.
    seen: Option<HashSet<u128>>,
    /// The number of lines read. Of those, the first `checked` lines have passed a checksum.
    line: u64,
    checked: u64,
    keys: u64,
    is_complete: bool,
    origin: Origin,
}

/// Information about the cluster that a backup was taken from.
#[derive(Default)]
#[doc(hidden)]
pub struct Origin {
    /// The source cluster's ID. `None` for input that has only key lines and no header.
    pub cluster_id: Option<String>,
    pub highest_index: u64,
    /// Whether the header says that the source requires logins.
    pub is_protected: bool,
    /// Whether the backup was read through etcd's API, or from a snapshot in its format.
    pub is_etcd: bool,
    /// A checksum of the backup's lines, by which a resumed restore recognizes the same backup.
    pub digest: u64,
}

impl<R: BufRead> Reader<R> {
    /// Reads the header, and returns a reader for the rest of the backup.
    pub fn begin(input: R) -> Result<Reader<R>, BackupError> {
        let mut reader = Reader { seen: None, ..Reader::of_lines(input) };
        let first = reader.line()?;
        let heading: Heading = serde_json::from_slice(&first).map_err(|_| BackupError::Foreign)?;
        if !(1..=NEWEST_FORMAT).contains(&heading.backup) {
            return Err(BackupError::OtherFormat(heading.backup));
        }
        reader.origin.cluster_id = Some(heading.cluster_id);
        reader.origin.highest_index = heading.index.unwrap_or(0);
        reader.origin.is_protected = heading.protected;
        reader.origin.is_etcd = heading.protocol == "etcd";
        reader.checksum.update(&first);
        Ok(reader)
    }

    /// Creates a reader for plain key lines, without a header or checksums.
    pub fn of_lines(input: R) -> Reader<R> {
        let (line, checked, keys, is_complete) = (0, 0, 0, false);
        let (checksum, seen) = (Xxh3::new(), Some(HashSet::new()));
        Reader {
            input,
            checksum,
            seen,
            line,
            checked,
            keys,
            is_complete,
            origin: Origin::default(),
        }
    }

    fn next_line(&mut self) -> Result<Option<Entry>, BackupError> {
        let bytes = self.line()?;
        if bytes.is_empty() {
            return Ok(None);
        }
        let line = self.line;
        let entry = self.take(&bytes).map_err(|why| BackupError::BadLine { line, why })?;
        match self.seen.get_or_insert_default().insert(entry.fingerprint()) {
            true => Ok(Some(entry)),
            false => Err(BackupError::BadLine { line, why: format!("{entry} is there twice") }),
        }
    }

    /// Returns the next key with its value, or `None` at the end. Keys are returned before their
    /// checksum is verified, so a later error invalidates those since the previous checksum line.
    ///
    /// Skips directories, and fails on a key with a TTL. [`Reader::next_item`] returns both.
    pub fn next_key(&mut self) -> Result<Option<(Key, Bytes)>, BackupError> {
        while let Some(Item { key, value, ttl, .. }) = self.next_item()? {
            if ttl.is_some() {
                let why = format!("{key:?} has a TTL; read it with Reader::next_item");
                return Err(BackupError::BadLine { line: self.line, why });
            }
            if let Some(value) = value {
                return Ok(Some((key, value)));
            }
        }
        Ok(None)
    }

    /// Returns the next v2 key or directory with its TTL, or `None` at the end. Fails on a v3 key.
    /// As with [`Reader::next_key`], a later checksum error may invalidate the returned item.
    pub fn next_item(&mut self) -> Result<Option<Item>, BackupError> {
        while let Some(entry) = self.next_entry()? {
            match entry {
                Entry::Node(item) => return Ok(Some(item)),
                Entry::Revision(_) | Entry::Lease { .. } => {}
                Entry::User(_) | Entry::Role(_) | Entry::Auth { .. } => {}
                Entry::KeyValue(_) => {
                    let why = format!("{entry} can only be read by `gryadkactl restore`");
                    return Err(BackupError::BadLine { line: self.line, why });
                }
            }
        }
        Ok(None)
    }

    #[doc(hidden)]
    pub fn next_entry(&mut self) -> Result<Option<Entry>, BackupError> {
        if self.seen.is_some() {
            return self.next_line();
        }
        while !self.is_complete {
            let bytes = self.line()?;
            if bytes.last() != Some(&b'\n') {
                return Err(BackupError::CutOff(self.line - 1));
            }
            if !bytes.starts_with(Check::START) {
                return self.take(&bytes).map(Some).map_err(|_| self.damaged());
            }
            let check = Check::verify(&bytes, &self.checksum).filter(|it| it.keys == self.keys);
            self.is_complete = check.ok_or_else(|| self.damaged())?.complete;
            self.checksum.update(&bytes);
            self.checked = self.line;
            if self.is_complete && !self.line()?.is_empty() {
                return Err(BackupError::TooLong(self.line));
            }
        }
        Ok(None)
    }

    /// How many keys were read.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Returns the origin, based on the lines that have been read so far.
    #[doc(hidden)]
    pub fn into_origin(self) -> Origin {
        Origin { digest: self.checksum.digest(), ..self.origin }
    }

    fn take(&mut self, line: &[u8]) -> Result<Entry, String> {
        self.checksum.update(line);
        let entry = Entry::parse(line)?;
        if let Entry::Node(item) = &entry {
            self.origin.highest_index = self.origin.highest_index.max(item.modified_index);
        }
        self.keys += u64::from(entry.is_key());
        Ok(entry)
    }

    fn damaged(&self) -> BackupError {
        BackupError::Damaged { from: self.checked, to: self.line }
    }

    /// The next line that is not blank; empty at the end of the input.
    fn line(&mut self) -> Result<Vec<u8>, BackupError> {
        loop {
            let mut line = self.any_line()?;
            // Editors may add a byte order mark, which ends up mid-file if files are joined.
            if self.seen.is_some() && line.starts_with(BYTE_ORDER_MARK) {
                line.drain(..BYTE_ORDER_MARK.len());
            }
            if line.is_empty() || !line.trim_ascii().is_empty() {
                return Ok(line);
            }
        }
    }

    /// Reads the next line with its terminator, up to the maximum line length.
    fn any_line(&mut self) -> Result<Vec<u8>, BackupError> {
        let mut line = Vec::new();
        let read =
            (&mut self.input).take(Entry::MAX_LINE_BYTES as u64).read_until(b'\n', &mut line);
        self.line += 1;
        match read {
            Ok(_) => Ok(line),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(BackupError::CutOff(self.line - 1))
            }
            // An error that does not come from the OS comes from decompression.
            Err(error) if error.raw_os_error().is_none() => Err(self.damaged()),
            Err(error) => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup() -> Vec<u8> {
        let record = |value: &'static [u8]| Record {
            value: Some(Bytes::from_static(value)),
            created_index: 1,
            modified_index: 2,
        };
        let key = |name: &str| Key::try_from(name).unwrap();
        let (mut writer, mut bytes) = Writer::begin("demo", "1f".into(), "raft");
        let gone = (key("c"), Record::default());
        bytes.extend(writer.part(vec![(key("a"), record(b"1\n2")), (key("b"), record(b"\xff\0"))]));
        bytes.extend(writer.part(vec![gone, (key("_hidden/d"), record(b""))]));
        bytes.extend(writer.end(Some(7)));
        bytes
    }

    fn read(bytes: &[u8]) -> Result<Vec<(String, Bytes)>, BackupError> {
        let mut reader = Reader::begin(bytes)?;
        let mut all = Vec::new();
        while let Some((key, value)) = reader.next_key()? {
            all.push((key.as_str().to_owned(), value));
        }
        Ok(all)
    }

    #[test]
    fn what_is_written_is_read() {
        let all = read(&backup()).unwrap();
        let all: Vec<(&str, &[u8])> = all.iter().map(|(key, value)| (&**key, &**value)).collect();
        assert_eq!(all, [("a", &b"1\n2"[..]), ("b", b"\xff\0"), ("_hidden/d", b"")]);
    }

    #[test]
    fn lines_of_keys_need_no_checksums() {
        let read = |text: &str| {
            let mut reader = Reader::of_lines(text.as_bytes());
            std::iter::from_fn(|| reader.next_key().transpose()).collect::<Result<Vec<_>, _>>()
        };
        let all =
            read("{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"base64\":\"/w==\"}").unwrap();
        assert_eq!(
            all.iter().map(|(_, value)| &value[..]).collect::<Vec<_>>(),
            [&b"1"[..], b"\xff"]
        );
        let twice = "{\"key\":\"a\",\"value\":\"2\"}";
        let nameless = "{\"key\":\"\",\"value\":\"\"}";
        for bad in ["x", "{\"key\":\"b\"}", nameless, "{\"keys\":2}", twice] {
            let why = read(&format!("{{\"key\":\"a\",\"value\":\"1\"}}\n{bad}\n")).unwrap_err();
            assert!(why.to_string().starts_with("line 2: "), "{why}");
        }
    }

    #[test]
    fn blank_lines_are_skipped_but_counted() {
        assert_eq!(read(&[backup(), b"\n \r\n".into()].concat()).unwrap().len(), 3);
        let mut reader = Reader::of_lines(&b"\n{\"key\":\"a\",\"value\":\"\"}\r\n \n{\n"[..]);
        assert!(reader.next_key().unwrap().is_some());
        let why = reader.next_key().unwrap_err().to_string();
        assert_eq!(why, "line 4: EOF while parsing an object at column 1");
    }

    #[test]
    fn the_trailer_accepts_only_a_whole_backup_however_it_is_chunked() {
        let whole = backup();
        let keys = |bytes: &[u8], size: usize| {
            let mut trailer = Trailer::default();
            bytes.chunks(size).for_each(|chunk| io::Write::write_all(&mut trailer, chunk).unwrap());
            trailer.keys()
        };
        for size in 1..whole.len() {
            assert_eq!(keys(&whole, size), Some(3));
            assert_eq!(keys(&whole[..size], 7), None);
            assert_eq!(keys(&whole[size..], 7), None);
        }
    }

    #[test]
    fn one_after_the_other_is_not_taken_for_the_first_alone() {
        let both = [backup(), backup()].concat();
        assert!(matches!(read(&both), Err(BackupError::TooLong(_))));
    }

    #[test]
    fn every_change_of_a_byte_and_every_end_before_the_last_is_noticed() {
        let whole = backup();
        let keys = read(&whole).unwrap();
        for at in 0..whole.len() {
            for bit in 0..8 {
                let mut damaged = whole.clone();
                damaged[at] ^= 1 << bit;
                // No checksum covers the last line, so a harmless change there may pass.
                let found = read(&damaged);
                assert!(found.is_err() || found.unwrap() == keys, "bit {bit} of byte {at}");
            }
            assert!(read(&whole[..at]).is_err(), "cut off at {at}");
        }
        assert!(matches!(read(b"{\"keys\": 1}\n"), Err(BackupError::Foreign)));
    }
}
