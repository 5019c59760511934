//! The files that say which member this is, and whether it has joined its cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use identity::ReplicaId;
use identity::start::REPAIR_RECORD;
use os::address::HttpUrl;
use raft::bootstrap::etcd::directory::{IDENTITY_FILE, Identity};
use serde::Deserialize;

use crate::data_directory::layout::{create_private, failed};

pub const STORE: &str = "store";
/// An empty file that marks a joined member, so that a start need not open the store to find out.
pub const JOINED: &str = "joined";

pub fn read(directory: &Path) -> Result<Option<Identity>, String> {
    let path = directory.join(IDENTITY_FILE);
    match fs::read(&path) {
        Ok(bytes) => parse(&bytes).map(Some).ok_or_else(|| unusable(directory, "corrupt")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(&path)(error)),
    }
}

/// Recovers the identity of the member with this peer URL from the member list that self-repair
/// keeps in the directory.
pub fn recorded(directory: &Path, peer_url: &HttpUrl) -> Option<Identity> {
    #[derive(Deserialize)]
    struct Record {
        members: BTreeMap<ReplicaId, HttpUrl>,
    }
    let Record { members } =
        serde_json::from_slice(&fs::read(directory.join(REPAIR_RECORD)).ok()?).ok()?;
    let id = *members.iter().find(|(_, url)| *url == peer_url)?.0;
    Some(Identity { id, members, join: true })
}

pub fn write(identity: &Identity, directory: &Path) -> Result<(), String> {
    let (path, text) =
        (directory.join(IDENTITY_FILE), serde_json::to_vec(identity).expect("numbers and text"));
    create_private(directory)?;
    os::files::replace(&path, &text, 0o600)
        .map_err(|error| format!("{}: cannot be written: {error}", path.display()))
}

/// The error message for an identity file whose `state` is `missing` or `corrupt`.
pub fn unusable(directory: &Path, state: &str) -> String {
    let remedy = "remove this member from the cluster, delete member/, and add it again";
    format!("{}: {state}; {remedy}", directory.join(IDENTITY_FILE).display())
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

    /// An identity file in the format of release 0.3.0.
    const STORED: &str = r#"{"id":10276657743932975437,"members":{"10276657743932975437":"http://localhost:2380"},"join":false}"#;

    #[test]
    fn the_file_keeps_its_format_and_the_repair_record_can_replace_it() {
        let (root, first) = (tempfile::tempdir().unwrap(), parse(STORED.as_bytes()).unwrap());
        write(&first, root.path()).unwrap();
        assert_eq!(fs::read_to_string(root.path().join(IDENTITY_FILE)).unwrap(), STORED);
        fs::write(root.path().join(IDENTITY_FILE), &STORED[..30]).unwrap();
        assert!(read(root.path()).unwrap_err().contains("member.json: corrupt"));
        fs::write(root.path().join(REPAIR_RECORD), STORED).unwrap();
        let recorded = |url: &str| recorded(root.path(), &url.parse().unwrap());
        assert_eq!(recorded("http://localhost:2381"), None);
        assert_eq!(recorded("http://localhost:2380"), Some(Identity { join: true, ..first }));
    }
}
