//! Decides from one member's status whether it has room for the writes of a restore or a revert,
//! whose size is a `Growth`. The module does no I/O.
//!
//! Each `Resource` (quota, memory or disk) holds *live* data, the current values, and *history*,
//! their earlier versions. In the retention mode `fit`, a member discards its oldest history to
//! stay within a limit. Only such a member reports a `LimitUsage::limit`.

use health::capacity::{Resource, kept_bytes};
use health::status::{LimitUsage, NodeStatus};
use indicatif::HumanBytes;

use super::growth::Growth;

pub struct Member(pub NodeStatus);

impl Member {
    /// Describes the space that the member lacks, if any. The `fit` retention mode frees space by
    /// discarding history, and so does a restore for which `frees_history` is set.
    pub(crate) fn shortage(&self, growth: Growth, frees_history: bool) -> Option<String> {
        let has_alarm = self.0.v3.as_ref().is_some_and(|v3| v3.alarms.nospace);
        if has_alarm && !frees_history && growth.of(Resource::Quota).total_bytes() > 0 {
            return Some("has the alarm NOSPACE".into());
        }
        for resource in Resource::ALL {
            let Some((left, needed)) = self.balance(resource, growth, frees_history) else {
                continue;
            };
            if needed > 0 && needed as u64 > left {
                let (left, place, needed) =
                    (HumanBytes(left), place(resource), HumanBytes(needed as u64));
                return Some(format!("has {left} left {place}, but the keys need about {needed}"));
            }
        }
        None
    }

    /// Returns the bytes that are available under a limit, and the bytes that the writes need;
    /// `None` if the member reports no such limit.
    ///
    /// With `fit`, all history can be discarded, so it counts as available, and only the growth of
    /// the live data must fit. Without it, replaced values stay, so all that is written must fit,
    /// and the history counts as available only with `frees_history`. The disk also needs room for
    /// the writes in the Raft log.
    fn balance(
        &self,
        resource: Resource,
        growth: Growth,
        frees_history: bool,
    ) -> Option<(u64, i64)> {
        let change = growth.of(resource);
        // For a while, each value is in the Raft log too.
        let log_bytes = if resource == Resource::Disk { change.total_bytes() } else { 0 };
        let usage = self.usage(resource);
        match usage.limit {
            // For the disk, use the free space and not the hard limit. That limit sets aside room
            // for a snapshot, and live data may use that room.
            Some(_) if resource == Resource::Disk => {
                let left = self.room(resource)?.saturating_add(usage.history_bytes);
                Some((left, change.live_bytes + log_bytes))
            }
            Some(limit) => {
                Some((limit.hard_bytes.saturating_sub(usage.live_bytes), change.live_bytes))
            }
            None => {
                let freed = if frees_history { self.all_history(resource) } else { 0 };
                Some((self.room(resource)?.saturating_add(freed), change.total_bytes() + log_bytes))
            }
        }
    }

    /// Whether the writes make `fit` discard any history.
    pub(crate) fn discards(&self, growth: Growth) -> bool {
        Resource::ALL.into_iter().any(|it| self.kept_after(growth, it).is_some())
    }

    /// A revert reads its keys from a past revision, which must stay in the history while it
    /// writes. Explains why the writes would make `fit` discard that revision, if they would.
    ///
    /// History is discarded oldest first. So the revision stays only if `fit` keeps all the history
    /// that the changes after it have made (`since`), plus the history that the writes add.
    pub(crate) fn pushes_out(&self, growth: Growth, since: Growth) -> Option<String> {
        for resource in Resource::ALL {
            let Some(kept) = self.kept_after(growth, resource) else { continue };
            let change = growth.of(resource);
            let mut needed = since.of(resource).history_bytes;
            if resource == Resource::Memory {
                // Recreating a deleted key moves its name from the history back to live data.
                needed = (needed - change.live_bytes.max(0)).max(0);
            }
            let needed = (needed + change.history_bytes).max(0) as u64;
            if needed > kept {
                let (kept, place, needed) = (HumanBytes(kept), place(resource), HumanBytes(needed));
                return Some(format!(
                    "has room {place} for {kept} of history beside the keys, but needs about {needed}"
                ));
            }
        }
        None
    }

    /// How much history `fit` keeps after the writes; `None` if it keeps all. The *budget* is the
    /// history that the limit allows alongside the live data. Once the history exceeds it, a
    /// compaction keeps slightly less than the budget (`kept_bytes`).
    fn kept_after(&self, growth: Growth, resource: Resource) -> Option<u64> {
        let (usage, change) = (self.usage(resource), growth.of(resource));
        let limit = usage.limit?;
        // A member whose live data is already at the limit discards nothing, as that would not
        // help.
        limit.history_budget(usage.live_bytes)?;
        // If the writes take the live data to the limit, the member discards all history first.
        let live_bytes = usage.live_bytes.saturating_add_signed(change.live_bytes);
        let budget = limit.history_budget(live_bytes).unwrap_or(0);
        let history_bytes = usage.history_bytes.saturating_add_signed(change.history_bytes);
        (history_bytes > budget).then(|| kept_bytes(budget))
    }

    /// The usage of a resource, which is empty if the member has no limit on it.
    fn usage(&self, resource: Resource) -> LimitUsage {
        self.0.account.get(resource.name()).copied().unwrap_or_default()
    }

    /// The free bytes. etcd reports only its quota.
    fn room(&self, resource: Resource) -> Option<u64> {
        let NodeStatus { capacity, disk, .. } = &self.0;
        match resource {
            Resource::Quota => capacity.quota_bytes,
            Resource::Memory => capacity.memory_bytes,
            Resource::Disk => capacity.disk_bytes.or_else(|| {
                Some(disk.as_ref()?.free_bytes?.saturating_sub(storage::RESERVE_BYTES))
            }),
        }
    }

    /// The size of the whole history. Only a whole restore frees it, and that needs a cluster
    /// without keys, so all stored data is history.
    fn all_history(&self, resource: Resource) -> u64 {
        let stored = self.0.v3.as_ref().and_then(|v3| v3.size_bytes);
        let stored = stored.filter(|_| resource != Resource::Memory);
        self.0.account.get(resource.name()).map(|it| it.history_bytes).or(stored).unwrap_or(0)
    }
}

fn place(resource: Resource) -> &'static str {
    match resource {
        Resource::Quota => "in its quota",
        Resource::Memory => "in memory",
        Resource::Disk => "on its disk",
    }
}

#[cfg(test)]
mod tests {
    use etcd_proto::KeyValue;
    use health::status::read;
    use serde_json::{Value, json};

    use super::*;

    /// A key that takes this much of the quota.
    fn key(bytes: usize) -> KeyValue {
        KeyValue { key: "k".into(), value: vec![0; bytes - 65].into(), ..KeyValue::default() }
    }

    fn write(before: Option<usize>, after: Option<usize>) -> Growth {
        let mut growth = Growth::default();
        growth.add(before.map(key).as_ref(), after.map(key).as_ref());
        growth
    }

    fn fitting(resource: &str, live: u64, history: u64) -> Member {
        let limit = json!({ "targetBytes": 8500, "hardBytes": 10_000 });
        let usage = json!({ "liveBytes": live, "historyBytes": history, "limit": limit });
        Member(read(&json!({ "account": { resource: usage } })))
    }

    #[test]
    fn each_reported_limit_is_checked() {
        let shortage =
            |status: &Value, frees| Member(read(status)).shortage(write(None, Some(1000)), frees);
        let quota = json!({ "room": { "quotaBytes": 999 }, "v3": { "sizeBytes": 1001 } });
        for (status, place) in [
            (quota.clone(), "quota"),
            (json!({ "room": { "memoryBytes": 129 } }), "memory"),
            (json!({ "room": { "diskBytes": 1999 } }), "disk"),
            (json!({ "disk": { "freeBytes": 1_000_000 } }), "disk"),
            (json!({ "v3": { "alarms": { "NOSPACE": true } } }), "NOSPACE"),
        ] {
            assert!(shortage(&status, false).unwrap().contains(place), "{status}");
        }
        assert_eq!(shortage(&json!({ "room": { "memoryBytes": 130 } }), false), None);
        assert_eq!(shortage(&quota, true), None);
    }

    #[test]
    fn under_fit_only_the_live_data_must_fit() {
        let member = fitting("quota", 6000, 2500);
        assert_eq!(member.shortage(write(None, Some(3999)), false), None);
        assert!(member.shortage(write(None, Some(4001)), false).unwrap().contains("quota"));
        assert_eq!(member.shortage(write(Some(6000), Some(6000)), false), None);
    }

    #[test]
    fn live_data_may_pass_the_hard_limit_of_a_disk_at_the_cost_of_the_history() {
        let mut member = fitting("disk", 0, 1000);
        member.0.capacity.disk_bytes = Some(29_000);
        assert_eq!(member.shortage(write(None, Some(15_000)), false), None);
        assert!(member.discards(write(None, Some(15_000))));
        assert!(member.shortage(write(None, Some(15_001)), false).is_some());
    }

    #[test]
    fn older_history_makes_room_but_the_source_must_stay() {
        let pushes_out = |bytes, history| {
            let deletion = write(Some(bytes), None);
            fitting("quota", 0, history).pushes_out(write(None, Some(bytes)), deletion).is_some()
        };
        assert!(!pushes_out(4000, 8500));
        // All history fits into the budget, but a compaction would keep less than the source.
        assert!(!pushes_out(4200, 4265));
        assert!(pushes_out(4200, 8500));
        assert!(pushes_out(4300, 4365));
    }
}
