//! Reads the past keys to which `gryadkactl v3 revert` goes back: from the cluster's history, from
//! a file or archive (`--from`), or from the copy that an interrupted revert has saved.
//!
//! `RevertSource` is the file of that copy, which lets a rerun finish after the revision has been
//! compacted. A compacted revision is reported as `KeyError::Arguments`, so that error leads to the
//! search for a copy. A `Spool` is a temporary file of keys.

use std::path::{Path, PathBuf};

use etcd_proto::ResponseHeader;
use os::terminal::warn;

use super::source::{Origin, Source};
use super::{Revert, unspooled};
use crate::cluster::server::is_v3_protected;
use crate::error::KeyError;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::preview;
use crate::keyspace::v3::sorter::Keys;
use crate::keyspace::v3::spool::Spool;
use crate::keyspace::v3::times::{find, resolve};
use crate::keyspace::v3::when::When;
use crate::restore::past_keys::{PastKeys, read_keys};
use crate::restore::revert_source::RevertSource;

const ADVICE: &str = ". For an earlier state, pass --from with an archive, a backup or a snapshot";

impl Revert {
    /// The selected keys in order, and where they come from.
    pub(super) async fn read_past(
        &self,
        nodes: &mut Nodes,
        present: ResponseHeader,
    ) -> Result<(Source, Keys), KeyError> {
        if let Some(path) = &self.from {
            return self.read_file(nodes, path, present.revision).await;
        }
        let revision = match self.resolve(nodes, present.revision).await {
            Err(KeyError::Arguments(why)) => self.resolve_unfinished(present.cluster_id, why)?,
            revision => revision?,
        };
        let kept = RevertSource::new(present.cluster_id, revision, &self.selection);
        let mut spool = Spool::new().map_err(unspooled)?;
        // A single key needs no saved copy, because one write cannot stop halfway.
        let is_to_keep = self.is_confirmed && self.key.is_none();
        let mut copy = is_to_keep.then(|| Box::new(kept.draft(present.revision)));
        let take = &mut |pair: etcd_proto::KeyValue| {
            if let Some(copy) = copy.as_deref_mut()
                && let Ok(draft) = copy
                && let Err(error) = draft.push(pair.clone())
            {
                *copy = Err(error);
            }
            spool.push(pair)
        };
        // Prefer the history to a saved file, which may be from another cluster with the same ID.
        match self.read(nodes, revision, ADVICE, take).await {
            Ok(()) => {
                let keys = Box::new(spool.into_keys().map_err(unspooled)?);
                // Check if an earlier run saved a copy. Ignore errors: the history has the keys.
                let found = kept.find(nodes, &self.selection, present.revision).await;
                let has_begun = matches!(found, Ok(Some(_)));
                Ok((Source { revision, origin: Origin::History { kept, copy, has_begun } }, keys))
            }
            Err(error @ KeyError::Arguments(_)) => {
                let path =
                    kept.find(nodes, &self.selection, present.revision).await?.ok_or(error)?;
                let saved = RevertSource::describe(&path);
                warn(format!("note: revision {revision} has been compacted; using {saved}"));
                let keys = self.read_keys(path, None).await?.keys;
                Ok((Source { revision, origin: Origin::Resumed(kept) }, keys))
            }
            Err(error) => Err(error),
        }
    }

    async fn resolve(&self, nodes: &mut Nodes, present: i64) -> Result<i64, KeyError> {
        let (key, to) = (&self.ranges()[0].0, self.to.unwrap_or(When::Current));
        let revision = match resolve(nodes, key, to, ADVICE).await? {
            revision if revision > present && to == When::Revision(revision) => {
                let why =
                    format!("revision {revision} does not exist; the current one is {present}");
                return Err(KeyError::Arguments(why));
            }
            0 => present,
            revision => revision.min(present),
        };
        if matches!(to, When::Time(_)) {
            preview::of_cluster(nodes, revision, present).await;
        }
        Ok(revision)
    }

    /// Returns the revision that an interrupted revert saved for the same `--to` time, or fails
    /// with `why`. A time such as `10m ago` never repeats, so the error lists the unfinished
    /// reverts.
    fn resolve_unfinished(&self, cluster_id: u64, mut why: String) -> Result<i64, KeyError> {
        for (revision, time, path) in RevertSource::unfinished(cluster_id, &self.selection) {
            if time.is_some_and(|time| self.to == Some(When::Time(time))) {
                return Ok(revision);
            }
            why += &format!(". Pass --to {revision} to use {}", RevertSource::describe(&path));
        }
        Err(KeyError::Arguments(why))
    }

    async fn read_file(
        &self,
        nodes: &mut Nodes,
        path: &Path,
        present: i64,
    ) -> Result<(Source, Keys), KeyError> {
        let PastKeys { revision, keys, may_be_early, cluster_id, is_protected } =
            self.read_keys(path.into(), self.to).await?;
        if is_protected && !self.allows_open {
            let target = nodes.attempt(async |client| is_v3_protected(client).await).await;
            // The file's own cluster is no exception, because a wiped etcd keeps its cluster ID.
            if !target.map_err(|status| nodes.failure(&status))? {
                return Err(KeyError::Arguments(
                    "the keys come from a store that requires logins, but this cluster does not. \
                     Turn its authentication on first, or add --allow-open to let everybody read them"
                        .into(),
                ));
            }
        }
        // The archive may end before `time`. That is harmless if the cluster was idle in between.
        if let Some(When::Time(time)) = self.to.filter(|_| may_be_early && revision != present)
            && !matches!(find(nodes, &self.ranges()[0].0, time).await, Ok(Ok(it)) if it == revision)
        {
            return Err(KeyError::Arguments(format!(
                "the archive ends before {time}, and may lack writes from before that time; to \
                 go back to its end, pass --to {revision}"
            )));
        }
        Ok((Source { revision, origin: Origin::File(cluster_id) }, keys))
    }

    async fn read_keys(&self, path: PathBuf, to: Option<When>) -> Result<PastKeys, KeyError> {
        let selection = self.selection.clone();
        let read = tokio::task::spawn_blocking(move || read_keys(&path, to, &selection));
        Ok(read.await.expect("reading does not panic")?)
    }
}
