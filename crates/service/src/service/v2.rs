//! The requests of etcd's v2 API on a [`Service`]. A *node* here is a v2 key or directory.
//!
//! Requests go to the backend's `Keyspace`, which has TTLs, directories and watches. It needs a
//! *feature level* (a cluster-wide number that is raised after an upgrade) of at least 2. Below
//! that, *plain* requests, which one `kv::Command` can express, run as such commands.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use health::capacity::Cost;
use identity::RestoreMark;
use kv::v2::{Error, Event, Failure, Indexed, Listing, Node, Page, PageRequest, Watch, Write};
use kv::{
    Consistency, Key, KeyListing, MAX_LISTING_BYTES, MAX_VALUE_BYTES, RequestError, Submission,
    Verdict,
};

use super::Service;
use crate::Permit;
use crate::limits::admission::Admission;
use crate::v2::keyspace::TtlCounts;
use crate::v2::subscription::{Subscription, WatchCounts};

impl Service {
    /// Whether TTLs, directories and watches are known to be available.
    pub fn has_keyspace(&self) -> bool {
        self.keyspace().is_enabled()
    }

    /// Applies a write. Unless it is plain, the caller has checked the feature level. A TTL renewal
    /// may take as long as its client waits (`wait`), because a timeout could cost a lock.
    pub async fn write(
        &self,
        write: Write,
        wait: Option<Duration>,
    ) -> Result<Indexed<Event>, Failure> {
        if self.has_keyspace() || !write.is_plain() {
            let cost = self.admit_write(&write.name, write.cost()).await?;
            let admission = match write.is_renewal() {
                true => self.admitter.admit_refresh().await?.extended_to(wait.unwrap_or_default()),
                false => self.admitter.admit(write.size_bytes()).await?,
            };
            let event = self.keyspace().write(write, admission).await?;
            self.settle(cost, event.value.prev_node.is_some());
            return Ok(event);
        }
        let key = Key::try_from(write.name.as_str()).expect("a plain write names a key");
        let submission = Submission::new(write.command(), write.request_id);
        let answer = self.submit(key.clone(), submission).await?;
        if answer.outcome.verdict != Verdict::Done {
            return Err(Error::from_answer(&write.name, write.operation.compare(), &answer).into());
        }
        let event = Event::from_outcome(write.operation.action(), key, answer.outcome);
        Ok(Indexed::new(event, answer.index, answer.position))
    }

    /// Returns the memory cost of a command on the named node, or fails if there is no room for it.
    pub(super) async fn admit_write(&self, name: &str, cost: Cost) -> Result<Cost, RequestError> {
        // Only two kinds of command are charged: one that adds data, and a delete on CASPaxos,
        // which leaves a tombstone of `history_bytes`.
        if !cost.adds_data() && (cost.history_bytes == 0 || self.raft().is_some()) {
            return Ok(Cost::default());
        }
        // Deleting a key with a TTL frees more than it takes, so a lock can always be released.
        let exact = async || match !cost.adds_data() && self.has_ttl(name).await {
            true => Ok(Cost::default()),
            false => Ok(cost),
        };
        self.context().accountant.admit_write(cost, exact).await
    }

    fn has_ttl<'a>(&'a self, name: &'a str) -> LocalBoxFuture<'a, bool> {
        Box::pin(async move {
            let Ok(key) = Key::try_from(name) else { return false };
            let read = self.get_node(key, Consistency::Linearizable).await;
            read.is_ok_and(|node| node.value.is_some_and(|node| node.ttl.is_some()))
        })
    }

    /// Refunds the charge for a new key if the write found that the key existed already. The charge
    /// for a delete's tombstone is never refunded.
    pub(super) fn settle(&self, cost: Cost, has_existed: bool) {
        self.context().accountant.settle(cost, if has_existed { Cost::default() } else { cost });
    }

    /// Applies one batch of the restore whose ID is `run`, and returns each write's error, if any.
    /// The caller has checked the feature level.
    pub async fn load(
        &self,
        run: RestoreMark,
        writes: Vec<Write>,
    ) -> Result<Vec<Option<Error>>, Failure> {
        let bytes = writes.iter().map(|it| it.name.len() + it.size_bytes()).sum();
        let admission = self.admitter.admit(bytes).await?;
        Ok(self.keyspace().load(run, writes, admission).await?.value)
    }

    /// The cluster's restore state as this node knows it, which may be out of date.
    pub fn restore_mark(&self) -> RestoreMark {
        self.keyspace().restore_mark()
    }

    /// Reads the key `key`, or the stored directory of that name if there is no such key.
    pub async fn get_node(
        &self,
        key: Key,
        consistency: Consistency,
    ) -> Result<Indexed<Option<Node>>, Failure> {
        if !self.has_keyspace() {
            let answer = self.get(key.clone(), consistency).await?;
            // Check again, because the read may have revealed a higher feature level.
            if !self.has_keyspace() {
                let record = answer.outcome.after;
                let node = record.is_live().then(|| Node::from_record(key, record));
                return Ok(Indexed::new(node, answer.index, answer.position));
            }
        }
        self.keyspace().get(key, consistency, self.admitter.admit(0).await?).await
    }

    /// Lists a directory and renders it on a thread that may block.
    pub async fn list_nodes<T: Send + 'static>(
        &self,
        name: String,
        recursive: bool,
        consistency: Consistency,
        connection: u64,
        render: impl FnOnce(Indexed<Listing>) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        if !self.has_keyspace() {
            let prefix = if name.is_empty() { name } else { name + "/" };
            return Ok(self.list(prefix, consistency, |listed| render(to_listing(listed))).await?);
        }
        let permit = self.admitter.scan_permit(MAX_LISTING_BYTES).await?;
        let admission = Admission { connection, ..self.scan_admission(permit.clone()) };
        let listing = self.keyspace().list(name, recursive, consistency, admission).await?;
        Ok(self.context().blocking(permit, move || render(listing)).await?)
    }

    /// Lists part of a directory and renders it on a thread that may block.
    pub async fn page<T: Send + 'static>(
        &self,
        request: PageRequest,
        consistency: Consistency,
        render: impl FnOnce(Page) -> T + Send + 'static,
    ) -> Result<Indexed<T>, Failure> {
        let permit = self.admitter.scan_permit(request.max_bytes + MAX_VALUE_BYTES).await?;
        let page = self.page_with(request, consistency, permit.clone()).await?;
        Ok(self.context().blocking(permit, move || page.map(render)).await?)
    }

    /// Like [`Service::list_nodes`], but reads page by page and joins the pages. Only the nodes
    /// that the pages return count toward the size limit.
    pub async fn join_pages<T: Send + 'static>(
        &self,
        mut request: PageRequest,
        consistency: Consistency,
        render: impl FnOnce(Indexed<Listing>) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let permit = self.admitter.scan_permit(MAX_LISTING_BYTES).await?;
        let max_bytes = self.context().accountant.shared_account.largest_listing_bytes();
        // On Raft, this normally fits the whole listing into one page, and so into one snapshot.
        request.max_bytes = max_bytes;
        let first = self.page_with(request.clone(), consistency, permit.clone()).await?;
        let mut all = Indexed::new(Listing::default(), first.index, first.position);
        let (mut page, mut bytes) = (first.value, 0);
        loop {
            request.limit -= page.nodes.iter().filter(|node| request.counts(node)).count();
            bytes += page.nodes.iter().map(Node::size_bytes).sum::<usize>();
            if bytes > max_bytes {
                if max_bytes < MAX_LISTING_BYTES {
                    // More memory would have allowed this listing, so log and count the rejection.
                    self.context().memory().listings.reject();
                }
                let why = format!("the listing exceeds {max_bytes} bytes");
                return Err(RequestError::TooLarge(why).into());
            }
            all.value.directory = all.value.directory.or(page.directory);
            all.value.nodes.append(&mut page.nodes);
            // Stop at the limit only once a page has returned the directory's own node. The root
            // directory (the empty name) needs none.
            let is_satisfied =
                request.limit == 0 && (request.name.is_empty() || all.value.directory.is_some());
            let Some(next) = page.next.filter(|_| !is_satisfied) else { break };
            request.after = next;
            page = self.page_with(request.clone(), consistency, permit.clone()).await?.value;
        }
        Ok(self.context().blocking(permit, move || render(all)).await?)
    }

    async fn page_with(
        &self,
        request: PageRequest,
        consistency: Consistency,
        permit: Permit,
    ) -> Result<Indexed<Page>, Failure> {
        self.keyspace().page(request, consistency, self.scan_admission(permit)).await
    }

    /// Starts a watch, which takes no permit. The caller has checked the feature level.
    pub async fn watch(&self, watch: Watch) -> Result<Indexed<Subscription>, Failure> {
        let (sink, subscription) = self.subscriptions.open(watch.stream)?;
        self.admitter.check_open()?;
        self.check_serving().await?;
        Ok(self.keyspace().watch(watch, sink).await?.map(|()| subscription))
    }

    pub fn watch_counts(&self) -> WatchCounts {
        self.subscriptions.counts()
    }

    pub fn ttl_counts(&self) -> TtlCounts {
        self.keyspace().ttl_counts()
    }
}

fn to_listing(KeyListing { records, index, position }: KeyListing) -> Indexed<Listing> {
    let nodes = records.into_iter().map(|(key, record)| Node::from_record(key, record));
    Indexed::new(Listing::new(None, nodes.collect()), index, position)
}
