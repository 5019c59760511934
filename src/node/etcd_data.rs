//! Takes over the data directory of etcd.
//!
//! The store is built in `member/gryadka.converting` and renamed to `member/gryadka` once it is
//! complete and durable. etcd's files are only read, so an interrupted conversion starts over.

mod conversion;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Instant;

use disk::{Disk, replace_json, sync_directory};
use etcd_files::DataDirectory;
use serde::{Deserialize, Serialize};

use self::conversion::{convert, unreadable};
use crate::raft::Seeding;

const OWN: &str = "gryadka";
const STAGED: &str = "gryadka.converting";
const RECORD: &str = "converted.json";

/// A member's place in the cluster at the time of its conversion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Converted {
    /// Its ID, as in etcd.
    pub id: u64,
    /// The first peer URL of each member.
    pub members: BTreeMap<u64, String>,
    /// A hash of etcd's database, which shows whether etcd has run or been restored since.
    etcd_digest: u64,
}

/// Converts what etcd left in `data_dir`, unless that has been done. Call it at every start, before
/// anything creates `member/gryadka`. Returns `None` if the directory was never etcd's.
pub fn convert_etcd_data(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    cluster: &str,
) -> Result<Option<Converted>, String> {
    let member = data_dir.join("member");
    let (own, staged) = (member.join(OWN), member.join(STAGED));
    let earlier = read_record(&own.join(RECORD))?;
    let source = match DataDirectory::open(data_dir, wal_dir) {
        Ok(Some(source)) => source,
        Ok(None) if earlier.is_none() && staged.exists() => {
            return Err(format!(
                "{} holds an unfinished conversion, but etcd's files are gone; put them back, or \
                 delete the directory to start empty",
                member.display()
            ));
        }
        Ok(None) => return Ok(earlier),
        Err(error) if error.kind() == ErrorKind::NotFound && earlier.is_some() => {
            return Ok(earlier);
        }
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            return Err(format!("{error}; stop etcd first"));
        }
        Err(error) => return Err(unreadable(error)),
    };
    let digest = source.digest();
    if let Some(earlier) = &earlier
        && digest.as_ref().is_ok_and(|it| *it == earlier.etcd_digest)
    {
        return Ok(Some(earlier.clone()));
    }
    let _lock = lock(&member)?;
    if has_served(&own)? {
        return Err(format!(
            "etcd's files in {0} have changed since this server's data was created, so each may \
             hold writes that the other lacks. To serve etcd's data, move {0}/{OWN} away on every \
             member. To serve this server's, move {0}/snap and {0}/wal away",
            member.display()
        ));
    }
    let (etcd_digest, began) = (digest.map_err(unreadable)?, Instant::now());
    log::info!("converting etcd's data in {}", member.display());
    // Renamed first, because a partly deleted store must not look like a complete one.
    remove(&staged).and_then(|()| rename(&own, &staged)).map_err(failed(&member))?;
    remove(&staged).map_err(failed(&staged))?;
    let converted = convert(&source, &staged.join("store"), cluster).and_then(|(id, members)| {
        let converted = Converted { id, members, etcd_digest };
        let commit =
            replace_json(&staged.join(RECORD), &converted).and_then(|()| rename(&staged, &own));
        commit.map(|()| converted).map_err(failed(&member))
    });
    match &converted {
        Ok(_) => log::info!(
            "converted etcd's data in {:.1?}; etcd's files are unchanged",
            began.elapsed()
        ),
        // It may have filled the disk that etcd needs. The next start removes what is left.
        Err(_) => drop(remove(&staged)),
    }
    converted.map(Some)
}

fn read_record(path: &Path) -> Result<Option<Converted>, String> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => {
            text.and_then(|text| Ok(serde_json::from_slice(&text)?)).map(Some).map_err(failed(path))
        }
    }
}

/// Keeps a second conversion out.
fn lock(member: &Path) -> Result<File, String> {
    let file = File::open(member).map_err(failed(member))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(error) => {
            Err(format!("{}: another process may be converting it: {error}", member.display()))
        }
    }
}

fn has_served(own: &Path) -> Result<bool, String> {
    let store = own.join("store");
    if !store.try_exists().map_err(failed(&store))? {
        return Ok(false);
    }
    let disk = Disk::open(&store).map_err(|error| error.to_string())?;
    Seeding::has_served(&disk).map_err(|error| error.to_string())
}

fn remove(directory: &Path) -> io::Result<()> {
    if directory.try_exists()? { fs::remove_dir_all(directory) } else { Ok(()) }
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    if from.try_exists()? {
        fs::rename(from, to)?;
        to.parent().map_or(Ok(()), sync_directory)?;
    }
    Ok(())
}

fn failed(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_a_conversion_outlives_etcds_files() {
        let directory = tempfile::tempdir().unwrap();
        let own = directory.path().join("member/gryadka");
        assert_eq!(convert_etcd_data(directory.path(), None, "etcd"), Ok(None));
        fs::create_dir_all(&own).unwrap();
        let stored = r#"{"id":10276657743932975437,"members":{"10276657743932975437":"http://a:1"},"etcd_digest":9}"#;
        fs::write(own.join(RECORD), stored).unwrap();
        let id = 0x8e9e_05c5_2164_694d;
        let expected =
            Converted { id, members: [(id, "http://a:1".into())].into(), etcd_digest: 9 };
        assert_eq!(convert_etcd_data(directory.path(), None, "etcd"), Ok(Some(expected)));
    }
}
