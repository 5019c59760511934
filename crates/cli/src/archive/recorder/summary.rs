//! The cluster ID, revision and key digest of a full backup.

use std::path::PathBuf;

use backup::Entry;

use crate::archive::{fingerprint, parse_id};
use crate::backup::input::Input;
use crate::error::ControlError;

#[derive(Default)]
pub struct Summary {
    pub cluster_id: u64,
    /// The backup's v3 revision; 0 if it has no v3 data.
    pub revision: i64,
    /// The XOR of the hashes of the backup's v3 keys and values.
    pub digest: u64,
}

impl Summary {
    /// Reads a backup. Without `with_keys`, it stops at the revision line.
    pub async fn read(path: PathBuf, with_keys: bool) -> Result<Summary, ControlError> {
        let read = move || {
            let (mut input, mut summary) = (Input::open(&path, false)?, Summary::default());
            let mut entries = input.entries()?;
            while (with_keys || summary.revision == 0)
                && let Some(entry) = entries.next()
            {
                match entry? {
                    Entry::Revision(revision) => summary.revision = revision,
                    Entry::KeyValue(pair) => summary.digest ^= fingerprint(&pair),
                    _ => {}
                }
            }
            Ok(Summary { cluster_id: parse_id(entries.into_origin().cluster_id), ..summary })
        };
        tokio::task::spawn_blocking(read).await.expect("reading does not panic")
    }
}
