//! The v3 keys of a backup, an etcd snapshot or an archive, for a revert.

use std::path::Path;

use super::archive::Archive;
use super::input::{Input, unspooled};
use crate::ControlError;
use crate::v3_data::selection::Selection;
use crate::v3_data::sorter::{Keys, Sorter};
use crate::v3_data::when::When;

pub struct PastKeys {
    pub revision: i64,
    /// In order.
    pub keys: Keys,
    /// Whether the archive may end before the time that was asked for.
    pub may_be_early: bool,
}

/// The selected keys. All input has been verified. It blocks.
pub fn read_keys(
    path: &Path,
    when: Option<When>,
    selection: &Selection,
) -> Result<PastKeys, ControlError> {
    let invalid = |why: String| ControlError::Arguments(format!("{}: {why}", path.display()));
    let (revision, sorter, may_be_early) = match when {
        None if path.is_dir() => return Err(invalid("an archive needs --to".into())),
        Some(when) if path.is_dir() => {
            let state = Archive::open(path)?.state_at(when, selection)?;
            (state.revision, state.keys, state.may_be_early)
        }
        _ => {
            let mut sorter = Sorter::default();
            let revision =
                Input::open(path, false)?.sort_keys(selection, &mut sorter, &mut |_| Ok(()))?;
            if revision > 0 && when.is_some_and(|when| when != When::Revision(revision)) {
                return Err(invalid(format!("it has only revision {revision}; leave out --to")));
            }
            (revision, sorter, false)
        }
    };
    if revision == 0 {
        return Err(invalid("it has no v3 data; use `gryadkactl restore --merge`".into()));
    }
    Ok(PastKeys { revision, keys: sorter.finish().map_err(unspooled)?, may_be_early })
}
