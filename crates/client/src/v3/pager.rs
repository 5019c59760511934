//! Chooses the requests that read all keys of a range.
//!
//! etcd counts every key in a range, whatever the limit, so pages that all end at the last key take
//! quadratic time. Instead, each request covers only a *block*: the keys that share their first
//! `bits` bits with its start key. The block shrinks if it holds many pages, and grows if it holds
//! few keys.

use bytes::Bytes;
use etcd_proto::{KeyValue, RangeRequest, RangeResponse};

/// The target size of a page. etcd can limit only a page's key count, so each request's limit is
/// derived from the size of the previous page.
pub const PAGE_BYTES: usize = 4 << 20;
const MAX_PAGE_KEYS: i64 = 1000;
/// The most keys per page from a server that cannot end a page by its size. Large values may follow
/// small ones at any key, so only this bounds the server's memory. Smaller pages cost round trips.
pub(super) const UNBOUNDED_PAGE_KEYS: i64 = 128;
const FIRST_PAGE_KEYS: i64 = 16;
/// A block should hold `FEW_PAGES` to `MANY_PAGES`, because etcd counts a key far faster than it
/// reads one.
const FEW_PAGES: i64 = 2;
const MANY_PAGES: i64 = 16;
/// After a sparse block, the next block's common prefix is this many bits shorter, which widens it.
/// The step doubles for every 8 empty blocks in a row.
const GROWTH_BITS: usize = 4;
/// A crowded block shrinks to the common prefix of its latest page, less this many bits. It then
/// still holds several pages, and does not grow again immediately.
const SLACK_BITS: usize = 3;
/// As the end of a range, this key means that there is no upper bound.
const OPEN: &[u8] = b"\0";

/// The position of a read of all keys in a range.
pub struct Pager {
    /// The first key of the next page; `None` after the last page.
    start: Option<Bytes>,
    end: Bytes,
    limit: i64,
    /// How many keys the longest page had, which is the unit of a block's size.
    page_keys: i64,
    /// How many leading bits the keys of the block share.
    bits: usize,
    /// How many keys of the block have been read.
    block_keys: i64,
    /// How many blocks in a row were empty.
    gaps: usize,
}

impl Pager {
    /// Starts at the beginning of a range, which is a key and a `range_end`.
    pub fn new((start, end): (Bytes, Bytes)) -> Pager {
        let (limit, page_keys) = (FIRST_PAGE_KEYS, UNBOUNDED_PAGE_KEYS);
        Pager { start: Some(start), end, limit, page_keys, bits: 0, block_keys: 0, gaps: 0 }
    }

    /// Builds the read of the next page at `revision`. Returns `None` after the last page.
    pub fn request(&self, revision: i64) -> Option<RangeRequest> {
        let key = self.start.clone()?;
        let range_end = self.next_block(&key).unwrap_or_else(|| self.end.clone());
        Some(RangeRequest { key, range_end, revision, limit: self.limit, ..Default::default() })
    }

    /// Moves past `page`, the response to [`Pager::request`], and adapts the next request's size.
    pub fn advance(&mut self, page: &RangeResponse) {
        let count = page.kvs.len();
        self.block_keys += count as i64;
        self.page_keys = self.page_keys.max(count as i64);
        // If the block has more keys, stay in it. Aim for `PAGE_BYTES` in the next page, but at
        // most double the key count.
        if let (true, [first, ..], [.., last]) = (page.more, &page.kvs[..], &page.kvs[..]) {
            let bytes: usize = page.kvs.iter().map(pair_bytes).sum();
            self.limit =
                ((count * PAGE_BYTES / bytes.max(PAGE_BYTES / 2)) as i64).clamp(1, MAX_PAGE_KEYS);
            // `page.count` is the number of keys from this page to the end of the block. If the
            // block is crowded, narrow it: more shared bits make a smaller block.
            if page.count > MANY_PAGES * self.page_keys {
                let bits = common_bits(&first.key, &last.key).saturating_sub(SLACK_BITS);
                (self.bits, self.block_keys) = (bits.max(self.bits), 0);
            }
            self.start = Some([&last.key[..], b"\0"].concat().into());
            return;
        }
        // The block is finished. Move to its end, and only then widen the next block if this one
        // was sparse. Each request begins where the previous one ended, so resizing skips no key.
        self.start = self.start.take().and_then(|start| self.next_block(&start));
        self.gaps = if self.block_keys == 0 { self.gaps + 1 } else { 0 };
        if std::mem::take(&mut self.block_keys) < FEW_PAGES * self.page_keys {
            self.bits = self.bits.saturating_sub(GROWTH_BITS << (self.gaps / 8).min(24));
        }
    }

    /// Returns the start of the block after the one that holds `key`, if it is within the range.
    fn next_block(&self, key: &[u8]) -> Option<Bytes> {
        end_of_block(key, self.bits).filter(|next| self.end == OPEN || *next < self.end)
    }
}

/// How much a key and its value add to the size of a page.
pub fn pair_bytes(pair: &KeyValue) -> usize {
    pair.key.len() + pair.value.len()
}

/// Returns the first key after the block of keys that share their first `bits` bits with `key`, or
/// `None` if the block is the last. A shorter `key` is padded with zeros.
fn end_of_block(key: &[u8], bits: usize) -> Option<Bytes> {
    let mut end = key.to_vec();
    end.resize(bits.div_ceil(8), 0);
    // Set the bits after the prefix and add one. Truncating the 0xff bytes carries the addition.
    *end.last_mut()? |= (1 << ((8 - bits % 8) % 8)) - 1;
    end.truncate(end.iter().rposition(|byte| *byte < u8::MAX)? + 1);
    *end.last_mut()? += 1;
    Some(end.into())
}

fn common_bits(one: &[u8], other: &[u8]) -> usize {
    let bytes = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let difference = one.get(bytes).zip(other.get(bytes)).map(|(one, other)| one ^ other);
    8 * bytes + difference.map_or(0, |it| it.leading_zeros() as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads all keys as etcd would serve them, at most `page_keys` at a time. Returns the requests,
    /// and the keys that it counted.
    fn read(mut keys: Vec<Bytes>, page_keys: i64) -> (usize, usize) {
        keys.sort();
        let (mut pager, mut read, mut requests, mut counted) =
            (Pager::new((OPEN.into(), OPEN.into())), 0, 0, 0);
        while let Some(RangeRequest { key, range_end, limit, .. }) = pager.request(1) {
            let from = keys.partition_point(|it| *it < key);
            let to = keys.partition_point(|it| range_end == OPEN || *it < range_end);
            assert_eq!(from, read, "no key is skipped or repeated");
            read = to.min(from + limit.min(page_keys) as usize);
            let kv = |key: &Bytes| KeyValue { key: key.clone(), ..Default::default() };
            let (kvs, count) = (keys[from..read].iter().map(kv).collect(), (to - from) as i64);
            pager.advance(&RangeResponse { header: None, kvs, more: read < to, count });
            (requests, counted) = (requests + 1, counted + to - from);
        }
        assert_eq!(read, keys.len());
        (requests, counted)
    }

    #[test]
    fn the_work_per_key_is_bounded_however_keys_are_named() {
        const COUNT: usize = 200_000;
        let shapes: [fn(usize) -> Vec<u8>; 4] = [
            |at| format!("/registry/{at:07}").into(),
            |at| format!("/registry/{}/team-{}/deployment-{at:x}", at % 3, at % 70).into(),
            |at| (at as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes().into(),
            |at| [&[[0, 0xff][at % 2]; 60][..], &at.to_be_bytes()].concat(),
        ];
        for (number, shape) in shapes.into_iter().enumerate() {
            for (page_keys, most) in
                [(MAX_PAGE_KEYS, COUNT / 100), (UNBOUNDED_PAGE_KEYS, COUNT / 40)]
            {
                let (requests, counted) =
                    read((0..COUNT).map(|at| shape(at).into()).collect(), page_keys);
                // Pages without an upper bound count 100 times as many keys as there are.
                let is_bounded = requests < most && counted < 20 * COUNT;
                assert!(is_bounded, "shape {number}: {requests} requests counted {counted} keys");
            }
        }
        assert_eq!(read(Vec::new(), MAX_PAGE_KEYS), (1, 0));
        assert_eq!(read(vec![OPEN.into(), Bytes::from_static(b"\xff")], MAX_PAGE_KEYS), (1, 2));
    }
}
