//! Finds out whose data a data directory holds: etcd's, this server's or nobody's. `read_facts` and
//! `inspect` gather the evidence, and [`raft::bootstrap::etcd::directory`] decides.
//!
//! This server can start on etcd's directory. It then *converts* etcd's files into its own store,
//! and *guards* the directory, which locks etcd out. Release 0.3.0 left etcd's files in place after
//! a conversion, so such files may be either stale leftovers or newer data.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use ::identity::start::REPAIR_RECORD;
use raft::StoreBuilder;
use raft::bootstrap::etcd::directory::{Error, Facts, Inspection, Owner, Responses, owner};
use serde::de::DeserializeOwned;
use storage::Disk;

use crate::data_directory::conversion::{Source, discard};
use crate::data_directory::identity;
use crate::data_directory::identity::{JOINED, STORE};
use crate::data_directory::layout::{Layout, failed};
use crate::plan::Member;

/// The file with an initial member's durable state while it bootstraps its cluster.
pub const RECORD: &str = "founding.json";
/// The identity file of a member that release 0.3.0 converted.
pub const CONVERTED: &str = "converted.json";
/// How long copying a few small files may take. Times within this span may come from one copy.
const COPY_TIME: Duration = Duration::from_millis(500);

/// Inspects the data directory without changing it.
pub fn read_facts(Member { layout, peer_url, .. }: &Member) -> Result<Facts, String> {
    let own = layout.own();
    let has = |name| own.join(name).exists();
    Ok(Facts {
        is_guarded: layout.is_guarded(),
        is_half_guarded: layout.is_half_guarded(),
        has_etcd_files: layout.has_etcd_files()?,
        has_unfinished_conversion: layout.staged().exists(),
        has_own_directory: own.exists(),
        has_store_directory: has(STORE),
        has_store: own.join(STORE).join("manifest").exists(),
        has_joined: has(JOINED) || has(REPAIR_RECORD),
        has_repair_record: has(REPAIR_RECORD),
        identity: identity::read(&own).map_err(Error::Other),
        recorded_identity: identity::recorded(&own, peer_url),
        converted: read(&own.join(CONVERTED)).map_err(Error::Other),
        record: read(&own.join(RECORD)).map_err(Error::Other),
    })
}

/// Runs a check that `owner` needs for its decision, and records the result in `responses`. With
/// `is_dry` it opens no store, since that may write. It then assumes that an existing store has
/// been part of a cluster, and that any change to etcd's database is newer data.
pub fn inspect(
    layout: &Layout,
    inspection: Inspection,
    is_dry: bool,
    responses: &mut Responses,
) -> Result<(), String> {
    match inspection {
        Inspection::OpenStore if is_dry => {
            responses.has_served = Some(layout.own().join(STORE).exists())
        }
        Inspection::OpenStore => responses.has_served = Some(has_served(&layout.own())?),
        Inspection::CompareEtcdFiles(digest) => {
            responses.are_converted = Some(is_left_over(layout, digest, is_dry)?)
        }
    }
    Ok(())
}

/// Whether the store in `own`, this server's subdirectory, has ever been part of a cluster. If so,
/// this also records that fact in the directory.
pub fn has_served(own: &Path) -> Result<bool, String> {
    let disk = Disk::open(&own.join(STORE)).map_err(|error| error.to_string())?;
    let has_served = StoreBuilder::has_served(&disk).map_err(|error| error.to_string())?;
    if has_served {
        identity::note_joined(own);
    }
    Ok(has_served)
}

/// Returns the directory's contents and whose data it holds, running any checks needed to decide.
pub fn survey(member: &Member, is_dry: bool) -> Result<(Facts, Owner), String> {
    let (facts, mut responses) = (read_facts(member)?, Responses::default());
    loop {
        match owner(&facts, &responses).map_err(|error| explain(&member.layout, error))? {
            Owner::Unknown(inspection) => {
                inspect(&member.layout, inspection, is_dry, &mut responses)?
            }
            known => return Ok((facts, known)),
        }
    }
}

/// Returns the error's message, with its remedy.
pub fn explain(layout: &Layout, error: Error) -> String {
    let paths = [layout.member(), layout.own(), layout.own().join(STORE), layout.wal()];
    let [member, own, store, wal] = paths.each_ref().map(|path| path.display());
    match error {
        Error::Conflict => format!(
            "{member} holds both this server's data and newer files of etcd or of a restore, so \
             each may hold writes that the other lacks. To serve etcd's data, move {own} away on \
             every member. To serve this server's, move {member}/snap and {wal} away"
        ),
        Error::DirectoryGone => format!(
            "{own} is gone, although this server has used the directory; put it back, finish \
             `snapshot restore`, or delete {member} to start empty"
        ),
        Error::StoreGone => format!(
            "{store} is gone; put it back, or remove this member from the cluster, delete \
             member/, and add it again"
        ),
        Error::ConvertedStoreGone => format!("{store} is gone; restore a snapshot on all members"),
        Error::Unfinished => format!(
            "{member} holds an unfinished conversion, but etcd's files are gone; put them back, \
             or delete the directory to start empty"
        ),
        Error::IdentityMissing => identity::unusable(&layout.own(), "missing"),
        Error::Other(why) => why,
    }
}

/// Whether etcd's files still hold the data that release 0.3.0 converted, perhaps defragmented.
/// `file_digest` is the digest that etcd's database had at that conversion. With `true`, the files
/// are stale and may be set aside. With `false`, they may be newer than the store, so the start
/// fails with `Error::Conflict`.
fn is_left_over(layout: &Layout, file_digest: u64, is_dry: bool) -> Result<bool, String> {
    if !layout.database().exists() {
        return Ok(true);
    }
    // `false` makes this fail while etcd is running.
    let source = match Source::open(layout, false) {
        Ok(source) => source,
        // An operator may have deleted some of etcd's files, so compare only the database.
        Err(_) => {
            let database = backup::etcd::DataDirectory::open(&layout.data_dir, None).ok().flatten();
            return Ok(database.is_some_and(|it| it.digest().is_ok_and(|it| it == file_digest)));
        }
    };
    // A restore that was made after this server last ran is not a leftover, even if it matches the
    // converted data: the operator has restored the same snapshot again. Only file times show that.
    let restored_at = fs::metadata(layout.database()).and_then(|file| file.modified());
    let restored_at = restored_at.map_err(failed(&layout.database()))?;
    if source.history.is_restored && is_after_last_use(restored_at, &file_times(&layout.own())) {
        return Ok(false);
    }
    let is_identical = source.directory.digest().is_ok_and(|it| it == file_digest);
    if is_identical || is_dry {
        return Ok(is_identical);
    }
    // The file differs, so compare its contents and etcd's last Raft index with what the store
    // recorded at the conversion.
    let digest = source.read_database(|_| (), discard)?.digest();
    let disk = Disk::open(&layout.own().join(STORE)).map_err(|error| error.to_string())?;
    let converted = StoreBuilder::converted_from(&disk).map_err(|error| error.to_string())?;
    Ok(converted == Some((digest, source.history.last.1)))
}

/// When a file was created, if the file system knows, and when it was last modified.
type FileTimes = (Option<SystemTime>, SystemTime);

fn file_times(own: &Path) -> Vec<FileTimes> {
    let directories = [own.to_owned(), own.join(STORE)].map(fs::read_dir);
    let entries = directories.into_iter().flatten().flatten().flatten();
    let files = entries.filter_map(|entry| entry.metadata().ok()).filter(fs::Metadata::is_file);
    files.filter_map(|file| Some((file.created().ok(), file.modified().ok()?))).collect()
}

/// Whether the timestamps of this server's files show that it has not run since `moment`.
///
/// Every file must have been modified before `moment`. But that is also so if the whole directory
/// was copied, and etcd's database came last. Two more conditions rule out such a copy:
///
/// - Some file is older than `moment` by more than `COPY_TIME`.
/// - Some file has its original modification time. It does if another file was created between its
///   creation and its last change, because a copy writes one file at a time. It also does if it was
///   created after its last change, as in a copy that preserves times. A file without a creation
///   time is assumed to be original.
fn is_after_last_use(moment: SystemTime, files: &[FileTimes]) -> bool {
    let is_original = |&(created, modified): &FileTimes| {
        let overlaps = |(other, _): &FileTimes| created < *other && *other < Some(modified);
        created.is_none_or(|created| modified < created) || files.iter().any(overlaps)
    };
    files.iter().all(|(_, modified)| *modified < moment)
        && files.iter().any(|(_, modified)| *modified + COPY_TIME < moment)
        && files.iter().any(is_original)
}

/// Reads a JSON file. Returns `None` if it does not exist.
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
