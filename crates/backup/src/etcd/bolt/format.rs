//! The page layout of bbolt, etcd's B+ tree database, on little-endian machines. Sizes in
//! parentheses are in bytes.
//!
//! ```text
//! page header     ID (8), kind (2), elements (2), further pages (4)
//! branch element  offset of its key from itself (4), key length (4), child page (8)
//! leaf element    flags (4), offset of its key from itself (4), key length (4), value length (4)
//! bucket          root page (8), sequence (8); with root 0, a leaf follows inline
//! ```

use std::io;

use bytes::{Buf, BufMut};

use crate::etcd::source::corrupt;

pub const HEADER_BYTES: usize = 16;
pub const ELEMENT_BYTES: usize = 16;
pub const BUCKET_BYTES: usize = 16;
/// A meta record with its page header.
pub const META_BYTES: usize = HEADER_BYTES + 64;

pub const BRANCH: u16 = 0x01;
pub const LEAF: u16 = 0x02;
pub const META: u16 = 0x04;
pub const FREELIST: u16 = 0x10;
/// The flag of a leaf element whose value is a bucket.
pub const IS_BUCKET: u32 = 1;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;

/// Whether a file starts like a database.
pub fn has_magic(start: &[u8]) -> bool {
    start.get(HEADER_BYTES..HEADER_BYTES + 4) == Some(&MAGIC.to_le_bytes())
}

pub struct Header {
    pub id: u64,
    pub kind: u16,
    pub count: u16,
    /// How many further pages the node occupies.
    pub overflow: u32,
}

impl Header {
    pub fn parse(mut page: &[u8]) -> Option<Header> {
        (page.len() >= HEADER_BYTES).then(|| Header {
            id: page.get_u64_le(),
            kind: page.get_u16_le(),
            count: page.get_u16_le(),
            overflow: page.get_u32_le(),
        })
    }

    pub fn put(&self, page: &mut impl BufMut) {
        page.put_u64_le(self.id);
        page.put_u16_le(self.kind);
        page.put_u16_le(self.count);
        page.put_u32_le(self.overflow);
    }
}

/// The record in pages 0 and 1, which names the root page as of a transaction.
///
/// Its layout is: magic (4), version (4), page size (4), flags (4), root page (8), sequence (8),
/// freelist page (8), page count (8), transaction (8), and the FNV-1a checksum (8) of those 56
/// bytes.
#[derive(Clone, Copy)]
pub struct Meta {
    pub page_bytes: u32,
    pub root: u64,
    pub freelist: u64,
    /// The number of pages in use; the file may be longer.
    pub pages: u64,
    pub transaction: u64,
}

impl Meta {
    /// Parses and verifies a meta page, from its first [`META_BYTES`] bytes.
    pub fn parse(page: &[u8]) -> io::Result<Meta> {
        if !has_magic(page) {
            return Err(corrupt("it lacks bbolt's meta pages"));
        }
        let (record, mut stored) = page[HEADER_BYTES..META_BYTES].split_at(56);
        if stored.get_u64_le() != fnv1a(record) {
            return Err(corrupt("a meta page has the wrong checksum"));
        }
        let field = |at: usize| (&record[at..]).get_u64_le();
        let (version, page_bytes) = (field(4) as u32, field(8) as u32);
        if version != VERSION
            || !page_bytes.is_power_of_two()
            || !(9..=20).contains(&page_bytes.ilog2())
        {
            return Err(corrupt(format_args!(
                "bbolt format {version} with pages of {page_bytes} bytes"
            )));
        }
        Ok(Meta {
            page_bytes,
            root: field(16),
            freelist: field(32),
            pages: field(40),
            transaction: field(48),
        })
    }

    pub fn put(&self, id: u64, page: &mut Vec<u8>) {
        Header { id, kind: META, count: 0, overflow: 0 }.put(page);
        let start = page.len();
        for field in [MAGIC, VERSION, self.page_bytes, 0] {
            page.put_u32_le(field);
        }
        for field in [self.root, 0, self.freelist, self.pages, self.transaction] {
            page.put_u64_le(field);
        }
        let checksum = fnv1a(&page[start..]);
        page.put_u64_le(checksum);
    }
}

fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}
