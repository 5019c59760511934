//! What a member knows about itself, and the health that follows from it.
//!
//! The server gathers the `Facts`, and `Facts::assess` turns them into faults and warnings.
//! *History* is the old versions of keys, from which an operator can *undo* a mistaken delete.

use crate::{Cause, Finding, Health};

/// A quota or disk raises a warning when less than this percentage is free.
const LOW_PERCENT: u64 = 20;
/// A disk with this much free space raises no warning, unless its data exceeds the free space.
const AMPLE_DISK_BYTES: u64 = 2 << 30;
/// A quota with less room than this counts as full, because hardly any put fits.
const SMALL_WRITE_BYTES: u64 = 256;

/// The quota of a member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quota {
    /// The size of the quota.
    pub limit_bytes: u64,
    /// The size of the live data, which only deletes can free.
    pub live_bytes: u64,
    /// The size of the history, which a compaction can free.
    pub history_bytes: u64,
    /// Whether the compaction mode `fit` frees history as needed. If not, a full quota is an alarm.
    pub fits_history: bool,
    /// The size of the latest write that needed room, if that was rejected, or else 0.
    pub rejected_bytes: u64,
}

impl Quota {
    fn finding(self) -> Option<Cause> {
        let used_bytes = self.live_bytes + if self.fits_history { 0 } else { self.history_bytes };
        let room_bytes = self.limit_bytes.saturating_sub(used_bytes);
        // Count a rejected write as at most 1% of the quota, because smaller ones may still fit.
        let needed_bytes = self.rejected_bytes.min(self.limit_bytes / 100).max(SMALL_WRITE_BYTES);
        if self.fits_history && room_bytes < needed_bytes {
            Some(Cause::Quota)
        } else {
            (room_bytes < self.limit_bytes / 100 * LOW_PERCENT).then_some(Cause::QuotaLow)
        }
    }
}

/// The file system of a member's store.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskSpace {
    /// The size of the file system.
    pub limit_bytes: u64,
    /// How much more the store can write before it is full.
    pub room_bytes: u64,
    /// The size of the store.
    pub data_bytes: u64,
}

impl DiskSpace {
    fn is_low(self) -> bool {
        let ample_bytes = AMPLE_DISK_BYTES.max(self.data_bytes);
        self.room_bytes < (self.limit_bytes / 100 * LOW_PERCENT).min(ample_bytes)
    }
}

/// The inputs to a health assessment. The default is a member that serves and has no limits.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Why the consensus protocol cannot serve a linearizable read, if it cannot.
    pub read_error: Option<String>,
    /// Whether a read was just tried. If not, `assess` infers from the other facts if reads work.
    pub is_probed: bool,
    /// Whether the store's directory or files are no longer at the path where they were opened.
    pub is_displaced: bool,
    /// Why clients are rejected even if a read succeeds.
    pub closure: Option<String>,
    /// Why writes are rejected, if the member is alone although its settings list others.
    pub alone: Option<String>,
    /// Whether the replicated alarm CORRUPT is active.
    pub has_corrupt_alarm: bool,
    /// Whether the replicated alarm NOSPACE is active.
    pub has_nospace_alarm: bool,
    /// The member's quota, if it has one.
    pub quota: Option<Quota>,
    /// The member's disk, if its size is known.
    pub disk: Option<DiskSpace>,
    /// Whether the disk is too full for new data.
    pub is_disk_full: bool,
    /// Whether memory is too full for new data.
    pub is_memory_full: bool,
    /// Whether memory is nearly full, and every client that wrote recently is rejected for that.
    pub rejects_all_writers: bool,
    /// Whether the member is a Raft replica that rejects entries, and so cannot apply writes.
    pub falls_behind: bool,
    /// Whether the leader is full, or every quorum includes a full member.
    pub is_cluster_full: bool,
    /// Whether writes have waited for a quorum's disks or links for a long time.
    pub is_stalled: bool,
    /// Whether the quota is too small to keep the history of a delete of all keys.
    pub quota_endangers_undo: bool,
    /// Whether the disk is too small to keep the history of a delete of all keys.
    pub disk_endangers_undo: bool,
    /// Whether the data directory holds a safety copy: data saved before a repair overwrote it.
    pub keeps_safety_copy: bool,
    /// Whether the member could not restart with its certificate files.
    pub has_unusable_certificates: bool,
}

impl Facts {
    /// Decides whether clients can read and write through the member.
    pub fn assess(self) -> Health {
        // The lack of space that stops writes through this member, if any. A full member still
        // passes writes on to the others. So its own disk or memory is a fault only if it cannot
        // apply those writes (`falls_behind`), if the cluster as a whole has no room, or if it
        // `rejects_all_writers`. A displaced member falls behind for another reason, which is
        // reported as `DataDirectory`.
        let shortage = match self {
            Facts { is_displaced: true, .. } => None,
            Facts { falls_behind: false, is_cluster_full: false, .. } => {
                self.rejects_all_writers.then_some(Cause::Memory)
            }
            Facts { is_disk_full: true, .. } => Some(Cause::Disk),
            Facts { is_memory_full: true, .. } => Some(Cause::Memory),
            _ => Some(Cause::OthersFull),
        };
        // A replica that falls behind while the others commit cannot serve linearizable reads. If a
        // read was just tried, its result decides instead.
        let misses_writes = self.falls_behind && !self.is_cluster_full && !self.is_probed;
        let is_disk_low = self.is_disk_full
            || self.disk_endangers_undo
            || self.disk.is_some_and(DiskSpace::is_low);
        let causes = [
            self.has_corrupt_alarm.then_some(Cause::CorruptAlarm),
            self.has_nospace_alarm.then_some(Cause::NospaceAlarm),
            self.quota
                .and_then(Quota::finding)
                .or(self.quota_endangers_undo.then_some(Cause::QuotaLow)),
            shortage.or(self.is_stalled.then_some(Cause::Stalled)),
            (is_disk_low && shortage != Some(Cause::Disk)).then_some(Cause::DiskLow),
            self.keeps_safety_copy.then_some(Cause::SafetyCopy),
            self.has_unusable_certificates.then_some(Cause::Certificates),
        ];
        let explained = [
            (Cause::NoQuorum, self.read_error),
            (Cause::Closed, self.closure),
            (Cause::Alone, self.alone),
        ]
        .map(|(cause, message)| Some(Finding { cause, message: message? }));
        let displaced = [self.is_displaced.then(|| Cause::DataDirectory.into())];
        let causes = causes.map(|cause| cause.map(Finding::from));
        let findings = displaced.into_iter().chain(explained).chain(causes);
        let health = Health::from_iter(findings.flatten());
        Health { serves_reads: health.serves_reads && !misses_writes, ..health }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn causes(facts: Facts) -> Vec<Cause> {
        facts.assess().findings().map(|it| it.cause).collect()
    }

    #[test]
    fn a_risk_to_undo_is_a_warning() {
        let facts =
            Facts { quota_endangers_undo: true, disk_endangers_undo: true, ..Facts::default() };
        assert!(facts.clone().assess().serves_writes);
        assert_eq!(causes(facts), [Cause::QuotaLow, Cause::DiskLow]);
    }

    #[test]
    fn a_full_member_fails_only_if_writes_need_its_room() {
        let full = Facts { is_memory_full: true, ..Facts::default() };
        assert!(full.clone().assess().serves_writes);
        assert_eq!(causes(Facts { falls_behind: true, ..full.clone() }), [Cause::Memory]);
        assert_eq!(causes(Facts { is_cluster_full: true, ..full }), [Cause::Memory]);
        assert_eq!(causes(Facts { is_disk_full: true, ..Facts::default() }), [Cause::DiskLow]);
        let health = Facts { is_cluster_full: true, ..Facts::default() }.assess();
        assert!(health.serves_reads && !health.serves_writes && health.has(Cause::OthersFull));
    }

    #[test]
    fn a_full_follower_serves_reads_only_while_the_others_do_not_go_on() {
        let full = Facts { is_disk_full: true, falls_behind: true, ..Facts::default() };
        assert!(!full.clone().assess().serves_reads);
        assert!(Facts { is_probed: true, ..full.clone() }.assess().serves_reads);
        assert!(Facts { is_cluster_full: true, ..full }.assess().serves_reads);
    }

    #[test]
    fn a_displaced_member_serves_reads_until_it_falls_behind() {
        let alone = Facts { is_displaced: true, ..Facts::default() };
        let health = alone.clone().assess();
        assert!(health.serves_reads && !health.serves_writes && health.lack_of_space().is_none());
        let follower = Facts { falls_behind: true, ..alone };
        assert!(!follower.clone().assess().serves_reads);
        assert_eq!(causes(follower), [Cause::DataDirectory]);
    }

    #[test]
    fn a_quota_is_full_only_if_no_compaction_can_make_room() {
        let quota = Quota { limit_bytes: 1_000_000, fits_history: true, ..Quota::default() };
        for (live_bytes, history_bytes, rejected_bytes, expected) in [
            (100_000, 900_000, 5000, None),
            (850_000, 0, 200_000, Some(Cause::QuotaLow)),
            (996_000, 0, 0, Some(Cause::QuotaLow)),
            (996_000, 0, 5000, Some(Cause::Quota)),
            (994_000, 0, 5000, Some(Cause::QuotaLow)),
            (999_900, 0, 0, Some(Cause::Quota)),
        ] {
            let quota = Quota { live_bytes, history_bytes, rejected_bytes, ..quota };
            assert_eq!(quota.finding(), expected, "{quota:?}");
        }
        let with_alarm = Quota { history_bytes: 1_000_000, fits_history: false, ..quota };
        assert_eq!(with_alarm.finding(), Some(Cause::QuotaLow));
    }

    #[test]
    fn a_large_disk_warns_only_when_little_is_left_for_its_data() {
        for (limit_gib, room_mib, data_gib, expected) in [
            (1, 300, 0, false),
            (1, 100, 0, true),
            (1000, 9000, 1, false),
            (1000, 9000, 10, true),
            (1000, 1000, 0, true),
        ] {
            let disk = DiskSpace {
                limit_bytes: limit_gib << 30,
                room_bytes: room_mib << 20,
                data_bytes: data_gib << 30,
            };
            assert_eq!(disk.is_low(), expected, "{disk:?}");
        }
    }

    #[test]
    fn a_failed_read_is_the_first_reason() {
        let read_error = Some("no leader".to_owned());
        let health = Facts { read_error, has_nospace_alarm: true, ..Facts::default() }.assess();
        assert_eq!(health.check_reads(), Err("no leader".into()));
        assert_eq!(health.lack_of_space().map(|it| it.cause), Some(Cause::NospaceAlarm));
    }
}
