//! Walks over the live keys, page by page, for listings, backups and recursive deletes.
//!
//! As in etcd's v2 API, a `Node` is a key or a directory. Each page merges the listings of a
//! prepare quorum of CASPaxos acceptors. A key's newest version `is_chosen` if an accept quorum has
//! listed it. Otherwise it may be uncommitted, and only a read through the proposer decides its
//! value.

use std::time::Duration;

use caspaxos::{
    AcceptorId, Configuration, Coverage, ListKind, ListRequest, Observe, Observed, Reply, Request,
};
use futures::stream::{self, FuturesUnordered, StreamExt, TryStreamExt};
use identity::{FeatureLevel, RestoreMark};
use kv::v2::{Node, Page, PageBuilder, PageRequest};
use kv::{Key, RequestError};
use tokio::time::{Instant, sleep, timeout};

use super::merged::{Merged, Newest, Scanned};
use super::{AcceptorAdmin, RescanError};
use crate::actors::proposer::shards::Shards;

const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How long to wait for another acceptor, whose page may save reading each key again.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(10);
/// A page of a listing ends after this long, so that its client sees progress over slow links.
const PAGE_TIME: Duration = Duration::from_millis(500);

impl AcceptorAdmin {
    pub(crate) fn shards(&self) -> Shards<'_> {
        Shards { timeout: self.context().timeout(), ..Shards::new(&self.shards) }
    }

    pub(crate) fn restore_mark(&self) -> RestoreMark {
        self.view.restore_mark()
    }

    pub(crate) fn feature_level(&self) -> FeatureLevel {
        self.view.feature_level()
    }

    /// Returns the page of keys after `after` with their remaining TTLs, and the key to continue
    /// after. Deleted keys are included without a value.
    pub async fn nodes(&self, after: Option<Key>) -> Result<(Vec<Node>, Option<Key>), RescanError> {
        let (registers, end) = self.scan("", after).await?;
        let (mut nodes, mut undecided) = (Vec::with_capacity(registers.len()), Vec::new());
        for register in registers {
            match register.is_chosen {
                true => nodes.push(self.node(register).await),
                false => undecided.push(register.entry.key),
            }
        }
        let reads = stream::iter(undecided).map(async |key| {
            let read = self.shards().get(key.clone(), None).await;
            read.map(|read| read.value).map_err(|rejection| RescanError::Refused(key, rejection))
        });
        nodes.extend(reads.buffered(Self::KEYS_AT_ONCE).try_collect::<Vec<_>>().await?);
        nodes.sort_by(|one, other| one.key.cmp(&other.key));
        Ok((nodes, end))
    }

    /// Returns the next page of keys under `prefix` that may exist, and the key to continue after.
    pub(crate) async fn live_keys(
        &self,
        prefix: &str,
        after: Option<Key>,
    ) -> Result<(Vec<Key>, Option<Key>), RequestError> {
        let (mut registers, end) = self.scan(prefix, after).await.map_err(failed)?;
        registers.retain(|register| register.entry.record.is_live() || !register.is_chosen);
        Ok((registers.into_iter().map(|register| register.entry.key).collect(), end))
    }

    /// Part of a directory, with the guarantees of a [`Listing`](caspaxos::Listing). Unlike
    /// `nodes`, it does not read undecided keys, so it may show a write that never takes effect.
    pub(crate) async fn directory_page(&self, request: PageRequest) -> Result<Page, RequestError> {
        let (prefix, began) = (request.prefix(), Instant::now());
        let (mut page, mut scanned) = (PageBuilder::new(request, None), None);
        while !page.is_full() {
            // Appending the highest character skips the keys below a subdirectory.
            let (mut after, skips_contents) = page.position();
            after.extend(skips_contents.then_some(char::MAX));
            let after = Key::try_from(&after[..after.floor_char_boundary(Key::MAX_BYTES)]).ok();
            // The page's position does not advance over tombstones, but `scanned`, the end of the
            // previous scan, does. Continue after whichever is further.
            let (registers, end) = self.scan(&prefix, after.max(scanned)).await.map_err(failed)?;
            for register in registers {
                if register.entry.record.is_live() && !page.is_full() {
                    page.push(self.node(register).await);
                }
            }
            let Some(end) = end else { break };
            if began.elapsed() >= PAGE_TIME {
                page.end_after(&end);
            }
            scanned = Some(end);
        }
        Ok(page.finish())
    }

    async fn node(&self, Newest { entry, lease, .. }: Newest) -> Node {
        let ttl = self.shards().remaining(&entry.key, lease).await;
        Node::from_record(entry.key, entry.record).with_ttl(ttl)
    }

    /// Returns a page of clients' registers and the key to continue after. Retries during a brief
    /// loss of quorum.
    async fn scan(
        &self,
        prefix: &str,
        after: Option<Key>,
    ) -> Result<(Vec<Newest>, Option<Key>), RescanError> {
        let (kind, limit_bytes) = (ListKind::Accepted, Self::PAGE_BYTES);
        let request = ListRequest { kind, prefix: prefix.into(), after, limit_bytes };
        let deadline = Instant::now() + self.context().timeout();
        while Instant::now() < deadline {
            let configuration = self.configuration();
            match self.scan_quorum(&configuration, request.clone()).await {
                // Retry after a reconfiguration: the acceptors that replied may not be a quorum.
                Some(_) if self.configuration().epoch != configuration.epoch => {}
                Some(merged) => return Ok(merged.finish()),
                None => sleep(RETRY_AFTER).await,
            }
        }
        Err(RescanError::NoQuorum)
    }

    async fn scan_quorum<'a>(
        &self,
        configuration: &'a Configuration,
        request: ListRequest,
    ) -> Option<Merged<'a>> {
        // `Scan` also returns TTLs. A cluster at the oldest format version has only `List`.
        let request = match configuration.feature_level() > FeatureLevel::BASE {
            true => Request::Observe(Observe::Scan(Coverage::All, request)),
            false => Request::List(request),
        };
        let asked = configuration.prepare.acceptors.iter();
        let pages: FuturesUnordered<_> =
            asked.map(|id| self.scan_one(id, request.clone())).collect();
        let mut pages = pages.filter_map(std::future::ready);
        let mut merged = Merged::new(configuration);
        while !merged.has_quorum() {
            merged.add(pages.next().await?);
        }
        while !merged.is_chosen()
            && let Ok(Some(page)) = timeout(STRAGGLER_TIMEOUT, pages.next()).await
        {
            merged.add(page);
        }
        Some(merged)
    }

    async fn scan_one(&self, id: &AcceptorId, request: Request) -> Option<Scanned> {
        let (page, annotations) =
            match self.ask(id.clone(), None, request, Self::CALL_TIMEOUT).await? {
                Reply::Listed(page) => (page, Vec::new()),
                Reply::Observed(Observed::Scanned(page, annotations)) => (page, annotations),
                _ => return None,
            };
        Some(Scanned { from: id.clone(), page, annotations })
    }
}

fn failed(error: RescanError) -> RequestError {
    RequestError::Failed(error.to_string())
}
