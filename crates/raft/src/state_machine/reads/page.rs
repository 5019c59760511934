//! Merges records and stored directories into one page of a listing.

use kv::tree::Nodes;
use kv::v2::{Indexed, Page, PageBuilder, PageRequest};
use kv::{Key, RequestError};
use storage::{StoreError, behind};

use super::Reader;
use crate::state_machine::rows::{AFTER_RECORDS, DIRECTORY, end_of, record_key};
use crate::state_machine::state::{State, to_record, unreadable};

/// The size of one scan. A scan may run into a subdirectory that the page skips, so this also
/// bounds the bytes that are read needlessly.
const SCAN_BYTES: usize = 8 << 10;

impl State {
    /// Lists part of a directory, as of one index.
    pub fn page(&self, request: PageRequest) -> Result<Indexed<Page>, RequestError> {
        let mut reader = Reader::new(self)?;
        let page = reader.page(request).map_err(unreadable)?;
        let newest = page.nodes.iter().map(|node| node.modified_index).max().unwrap_or(0);
        Ok(reader.indexed(newest, page))
    }
}

impl Reader<'_> {
    fn page(&mut self, request: PageRequest) -> Result<Page, StoreError> {
        let prefix = request.prefix();
        let end = if prefix.is_empty() { AFTER_RECORDS.into() } else { end_of(prefix.as_bytes()) };
        let own = Key::try_from(request.name.as_str()).ok();
        let own = own.map(|key| kv::tree::directory(self, &key)).transpose()?.flatten();
        let mut page = PageBuilder::new(request, own);
        let mut directory = self.next_directory(&prefix, &start(&page))?;
        while !page.is_full() {
            let rows = self.view.scan(self.space(), &start(&page), Some(&end), SCAN_BYTES)?;
            if rows.is_empty() {
                self.push_directories(&mut page, &prefix, &mut directory, &end)?;
                break;
            }
            for (row, value) in rows {
                self.push_directories(&mut page, &prefix, &mut directory, &row)?;
                page.push(self.key_node(to_record(&row, &value)?)?);
            }
        }
        Ok(page.finish())
    }

    /// Adds `next` and the directories after it to `page`, as long as they sort before `row`.
    fn push_directories(
        &mut self,
        page: &mut PageBuilder,
        prefix: &str,
        next: &mut Option<Key>,
        row: &[u8],
    ) -> Result<(), StoreError> {
        while !page.is_full()
            && let Some(key) = next.take_if(|key| *path(key) < *row)
        {
            kv::tree::directory(self, &key)?.into_iter().for_each(|node| page.push(node));
            *next = self.next_directory(prefix, &start(page))?;
        }
        Ok(())
    }

    /// The stored directory with the least path (its name plus `/`) at or after `from`. Rows are
    /// sorted by name, which is not the same order: `a` precedes `a-b`, but `a-b/` precedes `a/`.
    fn next_directory(&self, prefix: &str, from: &[u8]) -> Result<Option<Key>, StoreError> {
        let first_between = |from: &[u8], to: &[u8]| {
            let [from, to] = [from, to].map(|name| [&[DIRECTORY], name].concat());
            record_key(&self.view.keys(self.space(), &from, &to, 1).pop()?[1..])
        };
        let continued = |key: &Key| first_between(&behind(key.as_str().as_bytes()), &path(key));
        let first = first_between(from, &end_of(prefix.as_bytes()));
        let mut candidates = Vec::from_iter(std::iter::successors(first, continued).last());
        let ends = (prefix.len()..from.len()).filter(|end| from[*end] < b'/');
        for shorter in ends.filter_map(|end| record_key(&from[..end])) {
            candidates.extend(self.directory(shorter.as_str())?.map(|_| shorter));
        }
        Ok(candidates.into_iter().min_by_key(path))
    }
}

/// The lowest path that the page has not passed yet.
fn start(page: &PageBuilder) -> Vec<u8> {
    let (name, skips_contents) = page.position();
    if skips_contents { end_of(name.as_bytes()) } else { behind(name.as_bytes()) }
}

fn path(directory: &Key) -> Vec<u8> {
    [directory.as_str().as_bytes(), b"/"].concat()
}
