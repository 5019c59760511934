//! Changes without events: imports, and revisions skipped after a recovery.

use etcd_proto::KeyValue;

use super::Batch;
use crate::command::{Import, MAX_REVISION};
use crate::rows::{Attributes, Rows};

impl<R: Rows> Batch<'_, R> {
    /// Adds imported leases and keys with their original revisions. Returns how many keys it wrote.
    pub(super) fn import(&mut self, import: &Import) -> u64 {
        for lease in &import.leases {
            if self.machine.index.lease(lease.id).is_none() {
                let remaining_ms = Some(lease.remaining_ms).filter(|ms| *ms > 0);
                self.start_lease(lease.id, lease.ttl, remaining_ms);
            }
        }
        let mut floor = import.revision_floor;
        for kv in &import.kvs {
            let KeyValue { create_revision, mod_revision, version, lease, .. } = *kv;
            let is_kept = !import.replace && self.machine.index.get(&kv.key, self.next).is_some();
            if is_kept || self.check_lease(lease).is_err() {
                continue;
            }
            let value_bytes = kv.value.len();
            let given = Attributes { create_revision, mod_revision, version, lease, value_bytes };
            let version = self.machine.index.write().push(&kv.key, self.next, |_| given);
            self.append(version.write(&kv.key, kv.value.clone()));
            floor = floor.max(mod_revision);
        }
        if self.next.sub > 0 || floor >= self.next.revision {
            self.jump_to(floor);
        }
        self.next.sub.into()
    }

    /// Skips `count` revisions now, which discards the history. A recovery does that.
    pub(super) fn skip(&mut self, count: i64) {
        let highest = self.machine.meta.revision.max(self.machine.meta.floor);
        self.jump_to((highest + count).min(MAX_REVISION));
    }

    /// Makes the next write get a revision above `floor`, and keeps the history. A merge does that.
    pub(super) fn raise_floor(&mut self, floor: i64) {
        let meta = &mut self.machine.meta;
        let highest = meta.revision.max(meta.floor);
        if floor > highest {
            // `skipped` counts the unused revisions in the history, so a compacted gap drops out.
            let earlier = if meta.compacted < meta.floor { meta.skipped } else { 0 };
            (meta.floor, meta.skipped) = (floor, earlier + floor - highest);
        }
    }

    /// Raises the revision to at least `lowest`, and compacts there. The new revision always
    /// exceeds the command's own, which watchers are waiting for, so all watchers get canceled.
    fn jump_to(&mut self, lowest: i64) {
        self.machine.meta.revision = lowest.max(self.next.revision + 1);
        self.machine.meta.compacted = self.machine.meta.revision;
        self.changes.events = None;
    }
}
