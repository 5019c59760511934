//! Decides whose data a directory holds. It never chooses between two candidates for that.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use disk::Disk;
use etcd_bootstrap::agreement::{Candidate, Charter};
use gryadka::config::HttpUrl;
use gryadka::node::REPAIR_RECORD;
use gryadka::raft::Seeding;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::conversion::{Source, discard};
use crate::identity::{self, Identity, STORE};
use crate::layout::{Layout, failed};

/// The [`Record`].
pub const RECORD: &str = "founding.json";
/// What release 0.3.0 wrote instead, when it left etcd's files in place.
pub const CONVERTED: &str = "converted.json";
/// Small files that are copied without their times differ by less.
const COPY_TIME: Duration = Duration::from_millis(500);

/// An initial member's part in founding its cluster.
#[derive(Serialize, Deserialize)]
pub struct Record {
    pub candidate: Candidate,
    /// Once it is known to be chosen.
    pub charter: Option<Charter>,
    /// Where an empty member has seen members of an existing cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub member_urls: Vec<HttpUrl>,
}

#[derive(Deserialize)]
struct Converted {
    id: u64,
    members: std::collections::BTreeMap<u64, gryadka::config::HttpUrl>,
    etcd_digest: u64,
}

/// What a start has to do with a directory.
pub enum Found {
    /// It belongs to a cluster, or is joining one.
    Member,
    /// The same, after a conversion by release 0.3.0. Any files of etcd are from before that.
    Converted(Identity),
    /// It goes on founding a cluster.
    Candidate(Box<Record>),
    /// etcd's files, and nothing of this server that anybody relies on.
    Etcd,
    Nothing,
}

impl Record {
    /// Whether other members may rely on it.
    fn is_binding(&self) -> bool {
        self.charter.is_some() || self.candidate.promise != (0, 0)
    }
}

/// Opening a store may write to it. With `is_dry`, it is taken to have served instead, and any
/// change of etcd's database counts as newer data.
pub fn survey(layout: &Layout, is_dry: bool) -> Result<Found, String> {
    let (own, member, has_etcd_files) = (layout.own(), layout.member(), layout.has_etcd_files()?);
    let has_served =
        || if is_dry { Ok(own.join(STORE).exists()) } else { identity::has_joined(&own) };
    let conflict = || {
        format!(
            "{0} holds both this server's data and newer files of etcd or of a restore, so each \
             may hold writes that the other lacks. To serve etcd's data, move {0}/gryadka away on \
             every member. To serve this server's, move {0}/snap and {1} away",
            member.display(),
            layout.wal().display()
        )
    };
    let require_store = || match identity::has_store(&own) {
        true => Ok(()),
        false => Err(format!(
            "{} is gone; put it back, or remove this member from the cluster, delete member/, and \
             add it again",
            own.join(STORE).display()
        )),
    };
    if let Some(converted) = read::<Converted>(&own.join(CONVERTED))? {
        require_store()?;
        return match (has_served()?, has_etcd_files) {
            (false, true) => Ok(Found::Etcd),
            (false, false) => Err(unfinished(&member)),
            (true, true) if !is_left_over(layout, converted.etcd_digest, is_dry)? => {
                Err(conflict())
            }
            (true, _) => {
                let Converted { id, members, .. } = converted;
                Ok(Found::Converted(Identity { id, members, join: false }))
            }
        };
    }
    if let Some(identity) = Identity::read(&own)? {
        // The cluster itself rejects an emptied member that asks to join it.
        if !identity.join {
            require_store()?;
        }
        return match has_etcd_files {
            true if has_served()? => Err(conflict()),
            true => Ok(Found::Etcd),
            false if identity.join || has_served()? => Ok(Found::Member),
            false => Ok(Found::Nothing),
        };
    }
    match read::<Record>(&own.join(RECORD))? {
        None if own.join(STORE).exists() => Err(Identity::unusable(&own, "missing")),
        Some(record) if has_etcd_files && record.is_binding() => Err(conflict()),
        _ if has_etcd_files => Ok(Found::Etcd),
        Some(record) if record.is_binding() || record.candidate.origin.data.is_some() => {
            Ok(Found::Candidate(record.into()))
        }
        _ if layout.staged().exists() => Err(unfinished(&member)),
        _ => Ok(Found::Nothing),
    }
}

/// Whether it is known to be a member's directory, whatever has become of the store.
pub fn can_be_repaired(layout: &Layout, peer_url: &HttpUrl) -> Result<bool, String> {
    let own = layout.own();
    Ok(own.join(REPAIR_RECORD).exists()
        && !layout.has_etcd_files()?
        && Identity::recover(&own, peer_url)?.is_some())
}

/// Whether etcd's files are still those that release 0.3.0 converted, perhaps defragmented.
fn is_left_over(layout: &Layout, file_digest: u64, is_dry: bool) -> Result<bool, String> {
    if !layout.database().exists() {
        return Ok(true);
    }
    let source = match Source::open(layout, false) {
        Ok(source) => source,
        // An operator may have deleted a part of them.
        Err(_) => {
            let database = etcd_files::DataDirectory::open(&layout.data_dir, None).ok().flatten();
            return Ok(database.is_some_and(|it| it.digest().is_ok_and(|it| it == file_digest)));
        }
    };
    // Two restores of one snapshot have the same contents.
    let restored_at = fs::metadata(layout.database()).and_then(|file| file.modified());
    let restored_at = restored_at.map_err(failed(&layout.database()))?;
    if source.history.is_restored && is_after_last_use(restored_at, &file_times(&layout.own())) {
        return Ok(false);
    }
    let is_identical = source.directory.digest().is_ok_and(|it| it == file_digest);
    if is_identical || is_dry {
        return Ok(is_identical);
    }
    let (digests, _) = source.read_database(|_| (), discard)?;
    let disk = Disk::open(&layout.own().join(STORE)).map_err(|error| error.to_string())?;
    let converted = Seeding::converted_from(&disk).map_err(|error| error.to_string())?;
    Ok(converted == Some((digests.all, source.history.last.1)))
}

/// When a file was created, if the file system knows, and when it was last modified.
type FileTimes = (Option<SystemTime>, SystemTime);

fn file_times(own: &Path) -> Vec<FileTimes> {
    let directories = [own.to_owned(), own.join(STORE)].map(fs::read_dir);
    let entries = directories.into_iter().flatten().flatten().flatten();
    let files = entries.filter_map(|entry| entry.metadata().ok()).filter(fs::Metadata::is_file);
    files.filter_map(|file| Some((file.created().ok(), file.modified().ok()?))).collect()
}

/// Whether the times of this server's files show that it has not run since that moment.
///
/// A copy that has not kept the times shows nothing. It has written one file after another, whereas
/// a store that has served has created files while others were in use.
fn is_after_last_use(moment: SystemTime, files: &[FileTimes]) -> bool {
    let is_original = |&(created, modified): &FileTimes| {
        let overlaps = |(other, _): &FileTimes| created < *other && *other < Some(modified);
        created.is_none_or(|created| modified < created) || files.iter().any(overlaps)
    };
    files.iter().all(|(_, modified)| *modified < moment)
        && files.iter().any(|(_, modified)| *modified + COPY_TIME < moment)
        && files.iter().any(is_original)
}

fn unfinished(member: &Path) -> String {
    format!(
        "{} holds an unfinished conversion, but etcd's files are gone; put them back, or delete \
         the directory to start empty",
        member.display()
    )
}

/// `None` if the file does not exist.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, String> {
    match fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        text => {
            text.and_then(|text| Ok(serde_json::from_slice(&text)?)).map(Some).map_err(failed(path))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_original_file_times_show_a_later_restore() {
        let at = |second| SystemTime::UNIX_EPOCH + Duration::from_secs(second);
        for (what, times, expected) in [
            ("the original", [(1, 5), (2, 2)], true),
            ("a copy with its times", [(20, 5), (21, 2)], true),
            ("a copy without them", [(6, 7), (7, 8)], false),
            ("such a copy that has served since", [(6, 12), (7, 8)], false),
        ] {
            let files = times.map(|(created, modified)| (Some(at(created)), at(modified)));
            assert_eq!(is_after_last_use(at(10), &files), expected, "{what}");
        }
    }
}
