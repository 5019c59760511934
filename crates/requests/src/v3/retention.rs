//! Decides which history automatic compaction may discard. No I/O and no clock.

use std::time::Duration;

use disk::MemoryStage;
use etcd_proto::times::TimesResponse;

/// A shortage of memory or disk space must last this long before each step. That outlasts a burst,
/// and gives the allocator and the store time to free what the previous step has discarded.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// The live data may take this much of the disk. Its garbage needs the rest.
const DISK_PERMILLE: u64 = 700;
/// The most that unpacking a snapshot adds to the two copies.
const UNPACKING_BYTES: u64 = 128 << 20;
const QUOTA_PERMILLE: u64 = 850;
/// A smaller rise since the previous step is noise.
const RISE_PERMILLE: u64 = 10;
/// With more keys than this for each old version, the history is unlikely to take much memory.
const KEYS_PER_OLD_VERSION: u64 = 32;
/// Steps then wait this long, so that a flood of keys leaves watchers and the archive some history.
const SPARING_TIME: Duration = Duration::from_secs(60);
/// If a snapshot of the keys alone needs this much of the disk, history does not make way for one.
const CROWDED_PERMILLE: u64 = 950;
/// Consecutive steps discard these fractions of the remaining revisions.
const DIVISORS: [i64; 7] = [8, 8, 4, 4, 2, 2, 1];
/// A clock that shows at most this, or two retentions, since the newest revision is believed.
const PLAUSIBLE_GAP: Duration = Duration::from_secs(600);

/// How much of each limit is used, in thousandths.
#[derive(Clone, Copy, Default)]
pub struct Fill {
    /// This leaves out the requests and responses in transit.
    pub memory: u64,
    pub memory_stage: MemoryStage,
    pub disk: u64,
    /// How much of the disk it would take to install a snapshot, apart from the Raft log.
    pub disk_with_snapshot: u64,
    /// How much of the disk the Raft log takes. No snapshot copies it, and no compaction frees it.
    pub raft_log: u64,
    pub is_disk_full: bool,
    pub quota: u64,
}

#[derive(Clone, Copy, Default)]
pub struct History {
    pub revision: i64,
    pub compacted: i64,
    /// Whether compacted versions still take space.
    pub is_reclaiming: bool,
    pub old_versions: u64,
    pub keys: u64,
    /// The size of the old versions.
    pub old_bytes: u64,
    /// The size of the data that a snapshot has: it includes those, but not the Raft log.
    pub size_bytes: u64,
}

/// A member that needs a snapshot cannot compact, so the room must be there beforehand.
fn is_snapshot_short(history: History, fill: Fill) -> bool {
    let keys_permille = (history.size_bytes - history.old_bytes) * 1000 / history.size_bytes.max(1);
    let keys_with_snapshot = fill.disk_with_snapshot.saturating_mul(keys_permille) / 1000;
    let log_with_garbage = fill.raft_log * 13 / 10;
    fill.disk_with_snapshot + log_with_garbage >= 1000
        && keys_with_snapshot + log_with_garbage < CROWDED_PERMILLE
}

/// The disk space for the live data, the garbage that remains in it, and a snapshot beside them.
pub fn bytes_with_snapshot(live_bytes: u64) -> u64 {
    live_bytes / 10 * 23 + live_bytes.min(UNPACKING_BYTES)
}

/// A compaction that is due.
pub struct Step {
    pub revision: i64,
    pub why: &'static str,
}

/// Discards the oldest history in small steps while room is short.
#[derive(Default)]
pub struct Fitter {
    previous: Option<(History, Fill)>,
    /// The state just before the latest compaction, whoever proposed it.
    before_step: Option<(History, Fill)>,
    short_since: Option<Duration>,
    /// The compactions that have not ended the current shortage.
    steps: usize,
    /// How much of the quota was in use when there was last no history to discard.
    live_quota: u64,
}

impl Fitter {
    pub fn tick(&mut self, now: Duration, history: History, fill: Fill) -> Option<Step> {
        let previous = self.previous.replace((history, fill));
        if previous.is_some_and(|(it, _)| it.compacted != history.compacted) {
            self.before_step = previous;
            self.short_since = None;
            self.steps += 1;
        }
        if history.is_reclaiming {
            return None;
        }
        let is_bare = history.old_versions == 0 || self.steps >= DIVISORS.len();
        self.live_quota = fill.quota.min(if is_bare { 1000 } else { self.live_quota });
        let Some(why) = self.shortage(history, fill).filter(|_| history.old_versions > 0) else {
            self.short_since = None;
            self.steps = 0;
            return None;
        };
        let since = *self.short_since.get_or_insert(now);
        if now < since + self.patience(history, fill) {
            return None;
        }
        let oldest = history.compacted.max(1);
        let count = (history.revision - oldest) / DIVISORS[self.steps.min(DIVISORS.len() - 1)];
        // Watchers and paged lists still need the revisions since the previous step.
        let before_step = self.before_step.filter(|_| self.steps > 0);
        let newest = before_step.map_or(history.revision, |(it, _)| it.revision);
        let revision = (oldest + count).min(newest).max(oldest + 1);
        (revision <= history.revision).then_some(Step { revision, why })
    }

    /// How long a shortage must last before the next step.
    fn patience(&self, history: History, fill: Fill) -> Duration {
        let is_disk_short =
            fill.is_disk_full || fill.disk >= DISK_PERMILLE || is_snapshot_short(history, fill);
        let is_history_small = history.old_versions < history.keys / KEYS_PER_OLD_VERSION;
        if self.is_quota_short(fill) {
            // The quota's count is exact, so it needs no time to settle.
            Duration::ZERO
        } else if is_history_small && !is_disk_short && fill.memory_stage < MemoryStage::Full {
            SPARING_TIME
        } else {
            SETTLING_TIME
        }
    }

    /// History may always take half of what the live data leaves.
    fn is_quota_short(&self, fill: Fill) -> bool {
        fill.quota >= QUOTA_PERMILLE.max(self.live_quota.midpoint(1000))
    }

    fn shortage(&self, history: History, fill: Fill) -> Option<&'static str> {
        // Space that a step has freed may be reused without ever showing as free. So unless writes
        // are rejected, the next step waits until the history is back or the use has risen.
        let has_grown = |used: fn(Fill) -> u64| {
            self.before_step.is_none_or(|(earlier, earlier_fill)| {
                history.old_versions >= earlier.old_versions
                    || used(fill) > used(earlier_fill) + RISE_PERMILLE
            })
        };
        let is_tight = fill.memory_stage >= MemoryStage::Tight;
        if self.is_quota_short(fill) {
            Some("the quota is nearly reached")
        } else if fill.memory >= 10 * MemoryStage::Low.percent()
            && (is_tight || has_grown(|it| it.memory))
        {
            Some("memory is short")
        } else if fill.is_disk_full || fill.disk >= DISK_PERMILLE && has_grown(|it| it.disk) {
            Some("disk space is short")
        } else if is_snapshot_short(history, fill) {
            Some("a snapshot would not fit on the disk")
        } else {
            None
        }
    }
}

/// The time of a member's start, for judging the age of revisions. A clock that is far ahead of
/// the newest revision may be wrong, or the data may be an old copy that was started for its
/// history. The gap does not count then.
pub fn believed_start_ms(clock_ms: i64, newest_revision_ms: i64, retention: Duration) -> i64 {
    let gap = Duration::from_millis(clock_ms.saturating_sub(newest_revision_ms).max(0) as u64);
    if gap <= PLAUSIBLE_GAP.max(retention.saturating_mul(2)) {
        clock_ms
    } else {
        newest_revision_ms
    }
}

/// The revision that was current at a time, given the marks from that time on.
pub fn revision_at(time_ms: i64, times: &TimesResponse) -> Option<i64> {
    times.marks.first().filter(|mark| mark.time_ms <= time_ms)?;
    Some(times.marks.get(1).map_or(times.revision, |next| next.revision - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The compactions of 801 revisions within a minute, given the fill at each second.
    fn compactions(fill: impl Fn(u64, History) -> Fill) -> Vec<i64> {
        let mut fitter = Fitter::default();
        let mut history = History { revision: 801, old_versions: 800, ..History::default() };
        Vec::from_iter((0..60).filter_map(|second| {
            history.old_bytes = history.old_versions;
            history.size_bytes = 4000 + history.old_versions;
            let step = fitter.tick(Duration::from_secs(second), history, fill(second, history))?;
            history.compacted = step.revision;
            history.old_versions = (history.revision - step.revision) as u64;
            Some(step.revision)
        }))
    }

    #[test]
    fn bursts_discard_nothing_and_a_slow_allocator_costs_one_step() {
        let memory = |memory| Fill { memory, ..Fill::default() };
        assert!(
            compactions(|second, _| memory(if second % 4 == 0 { 500 } else { 900 })).is_empty()
        );
        assert_eq!(compactions(|_, _| memory(720)), [101]);
    }

    #[test]
    fn steps_go_on_until_there_is_room() {
        let quota =
            |_, history: History| Fill { quota: 200 + history.old_versions, ..Fill::default() };
        assert_eq!(compactions(quota), [101, 188]);
        let full = Fill { is_disk_full: true, ..Fill::default() };
        assert_eq!(compactions(|_, _| full), [101, 188, 341, 456, 628, 714, 801]);
    }

    #[test]
    fn history_leaves_room_for_a_snapshot_unless_the_keys_take_it() {
        // Each version takes 1 MiB of a disk of 1,000 MiB.
        let most_versions = |live_mib: fn(u64) -> u64| {
            let mut fitter = Fitter::default();
            let mut history = History::default();
            let sizes = (0..900).map(|second| {
                history.revision += 1;
                history.old_versions = (history.revision - history.compacted) as u64;
                history.keys = 1000 * live_mib(second);
                let disk = live_mib(second) + history.old_versions;
                history.old_bytes = history.old_versions << 20;
                history.size_bytes = disk << 20;
                let disk_with_snapshot = bytes_with_snapshot(disk << 20) >> 20;
                let fill = Fill { disk, disk_with_snapshot, ..Fill::default() };
                if let Some(step) = fitter.tick(Duration::from_secs(second), history, fill) {
                    history.compacted = step.revision;
                }
                history.old_versions
            });
            sizes.skip(600).max().unwrap()
        };
        assert!((340..380).contains(&most_versions(|_| 10)));
        assert!(most_versions(|_| 500) >= 200);
        assert!(most_versions(|second| if second < 300 { 500 } else { 250 }) < 140);
    }

    #[test]
    fn a_disk_that_the_keys_crowd_keeps_its_history() {
        let crowded = Fill { disk: 600, disk_with_snapshot: 1500, ..Fill::default() };
        assert!(compactions(|_, _| crowded).is_empty());
    }

    #[test]
    fn large_versions_make_room_for_a_snapshot_after_small_ones_have_gone() {
        let mut fitter = Fitter::default();
        let mut history = History { revision: 100_400, ..History::default() };
        for second in 0..60 {
            history.old_versions = (history.revision - history.compacted) as u64;
            history.old_bytes = 100 * history.old_versions + (history.old_versions.min(400) << 20);
            history.size_bytes = history.old_bytes + (1 << 20);
            let disk_with_snapshot = bytes_with_snapshot(history.size_bytes) >> 20;
            let fill = Fill { disk_with_snapshot, ..Fill::default() };
            if let Some(step) = fitter.tick(Duration::from_secs(second), history, fill) {
                history.compacted = step.revision;
            }
        }
        assert!(bytes_with_snapshot(history.size_bytes) < 1000 << 20);
    }

    #[test]
    fn beside_a_long_raft_log_history_goes_only_if_that_makes_room_for_a_snapshot() {
        // The disk has 1,000 bytes.
        let is_short = |raft_log, key_bytes: u64, old_bytes| {
            let size_bytes = key_bytes + old_bytes;
            let disk_with_snapshot = bytes_with_snapshot(size_bytes);
            let history = History { old_bytes, size_bytes, ..History::default() };
            is_snapshot_short(history, Fill { disk_with_snapshot, raft_log, ..Fill::default() })
        };
        assert!(!is_short(400, 10, 80), "a snapshot fits");
        assert!(!is_short(0, 10, 200), "a snapshot fits without the log");
        assert!(is_short(400, 10, 200));
        assert!(!is_short(400, 150, 60), "none would fit without the history");
    }

    #[test]
    fn a_small_history_goes_slowly_until_the_memory_is_full() {
        let first_step = |old_versions, memory_stage: MemoryStage| {
            let mut fitter = Fitter::default();
            let history =
                History { revision: 99, old_versions, keys: 300_000, ..History::default() };
            let fill =
                Fill { memory: 10 * memory_stage.percent(), memory_stage, ..Fill::default() };
            (0..99)
                .find(|&second| fitter.tick(Duration::from_secs(second), history, fill).is_some())
        };
        assert_eq!(first_step(3_000, MemoryStage::Tight), Some(60));
        assert_eq!(first_step(30_000, MemoryStage::Tight), Some(3));
        assert_eq!(first_step(3_000, MemoryStage::Full), Some(3));
    }

    #[test]
    fn much_live_data_still_leaves_room_for_history() {
        let mut fitter = Fitter::default();
        let first_step = (0..140).find(|&old_versions| {
            let history =
                History { revision: 9 + old_versions as i64, old_versions, ..History::default() };
            let fill = Fill { quota: 860 + old_versions, ..Fill::default() };
            fitter.tick(Duration::ZERO, history, fill).is_some()
        });
        assert_eq!(first_step, Some(70));
    }

    #[test]
    fn a_clock_far_ahead_ages_no_history() {
        let start_ms = |clock_ms| believed_start_ms(clock_ms, 1000, Duration::from_secs(3600));
        assert_eq!([0, 7_000_000, 8_000_000].map(start_ms), [0, 7_000_000, 1000]);
    }
}
