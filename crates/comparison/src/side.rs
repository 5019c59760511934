//! One side of a comparison: saved data, or a running cluster.
//!
//! `compare` takes the keys of both sides in order, through `next_key`. It then compares their
//! *registries*: the leases, users and roles, which can be read only in their latest state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

use bytes::Bytes;
use client::v3::{PAGE_BYTES, Pager, etcd_error, pair_bytes, read_sized_page};
use etcd_proto::KeyValue;
use mvcc::AuthData;

use crate::error::Error;
use crate::registry::Registry;
use crate::server::Server;

/// The data of a file or of a store.
pub struct Saved<'a> {
    /// The name of the data in errors.
    pub name: String,
    /// The keys, in order.
    pub keys: Box<dyn Iterator<Item = io::Result<KeyValue>> + 'a>,
    /// The granted TTLs in seconds, by lease ID.
    pub leases: BTreeMap<i64, i64>,
    pub auth: AuthData,
}

pub struct Side<'a> {
    /// The revision at which the keys are read.
    pub revision: i64,
    /// The revision that the source has reached.
    pub latest: i64,
    source: Source<'a>,
    /// The keys that have been read from the source, but not yet compared.
    page: VecDeque<KeyValue>,
}

enum Source<'a> {
    Saved(Saved<'a>),
    Live { server: Box<Server>, pager: Pager },
}

impl<'a> Side<'a> {
    /// Saved data whose keys are as of `revision`, and whose other parts are as of `latest`.
    pub fn saved(saved: Saved<'a>, revision: i64, latest: i64) -> Self {
        Side { revision, latest, source: Source::Saved(saved), page: VecDeque::new() }
    }

    /// A range of a cluster's keys, at `revision` or, if it has not reached that, at its latest.
    pub async fn live(
        mut server: Server,
        range: (Bytes, Bytes),
        revision: i64,
    ) -> Result<Self, Error> {
        let latest = server.header(&range.0).await?.revision;
        let source = Source::Live { server: server.into(), pager: Pager::new(range) };
        Ok(Side { revision: revision.min(latest), latest, source, page: VecDeque::new() })
    }

    fn is_live(&self) -> bool {
        matches!(self.source, Source::Live { .. })
    }

    /// Returns the next key. If `other` is saved data, it probably has the same values, so their
    /// sizes determine how many keys to request from the server.
    pub(crate) async fn next_key(
        &mut self,
        other: &mut Side<'_>,
    ) -> Result<Option<KeyValue>, Error> {
        let Source::Live { server, pager } = &mut self.source else {
            self.keys_that_fit(1)?;
            return Ok(self.page.pop_front());
        };
        while self.page.is_empty()
            && let Some(mut request) = pager.request(self.revision)
        {
            request.limit = other.keys_that_fit(request.limit)?;
            // `read_sized_page` caps the key count for a server that cannot end a page by its size.
            // That is unnecessary if `keys_that_fit` has just measured the same values, which takes
            // saved data at the same revision that still has keys.
            let is_sized =
                !other.is_live() && other.revision == self.revision && !other.page.is_empty();
            let read = async |client: &_| read_sized_page(client, request.clone(), is_sized).await;
            let response = server.read(read).await;
            let response = response.map_err(|status| match etcd_error(&status) {
                etcd_proto::Error::Compacted => {
                    Error::Compacted { side: server.url.clone(), revision: self.revision }
                }
                _ => server.failure(status),
            })?;
            pager.advance(&response);
            self.page = response.kvs.into();
        }
        Ok(self.page.pop_front())
    }

    /// Reads ahead in saved data, and returns how many of its next `limit` keys fill a page. A live
    /// side returns `limit`.
    pub(crate) fn keys_that_fit(&mut self, limit: i64) -> Result<i64, Error> {
        let Source::Saved(Saved { name, keys, .. }) = &mut self.source else { return Ok(limit) };
        let mut bytes = 0;
        for (index, count) in (1..=limit).enumerate() {
            if index == self.page.len() {
                let next = keys.next().transpose().map_err(|it| Error::unreadable(&*name, it))?;
                self.page.extend(next);
            }
            let Some(pair) = self.page.get(index) else { break };
            bytes += pair_bytes(pair);
            if bytes >= PAGE_BYTES {
                return Ok(count);
            }
        }
        Ok(limit)
    }

    /// Reads the leases with the IDs in `only`, or else all leases, users and roles.
    pub(crate) async fn registry(
        &mut self,
        only: Option<&BTreeSet<i64>>,
    ) -> Result<Registry, Error> {
        let Saved { leases, auth, .. } = match &mut self.source {
            Source::Saved(saved) => saved,
            Source::Live { server, .. } => return server.registry(only).await,
        };
        let mut leases = leases.clone();
        leases.retain(|id, _| only.is_none_or(|only| only.contains(id)));
        let auth = match only {
            Some(_) => AuthData::default(),
            // Revision 0 would mean that the revision is unknown.
            None => AuthData { revision: auth.revision.max(1), ..auth.clone() },
        };
        Ok(Registry { leases, auth, has_passwords: true })
    }

    /// Whether this side's leases, users and roles may be newer than the moment that is compared.
    ///
    /// They may if the source has gone past the compared revision. They also change without raising
    /// that revision, so a running cluster may always be newer than saved data. Two clusters are
    /// both read as they are now, and `compare` reads them twice to detect a change in progress.
    pub(crate) fn may_be_later_than(&self, other: &Side) -> bool {
        self.latest > self.revision || self.is_live() && !other.is_live()
    }
}
