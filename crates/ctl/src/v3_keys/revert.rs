//! `gryadkactl v3 revert`: puts keys back as they were.
//!
//! It first compares the past keys with the present ones and saves the steps in a temporary file.
//! So bad input fails before any write, and a compaction cannot stop the writes halfway.

mod steps;
mod writing;

use std::path::PathBuf;

use etcd_proto::{Error, KeyValue};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use self::steps::Plan;
use crate::KeyError;
use crate::backup::{PastKeys, read_keys};
use crate::output::say;
use crate::v3_data::nodes::{Nodes, etcd_error};
use crate::v3_data::pager::Pager;
use crate::v3_data::selection::Selection;
use crate::v3_data::sorter::Keys;
use crate::v3_data::spool::{Spool, explain};
use crate::v3_data::times::{describe_start, find, resolve};
use crate::v3_data::when::When;

const ADVICE: &str = ". For an earlier state, pass --from with an archive, a backup or a snapshot";

#[doc(hidden)]
pub struct Revert {
    /// At least one prefix or pattern.
    pub selection: Selection,
    /// Only a backup or a snapshot needs none.
    pub to: Option<When>,
    /// The source of the past keys, instead of the cluster's history.
    pub from: Option<PathBuf>,
    /// Whether keys that exist now are left alone.
    pub is_deleted_only: bool,
    /// Whether it writes.
    pub is_confirmed: bool,
}

impl Revert {
    pub(super) async fn run(self, nodes: &mut Nodes) -> Result<(), KeyError> {
        let present = nodes.revision(&self.selection.ranges()[0].0).await?;
        let (past, keys) = self.read_past(nodes, present).await?;
        let mut plan = Plan::new(keys, self.is_deleted_only);
        let again = "; run the command again";
        self.read(nodes, present, again, &mut |pair| plan.compare(pair)).await?;
        let (steps, counts) = plan.finish().map_err(unspooled)?;
        if counts.leased > 0 {
            say(&format!("skipped {} keys that have or had a lease", counts.leased));
        }
        if counts.total() == 0 {
            say(&format!("nothing to revert to revision {past}"));
        } else if !self.is_confirmed {
            say(&format!(
                "would create {}, change {} and delete {} keys to revert to revision {past}; add \
                 --yes to do it",
                counts.creations, counts.changes, counts.deletions
            ));
        } else {
            say(&format!(
                "reverting to revision {past}; to undo this, revert to revision {present}"
            ));
            return writing::write(nodes, steps, counts.total()).await;
        }
        Ok(())
    }

    /// The selected keys as they should be, and their revision.
    async fn read_past(&self, nodes: &mut Nodes, present: i64) -> Result<(i64, Keys), KeyError> {
        if let Some(path) = self.from.clone() {
            let (to, selection) = (self.to, self.selection.clone());
            let read = tokio::task::spawn_blocking(move || read_keys(&path, to, &selection));
            let PastKeys { revision, keys, may_be_early } =
                read.await.expect("reading does not panic")?;
            // Only the cluster can tell whether it was idle, or the archive has fallen behind.
            if let Some(When::Time(time)) = to.filter(|_| may_be_early && revision != present)
                && !matches!(find(nodes, &self.selection.ranges()[0].0, time).await, Ok(Ok(it)) if it == revision)
            {
                return Err(KeyError::Arguments(format!(
                    "the archive ends before {time}, and may lack writes from before that time; to \
                     go back to its end, pass --to {revision}"
                )));
            }
            return Ok((revision, keys));
        }
        let (key, to) = (&self.selection.ranges()[0].0, self.to.unwrap_or(When::Current));
        let revision = match resolve(nodes, key, to, ADVICE).await? {
            revision if revision > present && to == When::Revision(revision) => {
                let why =
                    format!("revision {revision} does not exist; the current one is {present}");
                return Err(KeyError::Arguments(why));
            }
            0 => present,
            revision => revision.min(present),
        };
        let mut spool = Spool::new().map_err(unspooled)?;
        self.read(nodes, revision, ADVICE, &mut |pair| spool.push(pair)).await?;
        Ok((revision, Box::new(spool.into_keys().map_err(unspooled)?)))
    }

    /// Passes the selected keys of a revision to `take`, in order. `advice` ends the error for a
    /// compacted revision.
    async fn read(
        &self,
        nodes: &mut Nodes,
        revision: i64,
        advice: &str,
        take: &mut dyn FnMut(KeyValue) -> std::io::Result<()>,
    ) -> Result<(), KeyError> {
        let style = ProgressStyle::with_template("{spinner} {pos} keys read").expect("a constant");
        let progress =
            ProgressBar::new_spinner().with_style(style).with_finish(ProgressFinish::AndClear);
        for mut pager in self.selection.ranges().into_iter().map(Pager::new) {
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

fn unspooled(error: std::io::Error) -> KeyError {
    KeyError::Failed(explain(error))
}
