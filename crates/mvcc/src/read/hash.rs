//! Hashes of the readable history, by which replicas detect that their data differs. They do not
//! depend on *physical compaction*, the removal of obsolete *rows* (stored changes), which each
//! replica does at its own pace.
//!
//! A hash covers the keys at the compacted revision and all later changes. etcd's HashKV method
//! returns it, and the members' daily comparison also covers the in-memory index of live keys. A
//! `Position` is a revision and a change's number within it.

use etcd_proto::{Error, HashKvResponse, ResponseHeader};
use xxhash_rust::xxh3::Xxh3;

use crate::index::versions::Versions;
use crate::key_range::Span;
use crate::read::query::check_revision;
use crate::read::reader::Reader;
use crate::rows::{Change, Meta, Position, Version, pages, values, visit_history};

/// The order in which a hash reads the history. Only hashes of the same order are comparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashOrder {
    /// By key, which takes a disk read for each version. Clusters whose *feature level* (the format
    /// version that all members support) is below 7 use it.
    Key,
    /// By revision, as the values lie on disk.
    Revision,
}

impl Reader {
    /// Hashes the history up to a revision; 0 means the current one. Replicas with the same
    /// compacted revision agree on the hash. It is not comparable with etcd's.
    pub fn hash_kv(&self, revision: i64, order: HashOrder) -> Result<HashKvResponse, Error> {
        let (compact_revision, current) = (self.compacted(), self.revision());
        let hash_revision = if revision > 0 { revision } else { current };
        check_revision(hash_revision, compact_revision, current)?;
        let mut hash = Xxh3::new();
        self.feed(order, compact_revision, hash_revision, &|| true, &mut |it| hash.update(it))?;
        let header = Some(ResponseHeader { revision: current, ..ResponseHeader::default() });
        Ok(HashKvResponse { header, hash: hash.digest() as u32, compact_revision, hash_revision })
    }

    /// Feeds the readable contents of the [history rows](crate::HISTORY_ROWS) to `update`, and the
    /// versions that the index in memory has for the live keys.
    /// Fails with [`Error::Stopped`] once `is_wanted` returns false.
    pub fn hash_history(
        &self,
        order: HashOrder,
        is_wanted: &dyn Fn() -> bool,
        update: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error> {
        let meta = Meta::load(self.query().rows)?;
        self.feed(order, meta.compacted, meta.revision, is_wanted, update)?;
        // `HashOrder::Key` reads through the index, so it has covered the index already.
        if order == HashOrder::Revision {
            let end = Position::after(meta.revision);
            let live = self.query().index.scan(Span::ALL, end).select(|it| it.live_before(end));
            for (key, version) in live {
                is_wanted().ok_or(Error::Stopped)?;
                update(&version.row(&key));
            }
        }
        Ok(())
    }

    fn feed(
        &self,
        order: HashOrder,
        from: i64,
        to: i64,
        is_wanted: &dyn Fn() -> bool,
        update: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error> {
        match order {
            HashOrder::Key => self.feed_by_key(from, to, is_wanted, update),
            HashOrder::Revision => self.feed_by_revision(from, to, is_wanted, update),
        }
    }

    /// Feeds the versions that are live at revision `from`, and all later changes up to `to`. The
    /// deletions at `from` are left out, because members whose data was converted from etcd may
    /// differ in them.
    fn feed_by_revision(
        &self,
        from: i64,
        to: i64,
        is_wanted: &dyn Fn() -> bool,
        update: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error> {
        let (query, later) = (self.query(), Position::after(from));
        visit_history(query.rows, Position::default()..later, &mut |position, change, value| {
            if let Change::Put { key, attributes } = change
                && query.index.get(key, later).is_some_and(|live| live.position == position)
            {
                update(&Version { position, attributes }.row(key));
                update(value);
            }
            Ok(is_wanted())
        })?;
        query.rows.visit(&later.prefix(), &Position::after(to).prefix(), &mut |row, value| {
            update(row);
            update(value);
            is_wanted()
        })?;
        is_wanted().ok_or(Error::Stopped)
    }

    /// Feeds each key's version from before revision `from`, if it is still live at `from`, and
    /// then the key's changes in `from..=to`.
    fn feed_by_key(
        &self,
        from: i64,
        to: i64,
        is_wanted: &dyn Fn() -> bool,
        update: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error> {
        let query = self.query();
        let start = Position::start_of(from);
        let begin = |versions: Versions| {
            let first = versions.live_before(Position::after(from));
            let older = first.filter(|version| version.position < start);
            Some((older, versions.latest.version.position >= start))
        };
        let readable = query.index.scan(Span::ALL, start).select(begin).flat_map(
            |(key, (older, has_newer))| {
                let newer = has_newer.then(|| query.index.versions_since(key.clone(), start));
                let newer = newer.into_iter().flatten().take_while(|it| it.position.revision <= to);
                older.into_iter().chain(newer).map(move |version| (key.clone(), version))
            },
        );
        for page in pages(readable, |(_, version)| version.attributes.value_bytes) {
            if !is_wanted() {
                return Err(Error::Stopped);
            }
            for ((key, version), value) in page.iter().zip(values(query.rows, &page)?) {
                let (row, value) = version.write(key, value);
                update(&row);
                update(&value.unwrap_or_default());
            }
        }
        Ok(())
    }
}
