//! A revert (`gryadkactl v3 revert`) resets keys to a past revision. This saves those past keys in
//! a file until it has finished, so that a rerun works even if the revision has been compacted.

use std::cell::RefCell;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use etcd_proto::KeyValue;
use os::terminal::warn;

use super::comparison::compare;
use super::lineage::contradicts;
use super::saved_keys::{self, Draft};
use crate::backup::input::Input;
use crate::error::ControlError;
use crate::keyspace::v3::nodes::Nodes;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::spool::explain;
use crate::keyspace::v3::when::{Time, When};

/// The file in which a revert saves the selected keys of its target revision. It need not exist.
pub struct RevertSource {
    /// The file name. `save` appends the revert's target time, if any, because after a compaction
    /// the cluster can no longer convert that time to a revision.
    name: String,
    cluster_id: u64,
    revision: i64,
    /// The files of this name that come from another history. They may be the only copy of its
    /// keys, so they are neither overwritten (`save` appends `+` to its name) nor removed.
    foreign: RefCell<Vec<PathBuf>>,
}

impl RevertSource {
    pub fn new(cluster_id: u64, revision: i64, selection: &Selection) -> RevertSource {
        let (mut prefixes, mut patterns) = (selection.prefixes.clone(), selection.patterns.clone());
        prefixes.sort();
        patterns.sort();
        let keys = BuildHasherDefault::<DefaultHasher>::default().hash_one((prefixes, patterns));
        let name = format!("revert-{cluster_id:x}-{revision}-{keys:016x}");
        RevertSource { name, cluster_id, revision, foreign: RefCell::default() }
    }

    /// Lists the unfinished reverts of this selection. Each entry has the target revision, the time
    /// that the operator gave for it, if any, and the saved file.
    pub fn unfinished(cluster_id: u64, selection: &Selection) -> Vec<(i64, Option<Time>, PathBuf)> {
        let parse = |(rest, path): (String, PathBuf)| {
            let revision = rest.split('-').next()?.parse().ok()?;
            let name = RevertSource::new(cluster_id, revision, selection).name;
            let time = path.file_name()?.to_str()?.strip_prefix(&name)?.strip_prefix('-');
            let time = time.map(|it| it.trim_end_matches('+'));
            Some((revision, time.and_then(|it| it.parse().ok()).map(Time), path))
        };
        saved_keys::list(&format!("revert-{cluster_id:x}-")).into_iter().filter_map(parse).collect()
    }

    /// Finds the file of an earlier revert, and checks it against the cluster's keys. An equal
    /// cluster ID does not prove an equal history: etcd derives the ID from its flags, and data
    /// directories can be rolled back.
    pub async fn find(
        &self,
        nodes: &mut Nodes,
        selection: &Selection,
        present: i64,
    ) -> Result<Option<PathBuf>, ControlError> {
        let mut own = None;
        for path in saved_keys::list(&self.name).into_values() {
            let Some(why) = self.objection(&path, nodes, selection, present).await? else {
                own = own.or(Some(path));
                continue;
            };
            let saved = RevertSource::describe(&path);
            warn(format!("warning: ignoring {saved}. They come from another history: {why}"));
            self.foreign.borrow_mut().push(path);
        }
        Ok(own)
    }

    /// Returns why the file cannot come from this cluster's history, if so. `present` is the
    /// cluster's current revision.
    async fn objection(
        &self,
        path: &Path,
        nodes: &mut Nodes,
        selection: &Selection,
        present: i64,
    ) -> Result<Option<String>, ControlError> {
        let mut input = Input::open(path, false)?;
        // The header's index field has the cluster's revision at the time of the earlier revert.
        let reached = input.entries()?.into_origin().highest_index;
        if present.unsigned_abs() < reached {
            return Ok(Some(format!(
                "it had reached revision {reached}, but this one is at {present}"
            )));
        }
        let mut key = None;
        let visit = &mut |saved: Option<&KeyValue>, found: Option<&KeyValue>| {
            if let Some(found) = found.filter(|it| key.is_none() && selection.contains(&it.key))
                && contradicts((self.revision, saved), (present, Some(found)))
            {
                key = Some(found.key.escape_ascii().to_string());
            }
        };
        compare(&mut input, nodes, selection, 0, visit).await?;
        Ok(key.map(|key| format!("the cluster's key {key} contradicts them")))
    }

    /// Describes the saved file and its age, for a message.
    pub fn describe(path: &Path) -> String {
        let age = fs::metadata(path).and_then(|it| it.modified()).ok();
        let age = age.and_then(|it| it.elapsed().ok()).map_or_default(|age| {
            format!(", {} ago", humantime::format_duration(Duration::from_secs(age.as_secs())))
        });
        format!("the keys that an unfinished revert has saved in {}{age}", path.display())
    }

    pub fn draft(&self, present: i64) -> io::Result<Draft> {
        Draft::new(format!("{:x}", self.cluster_id), self.revision, present)
    }

    /// Saves the file, or only warns if that fails: just an interrupted revert needs the file.
    pub fn save(&self, draft: io::Result<Draft>, to: Option<When>) {
        let mut name = match to {
            Some(When::Time(time)) => format!("{}-{}", self.name, time.0),
            _ => self.name.clone(),
        };
        while self.foreign.borrow().iter().any(|path| path.ends_with(&name)) {
            name.push('+');
        }
        warn(match draft.map_err(explain).and_then(|draft| draft.save(&name)) {
            Ok(path) => format!(
                "note: the keys are saved in {} until the revert has finished",
                path.display()
            ),
            Err(why) => format!(
                "warning: the keys could not be saved: {why}. If this revert is interrupted, it \
                 can be finished only while revision {} is in the history",
                self.revision
            ),
        });
    }

    pub fn remove(&self) {
        saved_keys::remove(&self.name, &self.foreign.borrow());
    }
}
