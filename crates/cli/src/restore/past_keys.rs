//! Reads the v3 keys that `v3 revert` restores from a backup, an etcd snapshot or an archive.

use std::path::Path;

use crate::archive::users::{is_enabled_in, version_in};
use crate::archive::{Archive, parse_id};
use crate::backup::input::{Input, unspooled};
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;
use crate::keyspace::v3::sorter::{Keys, Sorter};
use crate::keyspace::v3::when::When;

pub struct PastKeys {
    pub revision: i64,
    /// The selected keys as of `revision`, sorted by key.
    pub keys: Keys,
    /// Whether the archive may end before the requested time, so that `keys` may lack writes.
    pub may_be_early: bool,
    /// The ID of the cluster that the keys come from; `None` for an etcd snapshot.
    pub cluster_id: Option<u64>,
    /// Whether that cluster required logins.
    pub is_protected: bool,
}

/// Reads the selected keys, and verifies all input before it returns. This call blocks.
pub fn read_keys(
    path: &Path,
    when: Option<When>,
    selection: &Selection,
) -> Result<PastKeys, ControlError> {
    let invalid = |why: String| ControlError::Arguments(format!("{}: {why}", path.display()));
    let requires_logins;
    let (revision, sorter, may_be_early, mut input) = match when {
        None if path.is_dir() => return Err(invalid("an archive needs --to".into())),
        Some(when) if path.is_dir() => {
            let archive = Archive::open(path)?;
            let state = archive.state_at(when, selection)?;
            requires_logins = archive.may_require_logins(&state)?;
            (state.revision, state.keys, state.may_be_early, archive.open_full(&state.base)?)
        }
        _ => {
            let mut sorter = Sorter::default();
            let mut input = Input::open(path, false)?;
            let revision = input.sort_keys(selection, &mut sorter, &mut |_| Ok(()))?;
            if revision > 0 && when.is_some_and(|when| when != When::Revision(revision)) {
                return Err(invalid(format!("it has only revision {revision}; leave out --to")));
            }
            requires_logins = is_enabled_in(version_in(&mut input)?);
            (revision, sorter, false, input)
        }
    };
    if revision == 0 {
        return Err(invalid("it has no v3 data; use `gryadkactl restore --merge`".into()));
    }
    let keys = sorter.finish().map_err(unspooled)?;
    let origin = input.entries()?.into_origin();
    let cluster_id = Some(parse_id(origin.cluster_id)).filter(|id| *id != 0);
    let is_protected = origin.is_protected || requires_logins;
    Ok(PastKeys { revision, keys, may_be_early, cluster_id, is_protected })
}
