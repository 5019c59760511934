//! `V3Keys`: the `gryadkactl v3` commands, which work on the keys of etcd's v3 API. `Nodes` handles
//! the failover: it retries reads, and sends each write once. Revision 0 means the current one, and
//! a `When` is a revision, a time, or the present.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::v3::prefix_range;
use etcd_proto::{
    DeleteRangeRequest, KeyValue, LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest,
};
use serde::Serialize;

use super::compact;
use super::format::{show_json, show_keys, text};
use super::history::HistoryQuery;
use super::revert::Revert;
use super::watch::Watch;
use crate::cluster::ClusterHandle;
use crate::error::KeyError;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::times::resolve;
use crate::keyspace::v3::when::When;
use crate::output::format::KeyFormat;
use crate::output::prompt::confirm;
use crate::output::{is_output_closed, print, print_value, save, say};

const KEYS_PER_PAGE: u64 = 10_000;
const VALUES_PER_PAGE: u64 = 200;

/// The v3 keys of a cluster. Each command prints its result.
pub struct V3Keys {
    nodes: Nodes,
    format: KeyFormat,
}

impl V3Keys {
    /// Creates the client. The timeout of `cluster` applies to each request, including its retries.
    pub async fn new(cluster: &ClusterHandle, format: KeyFormat) -> Result<V3Keys, KeyError> {
        Ok(V3Keys { nodes: Nodes::new(cluster, cluster.timeouts().request).await?, format })
    }

    /// Converts `when` to a revision, or to 0 for the current one. The user needs the permission to
    /// read keys that start with `prefix`.
    pub(crate) async fn resolve(&mut self, prefix: Bytes, when: When) -> Result<i64, KeyError> {
        resolve(&mut self.nodes, &prefix_range(prefix).0, when, "").await
    }

    /// Lists past changes.
    pub(crate) async fn history(mut self, query: HistoryQuery) -> Result<(), KeyError> {
        query.of_cluster(&mut self.nodes, self.format).await
    }

    /// Puts keys back as they were.
    pub(crate) async fn revert(mut self, revert: Revert) -> Result<(), KeyError> {
        revert.run(&mut self.nodes).await
    }

    async fn find(&mut self, key: Bytes, revision: i64) -> Result<KeyValue, KeyError> {
        let range = RangeRequest { key, revision, ..Default::default() };
        self.nodes.read(&range).await?.kvs.pop().ok_or_else(|| KeyError::Absent(text(&range.key)))
    }

    /// Writes a key's value to a file.
    pub(crate) async fn save(mut self, key: Bytes, path: &Path) -> Result<(), KeyError> {
        save(path, &self.find(key, 0).await?.value)
    }

    /// Prints a key's value.
    pub async fn get(mut self, key: Bytes, revision: i64) -> Result<(), KeyError> {
        let found = self.find(key, revision).await?;
        match self.format {
            KeyFormat::Simple => print_value(&found.value),
            KeyFormat::Raw => print(&found.value),
            KeyFormat::Json | KeyFormat::Table => show_keys(&[found], self.format),
        }
        Ok(())
    }

    /// Sets a key, attached to a new lease if it has a TTL.
    pub(crate) async fn put(
        mut self,
        key: Bytes,
        value: Bytes,
        ttl: Option<Duration>,
    ) -> Result<(), KeyError> {
        let mut put = PutRequest { key: key.clone(), value, ..Default::default() };
        if let Some(ttl) = ttl {
            let grant = LeaseGrantRequest { ttl: ttl.as_secs() as i64, id: 0 };
            put.lease = self.nodes.write(&key, grant).await?.id;
        }
        let response = self.nodes.write(&key, put).await?;
        self.report(&response, "OK");
        Ok(())
    }

    /// Deletes a key.
    pub(crate) async fn delete(mut self, key: Bytes) -> Result<(), KeyError> {
        let delete = DeleteRangeRequest { key: key.clone(), ..Default::default() };
        let response = self.nodes.write(&key, delete).await?;
        if response.deleted == 0 {
            return Err(KeyError::Absent(text(&key)));
        }
        self.report(&response, "OK");
        Ok(())
    }

    /// Deletes the keys with a prefix atomically, and prints their number.
    pub(crate) async fn delete_prefix(
        mut self,
        prefix: Bytes,
        is_confirmed: bool,
    ) -> Result<(), KeyError> {
        let (key, range_end) = prefix_range(&prefix);
        if !is_confirmed {
            confirm(format!("delete all v3 keys that start with \"{}\"?", text(&prefix))).await?;
        }
        let delete = DeleteRangeRequest { key: key.clone(), range_end, prev_kv: false };
        let response = self.nodes.write(&key, delete).await?;
        self.report(&response, &response.deleted.to_string());
        Ok(())
    }

    /// Lists the keys with a prefix, in pages that are all read at one revision.
    pub(crate) async fn list(
        mut self,
        prefix: Bytes,
        revision: i64,
        limit: Option<u64>,
    ) -> Result<(), KeyError> {
        let keys_only = matches!(self.format, KeyFormat::Simple | KeyFormat::Raw);
        let (key, range_end) = prefix_range(prefix);
        let mut range = RangeRequest { key, range_end, revision, keys_only, ..Default::default() };
        let (mut left, mut unprinted) = (limit.unwrap_or(u64::MAX), Vec::new());
        while left > 0 && !is_output_closed() {
            range.limit = left.min(if keys_only { KEYS_PER_PAGE } else { VALUES_PER_PAGE }) as i64;
            let page = self.nodes.read(&range).await?;
            let Some(last) = page.kvs.last() else { break };
            range.key = [&last.key[..], b"\0"].concat().into();
            if range.revision == 0 {
                range.revision = page.header.unwrap_or_default().revision;
            }
            left = if page.more { left.saturating_sub(page.kvs.len() as u64) } else { 0 };
            match self.format {
                // Print a table only at the end, because its column widths depend on all rows.
                KeyFormat::Table => unprinted.extend(page.kvs),
                format => show_keys(&page.kvs, format),
            }
        }
        show_keys(&unprinted, self.format);
        Ok(())
    }

    /// Prints `count` events, or all until the output closes. Revision 0 skips past events.
    pub(crate) async fn watch(
        mut self,
        key: Bytes,
        is_prefix: bool,
        revision: i64,
        count: Option<usize>,
    ) -> Result<(), KeyError> {
        let (key, range_end) = if is_prefix { prefix_range(key) } else { (key, Bytes::new()) };
        let current = self.nodes.revision(&key).await?;
        let start_revision = if revision == 0 { current + 1 } else { revision };
        let request = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        Watch::new(request, count, self.format).run(&mut self.nodes).await
    }

    /// Discards the history before a revision.
    pub(crate) async fn compact(mut self, when: When) -> Result<(), KeyError> {
        let (revision, response) = compact::before(&mut self.nodes, when).await?;
        self.report(&response, &format!("compacted to revision {revision}"));
        Ok(())
    }

    /// Discards all history, including the names of the keys that were deleted last.
    pub(crate) async fn compact_all(mut self) -> Result<(), KeyError> {
        let (revision, response) = compact::all(&mut self.nodes).await?;
        self.report(&response, &format!("compacted to revision {revision}"));
        Ok(())
    }

    fn report(&self, response: &impl Serialize, summary: &str) {
        if self.format == KeyFormat::Json { show_json(response) } else { say(summary) }
    }
}
