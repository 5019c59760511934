//! `gryadkactl v3 history`: the past changes of keys, with their times.
//!
//! It reads the *segments* (files of changes) that `gryadkactl backup --follow` has written to an
//! archive (`of_archive`), or watches a cluster from a past revision (`of_cluster`).
//!
//! A watch has no end, so the list ends once an event or a progress notification reaches the last
//! wanted revision. etcd's notifications may be premature, so on etcd the watch covers all keys if
//! the user may read them: every revision then has an event.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::v3::{Code, Status, prefix_range};
use etcd_proto::times::TimesRequest;
use etcd_proto::{KeyValue, RangeRequest, WatchResponse};
use os::terminal::warn;
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::format::text;
use crate::archive::Archive;
use crate::error::KeyError;
use crate::keyspace::hints::explain_no_match;
use crate::keyspace::v3::changes::{Changes, EVENT_TIMEOUT, WatchEnd, event_of, state_after};
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::times::{self, TimeCursor};
use crate::keyspace::v3::when::{Time, When};
use crate::output::format::KeyFormat;
use crate::output::{is_output_closed, say};

/// How much of a value a line shows.
const SHOWN_BYTES: usize = 60;
/// How often an idle watch is asked for a progress notification.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);
/// An old etcd reports progress while still catching up, so it gets time to send its events first.
const ETCD_PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub struct HistoryQuery {
    pub key: Bytes,
    pub is_prefix: bool,
    /// The first revision, or the time from which changes are listed.
    pub since: Option<When>,
    pub until: When,
    /// How many more changes may be printed.
    pub count: usize,
}

/// The revisions that are still to be listed.
struct Cursor {
    next: i64,
    last: i64,
    /// Whether the nodes store revision timestamps. Such nodes also report watch progress reliably.
    has_times: bool,
    has_printed: bool,
    /// Whether the watch covers all keys, so that an event of revision `last` shows the end.
    sees_all: bool,
}

impl HistoryQuery {
    /// Lists the changes in an archive. It blocks.
    pub fn of_archive(mut self, directory: &Path, format: KeyFormat) -> Result<(), KeyError> {
        if directory.is_file() {
            return Err(KeyError::Arguments(format!(
                "{}: --from needs an archive, the directory that `gryadkactl backup --follow` \
                 writes. To get keys back from a single file, use `gryadkactl revert --from`",
                directory.display()
            )));
        }
        let archive = Archive::open(directory)?;
        let limit = self.count;
        let times =
            self.since.into_iter().chain([self.until]).filter(|it| matches!(it, When::Time(_)));
        times.for_each(|when| archive.explain(when));
        for segment in archive.segments_since(self.since) {
            let mut segment = segment?;
            for change in std::mem::take(&mut segment.changes) {
                let (revision, time) =
                    (change.mod_revision, Time(segment.time_of(change.mod_revision)));
                let is_after = |when| match when {
                    When::Current => false,
                    When::Revision(bound) => revision > bound,
                    When::Time(bound) => time > bound,
                };
                let is_due = |since| {
                    since == When::Revision(revision)
                        || since == When::Time(time)
                        || is_after(since)
                };
                if self.since.is_none_or(is_due) && !is_after(self.until) {
                    self.print(change, Some(time), format);
                }
            }
            if self.is_done() {
                break;
            }
        }
        if self.count == limit && !self.is_done() {
            warn(
                "note: no change matches; an archive has the changes of v3 keys only, not of v2 or Redis keys",
            );
        }
        Ok(())
    }

    pub(super) async fn of_cluster(
        mut self,
        nodes: &mut Nodes,
        format: KeyFormat,
    ) -> Result<(), KeyError> {
        let mut cursor = self.start(nodes).await?;
        let mut failing_since = None;
        while cursor.next <= cursor.last && !self.is_done() {
            let before = cursor.next;
            match self.watch(nodes, &mut cursor, format).await {
                Ok(()) => break,
                Err(WatchEnd::Compacted(oldest)) if !cursor.has_printed => {
                    // On etcd, skip `oldest` if it is also the last revision. It may have no event,
                    // and the watch would then never end.
                    cursor.next = oldest + i64::from(!cursor.has_times && oldest == cursor.last);
                    let first = cursor.next;
                    warn(format!("note: the changes before revision {first} have been compacted"));
                }
                Err(WatchEnd::Compacted(oldest)) => {
                    let why = format!("revisions {before} to {oldest} were compacted meanwhile");
                    return Err(KeyError::Silent(format!("the list is incomplete: {why}")));
                }
                Err(WatchEnd::Failed(status)) => {
                    failing_since = failing_since.filter(|_| cursor.next == before);
                    let since = failing_since.get_or_insert_with(Instant::now);
                    if !nodes.may_retry(&status) || since.elapsed() >= nodes.timeout() {
                        return Err(nodes.failure(&status));
                    }
                    nodes.fail_over().await;
                }
            }
        }
        if !cursor.has_printed && !self.is_done() {
            self.explain_empty_list(nodes).await;
        }
        Ok(())
    }

    async fn explain_empty_list(&self, nodes: &mut Nodes) {
        let (key, range_end) =
            if self.is_prefix { prefix_range(&self.key) } else { (self.key.clone(), Bytes::new()) };
        let range = RangeRequest { key, range_end, limit: 1, keys_only: true, ..<_>::default() };
        if nodes.read(&range).await.is_ok_and(|found| found.kvs.is_empty()) {
            let names = std::slice::from_ref(&self.key);
            let why = explain_no_match(nodes.cluster(), names, self.is_prefix).await;
            warn(format!("note: {why}"));
        } else {
            warn("note: nothing changed in these revisions");
        }
    }

    /// Turns the query's bounds into revisions, and decides how to detect the end of the list.
    async fn start(&self, nodes: &mut Nodes) -> Result<Cursor, KeyError> {
        let (key, _) = prefix_range(&self.key);
        let current = nodes.revision(&key).await?;
        let next = match self.since {
            None => 0,
            Some(When::Current) => current + 1,
            Some(When::Revision(revision)) => revision,
            // Start after the revision that was current just before `time`. If `time` precedes all
            // stored times, start at the beginning.
            Some(When::Time(time)) => match times::find(nodes, &key, Time(time.0 - 1)).await? {
                Ok(revision) => {
                    Time(time.0 - 1).report(revision);
                    revision + 1
                }
                Err(_) => 0,
            },
        };
        let until = times::resolve(nodes, &key, self.until, "").await?;
        let times = nodes.attempt(async |client| times::ask(client, TimesRequest::default()).await);
        let has_times = times.await.map_err(|status| nodes.failure(&status))?.is_some();
        let last = if until == 0 { current } else { until.min(current) };
        let (key, range_end) = prefix_range("");
        let all = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
        let is_denied = |status: Status| status.code() == Code::PermissionDenied;
        let sees_all = !has_times && !nodes.try_read(&all).await.is_err_and(is_denied);
        if !has_times && !sees_all {
            warn("note: this user cannot read all keys, so an old etcd may end the list early");
        }
        // Revision 1 is the empty cluster, so it has no change.
        Ok(Cursor { next: next.max(2), last, has_times, has_printed: false, sees_all })
    }

    /// Prints the changes from `cursor` on through one watch, until the query is complete.
    async fn watch(
        &mut self,
        nodes: &mut Nodes,
        cursor: &mut Cursor,
        format: KeyFormat,
    ) -> Result<(), WatchEnd> {
        let range = match (cursor.sees_all, self.is_prefix) {
            (true, _) => prefix_range(""),
            (false, true) => prefix_range(&self.key),
            (false, false) => (self.key.clone(), Bytes::new()),
        };
        let (client, mut times) = (nodes.client().await?, TimeCursor::default());
        let mut changes = Changes::open(&client, range, cursor.next, false).await?;
        while cursor.next <= cursor.last && !self.is_done() {
            let response = timeout(EVENT_TIMEOUT, next(&mut changes, cursor)).await;
            let WatchResponse { header, events, created, .. } =
                response.map_err(|_| WatchEnd::stalled())??;
            let mut listed = header.filter(|_| !cursor.sees_all && !created).map(|it| it.revision);
            // All times are looked up first, so that a failure leaves no revision half printed.
            let mut timed = Vec::new();
            for event in events {
                let change = state_after(event)?;
                listed = Some(change.mod_revision);
                if change.mod_revision <= cursor.last {
                    timed.push((times.mark_of(&client, change.mod_revision).await?, change));
                }
            }
            for (mark, change) in timed {
                cursor.has_printed |= self.print(change, mark.map(|it| Time(it.time_ms)), format);
            }
            cursor.next = cursor.next.max(listed.map_or(0, |revision| revision + 1));
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.count == 0 || is_output_closed()
    }

    /// Prints a change. Returns false if the query does not select it.
    fn print(&mut self, change: KeyValue, time: Option<Time>, format: KeyFormat) -> bool {
        let KeyValue { key, value, mod_revision, version, .. } = &change;
        if self.is_done() || !(*key == self.key || self.is_prefix && key.starts_with(&self.key)) {
            return false;
        }
        self.count -= 1;
        let time = time.map(Time::exact);
        let start = format!("{mod_revision}\t{}", time.as_deref().unwrap_or("-"));
        match version {
            _ if format == KeyFormat::Json => {
                let mut event = json!(event_of(change));
                event["time"] = time.into();
                say(&event.to_string());
            }
            0 => say(&format!("{start}\tdelete\t{}", text(key))),
            _ if value.len() > SHOWN_BYTES => {
                let (shown, bytes) = (text(&value[..SHOWN_BYTES]), value.len());
                say(&format!("{start}\tset\t{}\t{shown}... ({bytes} bytes)", text(key)));
            }
            _ => say(&format!("{start}\tset\t{}\t{}", text(key), text(value))),
        }
        true
    }
}

async fn next(changes: &mut Changes, cursor: &Cursor) -> Result<WatchResponse, WatchEnd> {
    let interval = if cursor.has_times { PROGRESS_INTERVAL } else { ETCD_PROGRESS_INTERVAL };
    loop {
        match timeout(interval, changes.next()).await {
            Ok(response) => return response,
            Err(_) if !cursor.sees_all => changes.request_progress().await?,
            Err(_) => {}
        }
    }
}
