//! All live keys and leases at one revision, for backups.

use etcd_proto::{Error, KeyValue};

use crate::index::Key;
use crate::index::versions::Versions;
use crate::key_range::Span;
use crate::read::query::ITEM_BYTES;
use crate::read::reader::Reader;
use crate::rows::{Lease, Meta, Position, Version, load_leases};

const PART_BYTES: usize = 128 << 10;

/// Yields the live keys in order, in chunks of about 128 KiB.
pub struct Export<'a> {
    /// The revision of the keys.
    pub revision: i64,
    /// The leases at that revision.
    pub leases: Vec<Lease>,
    reader: &'a Reader,
    live: Box<dyn Iterator<Item = (Key, Version)> + Send + 'a>,
}

impl Reader {
    /// Exports the live keys and leases. Their revision may be newer than [`Reader::revision`].
    pub fn export(&self) -> Result<Export<'_>, Error> {
        let query = self.query();
        let (revision, leases) = (Meta::load(query.rows)?.revision, load_leases(query.rows)?);
        let live = move |versions: Versions| versions.live_before(Position::after(revision));
        let live = Box::new(query.index.scan(Span::ALL, Position::after(revision)).select(live));
        Ok(Export { revision, leases, reader: self, live })
    }
}

impl Iterator for Export<'_> {
    type Item = Result<Vec<KeyValue>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let (mut part, mut bytes) = (Vec::new(), 0);
        while bytes <= PART_BYTES
            && let Some((key, version)) = self.live.next()
        {
            bytes += ITEM_BYTES + key.len() + version.attributes.value_bytes;
            part.push((key, version));
        }
        (!part.is_empty()).then(|| self.reader.query().key_values(part))
    }
}
