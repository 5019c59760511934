use std::collections::BTreeMap;

use etcd_proto::{KeyValue, Permission, Role, User};
use mvcc::AuthData;

use crate::{Saved, Side, compare, compare_v2};

#[derive(Clone)]
struct Data {
    keys: Vec<KeyValue>,
    leases: BTreeMap<i64, i64>,
    auth: AuthData,
    /// Whether the leases, users and roles are newer than the keys.
    is_later: bool,
}

fn original() -> Data {
    let key = |name: &'static str, lease| KeyValue {
        key: name.into(),
        value: "secret".into(),
        create_revision: 2,
        mod_revision: 3,
        version: 2,
        lease,
    };
    let permission = Permission { perm_type: 0, key: "a".into(), range_end: "b".into() };
    let user = User { name: "ann".into(), password: "x".into(), ..User::default() };
    let role = Role { name: "app".into(), key_permission: vec![permission] };
    Data {
        keys: vec![key("a", 0), key("b\n", 1), key("c", 0)],
        leases: [(1, 60), (2, 5)].into(),
        auth: AuthData { enabled: true, revision: 7, users: vec![user], roles: vec![role] },
        is_later: false,
    }
}

/// The differences and the uncertain findings, after `change` to side B.
fn findings(is_partial: bool, change: impl Fn(&mut Data)) -> [Vec<String>; 2] {
    let mut changed = original();
    change(&mut changed);
    let sides = [original(), changed].map(|Data { keys, leases, auth, is_later }| {
        let keys = Box::new(keys.into_iter().map(Ok));
        Side::saved(Saved { name: "file".into(), keys, leases, auth }, 3, 3 + i64::from(is_later))
    });
    let mut lines = Vec::new();
    let summary = futures::executor::block_on(compare(sides, is_partial, &mut |it| lines.push(it)));
    let summary = summary.unwrap();
    assert_eq!(summary.differences, lines.len() as u64);
    [lines, summary.uncertain]
}

type Case = (fn(&mut Data), &'static str);

#[test]
fn each_kind_of_difference_is_one_line() {
    let cases: [Case; 13] = [
        (|it| it.keys[0].value = "other".into(), r#"key "a": the values differ"#),
        (|it| it.keys[2].mod_revision = 4, r#"key "c": modified at revision 3 in A and 4 in B"#),
        (|it| it.keys[1].lease = 0, r#"key "b\n": lease 0000000000000001 in A and none in B"#),
        (|it| drop(it.keys.remove(0)), r#"key "a": only in A"#),
        (|it| drop(it.keys.pop()), r#"key "c": only in A"#),
        (
            |it| it.keys.push(KeyValue { key: b"\xff"[..].into(), ..KeyValue::default() }),
            r#"key "\xff": only in B"#,
        ),
        (|it| it.leases.extend([(2, 6)]), "lease 0000000000000002: a TTL of 5 s in A and 6 s in B"),
        (|it| it.leases.extend([(3, 6)]), "lease 0000000000000003: only in B"),
        (|it| it.auth.enabled = false, "authentication: enabled only in A"),
        (|it| it.auth.users.clear(), r#"user "ann": only in A"#),
        (|it| it.auth.users[0].roles.push("app".into()), r#"user "ann": the role "app" only in B"#),
        (
            |it| it.auth.users[0].password.clear(),
            r#"user "ann": the hashes of the passwords differ"#,
        ),
        (
            |it| it.auth.roles[0].key_permission.clear(),
            r#"role "app": READ on ["a", "b") only in A"#,
        ),
    ];
    for (change, line) in cases {
        assert_eq!(findings(false, change), [vec![line], vec![]]);
    }
    assert!(findings(false, |_| ()).concat().is_empty());
}

#[test]
fn only_what_a_later_change_can_explain_is_reported_apart() {
    let cases: [(fn(&mut Data), _); 6] = [
        (|it| it.leases.retain(|id, _| *id == 1), [0, 1]),
        (|it| it.leases.extend([(1, 6)]), [1, 0]),
        (|it| (it.auth.revision, it.auth.users) = (8, Vec::new()), [0, 1]),
        (|it| it.auth.users.clear(), [1, 0]),
        (|it| it.auth = AuthData::default(), [3, 0]),
        (|it| it.keys.truncate(2), [1, 0]),
    ];
    for (number, (change, counts)) in cases.into_iter().enumerate() {
        let found = findings(false, |it| {
            it.is_later = true;
            change(it)
        });
        assert_eq!(found.map(|it| it.len()), counts, "case {number}");
    }
}

#[test]
fn a_part_of_the_keys_has_only_their_leases() {
    let found = findings(true, |it| (it.leases, it.auth) = Default::default());
    assert_eq!(found, [vec!["lease 0000000000000001: only in A"], vec![]]);
}

#[test]
fn a_v2_directory_differs_only_if_it_is_empty_or_expires() {
    let findings = |sides: [&[(&'static str, i64)]; 2]| {
        let pair = |&(name, lease): &(&'static str, i64)| {
            Ok(KeyValue { key: name.into(), lease, ..KeyValue::default() })
        };
        let mut lines = Vec::new();
        compare_v2(sides.map(|keys| keys.iter().map(pair)), &mut |it| lines.push(it)).unwrap();
        lines.join("; ")
    };
    let key = ("/d/k", 0);
    assert_eq!(findings([&[("/d/", 0), key], &[key]]), "");
    assert_eq!(findings([&[("/d/", 0)], &[key]]), r#"v2 key "/d/k": only in B"#);
    assert_eq!(findings([&[key], &[("/d/", 1), key]]), r#"v2 directory "/d/": only in B"#);
    assert_eq!(findings([&[("/c/", 0), key], &[key]]), r#"v2 directory "/c/": only in A"#);
}

#[test]
fn saved_data_predicts_where_large_values_begin() {
    let pair = |bytes| KeyValue { value: vec![0; bytes].into(), ..KeyValue::default() };
    let (small, large) = (vec![pair(1); 10], vec![pair(client::v3::PAGE_BYTES / 4); 10]);
    for (keys, limit, expected) in [
        ([&small[..], &large].concat(), 1000, 14),
        ([&small[..], &large].concat(), 12, 12),
        (vec![pair(2 * client::v3::PAGE_BYTES)], 1000, 1),
        (small, 1000, 1000),
    ] {
        let (Data { leases, auth, .. }, keys) = (original(), Box::new(keys.into_iter().map(Ok)));
        let mut side = Side::saved(Saved { name: "file".into(), keys, leases, auth }, 3, 3);
        assert_eq!(side.keys_that_fit(limit).unwrap(), expected);
    }
}
