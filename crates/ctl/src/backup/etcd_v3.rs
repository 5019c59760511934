//! Copies the v3 keyspace of a running etcd, as of one revision.

use std::collections::HashMap;
use std::io::Write;
use std::path::Path;

use etcd_proto::{
    KeyValue, LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest, ResponseHeader,
};
use futures::{StreamExt, stream};

use super::input::Input;
use super::output::{COMPRESSION, Unfinished, unwritten};
use super::restoring::restore_input;
use super::writes::Merge;
use crate::ControlError;
use crate::output::warn;
use ::backup::{Entry, Format, Writer};
use client::v3::{Client, Status, Unary, prefix_range};
use client::{Endpoint, Security};

/// etcd limits a range by count only, so each page's count follows from the size of the last.
const PAGE_BYTES: usize = 4 << 20;
/// Even this many of the largest values fit into one gRPC message.
const MAX_PAGE_KEYS: usize = 1000;
const CONCURRENT_LEASE_READS: usize = 32;

/// The IDs of the leases seen so far, and whether each still existed.
type Leases = HashMap<i64, bool>;

/// A server with the etcd v3 API. It is only read.
pub struct EtcdSource {
    name: String,
    client: Client,
}

impl EtcdSource {
    /// Connects with the source's own certificates, and its user name and password if given.
    pub async fn connect(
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

    /// Saves its keys and leases as a backup. Returns the number of keys.
    pub async fn back_up(&self, path: &Path) -> Result<u64, ControlError> {
        let mut backup = Unfinished::new(path)?;
        self.export(&mut |lines| backup.write(lines)).await?;
        backup.finish()
    }

    /// Reads all of it into a temporary file, and restores that. Returns the number of written keys.
    pub async fn import(
        &self,
        endpoints: &[Endpoint],
        merge: Option<Merge>,
        bump: u64,
    ) -> Result<u64, ControlError> {
        let directory = std::env::temp_dir();
        let unwritten = unwritten(&directory);
        let file = tempfile::tempfile().and_then(|file| zstd::Encoder::new(file, COMPRESSION));
        let mut file = file.map_err(&unwritten)?;
        self.export(&mut |lines| file.write_all(lines).map_err(&unwritten)).await?;
        let (name, file) = (self.name.as_str().into(), file.finish().map_err(&unwritten)?);
        restore_input(Input { name, file, are_lines: false }, endpoints, merge, bump).await
    }

    /// An unchanged source yields the same bytes, so that an interrupted import can resume.
    async fn export(
        &self,
        write: &mut dyn FnMut(&[u8]) -> Result<(), ControlError>,
    ) -> Result<(), ControlError> {
        let ResponseHeader { revision, cluster_id, .. } = self.header().await?;
        let (mut writer, heading) =
            Writer::begin_at("etcd", format!("{cluster_id:x}"), "etcd", None, Format::Extended);
        write(&[heading, writer.entries([Entry::Revision(revision)])].concat())?;
        let (key, range_end) = prefix_range("");
        let mut range = RangeRequest { key, range_end, revision, limit: 16, ..Default::default() };
        let (mut leases, mut has_more) = (Leases::new(), true);
        while has_more {
            let page = self.call(range.clone()).await?;
            let Some(last) = page.kvs.last() else { break };
            (range.key, has_more) = ([&last.key[..], b"\0"].concat().into(), page.more);
            let bytes: usize = page.kvs.iter().map(|it| it.key.len() + it.value.len()).sum();
            let count = page.kvs.len() * PAGE_BYTES / bytes.max(PAGE_BYTES / 2);
            range.limit = count.clamp(1, MAX_PAGE_KEYS) as i64;
            write(&writer.entries(self.with_leases(page.kvs, &mut leases).await?))?;
        }
        let all = self.call(LeaseLeasesRequest {}).await?.leases;
        write(
            &writer
                .entries(self.new_leases(all.iter().map(|it| it.id).collect(), &mut leases).await?),
        )?;
        let latest = self.header().await?.revision;
        if latest > revision {
            warn(format!(
                "warning: the source is still being written; the copy is of revision {revision}, \
                 not {latest}"
            ));
        }
        write(&writer.end(None))
    }

    /// Keys, preceded by their new leases. A key whose lease has ended meanwhile is left out.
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
        mut ids: Vec<i64>,
        leases: &mut Leases,
    ) -> Result<Vec<Entry>, ControlError> {
        ids.retain(|id| *id != 0 && !leases.contains_key(id));
        ids.sort_unstable();
        ids.dedup();
        let read = async |id| (id, self.call(LeaseTimeToLiveRequest { id, keys: false }).await);
        let mut responses = stream::iter(ids).map(read).buffered(CONCURRENT_LEASE_READS);
        let mut entries = Vec::new();
        while let Some((id, response)) = responses.next().await {
            let ttl_seconds = response?.granted_ttl;
            leases.insert(id, ttl_seconds > 0);
            entries.extend((ttl_seconds > 0).then_some(Entry::Lease { id, ttl_seconds }));
        }
        Ok(entries)
    }

    async fn header(&self) -> Result<ResponseHeader, ControlError> {
        let any = RangeRequest { key: "\0".into(), count_only: true, ..Default::default() };
        Ok(self.call(any).await?.header.unwrap_or_default())
    }

    async fn call<Q: Unary>(&self, request: Q) -> Result<Q::Response, ControlError> {
        self.client.call(request).await.map_err(failed(&self.name))
    }
}

fn failed(name: &str) -> impl Fn(Status) -> ControlError {
    move |status| ControlError::NotNow(format!("{name}: {}; nothing was written", status.message()))
}
