//! Reads and writes etcd's write-ahead log (WAL), which holds its Raft log.
//!
//! A file holds records, then zeros. A record is its length and padding (8 bytes) and a protobuf
//! with the CRC32C of all data so far, continued across files. A Raft entry replaces all earlier
//! entries with the same or a higher index.
//!
//! As in etcd, the last file may end with a torn write: a record that is incomplete, or of which a
//! whole sector is still zero. Any other corruption is an error.
//!
//! `Log::read` reads the files in order, and `encode` writes one.

use std::collections::BTreeSet;
use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;
use prost::Message;

use crate::etcd::entry::{Effect, Entry};
use crate::etcd::source::{corrupt, decode, truncated};

pub const METADATA: i64 = 1;
const ENTRY: i64 = 2;
pub const STATE: i64 = 3;
pub const CHECKSUM: i64 = 4;
pub const SNAPSHOT: i64 = 5;

const FRAME_BYTES: u64 = 8;
const SECTOR_BYTES: u64 = 512;
const MAX_RECORD_BYTES: u64 = 64 << 20;
/// The memory limit for `Log::kept`: the entries that etcd's other files may not reflect.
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
pub struct HardState {
    #[prost(uint64, tag = "1")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub commit: u64,
}

/// A WAL record that says that a `.snap` file has been saved, with that snapshot's last entry.
#[derive(Message)]
pub struct Marker {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(bytes = "vec", tag = "3")]
    pub members: Vec<u8>,
}

/// A decoded Raft entry that etcd's other files may not reflect: a membership change, a v2 request,
/// or a v3 request that the database has not recorded as applied.
pub struct PendingEntry {
    pub index: u64,
    pub term: u64,
    pub effect: Effect,
}

/// The result of replaying WAL files: the member's IDs, how far its Raft log reaches, and the
/// entries that still have to be applied on top of its `.snap` file and its database.
#[derive(Default)]
pub struct Log {
    pub metadata: Option<Metadata>,
    pub commit_index: u64,
    /// The index of the last entry read, but at least `base_index`. A gap after it is corruption.
    pub last_index: u64,
    pub last_term: u64,
    pub kept: Vec<PendingEntry>,
    /// The last entry's index for each snapshot in the WAL. etcd ignores any above `commit_index`.
    pub snapshots: BTreeSet<u64>,
    /// Entries up to this index are skipped, because the caller already has their result.
    base_index: u64,
    applied_index: u64,
    kept_bytes: usize,
    checksum: Option<u32>,
}

impl Log {
    /// Creates a log that ignores entries up to `base_index` and v3 requests up to `applied_index`.
    pub fn new(base_index: u64, applied_index: u64) -> Log {
        Log { base_index, applied_index, last_index: base_index, ..Log::default() }
    }

    /// Replays the next WAL file. Only the last file (`is_last`) may end with a torn write.
    pub fn read(&mut self, mut file: impl BufRead, is_last: bool) -> io::Result<()> {
        let (mut offset, mut has_metadata) = (0, false);
        loop {
            let (bytes, length) = match read_record(&mut file) {
                Ok(Some(record)) => record,
                Ok(None) => {
                    // Only zeros may follow. In the last file, check just the current sector: after
                    // a power cut, later ones may hold parts of a write that was not synced.
                    let rest = (offset + FRAME_BYTES).next_multiple_of(SECTOR_BYTES);
                    let rest = if is_last { rest - offset - FRAME_BYTES } else { u64::MAX };
                    require_zeros(file.take(rest)).map_err(at(offset))?;
                    break;
                }
                Err(error) if is_last && error.kind() == ErrorKind::UnexpectedEof => break,
                Err(error) => return Err(at(offset)(error)),
            };
            let record = match self.verify(bytes.slice(..length)) {
                Err(_) if is_last && has_zero_sector(&bytes, offset + FRAME_BYTES) => break,
                record => record.map_err(at(offset))?,
            };
            has_metadata |= record.kind == METADATA;
            self.add(record).map_err(at(offset))?;
            offset += FRAME_BYTES + bytes.len() as u64;
        }
        if has_metadata { Ok(()) } else { Err(truncated()) }
    }

    fn verify(&mut self, bytes: Bytes) -> io::Result<Record> {
        let record: Record = decode(bytes, "record")?;
        let expected = match self.checksum {
            // A file begins with the checksum so far. Trust it in the first file that is read,
            // because the files before it may have been skipped or deleted.
            None if record.kind == CHECKSUM => record.checksum,
            known => crc32c::crc32c_append(known.unwrap_or(0), &record.data),
        };
        if record.checksum != expected {
            return Err(corrupt("wrong checksum"));
        }
        self.checksum = Some(expected);
        Ok(record)
    }

    fn add(&mut self, Record { kind, data, .. }: Record) -> io::Result<()> {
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
                let Marker { index, term, .. } = decode(data, "snapshot")?;
                self.snapshots.insert(index);
                // Terms never decrease along a log. So a snapshot with a later term than the last
                // entry replaces all entries so far, even those with a higher index. A snapshot
                // above `base_index` replaces nothing here, because the caller lacks its state.
                if index <= self.base_index && term > self.last_term {
                    (self.last_term, self.last_index) = (term, self.base_index);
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
        (self.last_term, self.last_index) = (term, index.max(self.base_index));
        if index <= self.base_index {
            return Ok(());
        }
        let size_bytes = entry.data.len();
        let Some(effect) = entry.effect(self.applied_index)? else { return Ok(()) };
        self.kept_bytes += size_of::<PendingEntry>()
            + if let Effect::V2(request) = &effect { request.encoded_len() } else { size_bytes };
        if self.kept_bytes > MAX_KEPT_BYTES {
            return Err(io::Error::other("too many of its entries are not in etcd's database"));
        }
        self.kept.push(PendingEntry { index, term, effect });
        Ok(())
    }
}

fn at(offset: u64) -> impl Fn(io::Error) -> io::Error {
    move |error| match error.kind() {
        ErrorKind::UnexpectedEof => truncated(),
        kind => io::Error::new(kind, format!("{error} (at offset {offset})")),
    }
}

/// Encodes a WAL file from `records`, each a type and its data.
pub fn encode(records: &[(i64, Vec<u8>)]) -> Vec<u8> {
    let (mut file, mut checksum) = (Vec::new(), 0);
    for (kind, data) in records {
        checksum = crc32c::crc32c_append(checksum, data);
        let record = Record { kind: *kind, checksum, data: data.clone().into() }.encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        let flags = if padding == 0 { 0 } else { 0x80 | padding as u64 };
        file.extend((flags << 56 | record.len() as u64).to_le_bytes());
        file.extend(record);
        file.extend(&[0; 8][..padding]);
    }
    file
}

/// Reads the next record. Returns its bytes including padding, and its length excluding padding.
fn read_record(file: &mut impl BufRead) -> io::Result<Option<(Bytes, usize)>> {
    let mut frame = [0; 8];
    if !file.fill_buf()?.is_empty() {
        file.read_exact(&mut frame)?;
    }
    if frame == [0; 8] {
        return Ok(None);
    }
    // The top byte has the padding in its low three bits if its highest bit is set. The other seven
    // bytes are the length.
    let padding = if frame[7] & 0x80 == 0 { 0 } else { u64::from(frame[7] & 7) };
    let length = u64::from_le_bytes(frame) & (u64::MAX >> 8);
    if length > MAX_RECORD_BYTES {
        return Err(corrupt(format_args!("a record of {length} bytes")));
    }
    let mut bytes = vec![0; (length + padding) as usize];
    Read::read_exact(file, &mut bytes)?;
    Ok(Some((bytes.into(), length as usize)))
}

/// Whether `bytes`, which start at file `offset`, are all zero within any one sector.
fn has_zero_sector(bytes: &[u8], offset: u64) -> bool {
    let (first, rest) =
        bytes.split_at(bytes.len().min((SECTOR_BYTES - offset % SECTOR_BYTES) as usize));
    let mut parts = [first].into_iter().chain(rest.chunks(SECTOR_BYTES as usize));
    parts.any(|part| !part.is_empty() && part.iter().all(|byte| *byte == 0))
}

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
