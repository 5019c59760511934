//! Which member this is. The first start decides, and later ones ignore the `initial-*` settings.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use gryadka::config::HttpUrl;
use gryadka::identity::ReplicaId;
use gryadka::node::Converted;
use gryadka::raft::Seeding;
use gryadka::{rpc, store};
use serde::{Deserialize, Serialize};

use crate::bootstrap::Bootstrap;

const FILE: &str = "member.json";
const STORE: &str = "store";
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
    /// A converted member is what it was in etcd, and bootstraps a cluster with the others.
    pub fn of_converted(Converted { id, members, .. }: Converted) -> Result<Identity, String> {
        let parse = |(id, url): (ReplicaId, String)| match url.parse() {
            Ok(url) => Ok((id, url)),
            Err(_) => Err(format!(
                "member {id:x} has the peer URL {url:?}; change it to http(s)://HOST:PORT in etcd"
            )),
        };
        let members = members.into_iter().map(parse).collect::<Result<_, _>>()?;
        Ok(Identity { id, members, join: false })
    }

    /// Reads it from the node's directory, or decides and records it.
    pub fn establish(
        directory: &Path,
        bootstrap: Result<Bootstrap, String>,
    ) -> Result<Identity, String> {
        let identity = match (read(directory)?, bootstrap) {
            (None, Err(why)) => return Err(why),
            (None, Ok(Bootstrap::New { id, members })) => Identity { id, members, join: false },
            (None, Ok(Bootstrap::Existing { own, others })) => discover(&own, &others)?,
            // It may have been started, and rejected, between its reset and `member add`.
            (Some(old), Ok(Bootstrap::Existing { own, others })) if !has_joined(directory)? => {
                match discover(&own, &others) {
                    Ok(new) if new.id != old.id => discard_store(directory).map(|()| new)?,
                    Ok(_) | Err(_) => return Ok(old),
                }
            }
            (Some(old), _) => return Ok(old),
        };
        let path = directory.join(FILE);
        let text = serde_json::to_vec(&identity).expect("numbers and text");
        let written = create_private(directory).and_then(|()| files::replace(&path, &text, 0o600));
        written.map_err(|error| format!("{}: cannot be written: {error}", path.display()))?;
        Ok(identity)
    }
}

fn read(directory: &Path) -> Result<Option<Identity>, String> {
    let path = directory.join(FILE);
    let failed = |why: String| format!("{}: {why}", path.display());
    const REMEDY: &str = "remove this member from the cluster, delete member/, and add it again";
    match fs::read(&path) {
        Ok(bytes) => parse(&bytes).map(Some).ok_or_else(|| failed(format!("corrupt; {REMEDY}"))),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(error.to_string())),
        Err(_) if directory.join(STORE).exists() => Err(failed(format!("missing; {REMEDY}"))),
        Err(_) => Ok(None),
    }
}

fn discover(own: &[HttpUrl], others: &[HttpUrl]) -> Result<Identity, String> {
    let (id, members) = actix::System::new().block_on(rpc::discover(own, others, JOIN_PATIENCE))?;
    Ok(Identity { id, members, join: true })
}

/// Whether the store has been part of a cluster. Until then it holds no vote and no entry.
fn has_joined(directory: &Path) -> Result<bool, String> {
    if directory.join(JOINED).exists() {
        return Ok(true);
    }
    let disk = store::Disk::open(&directory.join(STORE)).map_err(|error| error.to_string())?;
    let has_joined = Seeding::has_served(&disk).map_err(|error| error.to_string())?;
    if has_joined {
        let _ = fs::write(directory.join(JOINED), "");
    }
    Ok(has_joined)
}

fn discard_store(directory: &Path) -> Result<(), String> {
    let path = directory.join(STORE);
    let removed = fs::remove_dir_all(&path).and_then(|()| store::sync_directory(directory));
    removed.map_err(|error| format!("{}: cannot be deleted: {error}", path.display()))
}

fn parse(bytes: &[u8]) -> Option<Identity> {
    serde_json::from_slice(bytes).ok().filter(|it: &Identity| it.members.contains_key(&it.id))
}

/// Creates directories durably and, as etcd does, for their owner only.
pub fn create_private(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let missing: Vec<_> = directory.ancestors().take_while(|path| !path.exists()).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    missing.iter().flat_map(|path| path.parent()).try_for_each(store::sync_directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As release 0.3.0 writes it.
    const STORED: &str = r#"{"id":10276657743932975437,"members":{"10276657743932975437":"http://localhost:2380"},"join":false}"#;

    #[test]
    fn the_first_start_decides() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("member/gryadka");
        let later = || Identity::establish(&directory, Err("bad flags".into()));
        assert_eq!(later(), Err("bad flags".into()));
        assert!(!root.path().join("member").exists());

        let Identity { id, members, .. } = parse(STORED.as_bytes()).unwrap();
        let first = Identity::establish(&directory, Ok(Bootstrap::New { id, members }));
        assert_eq!(fs::read_to_string(directory.join(FILE)).unwrap(), STORED);
        assert_eq!(later(), first);

        fs::write(directory.join(FILE), &STORED[..30]).unwrap();
        assert!(later().unwrap_err().contains("member.json: corrupt"));
        fs::remove_file(directory.join(FILE)).unwrap();
        fs::create_dir(directory.join("store")).unwrap();
        assert!(later().unwrap_err().contains("member.json: missing"));
    }
}
