//! Reads the buckets (named B+ trees) of a bbolt file in key order, holding one path from the root
//! in memory. A tree's *node* is a header, an array of fixed-size *elements*, and their keys and
//! values.
//!
//! Nodes have no checksums, so everything that bbolt guarantees is checked instead: a node names
//! its own page, its elements lie end to end, and keys ascend. A walk reads no more pages than the
//! file has, which ends cycles.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, Bytes};

use super::format::{
    BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEADER_BYTES, Header, IS_BUCKET, LEAF, META_BYTES, Meta,
};
use crate::etcd::source::{Source, corrupt, truncated};

const MAX_DEPTH: usize = 32;
/// The size limit of a node. bbolt keeps up to four elements unsplit, each far below 16 MiB.
const MAX_NODE_BYTES: u64 = 64 << 20;
/// The most buckets that are accepted, which bounds memory. etcd has ten.
const MAX_BUCKETS: usize = 256;

type Visit<'a> = dyn FnMut(Bytes, Bytes) -> io::Result<()> + 'a;

fn newer_meta(source: &dyn Source) -> io::Result<Meta> {
    let first = Meta::parse(&source.read(0, META_BYTES)?)?;
    let second = Meta::parse(&source.read(first.page_bytes.into(), META_BYTES)?)?;
    Ok(if second.transaction > first.transaction { second } else { first })
}

/// The number of the last committed transaction.
pub fn last_transaction(source: &dyn Source) -> io::Result<u64> {
    Ok(newer_meta(source)?.transaction)
}

/// A read-only view of a database that is not being written.
pub struct Bolt<'a> {
    source: &'a dyn Source,
    meta: Meta,
    buckets: BTreeMap<Bytes, Bytes>,
}

impl<'a> Bolt<'a> {
    /// Opens a database. Unlike bbolt, it never falls back to the older meta page, because that
    /// could hide committed writes.
    pub fn open(source: &'a dyn Source) -> io::Result<Self> {
        let meta = newer_meta(source)?;
        if meta.pages > source.size_bytes()? / u64::from(meta.page_bytes) {
            return Err(truncated());
        }
        let mut buckets = BTreeMap::new();
        let mut add = |name: Bytes, bucket: Bytes| {
            if bucket.len() < BUCKET_BYTES || buckets.len() == MAX_BUCKETS {
                return Err(corrupt("invalid list of buckets"));
            }
            buckets.insert(name, bucket);
            Ok(())
        };
        Walk::new(source, meta, IS_BUCKET, &mut add).page(meta.root, 0)?;
        Ok(Bolt { source, meta, buckets })
    }

    pub fn has_bucket(&self, name: &str) -> bool {
        self.buckets.contains_key(name.as_bytes())
    }

    /// Visits the keys and values of a bucket. A missing bucket is empty.
    pub fn for_each(&self, bucket: &str, visit: &mut Visit) -> io::Result<()> {
        self.for_each_after(bucket, &[], visit)
    }

    /// Visits the keys of a bucket that are above `after`, in order, with their values.
    pub fn for_each_after(&self, bucket: &str, after: &[u8], visit: &mut Visit) -> io::Result<()> {
        let Some(bucket) = self.buckets.get(bucket.as_bytes()) else { return Ok(()) };
        let mut walk = Walk { after, ..Walk::new(self.source, self.meta, 0, visit) };
        match (&bucket[..]).get_u64_le() {
            // A root page of 0 means that the bucket's only leaf follows inline.
            0 => walk.node(0, bucket.slice(BUCKET_BYTES..), 0),
            root => walk.page(root, 0),
        }
    }
}

struct Walk<'a, 'b> {
    source: &'a dyn Source,
    meta: Meta,
    /// The flags that every leaf element must have.
    flags: u32,
    visit: &'a mut Visit<'b>,
    pages_left: u64,
    last_key: Bytes,
    after: &'a [u8],
}

impl<'a, 'b> Walk<'a, 'b> {
    fn new(source: &'a dyn Source, meta: Meta, flags: u32, visit: &'a mut Visit<'b>) -> Self {
        Walk {
            source,
            meta,
            flags,
            visit,
            pages_left: meta.pages,
            last_key: Bytes::new(),
            after: &[],
        }
    }

    fn page(&mut self, id: u64, depth: usize) -> io::Result<()> {
        // Pages 0 and 1 are the meta pages.
        if !(2..self.meta.pages).contains(&id) || depth > MAX_DEPTH {
            return Err(invalid(id, "is outside the tree"));
        }
        let page_bytes = u64::from(self.meta.page_bytes);
        let mut node = self.source.read(id * page_bytes, page_bytes as usize)?;
        let header = Header::parse(&node).filter(|header| header.id == id);
        let pages = 1 + u64::from(header.ok_or_else(|| invalid(id, "has another ID"))?.overflow);
        if pages > self.pages_left.min(self.meta.pages - id) || pages * page_bytes > MAX_NODE_BYTES
        {
            return Err(invalid(id, "is too long, or in a cycle"));
        }
        self.pages_left -= pages;
        if pages > 1 {
            node = self.source.read(id * page_bytes, (pages * page_bytes) as usize)?;
        }
        self.node(id, node, depth)
    }

    /// Checks a node, and visits its keys above `after` (a leaf) or descends into its children (a
    /// branch). `end` is the offset at which the next element's key must begin.
    fn node(&mut self, id: u64, node: Bytes, depth: usize) -> io::Result<()> {
        let malformed = || invalid(id, "is malformed");
        let Header { kind, count, .. } = Header::parse(&node).ok_or_else(malformed)?;
        let mut end = HEADER_BYTES + usize::from(count) * ELEMENT_BYTES;
        let is_empty_root = count == 0 && depth == 0 && kind == LEAF;
        if ![BRANCH, LEAF].contains(&kind) || end > node.len() || (count == 0 && !is_empty_root) {
            return Err(malformed());
        }
        // A child is skipped if the next child's first key is not above `after`.
        let mut child = None;
        for at in (HEADER_BYTES..end).step_by(ELEMENT_BYTES) {
            let mut element = &node[at..at + ELEMENT_BYTES];
            let flags = if kind == LEAF { element.get_u32_le() } else { self.flags };
            if flags != self.flags || element.get_u32_le() as usize != end - at {
                return Err(malformed());
            }
            let mut take = |length: u32| {
                let part = node[end..].get(..length as usize).ok_or_else(malformed)?;
                end += part.len();
                io::Result::Ok(node.slice_ref(part))
            };
            let key = take(element.get_u32_le())?;
            let is_wanted = self.after.is_empty() || key > self.after;
            if let Some(child) = child.take().filter(|_| is_wanted) {
                self.page(child, depth + 1)?;
            }
            if key <= self.last_key {
                return Err(invalid(id, "has keys out of order"));
            }
            if kind == LEAF {
                self.last_key = key.clone();
                let value = take(element.get_u32_le())?;
                if is_wanted {
                    (self.visit)(key, value)?;
                }
            } else {
                child = Some(element.get_u64_le());
            }
        }
        child.map_or(Ok(()), |child| self.page(child, depth + 1))
    }
}

fn invalid(id: u64, what: &str) -> io::Error {
    corrupt(format_args!("page {id} {what}"))
}
