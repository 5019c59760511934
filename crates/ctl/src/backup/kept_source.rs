//! Keeps the keys that a revert restores in a file until it has finished, because any client's
//! writes may make the cluster compact their revision. The file has the format of a backup.

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use etcd_proto::KeyValue;

use super::comparison::compare;
use super::input::Input;
use super::lineage::contradicts;
use super::output::COMPRESSION;
use crate::ControlError;
use crate::output::warn;
use crate::v3_data::nodes::Nodes;
use crate::v3_data::selection::Selection;
use crate::v3_data::spool::{detached, explain, size_bytes};
use ::backup::{Entry, Format, Writer};

const PART_BYTES: usize = 128 << 10;

/// The file for one selection of one revision, which need not exist.
pub struct KeptSource {
    /// Where it may be, in the order of preference.
    paths: Vec<PathBuf>,
    cluster_id: u64,
    revision: i64,
}

impl KeptSource {
    pub fn new(cluster_id: u64, revision: i64, selection: &Selection) -> KeptSource {
        let (mut prefixes, mut patterns) = (selection.prefixes.clone(), selection.patterns.clone());
        prefixes.sort();
        patterns.sort();
        let keys = BuildHasherDefault::<DefaultHasher>::default().hash_one((prefixes, patterns));
        let name = format!("revert-{cluster_id:x}-{revision}-{keys:016x}");
        let fallback = std::env::temp_dir().join(format!("gryadka-{}", user()));
        let paths = state_directory().into_iter().chain([fallback]).map(|it| it.join(&name));
        KeptSource { paths: paths.collect(), cluster_id, revision }
    }

    /// The file that an earlier revert of this history has left. The ID does not identify the
    /// history, because etcd derives it from its flags, and data directories can be put back.
    pub async fn find(
        &self,
        nodes: &mut Nodes,
        selection: &Selection,
        present: i64,
    ) -> Result<Option<PathBuf>, ControlError> {
        for path in &self.paths {
            if !path.is_file() || !path.parent().is_some_and(is_private) {
                continue;
            }
            match self.objection(path, nodes, selection, present).await? {
                None => return Ok(Some(path.clone())),
                Some(why) => warn(format!(
                    "warning: ignoring {}. They come from another history: {why}",
                    KeptSource::describe(path)
                )),
            }
        }
        Ok(None)
    }

    /// Why a file cannot come from the cluster's history.
    async fn objection(
        &self,
        path: &Path,
        nodes: &mut Nodes,
        selection: &Selection,
        present: i64,
    ) -> Result<Option<String>, ControlError> {
        let mut input = Input::open(path, false)?;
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

    /// Names a file and its age.
    pub fn describe(path: &Path) -> String {
        let age = fs::metadata(path).and_then(|it| it.modified()).ok();
        let age = age.and_then(|it| it.elapsed().ok()).map_or(String::new(), |age| {
            format!(", {} ago", humantime::format_duration(Duration::from_secs(age.as_secs())))
        });
        format!("the keys that an unfinished revert has saved in {}{age}", path.display())
    }

    /// The heading's index is the revision that the cluster has reached.
    pub fn draft(&self, present: i64) -> io::Result<KeptDraft> {
        let (cluster_id, index) = (format!("{:x}", self.cluster_id), present.unsigned_abs());
        let (writer, heading) =
            Writer::begin_at("revert", cluster_id, "raft", Some(index), Format::Extended);
        let mut file = zstd::Encoder::new(tempfile::tempfile()?, COMPRESSION)?;
        file.write_all(&heading)?;
        let part = vec![Entry::Revision(self.revision)];
        Ok(KeptDraft { file, writer, part, part_bytes: 0, leases: HashSet::from([0]) })
    }

    /// Saves the keys durably in the first directory that takes them. A failure is only a warning,
    /// because a revert that is not interrupted does not need them.
    pub fn save(&self, draft: io::Result<KeptDraft>) {
        let mut errors = Vec::new();
        match draft.and_then(KeptDraft::finish) {
            Ok(mut contents) => {
                for path in &self.paths {
                    let Err(error) = install(&mut contents, path) else { return };
                    let _ = fs::remove_file(partial(path));
                    errors.push(format!("{}: {error}", path.parent().unwrap_or(path).display()));
                }
            }
            Err(error) => errors.push(explain(error)),
        }
        warn(format!(
            "warning: the keys could not be saved: {}. If this revert is interrupted, it can be \
             finished only while revision {} is in the history",
            errors.join("; "),
            self.revision
        ));
    }

    pub fn remove(&self) {
        for path in self.paths.iter().filter(|it| it.parent().is_some_and(is_private)) {
            // A leftover only takes space.
            let _ = fs::remove_file(path);
            let _ = fs::remove_file(partial(path));
        }
    }
}

/// The file's contents, in a temporary file without a name.
pub struct KeptDraft {
    file: zstd::Encoder<'static, File>,
    writer: Writer,
    part: Vec<Entry>,
    part_bytes: usize,
    leases: HashSet<i64>,
}

impl KeptDraft {
    pub fn push(&mut self, pair: KeyValue) -> io::Result<()> {
        // The format wants a key's lease, but a revert never writes such a key.
        if self.leases.insert(pair.lease) {
            self.part.push(Entry::Lease { id: pair.lease, ttl_seconds: 1 });
        }
        self.part_bytes += size_bytes(&pair);
        self.part.push(Entry::KeyValue(detached(pair)));
        if self.part_bytes >= PART_BYTES {
            self.file.write_all(&self.writer.entries(self.part.drain(..)))?;
            self.part_bytes = 0;
        }
        Ok(())
    }

    fn finish(mut self) -> io::Result<File> {
        self.file.write_all(&self.writer.entries(self.part))?;
        self.file.write_all(&self.writer.end(None))?;
        self.file.finish()
    }
}

fn install(contents: &mut File, path: &Path) -> io::Result<()> {
    let directory = path.parent().expect("it has a directory");
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    if !is_private(directory) {
        return Err(io::Error::other("it must be a directory that only this user can write to"));
    }
    let partial = partial(path);
    let _ = fs::remove_file(&partial);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&partial)?;
    contents.rewind()?;
    io::copy(contents, &mut file)?;
    file.sync_all()?;
    fs::rename(&partial, path)?;
    File::open(directory)?.sync_all()
}

/// The name is fixed, so that the next run removes what a killed one has left.
fn partial(path: &Path) -> PathBuf {
    path.with_extension("partial")
}

/// A directory that outlasts a reboot, if the user has a home.
fn state_directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
    let in_home = || Some(variable("HOME").filter(|it| is_own(it))?.join(".local/state"));
    Some(variable("XDG_STATE_HOME").or_else(in_home)?.join("gryadka"))
}

/// Another user must not be able to plant keys for a revert.
fn is_private(directory: &Path) -> bool {
    let found = fs::symlink_metadata(directory);
    found.is_ok_and(|it| it.is_dir() && it.uid() == user() && it.mode() & 0o022 == 0)
}

fn is_own(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|it| it.uid() == user())
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}
