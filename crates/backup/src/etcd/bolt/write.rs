//! Writes a bbolt database (etcd's B+ tree file) front to back, holding one node per level in
//! memory. `format.rs` has the page layout. A *bucket* is a named tree, and a root tree lists all
//! buckets.
//!
//! Children precede their parents. The meta pages come first, but depend on everything else, so a
//! caller that cannot seek back builds twice, first into a sink to learn the [`Layout`].

use std::collections::BTreeMap;
use std::io::{self, Write};

use bytes::BufMut;

use super::format::{BRANCH, ELEMENT_BYTES, FREELIST, HEADER_BYTES, Header, IS_BUCKET, LEAF, Meta};

const PAGE_BYTES: usize = 4096;
const FREELIST_PAGE: u64 = 2;
/// The fewest children of a branch node. With fewer, bbolt panics when it rebalances the tree.
const MIN_CHILDREN: usize = 2;

/// The root page and the page count, as recorded in the meta pages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    root: u64,
    pages: u64,
}

impl Layout {
    pub fn size_bytes(self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }
}

/// The elements of a node. Each has a key, and a value or the number of a child page.
#[derive(Default)]
struct Node {
    /// The lengths of each element's key and value.
    lengths: Vec<(usize, usize)>,
    /// The keys and values, end to end.
    data: Vec<u8>,
}

/// Builds a database from buckets in any order. Each bucket's keys must be ascending.
pub struct Builder<'a> {
    out: &'a mut dyn Write,
    next_page: u64,
    /// The unwritten node of each level, starting with the leaf.
    levels: Vec<Node>,
    /// The flags of the leaf elements.
    flags: u32,
    roots: BTreeMap<&'static str, u64>,
    /// The buffer in which a node's pages are put together.
    pages: Vec<u8>,
}

impl<'a> Builder<'a> {
    pub fn new(out: &'a mut dyn Write, Layout { root, pages }: Layout) -> io::Result<Self> {
        let mut start = Vec::new();
        for id in 0..2 {
            let page_bytes = PAGE_BYTES as u32;
            Meta { page_bytes, root, freelist: FREELIST_PAGE, pages, transaction: id }
                .put(id, &mut start);
            start.resize(start.len().next_multiple_of(PAGE_BYTES), 0);
        }
        Header { id: FREELIST_PAGE, kind: FREELIST, count: 0, overflow: 0 }.put(&mut start);
        start.resize(start.len().next_multiple_of(PAGE_BYTES), 0);
        out.write_all(&start)?;
        let (next_page, levels) = (FREELIST_PAGE + 1, vec![Node::default()]);
        Ok(Builder { out, next_page, levels, flags: 0, roots: BTreeMap::new(), pages: start })
    }

    /// Adds a key to the bucket that the next [`Builder::end_bucket`] names.
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.push(0, key, value)
    }

    pub fn end_bucket(&mut self, name: &'static str) -> io::Result<()> {
        let root = self.end_tree()?;
        self.roots.insert(name, root);
        Ok(())
    }

    /// Writes the root tree, whose values are each bucket's root page and a sequence number of 0.
    pub fn finish(mut self) -> io::Result<Layout> {
        self.flags = IS_BUCKET;
        for (name, root) in std::mem::take(&mut self.roots) {
            self.put(name.as_bytes(), &[root.to_le_bytes(), [0; 8]].concat())?;
        }
        let root = self.end_tree()?;
        Ok(Layout { root, pages: self.next_page })
    }

    /// Adds an element to a level's node, and writes the node once it outgrows a page. Level 0 is
    /// the leaf.
    fn push(&mut self, level: usize, key: &[u8], value: &[u8]) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(Node::default());
        }
        let Node { lengths, data } = &mut self.levels[level];
        lengths.push((key.len(), value.len()));
        data.extend_from_slice(key);
        data.extend_from_slice(value);
        // Hold back `least` elements, so that the next node is valid even if it is the last. A
        // branch stores each child's page number inside the element, so do not count it twice.
        let (least, inline_bytes) =
            if level == 0 { (1, 0) } else { (MIN_CHILDREN, size_of::<u64>()) };
        let count = lengths.len();
        let bytes = HEADER_BYTES + count * (ELEMENT_BYTES - inline_bytes) + data.len();
        if bytes <= PAGE_BYTES || count < 2 * least {
            return Ok(());
        }
        self.write_child(level, count - least)
    }

    /// Writes the remaining nodes of the current tree, and returns its root page.
    fn end_tree(&mut self) -> io::Result<u64> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.write_child(level, self.levels[level].lengths.len())?;
            level += 1;
        }
        let root = self.write_node(level, self.levels[level].lengths.len());
        self.levels.truncate(1);
        root
    }

    fn write_child(&mut self, level: usize, count: usize) -> io::Result<()> {
        let Node { lengths, data } = &self.levels[level];
        let first_key = data[..lengths[0].0].to_vec();
        let page = self.write_node(level, count)?;
        self.push(level + 1, &first_key, &page.to_le_bytes())
    }

    /// Moves the first `count` elements of a level into a node, and returns its page.
    fn write_node(&mut self, level: usize, count: usize) -> io::Result<u64> {
        let (Node { lengths, data }, pages) = (&mut self.levels[level], &mut self.pages);
        pages.clear();
        pages.resize(HEADER_BYTES + count * ELEMENT_BYTES, 0);
        let mut rest = &data[..];
        for (at, (key_bytes, value_bytes)) in
            (HEADER_BYTES..).step_by(ELEMENT_BYTES).zip(lengths.drain(..count))
        {
            let (offset, pair) = (pages.len() - at, &rest[..key_bytes + value_bytes]);
            rest = &rest[pair.len()..];
            let mut element = &mut pages[at..];
            if level == 0 {
                for field in [self.flags, offset as u32, key_bytes as u32, value_bytes as u32] {
                    element.put_u32_le(field);
                }
                pages.extend_from_slice(pair);
            } else {
                element.put_u32_le(offset as u32);
                element.put_u32_le(key_bytes as u32);
                element.put_slice(&pair[key_bytes..]);
                pages.extend_from_slice(&pair[..key_bytes]);
            }
        }
        data.drain(..data.len() - rest.len());
        pages.resize(pages.len().next_multiple_of(PAGE_BYTES), 0);
        let (id, overflow) = (self.next_page, (pages.len() / PAGE_BYTES - 1) as u32);
        let kind = if level == 0 { LEAF } else { BRANCH };
        Header { id, kind, count: count as u16, overflow }.put(&mut &mut pages[..]);
        self.next_page += 1 + u64::from(overflow);
        self.out.write_all(pages).map(|()| id)
    }
}
