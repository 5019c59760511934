//! Which member this is. The first start decides, and later ones ignore the `initial-*` settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use gryadka::config::HttpUrl;
use gryadka::identity::ReplicaId;
use gryadka::node::REPAIR_RECORD;
use gryadka::raft::Seeding;
use gryadka::{rpc, store};
use serde::{Deserialize, Serialize};

use crate::bootstrap::Bootstrap;
use crate::layout::{create_private, failed, remove};

pub const STORE: &str = "store";
const FILE: &str = "member.json";
/// An optional empty file, which saves opening the store twice.
const JOINED: &str = "joined";
/// How long a new member looks for itself in the member list before it exits.
const JOIN_PATIENCE: Duration = Duration::from_secs(60);

/// The stored membership counts for more than `members`, as soon as there is one.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub id: ReplicaId,
    pub members: BTreeMap<ReplicaId, HttpUrl>,
    pub join: bool,
}

impl Identity {
    /// Reads it from the node's directory. A member that was added asks for it, and records it.
    pub fn establish(
        directory: &Path,
        bootstrap: &Result<Bootstrap, String>,
    ) -> Result<Identity, String> {
        let identity = match (Identity::read(directory)?, bootstrap) {
            (None, Ok(Bootstrap::Existing { own, others })) => discover(own, others)?,
            (None, _) => return Err(Identity::unusable(directory, "missing")),
            // It may have been started, and rejected, between its reset and `member add`.
            (Some(old), Ok(Bootstrap::Existing { own, others })) if !has_joined(directory)? => {
                match discover(own, others) {
                    Ok(new) if new.id != old.id => remove(&directory.join(STORE)).map(|()| new)?,
                    Ok(_) | Err(_) => return Ok(old),
                }
            }
            (Some(old), _) => return Ok(old),
        };
        identity.write(directory).map(|()| identity)
    }

    pub fn read(directory: &Path) -> Result<Option<Identity>, String> {
        let path = directory.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => {
                parse(&bytes).map(Some).ok_or_else(|| Identity::unusable(directory, "corrupt"))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&path)(error)),
        }
    }

    /// Like [`Identity::read`], but writes an unusable file again from the repair record, which
    /// lists the members.
    pub fn recover(directory: &Path, peer_url: &HttpUrl) -> Result<Option<Identity>, String> {
        #[derive(Deserialize)]
        struct Record {
            members: BTreeMap<ReplicaId, HttpUrl>,
        }
        let recorded = || {
            let bytes = fs::read(directory.join(REPAIR_RECORD)).ok()?;
            let Record { members } = serde_json::from_slice(&bytes).ok()?;
            let id = *members.iter().find(|(_, url)| *url == peer_url)?.0;
            Some(Identity { id, members, join: true })
        };
        let read = Identity::read(directory);
        let Some(identity) = recorded().filter(|_| !matches!(read, Ok(Some(_)))) else {
            return read;
        };
        log::warn!("{} is unusable; writing it again", directory.join(FILE).display());
        identity.write(directory).map(|()| Some(identity))
    }

    pub fn write(&self, directory: &Path) -> Result<(), String> {
        let (path, text) =
            (directory.join(FILE), serde_json::to_vec(self).expect("numbers and text"));
        create_private(directory)?;
        files::replace(&path, &text, 0o600)
            .map_err(|error| format!("{}: cannot be written: {error}", path.display()))
    }

    /// The error about a file that is `missing` or `corrupt`.
    pub fn unusable(directory: &Path, state: &str) -> String {
        let remedy = "remove this member from the cluster, delete member/, and add it again";
        format!("{}: {state}; {remedy}", directory.join(FILE).display())
    }
}

fn discover(own: &[HttpUrl], others: &[HttpUrl]) -> Result<Identity, String> {
    let (id, members) = actix::System::new().block_on(rpc::discover(own, others, JOIN_PATIENCE))?;
    Ok(Identity { id, members, join: true })
}

/// Whether the store has been part of a cluster. Until then it holds no vote and no entry.
pub fn has_joined(directory: &Path) -> Result<bool, String> {
    if directory.join(JOINED).exists() || directory.join(REPAIR_RECORD).exists() {
        return Ok(true);
    }
    let disk = store::Disk::open(&directory.join(STORE)).map_err(|error| error.to_string())?;
    let has_joined = Seeding::has_served(&disk).map_err(|error| error.to_string())?;
    if has_joined {
        note_joined(directory);
    }
    Ok(has_joined)
}

/// An empty directory is no store: it may be a mount point without its volume.
pub fn has_store(directory: &Path) -> bool {
    directory.join(STORE).join("manifest").exists()
}

pub fn note_joined(directory: &Path) {
    let _ = fs::write(directory.join(JOINED), "");
}

fn parse(bytes: &[u8]) -> Option<Identity> {
    serde_json::from_slice(bytes).ok().filter(|it: &Identity| it.members.contains_key(&it.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Layout;
    use crate::survey::survey;

    /// As release 0.3.0 writes it.
    const STORED: &str = r#"{"id":10276657743932975437,"members":{"10276657743932975437":"http://localhost:2380"},"join":false}"#;

    #[test]
    fn the_first_start_decides() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout { data_dir: root.path().into(), wal_dir: None };
        let directory = layout.own();
        let later = || Identity::establish(&directory, &Err("bad flags".into()));
        let first = parse(STORED.as_bytes()).unwrap();
        first.write(&directory).unwrap();
        assert_eq!(fs::read_to_string(directory.join(FILE)).unwrap(), STORED);
        assert_eq!(later(), Ok(first));

        fs::write(directory.join(FILE), &STORED[..30]).unwrap();
        assert!(later().unwrap_err().contains("member.json: corrupt"));
        fs::remove_file(directory.join(FILE)).unwrap();
        fs::create_dir(directory.join("store")).unwrap();
        assert!(survey(&layout, false).err().unwrap().contains("member.json: missing"));
    }

    #[test]
    fn the_repair_record_replaces_a_corrupt_file() {
        let root = tempfile::tempdir().unwrap();
        let first = parse(STORED.as_bytes()).unwrap();
        let recover = |url: &str| Identity::recover(root.path(), &url.parse().unwrap());
        fs::write(root.path().join(FILE), &STORED[..30]).unwrap();
        assert!(recover("http://localhost:2380").is_err());
        fs::write(root.path().join(REPAIR_RECORD), STORED).unwrap();
        assert!(recover("http://localhost:2381").is_err());
        assert_eq!(recover("http://localhost:2380"), Ok(Some(Identity { join: true, ..first })));
        assert!(Identity::read(root.path()).unwrap().is_some());
    }
}
