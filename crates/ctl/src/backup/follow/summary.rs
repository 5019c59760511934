//! What a follower needs to know of a full backup.

use std::path::PathBuf;

use etcd_proto::KeyValue;

use crate::ControlError;
use crate::backup::input::Input;
use ::backup::Entry;

#[derive(Default)]
pub struct Summary {
    pub cluster_id: u64,
    /// 0 if it has no v3 data.
    pub revision: i64,
    /// The number of v3 keys, and the one that was written last.
    pub count: i64,
    pub newest: KeyValue,
}

impl Summary {
    /// Unless `with_keys`, it stops at the revision.
    pub async fn read(path: PathBuf, with_keys: bool) -> Result<Summary, ControlError> {
        let read = move || {
            let (mut input, mut summary) = (Input::open(&path, false)?, Summary::default());
            let mut entries = input.entries()?;
            while (with_keys || summary.revision == 0)
                && let Some(entry) = entries.next()
            {
                match entry? {
                    Entry::Revision(revision) => summary.revision = revision,
                    Entry::KeyValue(pair) => {
                        summary.count += 1;
                        if pair.mod_revision > summary.newest.mod_revision {
                            summary.newest = pair;
                        }
                    }
                    _ => {}
                }
            }
            Ok(Summary { cluster_id: parse_id(entries.into_origin().cluster_id), ..summary })
        };
        tokio::task::spawn_blocking(read).await.expect("reading does not panic")
    }
}

pub fn parse_id(cluster_id: Option<String>) -> u64 {
    cluster_id.and_then(|id| u64::from_str_radix(&id, 16).ok()).unwrap_or(0)
}
