//! Writes a database front to back, holding one node per level in memory.
//!
//! Children precede their parents. The meta pages come first, but depend on everything else, so the
//! caller builds twice: once into a sink, to learn the [`Layout`], and once into the output.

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

/// A key, and its value or the number of its child page.
type Element = (Vec<u8>, Vec<u8>);

#[derive(Default)]
struct Node {
    elements: Vec<Element>,
    bytes: usize,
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
        Ok(Builder { out, next_page, levels, flags: 0, roots: BTreeMap::new() })
    }

    /// Adds a key to the bucket that the next [`Builder::end_bucket`] names.
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) -> io::Result<()> {
        self.push(0, (key, value))
    }

    pub fn end_bucket(&mut self, name: &'static str) -> io::Result<()> {
        let root = self.end_tree()?;
        self.roots.insert(name, root);
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<Layout> {
        self.flags = IS_BUCKET;
        for (name, root) in std::mem::take(&mut self.roots) {
            self.put(name.into(), [root.to_le_bytes(), [0; 8]].concat())?;
        }
        let root = self.end_tree()?;
        Ok(Layout { root, pages: self.next_page })
    }

    fn push(&mut self, level: usize, element: Element) -> io::Result<()> {
        if level == self.levels.len() {
            self.levels.push(Node::default());
        }
        let size = |(key, value): &Element| {
            ELEMENT_BYTES + key.len() + if level == 0 { value.len() } else { 0 }
        };
        let node = &mut self.levels[level];
        node.bytes += size(&element);
        node.elements.push(element);
        // Enough elements are held back to make the next node valid, even if it is the last.
        let least = if level == 0 { 1 } else { MIN_CHILDREN };
        let count = node.elements.len();
        if HEADER_BYTES + node.bytes <= PAGE_BYTES || count < 2 * least {
            return Ok(());
        }
        let elements = node.elements.split_off(count - least);
        let rest = Node { bytes: elements.iter().map(size).sum(), elements };
        let full = std::mem::replace(node, rest);
        self.write_child(level, full)
    }

    /// Writes the remaining nodes of the current tree, and returns its root page.
    fn end_tree(&mut self) -> io::Result<u64> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            let last = std::mem::take(&mut self.levels[level]);
            self.write_child(level, last)?;
            level += 1;
        }
        let root = std::mem::take(&mut self.levels[level]);
        self.levels.truncate(1);
        self.write_node(level, &root.elements)
    }

    fn write_child(&mut self, level: usize, mut node: Node) -> io::Result<()> {
        let page = self.write_node(level, &node.elements)?;
        let (first_key, _) = node.elements.swap_remove(0);
        self.push(level + 1, (first_key, page.to_le_bytes().into()))
    }

    fn write_node(&mut self, level: usize, elements: &[Element]) -> io::Result<u64> {
        let (mut table, mut data) = (Vec::new(), Vec::with_capacity(PAGE_BYTES));
        for (key, value) in elements {
            let offset = (elements.len() * ELEMENT_BYTES - table.len() + data.len()) as u32;
            data.extend_from_slice(key);
            if level == 0 {
                for field in [self.flags, offset, key.len() as u32, value.len() as u32] {
                    table.put_u32_le(field);
                }
                data.extend_from_slice(value);
            } else {
                table.put_u32_le(offset);
                table.put_u32_le(key.len() as u32);
                table.extend_from_slice(value);
            }
        }
        let used_bytes = HEADER_BYTES + table.len() + data.len();
        let (id, pages) = (self.next_page, used_bytes.div_ceil(PAGE_BYTES));
        let (kind, mut header) = (if level == 0 { LEAF } else { BRANCH }, Vec::new());
        Header { id, kind, count: elements.len() as u16, overflow: pages as u32 - 1 }
            .put(&mut header);
        let padding = &[0; PAGE_BYTES][..pages * PAGE_BYTES - used_bytes];
        for part in [&header[..], &table, &data, padding] {
            self.out.write_all(part)?;
        }
        self.next_page += pages as u64;
        Ok(id)
    }
}
