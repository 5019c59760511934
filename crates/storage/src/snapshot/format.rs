//! The format in which a Raft snapshot travels between members.
//!
//! A snapshot is `gryasnp`, the version (one byte), and frames: first the header, then
//! blocks of records, and an empty one at the end. A frame is the length of its
//! content (`u32`), a checksum (`u64`, both little-endian), and the content. A block's content is
//! its records in postcard.
//!
//! The checksum is the XXH3 of the content, seeded with the previous checksum. So it also detects
//! missing, duplicated and reordered frames. It guards against accidents, not against forgery.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::disk::Pair;
use crate::disk::writes::Writes;

pub(crate) const MAGIC: &[u8; 8] = b"gryasnp\x02";
/// The size of a frame's length and checksum, in bytes.
pub(crate) const HEAD_BYTES: usize = 4 + 8;
/// A block is written before it would become larger than this, in bytes.
pub(crate) const BLOCK_BYTES: usize = 64 << 10;
/// The largest frame length that a reader accepts, in bytes. It exceeds `BLOCK_BYTES` because a
/// block holds at least one record, whose value may have up to 10 MiB.
const MAX_FRAME_BYTES: usize = 11 << 20;

/// The checksum of the latest frame, which seeds the next frame's checksum.
#[derive(Clone, Copy, Default)]
pub(crate) struct Chain(u64);

impl Chain {
    /// Appends a frame whose content `write` appends.
    ///
    /// # Panics
    ///
    /// If the content exceeds `MAX_FRAME_BYTES`.
    pub fn write(&mut self, to: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let begin = to.len();
        to.resize(begin + HEAD_BYTES, 0);
        write(to);
        let (head, content) = to[begin..].split_at_mut(HEAD_BYTES);
        assert!(content.len() <= MAX_FRAME_BYTES, "{} bytes at once", content.len());
        self.0 = xxh3_64_with_seed(content, self.0);
        head[..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&self.0.to_le_bytes());
    }

    /// Verifies the next frame's content against the checksum in `head`, and advances the chain.
    pub fn check(&mut self, head: &[u8], content: &[u8]) -> Result<(), String> {
        self.0 = xxh3_64_with_seed(content, self.0);
        (self.0.to_le_bytes() == head[4..])
            .then_some(())
            .ok_or_else(|| "a checksum is wrong".into())
    }
}

/// The content length in a frame's header. It may be corrupt, so it is checked against the limit.
pub(crate) fn content_bytes(head: &[u8]) -> Result<usize, String> {
    let length = u32::from_le_bytes(head[..4].try_into().expect("four bytes")) as usize;
    (length <= MAX_FRAME_BYTES)
        .then_some(length)
        .ok_or_else(|| format!("a length of {length} bytes"))
}

pub(crate) fn check_magic(magic: &[u8]) -> Result<(), String> {
    if magic[..7] != MAGIC[..7] {
        return Err("this is not a snapshot".into());
    }
    let why = || format!("format {} is unknown, this program reads {}", magic[7], MAGIC[7]);
    (magic[7] == MAGIC[7]).then_some(()).ok_or_else(why)
}

pub(crate) fn write_block(to: &mut Vec<u8>, block: &[Pair]) {
    postcard::serialize_with_flavor(block, to).expect("encoding into memory cannot fail");
}

/// Parses and validates a block, which may come from a peer. The records share its memory.
pub(crate) fn read_block(block: &Bytes) -> Result<Vec<Pair>, String> {
    let pairs: Option<Vec<(&[u8], &[u8])>> = postcard::from_bytes(block).ok();
    let is_key = |(key, _): &(&[u8], &[u8])| (1..=Writes::MAX_KEY_BYTES).contains(&key.len());
    let pairs = pairs.filter(|pairs| pairs.len() <= BLOCK_BYTES && pairs.iter().all(is_key));
    let pairs = pairs.ok_or("the block does not contain valid records")?.into_iter();
    Ok(pairs.map(|(key, value)| (block.slice_ref(key), block.slice_ref(value))).collect())
}
