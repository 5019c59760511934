//! The causes in a member's health report: faults, which stop writes, and warnings. CORRUPT and
//! NOSPACE are etcd's alarms.

use serde::{Deserialize, Serialize};

/// Why requests fail, or soon may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// The member's data directory was deleted, moved or mounted over while it runs.
    DataDirectory,
    /// The member reaches no quorum, or does not keep up with one.
    NoQuorum,
    /// The protocol works, but clients are rejected, as during a restore.
    Closed,
    /// The member began as a cluster of one, and its settings now list other members.
    Alone,
    /// The replicated alarm CORRUPT is active.
    CorruptAlarm,
    /// The replicated alarm NOSPACE is active.
    NospaceAlarm,
    /// Live data fills the quota, in the compaction mode `fit`, which discards history to make
    /// room.
    Quota,
    /// The member's own disk is full, which stops writes through it.
    Disk,
    /// The member's own memory is full or nearly so, which stops writes through it.
    Memory,
    /// The member has room, but its leader is full, or every quorum includes a full member.
    OthersFull,
    /// A quorum serves reads, but does not store writes.
    Stalled,
    /// The quota is nearly used.
    QuotaLow,
    /// The disk is nearly full.
    DiskLow,
    /// The data directory holds a safety copy: data that was saved before a repair overwrote it.
    SafetyCopy,
    /// The member could not restart with its certificate files, and uses earlier ones if it has any.
    Certificates,
}

impl Cause {
    /// The causes that stop writes.
    pub const FAULTS: [Cause; 11] = [
        Self::DataDirectory,
        Self::NoQuorum,
        Self::Closed,
        Self::Alone,
        Self::CorruptAlarm,
        Self::NospaceAlarm,
        Self::Quota,
        Self::Disk,
        Self::Memory,
        Self::OthersFull,
        Self::Stalled,
    ];
    /// The causes that are only warnings.
    pub const WARNINGS: [Cause; 4] =
        [Self::QuotaLow, Self::DiskLow, Self::SafetyCopy, Self::Certificates];

    /// The cause's name in JSON and in metric labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::DataDirectory => "data_directory",
            Self::NoQuorum => "no_quorum",
            Self::Closed => "closed",
            Self::Alone => "alone",
            Self::CorruptAlarm => "corrupt_alarm",
            Self::NospaceAlarm => "nospace_alarm",
            Self::Quota => "quota",
            Self::Disk => "disk",
            Self::Memory => "memory",
            Self::OthersFull => "others_full",
            Self::Stalled => "stalled",
            Self::QuotaLow => "quota_low",
            Self::DiskLow => "disk_low",
            Self::SafetyCopy => "safety_copy",
            Self::Certificates => "certificates",
        }
    }

    pub(crate) fn stops_reads(self) -> bool {
        matches!(self, Self::NoQuorum | Self::Closed)
    }

    /// Whether this is a fault that etcd reports as its alarm NOSPACE.
    pub fn is_lack_of_space(self) -> bool {
        matches!(
            self,
            Self::NospaceAlarm | Self::Quota | Self::Disk | Self::Memory | Self::OthersFull
        )
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::DataDirectory => {
                "its data directory was deleted, moved or mounted over, so it stores nothing; put \
                 the directory back, or save a backup before a restart loses its data; see \
                 docs/etcd/disasters.md#the-data-directory-is-gone"
            }
            Self::NoQuorum => "it has no quorum",
            Self::Closed => "it does not admit clients yet",
            Self::Alone => "it is alone, although its settings list other members",
            Self::CorruptAlarm => "the alarm CORRUPT is active, so v3 writes are rejected",
            Self::NospaceAlarm => "the alarm NOSPACE is active, so v3 puts are rejected",
            Self::Quota => {
                "live data fills its quota, so v3 puts are rejected; delete keys or raise the \
                 quota, and puts resume by themselves"
            }
            Self::Disk => "its disk is full, so writes through it fail; free some space there",
            Self::Memory => "its memory is full, so writes through it fail",
            Self::OthersFull => {
                "writes fail because the disks or the memory of other members are full"
            }
            Self::Stalled => "no quorum stores its writes; check the disks and the links",
            Self::QuotaLow => {
                "its quota is nearly used, or too small to undo a delete of all keys; delete keys \
                 or raise the quota"
            }
            Self::DiskLow => {
                "its disk is running out of space, or too small to undo a delete of all keys"
            }
            Self::SafetyCopy => {
                "it keeps a safety copy, which may hold acknowledged writes; see \
                 docs/etcd/disasters.md#members-started-from-old-data"
            }
            Self::Certificates => {
                "it could not restart with its certificate files; correct the file that its log \
                 names after \"keeping the previous\""
            }
        }
    }
}
