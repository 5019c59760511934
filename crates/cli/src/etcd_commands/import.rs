//! `gryadkactl import-etcd`: copies the v3 keyspace of a running etcd.
//!
//! The keys are read at one revision, and then brought up to date by watching until the writers
//! have stopped. A copy succeeds only if no client has written by the time that it is complete.

use std::collections::{BTreeSet, HashMap};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use backup::{Entry, Format, Writer};
use client::v3::{CONCURRENT_READS, Client, Pager, Status, Unary, prefix_range, read_page};
use client::{Endpoint, Security};
use etcd_proto::event::EventType;
use etcd_proto::{KeyValue, LeaseLeasesRequest, LeaseTimeToLiveRequest, ResponseHeader};
use futures::{StreamExt, stream};
use os::terminal::warn;
use tokio::time::timeout;

use crate::backup::input::{HighWaterMark, Input};
use crate::backup::output::{TEMPORARY_COMPRESSION, unwritten};
use crate::backup::pending_file::PendingFile;
use crate::cluster::ClusterHandle;
use crate::cluster::server::is_v3_protected;
use crate::error::ControlError;
use crate::keyspace::v3::changes::{Changes, EVENT_TIMEOUT, WatchEnd, header, state_after};
use crate::keyspace::v3::sorter::Sorter;
use crate::keyspace::v3::spool::explain;
use crate::restore::restorer::{RestoreOptions, restore_input};

/// The maximum number of keys between two checksums of the backup.
const PART_KEYS: usize = 1000;
const PART_BYTES: usize = 4 << 20;
/// Writers count as stopped after this long without a write.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// How long an import waits for writers to stop.
const WRITERS_TIMEOUT: Duration = Duration::from_secs(30);

/// For each lease ID seen so far, whether the lease still existed when it was read.
type Leases = HashMap<i64, bool>;

/// All keys of the source as of `revision`.
#[derive(Default)]
struct Keys {
    cluster_id: u64,
    revision: i64,
    sorter: Sorter,
}

impl Keys {
    /// Catches up with the source's current revision. Returns whether any client wrote. Deletions
    /// by an ended lease do not count, because those keys would expire in the copy too.
    async fn catch_up(&mut self, client: &Client) -> Result<bool, Status> {
        let latest = header(client, &prefix_range("").0).await?.revision;
        if latest < self.revision {
            return Err(Status::aborted("its revision went back"));
        } else if latest == self.revision {
            return Ok(false);
        }
        let mut changes = Changes::open(client, prefix_range(""), self.revision + 1, true).await?;
        // The leases whose expiry may explain a deletion. Any other event adds lease 0.
        let mut leases = BTreeSet::new();
        while self.revision < latest {
            let response = timeout(EVENT_TIMEOUT, changes.next()).await;
            let response = response.unwrap_or(Err(WatchEnd::stalled())).map_err(|end| {
                let why = match &end {
                    WatchEnd::Compacted(_) => "the revision has been compacted",
                    WatchEnd::Failed(status) => status.message(),
                };
                Status::aborted(format!("cannot watch its changes: {why}"))
            })?;
            for event in response.events {
                let deleted =
                    event.prev_kv.as_ref().filter(|_| event.r#type() == EventType::Delete);
                leases.insert(deleted.map_or(0, |previous| previous.lease));
                let change = state_after(event)?;
                self.revision = change.mod_revision;
                self.sorter.push(change).map_err(|error| Status::internal(explain(error)))?;
            }
        }
        if leases.contains(&0) {
            return Ok(true);
        }
        for id in leases {
            if client.call(LeaseTimeToLiveRequest { id, keys: false }).await?.granted_ttl > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The revision and leases of a finished copy, against which later writes are detected.
struct Copied {
    revision: i64,
    leases: Leases,
}

/// A server with the etcd v3 API, from which keys are copied. It is never written to.
pub struct EtcdSource {
    name: String,
    client: Client,
}

impl EtcdSource {
    /// Connects with the source's own certificates, and its user name and password if given.
    pub(crate) async fn connect(
        endpoint: &Endpoint,
        security: &Security,
        login: Option<(&str, &str)>,
    ) -> Result<EtcdSource, ControlError> {
        let name = endpoint.name();
        let mut client =
            Client::connect_with(endpoint.url(), security).await.map_err(failed(name))?;
        if let Some((user, password)) = login {
            client = client.authenticate(user, password).await.map_err(failed(name))?;
        }
        Ok(EtcdSource { name: name.into(), client })
    }

    /// Saves the source's keys and leases as a backup, and returns the number of keys. If clients
    /// keep writing, the file is still saved as of one revision, but the result is an error.
    pub async fn back_up(&self, path: &Path) -> Result<u64, ControlError> {
        let mut backup = PendingFile::new(path)?;
        let mut keys = self.read().await?;
        self.catch_up(&mut keys).await?;
        let copied = self.export(keys, &mut |lines| backup.write(lines)).await?;
        let (revision, count) = (copied.revision, backup.finish()?);
        self.check_unchanged(copied).await.map(|()| count).map_err(|why| {
            ControlError::NotNow(format!(
                "the backup was saved as of revision {revision}, but {why}; stop all writers and \
                 run the command again"
            ))
        })
    }

    /// Copies the source to a temporary file and restores it. Returns the number of written keys.
    /// Fails if the source requires logins and the target does not.
    pub(crate) async fn import_into(
        &self,
        target: &ClusterHandle,
        options: RestoreOptions,
    ) -> Result<u64, ControlError> {
        let mut keys = self.read().await?;
        if !self.catch_up(&mut keys).await? {
            return Err(ControlError::NotNow(format!(
                "{} is still being written; stop all writers and run the command again. Nothing \
                 was written",
                self.name
            )));
        }
        let directory = std::env::temp_dir();
        let unwritten = unwritten(&directory);
        let file =
            tempfile::tempfile().and_then(|file| zstd::Encoder::new(file, TEMPORARY_COMPRESSION));
        let mut file = file.map_err(&unwritten)?;
        let copied =
            self.export(keys, &mut |lines| file.write_all(lines).map_err(&unwritten)).await?;
        let (name, file) = (self.name.as_str().into(), file.finish().map_err(&unwritten)?);
        let input = Input { name, file, are_lines: false };
        let revision = copied.revision;
        let count = restore_input(input, target, options, HighWaterMark::default()).await?;
        self.check_unchanged(copied).await.map(|()| count).map_err(|why| {
            ControlError::Refused(format!(
                "the keys were imported as of revision {revision}, but {why}; do not switch \
                 clients. Stop all writers, and import into an empty cluster"
            ))
        })
    }

    /// Reads all keys at the current revision.
    async fn read(&self) -> Result<Keys, ControlError> {
        let ResponseHeader { revision, cluster_id, .. } =
            header(&self.client, &prefix_range("").0).await.map_err(failed(&self.name))?;
        let (directory, mut pager) = (std::env::temp_dir(), Pager::new(prefix_range("")));
        let mut sorter = Sorter::default();
        while let Some(request) = pager.request(revision) {
            let page = read_page(&self.client, request).await.map_err(failed(&self.name))?;
            pager.advance(&page);
            for pair in page.kvs {
                sorter.push(pair).map_err(unwritten(&directory))?;
            }
        }
        Ok(Keys { cluster_id, revision, sorter })
    }

    /// Follows the source until its writers have stopped. Returns false on timeout.
    async fn catch_up(&self, keys: &mut Keys) -> Result<bool, ControlError> {
        let mut deadline = None;
        while keys.catch_up(&self.client).await.map_err(failed(&self.name))? {
            let deadline = *deadline.get_or_insert_with(|| {
                let seconds = WRITERS_TIMEOUT.as_secs();
                warn(format!("the source has changed; following it for up to {seconds} s"));
                Instant::now() + WRITERS_TIMEOUT
            });
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(QUIET_TIME).await;
        }
        Ok(true)
    }

    /// Writes the keys as a backup. Equal keys yield equal bytes, so that an import can resume.
    async fn export(
        &self,
        Keys { cluster_id, revision, sorter }: Keys,
        write: &mut dyn FnMut(&[u8]) -> Result<(), ControlError>,
    ) -> Result<Copied, ControlError> {
        let is_protected = is_v3_protected(&self.client).await.map_err(failed(&self.name))?;
        let cluster_id = format!("{cluster_id:x}");
        let (mut writer, first_line) =
            Writer::begin("etcd", cluster_id, "etcd", None, Format::Extended, is_protected);
        write(&[first_line, writer.entries([Entry::Revision(revision)])].concat())?;
        let (directory, mut leases) = (std::env::temp_dir(), Leases::new());
        let mut keys = sorter.finish().map_err(unwritten(&directory))?.peekable();
        let (mut part, mut bytes) = (Vec::new(), 0);
        while let Some(pair) = keys.next() {
            let pair = pair.map_err(unwritten(&directory))?;
            bytes += pair.key.len() + pair.value.len();
            part.push(pair);
            if part.len() >= PART_KEYS || bytes >= PART_BYTES || keys.peek().is_none() {
                bytes = 0;
                let entries = self.with_leases(std::mem::take(&mut part), &mut leases).await?;
                write(&writer.entries(entries))?;
            }
        }
        let all = self.call(LeaseLeasesRequest {}).await?.leases;
        let entries = self.new_leases(all.iter().map(|it| it.id).collect(), &mut leases).await?;
        write(&writer.entries(entries))?;
        write(&writer.end(None))?;
        Ok(Copied { revision, leases })
    }

    /// Fails, with the reason, unless the copy has every write that the source has acknowledged.
    async fn check_unchanged(&self, Copied { revision, leases }: Copied) -> Result<(), String> {
        let check = async {
            let all = self.client.call(LeaseLeasesRequest {}).await?.leases;
            let has_new_lease = all.iter().any(|it| !leases.contains_key(&it.id));
            let mut keys = Keys { revision, ..Keys::default() };
            Ok::<_, Status>(has_new_lease || keys.catch_up(&self.client).await?)
        };
        match check.await {
            Ok(false) => Ok(()),
            Ok(true) => Err(format!("{} has been written since", self.name)),
            Err(status) => {
                Err(format!("{} may have been written since ({})", self.name, status.message()))
            }
        }
    }

    /// Returns the entries for `pairs`, preceded by their leases that are not yet in `leases`. A
    /// key whose lease has ended meanwhile is left out.
    async fn with_leases(
        &self,
        pairs: Vec<KeyValue>,
        leases: &mut Leases,
    ) -> Result<Vec<Entry>, ControlError> {
        let mut entries =
            self.new_leases(pairs.iter().map(|it| it.lease).collect(), leases).await?;
        let live = pairs.into_iter().filter(|it| it.lease == 0 || leases[&it.lease]);
        entries.extend(live.map(Entry::KeyValue));
        match entries.iter().find(|entry| entry.size_bytes() > Entry::MAX_V3_BYTES) {
            None => Ok(entries),
            Some(large) => Err(ControlError::Refused(format!(
                "{large} and its value exceed {} bytes. Nothing was written",
                Entry::MAX_V3_BYTES
            ))),
        }
    }

    async fn new_leases(
        &self,
        mut ids: BTreeSet<i64>,
        leases: &mut Leases,
    ) -> Result<Vec<Entry>, ControlError> {
        ids.retain(|id| *id != 0 && !leases.contains_key(id));
        let read = async |id| (id, self.call(LeaseTimeToLiveRequest { id, keys: false }).await);
        let mut responses = stream::iter(ids).map(read).buffered(CONCURRENT_READS);
        let mut entries = Vec::new();
        while let Some((id, response)) = responses.next().await {
            let ttl_seconds = response?.granted_ttl;
            leases.insert(id, ttl_seconds > 0);
            entries.extend((ttl_seconds > 0).then_some(Entry::Lease { id, ttl_seconds }));
        }
        Ok(entries)
    }

    async fn call<Q: Unary>(&self, request: Q) -> Result<Q::Response, ControlError> {
        self.client.call(request).await.map_err(failed(&self.name))
    }
}

fn failed(name: &str) -> impl Fn(Status) -> ControlError {
    move |status| ControlError::NotNow(format!("{name}: {}; nothing was written", status.message()))
}
