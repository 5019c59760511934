//! Compares the leases, users and roles (the *registry*) of two etcd v3 stores, A and B. No I/O.
//!
//! Keys can be read at a chosen revision, but a registry has no history, and can be read only in
//! its latest state. So a difference is *certain* only if no change after that revision can explain
//! it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use etcd_proto::Permission;
use mvcc::AuthData;

use crate::wording::{only_in, quoted};

/// A keyspace's leases, users and roles.
#[derive(Clone, Default)]
pub struct Registry {
    /// The granted TTLs in seconds, by lease ID.
    pub leases: BTreeMap<i64, i64>,
    /// The users and roles. `auth.revision` is 0 if the server does not report one, as in etcd 3.4.
    pub auth: AuthData,
    /// Whether `auth` has the hashes of the passwords, which no server sends.
    pub has_passwords: bool,
}

/// One difference, as a line of the report.
pub struct Finding {
    pub line: String,
    /// Whether the sides certainly differed at the revision of their keys.
    pub is_certain: bool,
}

/// Lists what differs. `may_be_later` says for each side whether its registry may have changed
/// since the moment that is compared.
pub fn findings([a, b]: &[Registry; 2], may_be_later: [bool; 2]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut add = |line, is_certain| found.push(Finding { line, is_certain });
    for (id, ttls) in unequal([&a.leases, &b.leases]) {
        match ttls {
            // A lease's granted TTL never changes, so this difference is certain.
            [Some(a), Some(b)] => {
                add(format!("lease {id:016x}: a TTL of {a} s in A and {b} s in B"), true)
            }
            [a, _] => add(
                format!("lease {id:016x}: {}", only_in(a.is_some())),
                may_be_later == [false; 2],
            ),
        }
    }

    // Users and roles have a revision of their own, which every change raises, except enabling
    // authentication. So a later change can explain a difference only on a side that may be later
    // and also has the higher revision, or an unknown one (0). With no such side, it is certain.
    let is_ahead =
        |one: &AuthData, other: &AuthData| one.revision == 0 || one.revision > other.revision;
    let is_certain = !(may_be_later[0] && is_ahead(&a.auth, &b.auth)
        || may_be_later[1] && is_ahead(&b.auth, &a.auth));
    if a.auth.enabled != b.auth.enabled {
        let line = format!("authentication: enabled {}", only_in(a.auth.enabled));
        // Enabling leaves the revision unchanged, so this is certain only if the side that has
        // authentication enabled (the index selects it) cannot be later at all.
        add(line, is_certain && !may_be_later[usize::from(b.auth.enabled)]);
    }
    let [grants_a, grants_b] = [a, b].map(|it| grants(&it.auth));
    for (subject, pair) in unequal([&grants_a, &grants_b]) {
        match pair {
            [Some(a), Some(b)] => {
                for grant in a.symmetric_difference(b) {
                    add(format!("{subject}: {grant} {}", only_in(a.contains(grant))), is_certain);
                }
            }
            [a, _] => add(format!("{subject}: {}", only_in(a.is_some())), is_certain),
        }
    }
    let [hashes_a, hashes_b] = [a, b].map(password_hashes);
    for (name, _) in unequal([&hashes_a, &hashes_b]).filter(|(_, it)| !it.contains(&None)) {
        add(format!("user {}: the hashes of the passwords differ", quoted(name)), is_certain);
    }
    found
}

/// The keys whose values differ, with those values.
fn unequal<K: Ord, V: Eq>(
    [a, b]: [&BTreeMap<K, V>; 2],
) -> impl Iterator<Item = (&K, [Option<&V>; 2])> {
    let keys = a.keys().chain(b.keys().filter(|key| !a.contains_key(key)));
    keys.map(|key| (key, [a.get(key), b.get(key)])).filter(|(_, [a, b])| a != b)
}

/// Describes each user with its roles, and each role with its permissions.
fn grants(auth: &AuthData) -> BTreeMap<String, BTreeSet<String>> {
    let users = auth.users.iter().map(|user| {
        let roles = user.roles.iter().map(|role| format!("the role {}", quoted(role)));
        (format!("user {}", quoted(&user.name)), roles.collect())
    });
    let roles = auth.roles.iter().map(|role| {
        // The role root may do everything. Servers report that in place of what they store.
        let permissions = role.key_permission.iter().filter(|_| role.name != "root");
        (format!("role {}", quoted(&role.name)), permissions.map(describe).collect())
    });
    users.chain(roles).collect()
}

fn describe(permission: &Permission) -> String {
    let (kind, key) = (permission.perm_type().as_str_name(), quoted(&permission.key));
    match permission.range_end.is_empty() {
        true => format!("{kind} on {key}"),
        false => format!("{kind} on [{key}, {})", quoted(&permission.range_end)),
    }
}

fn password_hashes(registry: &Registry) -> BTreeMap<&Bytes, &Bytes> {
    let users = registry.auth.users.iter().filter(|_| registry.has_passwords);
    users.map(|user| (&user.name, &user.password)).collect()
}
