//! One side of a comparison: saved data, or a running cluster.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

use bytes::Bytes;
use client::v3::{Pager, etcd_error, read_page};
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
}

enum Source<'a> {
    Saved(Saved<'a>),
    Live { server: Box<Server>, pager: Pager, page: VecDeque<KeyValue> },
}

impl<'a> Side<'a> {
    /// Saved data whose keys are as of `revision`, and whose other parts are as of `latest`.
    pub fn saved(saved: Saved<'a>, revision: i64, latest: i64) -> Self {
        Side { revision, latest, source: Source::Saved(saved) }
    }

    /// A range of a cluster's keys, at `revision` or, if it has not reached that, at its latest.
    pub async fn live(
        mut server: Server,
        range: (Bytes, Bytes),
        revision: i64,
    ) -> Result<Self, Error> {
        let latest = server.header(&range.0).await?.revision;
        let source =
            Source::Live { server: server.into(), pager: Pager::new(range), page: VecDeque::new() };
        Ok(Side { revision: revision.min(latest), latest, source })
    }

    fn is_live(&self) -> bool {
        matches!(self.source, Source::Live { .. })
    }

    pub(crate) async fn next_key(&mut self) -> Result<Option<KeyValue>, Error> {
        let (server, pager, page) = match &mut self.source {
            Source::Saved(Saved { name, keys, .. }) => {
                return keys.next().transpose().map_err(|error| Error::unreadable(name, error));
            }
            Source::Live { server, pager, page } => (server, pager, page),
        };
        while page.is_empty()
            && let Some(request) = pager.request(self.revision)
        {
            let response =
                server.read(async |client| read_page(client, request.clone()).await).await;
            let response = response.map_err(|status| match etcd_error(&status) {
                etcd_proto::Error::Compacted => {
                    Error::Compacted { side: server.url.clone(), revision: self.revision }
                }
                _ => server.failure(status),
            })?;
            pager.advance(&response);
            *page = response.kvs.into();
        }
        Ok(page.pop_front())
    }

    /// Reads the leases `only`, or else all leases, users and roles.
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
            None => AuthData { revision: auth.revision.max(1), ..auth.clone() },
        };
        Ok(Registry { leases, auth, has_passwords: true })
    }

    /// Whether this side's leases, users and roles may be newer than the moment that is compared.
    /// They change without a revision, so a cluster may be ahead of saved data at the same one.
    pub(crate) fn may_be_later_than(&self, other: &Side) -> bool {
        self.latest > self.revision || self.is_live() && !other.is_live()
    }
}
