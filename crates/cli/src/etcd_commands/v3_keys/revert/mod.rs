//! `gryadkactl v3 revert`: puts keys back as they were.
//!
//! It first compares the past keys with the present ones and saves the steps in a temporary file.
//! So bad input fails before any write, and a compaction cannot stop the writes halfway.
//! Keys from the history are also saved in a durable file, so an interrupted revert can finish.
//!
//! Start at `Revert::run`. `past` reads the past keys, `steps` plans the writes (*steps*), and
//! `writing` sends them. A user's *share* is the part of the cluster's quota that the user may
//! fill.

mod past;
mod source;
mod steps;
mod writing;

use std::path::PathBuf;

use bytes::Bytes;
use client::v3::{Code, Pager, etcd_error};
use etcd_proto::{Error, KeyValue};
use os::terminal::warn;

use self::source::Source;
use self::steps::{Counts, Plan};
use crate::capacity::{Members, history};
use crate::error::KeyError;
use crate::keyspace::hints::explain_no_match;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::{Keys, Sorter};
use crate::keyspace::v3::spool::explain;
use crate::keyspace::v3::times::describe_start;
use crate::keyspace::v3::when::When;
use crate::output::{say, spinner};

const NO_SHARE: &str = "the keys do not fit into your share of the quota, whose rest is kept for \
    other users. Run the command as the user root, raise the quota, or select fewer keys";

pub struct Revert {
    /// The key to revert, if the command names a single key.
    pub key: Option<Bytes>,
    /// At least one prefix or pattern, unless there is a key.
    pub selection: Selection,
    /// The point to revert to. Optional only with a backup or a snapshot.
    pub to: Option<When>,
    /// The source of the past keys, instead of the cluster's history.
    pub from: Option<PathBuf>,
    /// Keys that were written or deleted after this revision are left alone. With 0
    /// (`--deleted-only`), every existing key is left alone, and only deleted keys come back.
    pub keeps_after: Option<i64>,
    pub ignores_limits: bool,
    /// Whether the keys of a store that requires logins may go into a cluster that does not.
    pub allows_open: bool,
    /// Whether to write. Otherwise the revert is a dry run.
    pub is_confirmed: bool,
}

impl Revert {
    pub(super) async fn run(mut self, nodes: &mut Nodes) -> Result<(), KeyError> {
        self.selection.patterns.extend(self.key.as_deref().map(literal_pattern));
        let header = nodes.header(&self.ranges()[0].0).await?;
        let (mut source, keys) = self.read_past(nodes, header).await?;
        let (past, present) = (source.revision, header.revision);
        let mut plan = Plan::new(keys, self.keeps_after, self.read_kept(nodes, present).await?);
        let again = "; run the command again";
        self.read(nodes, present, again, &mut |pair| plan.compare(pair)).await?;
        let (steps, counts) = plan.finish().map_err(unspooled)?;
        source.check_origin(header);
        if counts.matches == 0 {
            return self.report_no_match(nodes, past).await;
        }
        if let Some(why) = self.find_shortage(nodes, &counts, &source, present).await {
            if self.is_confirmed {
                return Err(KeyError::Failed(why));
            }
            warn(format!("warning: {why}"));
        }
        if counts.leased > 0 {
            say(&format!("skipped {} keys that have or had a lease", counts.leased));
        }
        if counts.total() == 0 {
            say(&format!("nothing to revert to revision {past}"));
            if self.is_confirmed {
                source.release();
            }
        } else if !self.is_confirmed {
            say(&format!(
                "would create {}, change {} and delete {} keys to revert to revision {past}; add \
                 --yes to do it",
                counts.creations, counts.changes, counts.deletions
            ));
        } else {
            source.keep(self.to);
            say(&format!(
                "reverting to revision {past}; to undo this, revert to revision {present}"
            ));
            let written = writing::write(nodes, steps, counts.total()).await;
            // `Unexpected` means that the revert has finished, but skipped keys that clients
            // changed meanwhile. After any other error, the saved keys stay for a rerun.
            if matches!(written, Ok(()) | Err(KeyError::Unexpected(_))) {
                source.release();
            }
            return written;
        }
        Ok(())
    }

    /// The selected keys that existed at `keeps_after`; `None` if that revision is compacted.
    async fn read_kept(&self, nodes: &mut Nodes, present: i64) -> Result<Option<Keys>, KeyError> {
        let mut kept = Sorter::default();
        if let Some(limit) = self.keeps_after.filter(|limit| (1..present).contains(limit)) {
            let mut keep = |pair| kept.push(KeyValue { value: Bytes::new(), ..pair });
            let advice = ", so no deleted key is brought back; --deleted-only brings back all";
            match self.read(nodes, limit, advice, &mut keep).await {
                Err(KeyError::Arguments(compacted)) => {
                    warn(format!("warning: {compacted}"));
                    return Ok(None);
                }
                read => read?,
            }
        }
        kept.finish().map(Some).map_err(unspooled)
    }

    /// The ranges that hold the selected keys. A named key gets a range of just that key, so that
    /// the user needs no permission for other keys.
    fn ranges(&self) -> Vec<(Bytes, Bytes)> {
        match &self.key {
            Some(key) => vec![(key.clone(), [key, &b"\0"[..]].concat().into())],
            None => self.selection.ranges(),
        }
    }

    /// Reports that no key matches. That is an error only for a named key: a prefix may be empty.
    async fn report_no_match(&self, nodes: &Nodes, past: i64) -> Result<(), KeyError> {
        // Turn the zero byte that starts the range of all keys back into an empty prefix.
        let name = |(start, _): (Bytes, Bytes)| if start == "\0" { Bytes::new() } else { start };
        let names = Vec::from_iter(self.ranges().into_iter().map(name));
        let why = explain_no_match(nodes.cluster(), &names, self.key.is_none()).await;
        let why = format!("now and at revision {past}, {why}");
        if self.key.is_some() {
            return Err(KeyError::Arguments(why));
        }
        say(&why);
        Ok(())
    }

    /// Returns why the writes do not fit, if so. Running out of space halfway would stop all
    /// clients' writes, and the end of the user's share would stop the revert. The writes must also
    /// not push the target revision out of a size-limited history, because the unselected keys
    /// could then no longer be reverted to it.
    async fn find_shortage(
        &self,
        nodes: &mut Nodes,
        counts: &Counts,
        source: &Source,
        present: i64,
    ) -> Option<String> {
        if self.ignores_limits || counts.total() == counts.deletions {
            return None;
        }
        let (members, past) = (Members::read(nodes.cluster()).await, source.revision);
        if let Some(shortage) = members.shortage(counts.growth, false) {
            return Some(format!(
                "{shortage}. Raise the limit, select fewer keys, or pass --ignore-limits. A \
                 compaction ends undo for the history that it discards, which may have the only \
                 copy of these keys"
            ));
        }
        match nodes.attempt(async |client| client.call(counts.growth.share).await).await {
            Err(status) if etcd_error(&status) == Error::NoSpace => return Some(NO_SHARE.into()),
            // A server without the method, such as etcd, reports no share.
            Err(status) if status.code() != Code::Unimplemented => {
                warn(format!("note: your share was not checked: {}", nodes.describe(&status)));
            }
            _ => {}
        }
        if !source.needs_history() || !members.discard(counts.growth) {
            return None;
        }
        let since = match history::since(nodes, past, present).await {
            Ok(since) => since,
            Err(status) => {
                let why = nodes.describe(&status);
                warn(format!("note: the size of the history was not checked: {why}"));
                return None;
            }
        };
        let shortage = members.push_out(counts.growth, since)?;
        Some(format!(
            "{shortage} to keep revision {past}. Raise the limit, or select fewer keys. With \
             --ignore-limits, the selected keys come back even after an interruption, but undo \
             ends for all others"
        ))
    }

    /// Passes the selected keys of `revision` to `take`, in order. If that revision has been
    /// compacted, `advice` is appended to the error message.
    async fn read(
        &self,
        nodes: &mut Nodes,
        revision: i64,
        advice: &str,
        take: &mut dyn FnMut(KeyValue) -> std::io::Result<()>,
    ) -> Result<(), KeyError> {
        let progress = spinner("{spinner} {pos} keys read");
        for mut pager in self.ranges().into_iter().map(Pager::new) {
            while let Some(request) = pager.request(revision) {
                let page = match nodes.try_read(&request).await {
                    Err(status) if etcd_error(&status) == Error::Compacted => {
                        let start = describe_start(nodes).await.unwrap_or_default();
                        let why = format!("revision {revision} has been compacted{start}{advice}");
                        return Err(KeyError::Arguments(why));
                    }
                    page => page.map_err(|status| nodes.failure(&status))?,
                };
                pager.advance(&page);
                progress.inc(page.kvs.len() as u64);
                let mut selected =
                    page.kvs.into_iter().filter(|it| self.selection.contains(&it.key));
                progress.suspend(|| selected.try_for_each(&mut *take)).map_err(unspooled)?;
            }
        }
        Ok(())
    }
}

/// Escapes `key` into a glob pattern that matches nothing else.
fn literal_pattern(key: &[u8]) -> Bytes {
    let escape = |byte: &u8| b"*?[\\".contains(byte).then_some(b'\\').into_iter().chain([*byte]);
    key.iter().flat_map(escape).collect()
}

fn unspooled(error: std::io::Error) -> KeyError {
    KeyError::Failed(explain(error))
}
