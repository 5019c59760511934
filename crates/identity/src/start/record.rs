//! `Record`: the progress of self-repair, which is saved outside the store in `repair.json` so that
//! it survives the store's loss. Times are in seconds since 1970.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, ReplicaId};

/// Self-repair gives up if a running member finds corruption this often within `PERIOD_SECONDS`.
const MAX_FAILURES: usize = 10;
/// Self-repair gives up if it sets aside more stores within `PERIOD_SECONDS` without finishing.
const MAX_ATTEMPTS: usize = 5;
const PERIOD_SECONDS: u64 = 3600;
/// The file in the data directory that holds the [`Record`].
pub const REPAIR_RECORD: &str = "repair.json";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    #[default]
    Intact,
    /// A checksum did not match.
    Corrupt,
    /// The store's state differs from the other members' state.
    Diverged,
    /// The store's files are being moved into the subdirectory with this name.
    SettingAside(String),
    /// The old store was set aside, and the new one has yet to get the cluster's data.
    Replacing,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub cluster: Option<ClusterId>,
    /// The cluster's members: each replica's peer URL, or each acceptor's name.
    pub members: BTreeMap<ReplicaId, String>,
    pub stage: Stage,
    /// The ID of the store with which the member was last healthy in `cluster`.
    pub store_id: Option<u64>,
    /// The times at which the running member found corruption.
    pub(super) failures: Vec<u64>,
    /// When stores were set aside since the last repair ended.
    pub(super) attempts: Vec<u64>,
}

impl Record {
    pub fn recent_failures(&self, now: u64) -> usize {
        recent(&self.failures, now).count()
    }

    pub(super) fn keeps_failing(&self, now: u64) -> bool {
        self.recent_failures(now) >= MAX_FAILURES
            && matches!(self.stage, Stage::Corrupt | Stage::Diverged)
            || recent(&self.attempts, now).count() > MAX_ATTEMPTS
    }
}

pub(super) fn recent(times: &[u64], now: u64) -> impl Iterator<Item = u64> {
    times.iter().copied().filter(move |at| now.abs_diff(*at) < PERIOD_SECONDS)
}
