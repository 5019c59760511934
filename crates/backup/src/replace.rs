//! Puts a new backup or etcd snapshot in place of an existing file. If the new file does not
//! supersede the old one, which may then be the only good copy, the old file stays under another
//! name. Failing instead would stop a nightly backup job whenever the cluster has been restored.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use os::files::Replacement;
use os::terminal::warn;

use crate::etcd::{Database, is_snapshot};
use crate::{BackupError, Entry, Reader, decompressed};

/// What a file shows about the data in it.
#[derive(Clone, Default)]
struct Contents {
    is_snapshot: bool,
    /// `None` for a snapshot that etcd wrote.
    cluster_id: Option<String>,
    /// The v2 index and the v3 revision that the cluster had reached.
    index: u64,
    revision: i64,
    has_keys: bool,
    /// For a backup of etcd, each v3 key's create revision and hash. etcd derives its cluster ID
    /// from its flags, so only the keys show that a cluster was bootstrapped again: the new backup
    /// has a key that was created at or before the old backup's revision, yet is not in that one.
    created: BTreeSet<(i64, u64)>,
}

/// Returns why `new` does not supersede `old`, or `None` if it does.
fn reason_to_keep(old: &Contents, new: &Contents) -> Option<&'static str> {
    if old.is_snapshot != new.is_snapshot {
        Some("has another format")
    } else if old.cluster_id != new.cluster_id {
        Some("comes from another cluster")
    } else if old.index > new.index || old.revision > new.revision {
        Some("has later writes than the new one")
    } else if new.created.range(..(old.revision + 1, 0)).any(|key| !old.created.contains(key)) {
        Some("comes from another history of this cluster")
    } else if old.has_keys && !new.has_keys {
        Some("has keys, and the new one has none")
    } else {
        None
    }
}

/// Commits a complete backup or snapshot. Prints a warning if it keeps the previous file.
pub fn commit_backup(new: Replacement) -> io::Result<()> {
    let path = new.target();
    if fs::metadata(path).is_ok_and(|it| it.len() > 0) {
        let reason = match Contents::read(path) {
            Ok(old) => reason_to_keep(&old, &Contents::read(new.staged_path())?),
            Err(_) => Some("cannot be read as a backup"),
        };
        if let Some(reason) = reason {
            let kept = keep(path)?;
            warn(format!(
                "warning: the previous {} {reason}, so it is kept as {}",
                path.display(),
                kept.display()
            ));
        }
    }
    new.commit()
}

/// Durably gives the file the first free name of the form `NAME.kept-N`.
fn keep(path: &Path) -> io::Result<PathBuf> {
    let _lock = os::files::lock(path).ok();
    let mut names = (1..u32::MAX).map(|number| path.with_added_extension(format!("kept-{number}")));
    let kept = names.find(|it| it.symlink_metadata().is_err()).expect("some name is free");
    // With a link, the path never lacks a file. Some file systems have no links.
    fs::hard_link(path, &kept).or_else(|_| fs::rename(path, &kept))?;
    let directory = kept.parent().filter(|it| !it.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()?;
    Ok(kept)
}

impl Contents {
    fn read(path: &Path) -> io::Result<Contents> {
        let (file, mut start) = (File::open(path)?, Vec::new());
        (&file).take(20).read_to_end(&mut start)?;
        if is_snapshot(&start) {
            return Contents::of_snapshot(&file);
        }
        Contents::of_backup(&file).map_err(|error| io::Error::other(error.to_string()))
    }

    fn of_snapshot(file: &File) -> io::Result<Contents> {
        let (database, mut has_keys) = (Database::open(file)?, false);
        let revision = database.live_keys(|_| {
            has_keys = true;
            Ok(())
        })?;
        let cluster_id = database.provenance()?.map(|it| it.cluster);
        Ok(Contents { is_snapshot: true, cluster_id, revision, has_keys, ..Contents::default() })
    }

    fn of_backup(file: &File) -> Result<Contents, BackupError> {
        // Use only the header's index. On CASPaxos, a delete can lower the highest index of the
        // keys.
        let origin = Reader::begin(decompressed(file)?)?.into_origin();
        let (cluster_id, index) = (origin.cluster_id, origin.highest_index);
        let mut contents = Contents { cluster_id, index, ..Contents::default() };
        let mut reader = Reader::begin(decompressed(file)?)?;
        while let Some(entry) = reader.next_entry()? {
            match entry {
                Entry::Revision(revision) => contents.revision = revision,
                Entry::KeyValue(pair) if origin.is_etcd => {
                    contents.has_keys = true;
                    contents.created.insert((
                        pair.create_revision,
                        BuildHasherDefault::<DefaultHasher>::default().hash_one(&pair.key),
                    ));
                }
                entry => contents.has_keys |= entry.is_key(),
            }
            if contents.has_keys && contents.revision > 0 && !origin.is_etcd {
                break;
            }
        }
        Ok(contents)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_backup_of_the_same_cluster_supersedes_a_file() {
        let cluster_id = Some("1f".into());
        let old = Contents {
            cluster_id,
            index: 5,
            revision: 9,
            has_keys: true,
            created: [(4, 7)].into(),
            is_snapshot: false,
        };
        let empty = Contents { has_keys: false, ..old.clone() };
        for (new, is_kept) in [
            (old.clone(), false),
            (Contents { index: 6, revision: 10, ..old.clone() }, false),
            (Contents { index: 4, revision: 10, ..old.clone() }, true),
            (Contents { index: 6, revision: 0, ..old.clone() }, true),
            (Contents { cluster_id: Some("2f".into()), revision: 10, ..old.clone() }, true),
            (Contents { is_snapshot: true, ..old.clone() }, true),
            (empty.clone(), true),
            (Contents { revision: 12, created: [(11, 8)].into(), ..old.clone() }, false),
            (Contents { revision: 12, created: [(9, 8)].into(), ..old.clone() }, true),
        ] {
            assert_eq!(reason_to_keep(&old, &new).is_some(), is_kept);
        }
        assert_eq!([&empty, &old].map(|new| reason_to_keep(&empty, new)), [None; 2]);
    }
}
