//! A summary of a keyspace, by which a conversion checks the rows that it has stored against the
//! records that it has read. It shares no code with [`Seed`](super::seed::Seed), which it checks.

use std::collections::BTreeMap;

use etcd_proto::encoding::KeyValueRef;
use etcd_proto::{Error, KeyValue};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::auth::{Auth, AuthData, Slot};
use crate::read::timeline::Record;
use crate::rows::{Attributes, Change, Meta, Position, Rows, load_leases, visit_history};

/// Everything that clients can read, with the history reduced to a digest.
#[derive(Debug, Default, PartialEq)]
pub struct Inventory {
    pub revision: i64,
    pub compacted: i64,
    /// The number of puts, and of deletions since the compaction.
    pub changes: u64,
    /// A digest of those changes, in their order.
    digest: u64,
    /// The granted TTLs in seconds, by lease ID.
    pub leases: BTreeMap<i64, i64>,
    pub auth: AuthData,
}

impl Inventory {
    /// Starts the summary of etcd's database. `compacted` is -1 if it has had no compaction.
    pub fn new(compacted: i64, leases: BTreeMap<i64, i64>, mut auth: AuthData) -> Self {
        // The store keeps these lists sorted, and has no revision for an empty set of users.
        for user in &mut auth.users {
            user.roles.sort();
            user.roles.dedup();
        }
        for role in &mut auth.roles {
            role.key_permission.sort_by(|one, other| one.key.cmp(&other.key));
        }
        if auth.is_empty() {
            auth.revision = 0;
        }
        Inventory { revision: compacted.max(1), compacted, leases, auth, ..Inventory::default() }
    }

    /// Adds the next record of etcd's history.
    pub fn add(&mut self, Record { revision, sub, kv }: &Record) {
        self.revision = self.revision.max(*revision);
        let KeyValue { ref key, create_revision, mod_revision, version, ref value, lease } = *kv;
        let kv = match version {
            0 => KeyValueRef { key, ..KeyValueRef::default() },
            _ => KeyValueRef { key, create_revision, mod_revision, version, value, lease },
        };
        self.add_change(Position { revision: *revision, sub: *sub }, kv);
    }

    /// Reads back all rows of a store that was converted from etcd's database.
    pub fn of_rows(rows: &dyn Rows) -> Result<Self, Error> {
        let (meta, auth) = (Meta::load(rows)?, Auth::load(rows, Slot::Active)?.data());
        let leases = load_leases(rows)?.iter().map(|lease| (lease.id, lease.ttl)).collect();
        let mut inventory = Inventory::new(meta.compacted, leases, auth);
        inventory.revision = meta.revision;
        // Revision 0 has only placeholders.
        visit_history(rows, Position::start_of(1)..Position::LAST, &mut |at, change, value| {
            let (key, Attributes { create_revision, mod_revision, version, lease, .. }) =
                match change {
                    Change::Put { key, attributes } => (key, attributes),
                    Change::Delete { key, .. } => (key, Attributes::default()),
                };
            let kv = KeyValueRef { key, create_revision, mod_revision, version, value, lease };
            inventory.add_change(at, kv);
            Ok(true)
        })?;
        Ok(inventory)
    }

    fn add_change(&mut self, Position { revision, sub }: Position, kv: KeyValueRef) {
        let KeyValueRef { key, create_revision, mod_revision, version, value, lease } = kv;
        // No client can read a deletion from before the compaction, so a store need not keep it.
        if version == 0 && revision < self.compacted {
            return;
        }
        let numbers = [revision, sub.into(), create_revision, mod_revision, version, lease];
        for part in [numbers.map(i64::to_le_bytes).as_flattened(), key, value] {
            self.digest = xxh3_64_with_seed(part, self.digest);
        }
        self.changes += 1;
    }

    /// Names the first part in which two summaries differ.
    pub fn difference(&self, other: &Inventory) -> Option<&'static str> {
        let revisions = |it: &Inventory| (it.revision, it.compacted);
        let parts = [
            (revisions(self) != revisions(other), "revisions"),
            ((self.changes, self.digest) != (other.changes, other.digest), "keys"),
            (self.leases != other.leases, "leases"),
            (self.auth != other.auth, "users or roles"),
        ];
        parts.into_iter().find_map(|(differs, name)| differs.then_some(name))
    }
}
