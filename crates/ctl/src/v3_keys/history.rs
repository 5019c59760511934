//! `gryadkactl v3 history`: the past changes of keys, with their times.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::times::TimesRequest;
use etcd_proto::{KeyValue, WatchResponse};
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::format::text;
use crate::backup::Archive;
use crate::output::{is_output_closed, say, warn};
use crate::v3_data::changes::{Changes, EVENT_TIMEOUT, WatchEnd, event_of, state_after};
use crate::v3_data::nodes::Nodes;
use crate::v3_data::times::{self, TimeCursor};
use crate::v3_data::when::{Time, When};
use crate::{KeyError, KeyFormat};
use client::v3::prefix_range;

/// How much of a value a line shows.
const SHOWN_BYTES: usize = 60;
/// How often a silent watch is asked whether it has sent everything.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

#[doc(hidden)]
pub struct HistoryQuery {
    pub key: Bytes,
    pub is_prefix: bool,
    /// The first revision, or the time after which changes are listed.
    pub since: Option<When>,
    pub until: When,
    /// How many more changes may be printed.
    pub count: usize,
}

/// The revisions that are still to be listed.
struct Cursor {
    next: i64,
    last: i64,
    /// Whether the nodes keep times. Those also report a watch's progress reliably.
    has_times: bool,
    has_printed: bool,
}

impl HistoryQuery {
    /// Lists the changes in an archive. It blocks.
    pub fn of_archive(mut self, directory: &Path, format: KeyFormat) -> Result<(), KeyError> {
        let archive = Archive::open(directory)?;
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
                let is_due = |since| since == When::Revision(revision) || is_after(since);
                if self.since.is_none_or(is_due) && !is_after(self.until) {
                    self.print(change, Some(time), format);
                }
            }
            if self.is_done() {
                break;
            }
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
                    // etcd may have no event at that revision, so a watch could not end there.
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
        Ok(())
    }

    async fn start(&self, nodes: &mut Nodes) -> Result<Cursor, KeyError> {
        let (key, _) = prefix_range(&self.key);
        let current = nodes.revision(&key).await?;
        let next = match self.since {
            None => 0,
            Some(When::Current) => current + 1,
            Some(When::Revision(revision)) => revision,
            Some(When::Time(time)) => match times::find(nodes, &key, time).await? {
                Ok(revision) => {
                    time.report(revision);
                    revision + 1
                }
                Err(_) => 0,
            },
        };
        let until = times::resolve(nodes, &key, self.until, "").await?;
        let times = nodes.attempt(async |client| times::ask(client, TimesRequest::default()).await);
        let has_times = times.await.map_err(|status| nodes.failure(&status))?.is_some();
        let last = if until == 0 { current } else { until.min(current) };
        // Revision 1 is that of an empty cluster.
        Ok(Cursor { next: next.max(2), last, has_times, has_printed: false })
    }

    /// Returns once it has listed the last revision.
    async fn watch(
        &mut self,
        nodes: &mut Nodes,
        cursor: &mut Cursor,
        format: KeyFormat,
    ) -> Result<(), WatchEnd> {
        let range = match (cursor.has_times, self.is_prefix) {
            // Only the event of the last revision shows the end, whichever key it has.
            (false, _) => prefix_range(""),
            (true, true) => prefix_range(&self.key),
            (true, false) => (self.key.clone(), Bytes::new()),
        };
        let (client, mut times) = (nodes.client().await?, TimeCursor::default());
        let mut changes = Changes::open(&client, range, cursor.next, false).await?;
        while cursor.next <= cursor.last && !self.is_done() {
            let response = timeout(EVENT_TIMEOUT, next(&mut changes, cursor.has_times)).await;
            let WatchResponse { header, events, created, .. } =
                response.map_err(|_| WatchEnd::stalled())??;
            let mut listed = header.filter(|_| cursor.has_times && !created).map(|it| it.revision);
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

    /// Returns false if the change is not asked for.
    fn print(&mut self, change: KeyValue, time: Option<Time>, format: KeyFormat) -> bool {
        let KeyValue { key, value, mod_revision, version, .. } = &change;
        if self.is_done() || !(*key == self.key || self.is_prefix && key.starts_with(&self.key)) {
            return false;
        }
        self.count -= 1;
        let time = time.map(|time| time.to_string());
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

async fn next(changes: &mut Changes, asks_for_progress: bool) -> Result<WatchResponse, WatchEnd> {
    loop {
        match timeout(PROGRESS_INTERVAL, changes.next()).await {
            Ok(response) => return response,
            Err(_) if asks_for_progress => changes.request_progress().await?,
            Err(_) => {}
        }
    }
}
