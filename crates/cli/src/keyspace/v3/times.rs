//! Converts between times and revisions. A cluster stores *time marks*: each is the timestamp of
//! one revision, and also applies to the later revisions up to the next mark.
//!
//! Commands that accept a time, such as `gryadkactl v3 revert --to`, call `resolve`. Its `key` is
//! any key that the user may read: a linearizable read of it brings the node up to date, because a
//! node reads its marks locally.

use bytes::Bytes;
use client::v3::{Client, Code, Status};
use etcd_proto::times::{TimeMark, TimesRequest, TimesResponse};

use super::changes::header;
use super::marks::{RevisionAtTime, Search};
use super::nodes::Nodes;
use super::when::{Time, When};
use crate::error::KeyError;

const NO_TIMES: &str = "this cluster has no times for its revisions; etcd keeps none, and gryadka \
                        starts at feature level 6. Give a revision instead";

/// Requests time marks. Returns `None` for etcd, which keeps no times.
pub async fn ask(client: &Client, request: TimesRequest) -> Result<Option<TimesResponse>, Status> {
    match client.call(request).await {
        Err(status) if status.code() == Code::Unimplemented => Ok(None),
        response => response.map(Some),
    }
}

/// The cluster's oldest stored timestamp, for a requested time that precedes it.
pub struct Start {
    first: TimeMark,
    /// Whether the history still has revisions before `first`. Those have no timestamps.
    has_earlier: bool,
}

/// Finds the revision that was current at `time`. The inner error means that `time` precedes the
/// oldest stored timestamp.
pub async fn find(
    nodes: &mut Nodes,
    key: &Bytes,
    time: Time,
) -> Result<Result<i64, Start>, KeyError> {
    let no_times = || KeyError::Arguments(NO_TIMES.into());
    let mut search = Search::new(time);
    // Read all timestamps, because any of them may show that another came from a wrong clock.
    let mut request = TimesRequest { revision: 0, time_ms: Some(i64::MIN) };
    let times = loop {
        let page =
            nodes.attempt(async |client| header(client, key).await.and(ask(client, request).await));
        let page = page.await.map_err(|status| nodes.failure(&status))?.ok_or_else(no_times)?;
        if page.marks.first().is_some_and(|first| first.revision > request.revision) {
            // A compaction has removed the timestamps that were read so far, so start again.
            search = Search::new(time);
        }
        page.marks.iter().for_each(|mark| search.push(*mark));
        match page.marks.last().filter(|last| page.more && last.revision > request.revision) {
            Some(last) => request = TimesRequest { revision: last.revision, time_ms: None },
            None => break page,
        }
    };
    let place = search.finish(times.revision, Time::now());
    match place.map_err(|error| KeyError::Arguments(error.to_string()))? {
        RevisionAtTime { before: Some(_), revision, .. } => Ok(Ok(revision)),
        // Before its first write, a cluster has always been at revision 1.
        RevisionAtTime { revision: 1, .. } if times.compacted <= 1 => Ok(Ok(1)),
        RevisionAtTime { after: Some(first), revision, .. } => {
            Ok(Err(Start { first, has_earlier: revision >= times.compacted }))
        }
        RevisionAtTime { after: None, .. } => Err(no_times()),
    }
}

/// Converts `when` to a revision, or to 0 for the current one. If a time is older than the history,
/// `advice` is appended to the error message.
pub async fn resolve(
    nodes: &mut Nodes,
    key: &Bytes,
    when: When,
    advice: &str,
) -> Result<i64, KeyError> {
    match when {
        When::Current => Ok(0),
        When::Revision(revision) => Ok(revision),
        When::Time(time) => {
            let found = find(nodes, key, time).await?.inspect(|revision| time.report(*revision));
            found.map_err(|Start { first, has_earlier }| {
                if has_earlier {
                    return KeyError::Arguments(format!(
                        "the cluster's times begin with revision {}, at {}. Its history also has \
                         revision {}, from before a conversion or an upgrade; give a revision",
                        first.revision,
                        Time(first.time_ms).exact(),
                        first.revision - 1
                    ));
                }
                KeyError::Arguments(format!(
                    "the history does not reach back to {}; the earliest time is {}{advice}",
                    time.with_zone(),
                    Time(first.time_ms).rounded_up()
                ))
            })
        }
    }
}

/// Describes where a compacted history starts, if the cluster reports it.
pub async fn describe_start(nodes: &mut Nodes) -> Option<String> {
    let request = TimesRequest::default();
    let times = nodes.attempt(async |client| ask(client, request).await).await.ok()??;
    let earliest = |first: &TimeMark| {
        format!(", and the earliest time is {}", Time(first.time_ms).rounded_up())
    };
    let earliest = times.marks.first().map_or_default(earliest);
    Some(format!("; the oldest revision is {}{earliest}", times.compacted))
}

/// Looks up the stored times of ascending revisions, and fetches them a page at a time.
#[derive(Default)]
pub struct TimeCursor(TimesResponse);

impl TimeCursor {
    /// Returns the time mark that applies to `revision`. The node must have reached that revision.
    pub async fn mark_of(
        &mut self,
        client: &Client,
        revision: i64,
    ) -> Result<Option<TimeMark>, Status> {
        let last = self.0.marks.last().filter(|_| self.0.more);
        if revision > last.map_or(self.0.revision, |mark| mark.revision) {
            let never = TimesResponse { revision: i64::MAX, ..TimesResponse::default() };
            self.0 = ask(client, TimesRequest { revision, time_ms: None }).await?.unwrap_or(never);
        }
        let covering = self.0.marks.partition_point(|mark| mark.revision <= revision);
        Ok(covering.checked_sub(1).map(|at| self.0.marks[at]))
    }
}
