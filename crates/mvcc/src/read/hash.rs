//! Hashes of the readable history, which do not depend on how far physical compaction has got.

use etcd_proto::{Error, HashKvResponse, ResponseHeader};
use xxhash_rust::xxh3::Xxh3;

use crate::index::versions::Versions;
use crate::key_range::Span;
use crate::read::query::check_revision;
use crate::read::reader::Reader;
use crate::rows::{Meta, Position, pages, values};

impl Reader {
    /// Hashes the history up to a revision; 0 means the current one. Replicas with the same
    /// compacted revision agree on the hash. It is not comparable with etcd's.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKvResponse, Error> {
        let (compact_revision, current) = (self.compacted(), self.revision());
        let hash_revision = if revision > 0 { revision } else { current };
        check_revision(hash_revision, compact_revision, current)?;
        let mut hash = Xxh3::new();
        self.feed(compact_revision, hash_revision, &|| true, &mut |bytes| hash.update(bytes))?;
        let header = Some(ResponseHeader { revision: current, ..ResponseHeader::default() });
        Ok(HashKvResponse { header, hash: hash.digest() as u32, compact_revision, hash_revision })
    }

    /// Feeds the readable contents of the [history rows](crate::HISTORY_ROWS) to `update`.
    /// Fails with [`Error::Stopped`] once `is_wanted` returns false.
    pub fn hash_history(
        &self,
        is_wanted: &dyn Fn() -> bool,
        update: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error> {
        let meta = Meta::load(self.query().rows)?;
        self.feed(meta.compacted, meta.revision, is_wanted, update)
    }

    fn feed(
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
