//! Users, roles, alarms and the size that a quota limits.

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::permission::Type;
use etcd_proto::request_op::Request;
use etcd_proto::{
    AlarmRequest, AlarmType, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest,
    AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest, Permission, PutRequest, User,
};

use super::{Store, all, delete, grant, put, txn};
use crate::AuthChange::{self, AddRole, AddUser, DeleteRole, DeleteUser, SetEnabled, Stage};
use crate::{AuthData, Batch, Command, Error, Growth, Principal, Proposal, Written};

fn user(name: &str) -> User {
    User { name: name.to_owned().into(), password: "hash".into(), ..User::default() }
}

fn grant_role(user: &str, role: &str) -> AuthChange {
    AuthChange::GrantRole(AuthUserGrantRoleRequest { user: user.into(), role: role.into() })
}

fn revoke_role(name: &str, role: &str) -> AuthChange {
    AuthChange::RevokeRole(AuthUserRevokeRoleRequest { name: name.into(), role: role.into() })
}

fn permit(role: &str, kind: Type, key: &'static str, end: &'static str) -> AuthChange {
    let perm = Some(Permission { perm_type: kind.into(), key: key.into(), range_end: end.into() });
    AuthChange::GrantPermission(AuthRoleGrantPermissionRequest { name: role.into(), perm })
}

fn forbid(role: &str, key: &'static str, end: &'static str) -> AuthChange {
    let (role, key, range_end) = (role.into(), key.into(), end.into());
    AuthChange::RevokePermission(AuthRoleRevokePermissionRequest { role, key, range_end })
}

impl Store {
    /// ann may read and write `a..c` through two roles, read `r`, and write `w`.
    fn with_users() -> Store {
        let mut store = Store::default();
        for change in [
            AddUser(user("root")),
            grant_role("root", "root"),
            AddUser(user("ann")),
            AddRole("one".into()),
            AddRole("two".into()),
            permit("one", Type::Readwrite, "a", "b"),
            permit("two", Type::Readwrite, "b", "c"),
            permit("two", Type::Read, "r", ""),
            permit("two", Type::Write, "w", ""),
            grant_role("ann", "two"),
            grant_role("ann", "one"),
            SetEnabled(true),
        ] {
            store.run(change.into()).unwrap();
        }
        store
    }

    fn login(&mut self, name: &str) -> Principal {
        let epoch = self.reader().auth().account(name).unwrap().epoch;
        Principal { name: name.into(), epoch, is_member: false }
    }

    /// Also checks that the rows hold what is in memory.
    fn error(&mut self, principal: &Principal, command: impl Into<Command>) -> Option<Error> {
        let proposal = Proposal::new(&command.into()).unwrap().signed(principal);
        let mut batch = Batch::new(&mut self.machine, self.rows.clone(), false);
        let error = batch.apply(&proposal).unwrap().err();
        let writes = batch.finish().map(|(writes, _)| writes);
        assert!(error.is_none() || writes.is_none(), "{error:?} has changed rows");
        self.commit(writes.unwrap_or_default());
        let reader = self.reader();
        assert_eq!(reader.export_auth().unwrap(), reader.auth().data());
        error
    }

    fn end_restore(&mut self) {
        let mut batch = Batch::new(&mut self.machine, self.rows.clone(), false);
        batch.end_restore();
        let writes = batch.finish().map(|(writes, _)| writes);
        self.commit(writes.unwrap_or_default());
    }
}

#[test]
fn the_keys_of_a_lease_are_authorized_by_range() {
    let mut store = Store::with_users();
    let (root, ann) = (store.login("root"), store.login("ann"));
    let leased = |key: &str| Command::Put(PutRequest { lease: 1, ..put(key.to_owned(), "") });
    store.error(&ann, grant(1));
    for key in (0..50).map(|number| format!("a{number}")).chain(["b".into(), "w".into()]) {
        assert_eq!(store.error(&ann, leased(&key)), None);
    }
    assert_eq!(crate::index::work::of(|| assert_eq!(store.error(&ann, leased("a")), None)), 3);
    store.error(&root, leased("c"));
    assert_eq!(store.error(&ann, leased("a")), Some(Error::PermissionDenied));
}

#[test]
fn leases_count_toward_the_quota() {
    let mut store = Store::default();
    store.batch(&[grant(1), grant(-2), grant(3), Command::Revoke(1)]);
    assert_eq!(store.machine.moment().status().size_bytes, 128);
    store.restart();
    assert_eq!(store.machine.moment().status().size_bytes, 128);
}

#[test]
fn a_users_growth_is_predicted_and_reported() {
    let mut store = Store::with_users();
    let ann = store.login("ann");
    let rewrite = PutRequest { ignore_value: true, ..put("a", "") };
    let puts = [put("a", "1"), put("b", "12")].map(Request::RequestPut);
    for (command, live_bytes, stored_bytes) in [
        (Command::Put(put("a", "12345")), 70, 70),
        (Command::Put(put("a", "1234567")), 2, 72),
        (Command::Put(rewrite), 0, 72),
        (Command::Txn(txn(puts)), 61, 133),
        (grant(1), 64, 64),
        (Command::DeleteRange(delete("a", "")), -66, 65),
    ] {
        let (growth, proposal) = (Growth { live_bytes, stored_bytes }, Proposal::new(&command));
        let predicted = if live_bytes < 0 { Growth::default() } else { growth };
        assert_eq!(store.machine.moment().growth_of(&command), predicted);
        let mut batch = Batch::new(&mut store.machine, store.rows.clone(), false);
        batch.apply(&proposal.unwrap().signed(&ann)).unwrap().unwrap();
        let (writes, changes) = batch.finish().unwrap();
        assert_eq!(
            changes.writers,
            [("ann".into(), Written { growth, needs_room: live_bytes >= 0 })].into()
        );
        store.commit(writes);
    }
}

#[test]
fn commands_are_checked_when_they_are_applied() {
    let mut store = Store::with_users();
    let (root, ann) = (store.login("root"), store.login("ann"));
    let leased = |key: &'static str, lease| Command::Put(PutRequest { lease, ..put(key, "") });
    for command in [grant(1), leased("foreign", 1), grant(2), leased("a", 2)] {
        assert_eq!(store.error(&root, command), None);
    }
    store.restart();
    let nested = |request| Command::Txn(txn([Request::RequestTxn(txn([request]))]));
    for (command, is_permitted) in [
        (leased("w", 2), true),
        (leased("r", 0), false),
        (leased("a", 1), false),
        (Command::Put(PutRequest { prev_kv: true, ..put("w", "") }), false),
        (Command::DeleteRange(delete("a", "c")), true),
        (Command::DeleteRange(delete("a", "c\0")), false),
        (Command::DeleteRange(delete("w", "")), false),
        (nested(Request::RequestPut(put("b", ""))), true),
        (nested(Request::RequestPut(put("c", ""))), false),
        (nested(Request::RequestPut(PutRequest { lease: 1, ..put("b", "") })), false),
        (nested(Request::RequestRange(all(0))), false),
        (Command::Renew(1), false),
        (Command::Revoke(1), false),
        (Command::Revoke(2), true),
        (Command::Compact(2), false),
        (Command::Alarm(AlarmRequest::default()), false),
        (grant_role("ann", "root").into(), false),
    ] {
        assert_eq!(store.error(&Principal::default(), command.clone()), Some(Error::UserEmpty));
        let expected = (!is_permitted).then_some(Error::PermissionDenied);
        assert_eq!(store.error(&ann, command.clone()), expected, "{command:?}");
    }
    store.error(&root, forbid("one", "a", "b"));
    assert_eq!(store.error(&ann, leased("a", 0)), Some(Error::PermissionDenied));
    store.error(&root, AuthChange::SetPassword(user("ann")));
    assert_eq!(store.error(&ann, leased("b", 0)), Some(Error::InvalidAuthToken));
    let (ann, certificate) = (store.login("ann"), Principal { epoch: 0, ..ann });
    assert_eq!(store.error(&certificate, leased("b", 0)), None);
    store.error(&root, DeleteUser("ann".into()));
    store.error(&root, AddUser(user("ann")));
    assert_eq!(store.error(&ann, grant(3)), Some(Error::InvalidAuthToken));
}

#[test]
fn changes_have_etcds_errors_and_revisions() {
    assert_eq!(Store::default().run(SetEnabled(true).into()), Err(Error::RootUserMissing));
    let mut store = Store::with_users();
    let root = store.login("root");
    for (change, expected) in [
        (AddUser(user("ann")), Error::UserExists),
        (AddUser(user("")), Error::UserEmpty),
        (AddRole("one".into()), Error::RoleExists),
        (AddRole("".into()), Error::RoleEmpty),
        (DeleteUser("root".into()), Error::InvalidAuthManagement),
        (DeleteRole("root".into()), Error::InvalidAuthManagement),
        (revoke_role("root", "root"), Error::InvalidAuthManagement),
        (revoke_role("ann", "root"), Error::RoleNotGranted),
        (grant_role("eve", "one"), Error::UserNotFound),
        (grant_role("ann", "three"), Error::RoleNotFound),
        (permit("one", Type::Read, "b", "a"), Error::InvalidAuthManagement),
        (forbid("one", "a", ""), Error::PermissionNotGranted),
    ] {
        assert_eq!(store.error(&root, change), Some(expected));
    }
    assert!(store.error(&root, AddRole("n".repeat(1001))).is_some());
    for (change, revision) in [
        (SetEnabled(true), 12),
        (grant_role("ann", "one"), 12),
        (DeleteRole("one".into()), 13),
        (SetEnabled(false), 14),
    ] {
        assert_eq!(store.error(&root, change), None);
        assert_eq!(store.reader().auth().revision(), revision);
    }
    assert_eq!(store.reader().auth().account("ann").unwrap().user.roles, ["two"]);
}

#[test]
fn a_restore_takes_effect_whole_at_its_end_and_never_disables_authentication() {
    let data = Store::with_users().reader().export_auth().unwrap();
    let mut seeded = Store::default();
    seeded.commit(data.clone().rows().unwrap());
    seeded.restart();
    assert_eq!(seeded.reader().export_auth().unwrap(), data);

    let part = Stage(AuthData { enabled: false, revision: 0, ..data.clone() });
    let last =
        |enabled| Stage(AuthData { enabled, revision: data.revision, ..AuthData::default() });
    let mut store = Store::default();
    store.run(part.clone().into()).unwrap();
    store.end_restore();
    assert!(store.reader().auth().is_empty());
    for enabled in [true, false] {
        store.run(part.clone().into()).unwrap();
        store.run(last(enabled).into()).unwrap();
        store.restart();
        assert_eq!(store.reader().auth().is_enabled(), !enabled);
        store.end_restore();
        assert_eq!(store.reader().export_auth().unwrap(), data);
    }
    assert!(!store.rows.keys().any(|row| row.starts_with(&[0xf8, 1])));
}

#[test]
fn alarms_reject_what_they_reject_in_etcd() {
    let mut store = Store::default();
    let commands = [
        Command::Put(put("k", "")),
        Command::Txn(txn([Request::RequestPut(put("k", ""))])),
        grant(1),
        Command::Txn(txn([Request::RequestDeleteRange(delete("k", ""))])),
        Command::Compact(1),
    ];
    for (alarm, error, count) in
        [(AlarmType::Corrupt, Error::Corrupt, 5), (AlarmType::Nospace, Error::NoSpace, 3)]
    {
        let change = |action: AlarmAction| {
            Command::Alarm(AlarmRequest {
                action: action.into(),
                member_id: 7,
                alarm: alarm.into(),
            })
        };
        assert!(store.run(change(AlarmAction::Activate)).unwrap().succeeded());
        store.restart();
        let errors = store.batch(&commands).0.into_iter().map_while(Result::err);
        assert_eq!(Vec::from_iter(errors), vec![error; count]);
        assert!(store.run(change(AlarmAction::Deactivate)).unwrap().succeeded());
    }
    store.run(commands[0].clone()).unwrap();
}

#[test]
fn the_size_follows_compaction_and_restarts() {
    let mut store = Store::default();
    for key in ["a", "a", "b", "c"] {
        store.run(Command::Put(put(key, vec![0; 1000]))).unwrap();
    }
    let revision = store.run(Command::DeleteRange(delete("b", "d"))).unwrap().revision;
    assert!(store.machine.moment().status().size_bytes > 4000);
    store.run(Command::Compact(revision)).unwrap();
    store.reclaim(100);
    let size_bytes = store.machine.moment().status().size_bytes;
    assert!((1000..2000).contains(&size_bytes), "{size_bytes}");
    store.restart();
    assert_eq!(store.machine.moment().status().size_bytes, size_bytes);
}
