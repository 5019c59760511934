//! Reads a backup, and verifies its checksums.
//!
//! A backup is JSON lines: a header, then entries, with a checksum line after each run of entries
//! (see `lib.rs`). `Reader::begin` reads that format. `Reader::of_lines` reads *plain lines*
//! instead: entries without a header or checksums, as in hand-written or filtered input.

use std::collections::HashSet;
use std::io::{self, BufRead, Read};

use xxhash_rust::xxh3::Xxh3;

use crate::Header;
use crate::entry::Entry;
use crate::item::Format;
use crate::trailer::Check;

const NEWEST_FORMAT: u32 = Format::WithAuth as u32;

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
    /// A line is invalid, in input without checksums.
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
    /// The fingerprints of the entries read, to reject duplicates. It is `Some` exactly for plain
    /// lines, so it also selects how the input is read.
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
pub struct Origin {
    /// The source cluster's ID. `None` for input that has only key lines and no header.
    pub cluster_id: Option<String>,
    /// The highest v2 index in the header or on any key.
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
        let first_line: Header =
            serde_json::from_slice(&first).map_err(|_| BackupError::Foreign)?;
        if !(1..=NEWEST_FORMAT).contains(&first_line.backup) {
            return Err(BackupError::OtherFormat(first_line.backup));
        }
        reader.origin.cluster_id = Some(first_line.cluster_id);
        reader.origin.highest_index = first_line.index.unwrap_or(0);
        reader.origin.is_protected = first_line.protected;
        reader.origin.is_etcd = first_line.protocol == "etcd";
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

    /// Returns the next entry, or `None` at the end. An entry is verified only by the checksum line
    /// that follows it, so a later call may show that it was corrupt.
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

    /// Returns the origin, based on the lines that have been read so far.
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
            // Strip a byte order mark from any line, because several files may have been joined.
            if self.seen.is_some() {
                line = os::text::without_mark(&String::from_utf8_lossy(&line)).into();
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
            Err(error) if self.seen.is_some() && error.kind() == io::ErrorKind::InvalidData => {
                Err(BackupError::BadLine { line: self.line, why: error.to_string() })
            }
            // Any other error that does not come from the OS comes from decompression.
            Err(error) if error.raw_os_error().is_none() => Err(self.damaged()),
            Err(error) => Err(error.into()),
        }
    }
}
