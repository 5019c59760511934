//! The write-ahead log.
//!
//! A file holds records, then zeros. A record is its length and padding (8 bytes) and a protobuf
//! with the CRC32C of all data so far, continued across files. An entry replaces those from its
//! index on.
//!
//! etcd repairs a torn last record when it starts. Here it is an error like any other, because it
//! cannot be told from the corruption of an acknowledged one.

use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;
use prost::Message;

use crate::entry::{Effect, Entry};
use crate::source::{corrupt, decode, truncated};

const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CHECKSUM: i64 = 4;
const SNAPSHOT: i64 = 5;

const MAX_RECORD_BYTES: u64 = 64 << 20;
/// Bounds the entries in memory. These follow the database's last one, or belong to the v2 store.
const MAX_KEPT_BYTES: usize = 256 << 20;

#[derive(Message)]
pub struct Record {
    #[prost(int64, tag = "1")]
    pub kind: i64,
    #[prost(uint32, tag = "2")]
    pub checksum: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Metadata {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}

#[derive(Message)]
struct HardState {
    #[prost(uint64, tag = "3")]
    commit: u64,
}

pub struct Kept {
    pub index: u64,
    pub term: u64,
    pub effect: Effect,
}

/// The part of a log that etcd's other files may lack.
#[derive(Default)]
pub struct Log {
    pub metadata: Option<Metadata>,
    pub commit_index: u64,
    /// Up to here the log, or else the state before it, has no gap.
    pub last_index: u64,
    pub kept: Vec<Kept>,
    base_index: u64,
    applied_index: u64,
    /// The latest snapshot that replaced the log, which a lagging member got from its leader.
    pub skipped_to: u64,
    kept_bytes: usize,
    checksum: Option<u32>,
}

impl Log {
    /// It ignores entries up to `base_index`, and v3 requests up to `applied_index`.
    pub fn new(base_index: u64, applied_index: u64) -> Log {
        Log { base_index, applied_index, last_index: base_index, ..Log::default() }
    }

    /// Reads the next file.
    pub fn read(&mut self, mut file: impl BufRead) -> io::Result<()> {
        let (mut offset, mut has_metadata) = (0, false);
        while let Some((record, length)) = read_record(&mut file).map_err(at(offset))? {
            has_metadata |= record.kind == METADATA;
            self.add(record).map_err(at(offset))?;
            offset += length;
        }
        if !has_metadata {
            return Err(truncated());
        }
        require_zeros(file).map_err(at(offset))
    }

    fn add(&mut self, Record { kind, checksum, data }: Record) -> io::Result<()> {
        let expected = match self.checksum {
            None if kind == CHECKSUM => checksum,
            known => crc32c::crc32c_append(known.unwrap_or(0), &data),
        };
        if checksum != expected {
            return Err(corrupt("wrong checksum"));
        }
        self.checksum = Some(checksum);
        match kind {
            METADATA => {
                let metadata = decode(data, "metadata")?;
                if *self.metadata.get_or_insert(metadata) != metadata {
                    return Err(corrupt("it belongs to another member"));
                }
            }
            ENTRY => self.add_entry(decode(data, "entry")?)?,
            STATE => self.commit_index = decode::<HardState>(data, "state")?.commit,
            SNAPSHOT => {
                // Its index is field 1, like the member in the metadata.
                let index = decode::<Metadata>(data, "snapshot")?.member;
                if index > self.last_index {
                    (self.last_index, self.skipped_to) = (index, index);
                    self.kept.clear();
                }
            }
            CHECKSUM => {}
            _ => return Err(corrupt(format_args!("unknown record type {kind}"))),
        }
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry) -> io::Result<()> {
        let Entry { index, term, .. } = entry;
        if index.saturating_sub(1) > self.last_index {
            return Err(corrupt(format_args!("entry {index} follows entry {}", self.last_index)));
        }
        self.kept.truncate(self.kept.partition_point(|kept| kept.index < index));
        self.last_index = index.max(self.base_index);
        if index <= self.base_index {
            return Ok(());
        }
        let size_bytes = entry.data.len();
        let Some(effect) = entry.effect(self.applied_index)? else { return Ok(()) };
        self.kept_bytes += size_of::<Kept>()
            + if let Effect::V2(request) = &effect { request.encoded_len() } else { size_bytes };
        if self.kept_bytes > MAX_KEPT_BYTES {
            return Err(io::Error::other("too many of its entries are not in etcd's database"));
        }
        self.kept.push(Kept { index, term, effect });
        Ok(())
    }
}

fn at(offset: u64) -> impl Fn(io::Error) -> io::Error {
    move |error| match error.kind() {
        ErrorKind::UnexpectedEof => truncated(),
        kind => io::Error::new(kind, format!("{error} (at offset {offset})")),
    }
}

/// The next record and what it takes in the file.
fn read_record(file: &mut impl BufRead) -> io::Result<Option<(Record, u64)>> {
    let mut frame = [0; 8];
    if !file.fill_buf()?.is_empty() {
        file.read_exact(&mut frame)?;
    }
    if frame == [0; 8] {
        return Ok(None);
    }
    let padding = if frame[7] & 0x80 == 0 { 0 } else { u64::from(frame[7] & 7) };
    let length = u64::from_le_bytes(frame) & (u64::MAX >> 8);
    if length > MAX_RECORD_BYTES {
        return Err(corrupt(format_args!("a record of {length} bytes")));
    }
    let mut bytes = vec![0; (length + padding) as usize];
    Read::read_exact(file, &mut bytes)?;
    bytes.truncate(length as usize);
    Ok(Some((decode(bytes.into(), "record")?, 8 + length + padding)))
}

/// A zeroed sector must not pass for the end of the log.
fn require_zeros(mut file: impl BufRead) -> io::Result<()> {
    static ZEROS: [u8; 4096] = [0; 4096];
    loop {
        let rest = file.fill_buf()?;
        match rest.len().min(ZEROS.len()) {
            0 => return Ok(()),
            length if rest[..length] == ZEROS[..length] => file.consume(length),
            _ => return Err(corrupt("data follows its last record")),
        }
    }
}
