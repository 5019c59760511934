use identity::Nonce;

use super::*;
use crate::bootstrap::etcd::origin::{Data, Origin};

fn candidate(has_data: bool) -> Candidate {
    let members = [(1, vec!["http://m1:1".parse().unwrap()])].into();
    Candidate::new(
        1,
        Nonce(1),
        Origin { data: has_data.then(Data::default), ..Origin::empty(members) },
    )
}

fn identity(id: u64) -> Identity {
    Identity { id, members: BTreeMap::new(), join: true }
}

fn empty() -> Facts {
    Facts {
        is_guarded: false,
        is_half_guarded: false,
        has_etcd_files: false,
        has_unfinished_conversion: false,
        has_own_directory: false,
        has_store_directory: false,
        has_store: false,
        has_joined: false,
        has_repair_record: false,
        identity: Ok(None),
        recorded_identity: None,
        converted: Ok(None),
        record: Ok(None),
    }
}

fn with_store(facts: Facts, has_store: bool) -> Facts {
    Facts { has_store, has_store_directory: has_store, ..facts }
}

/// Starts a member that crashes after so many actions, and then again without a crash. Returns its
/// ID. If `is_precious`, the store must never be deleted.
fn start(
    mut facts: Facts,
    joins: bool,
    is_precious: bool,
    mut crash_after: usize,
) -> Result<u64, Error> {
    let flags = Flags { self_repair: true, forces_new_cluster: false, joins: Ok(joins) };
    let mut responses = Responses::default();
    for _ in 0..20 {
        for action in plan(&facts, &flags, &responses)? {
            match action {
                Action::Inspect(Inspection::OpenStore) => responses.has_served = Some(is_precious),
                Action::Inspect(_) => responses.are_converted = Some(true),
                Action::Guard => (facts.is_guarded, facts.has_etcd_files) = (true, false),
                Action::Discard | Action::DeleteStore if is_precious => panic!("data is lost"),
                Action::Discard => facts = empty(),
                Action::DeleteStore => facts = with_store(facts, false),
                Action::LookUp => responses.listed = Some(Ok(identity(2))),
                Action::Bootstrap { source, .. } => {
                    let candidate = candidate(source == Source::Etcd);
                    let record = Record {
                        bootstrap_record: Some(candidate.alone()),
                        candidate,
                        member_urls: vec![],
                    };
                    facts = with_store(
                        Facts { record: Ok(Some(record)), is_guarded: true, ..empty() },
                        source == Source::Etcd,
                    );
                }
                Action::Seed { .. } => {
                    facts = with_store(Facts { has_joined: true, ..facts }, true)
                }
                Action::WriteIdentity(identity) => facts.identity = Ok(Some(identity)),
                Action::DeleteConverted => facts.converted = Ok(None),
                Action::RetireRecord => facts.record = Ok(None),
                Action::Run { identity, .. } => {
                    assert!(facts.is_guarded && facts.record == Ok(None));
                    assert_eq!(facts.identity, Ok(Some(identity.clone())));
                    return Ok(identity.id);
                }
            }
            crash_after = crash_after.wrapping_sub(1);
            if crash_after == 0 {
                responses = Responses::default();
                break;
            }
        }
    }
    panic!("the start does not end")
}

#[test]
fn a_crash_after_any_action_leads_to_the_same_member_and_loses_nothing() {
    let etcd = Facts { has_etcd_files: true, ..empty() };
    let converted = Ok(Some(Converted { id: 3, members: BTreeMap::new(), etcd_digest: 0 }));
    let member = with_store(Facts { identity: Ok(Some(identity(4))), ..empty() }, true);
    let corrupt = Error::Other("corrupt".into());
    let repaired = Facts {
        identity: Err(corrupt.clone()),
        has_repair_record: true,
        has_joined: true,
        ..member.clone()
    };
    for (facts, joins, is_precious, expected) in [
        (empty(), false, false, Ok(1)),
        (empty(), true, false, Ok(2)),
        (etcd.clone(), true, true, Ok(1)),
        (with_store(Facts { converted, ..etcd }, true), false, true, Ok(3)),
        (member.clone(), true, true, Ok(4)),
        (member.clone(), true, false, Ok(2)),
        (Facts { record: Err(corrupt.clone()), ..member.clone() }, false, true, Ok(4)),
        (Facts { has_etcd_files: true, ..member }, false, true, Err(Error::Conflict)),
        (Facts { recorded_identity: Some(identity(5)), ..repaired.clone() }, true, true, Ok(5)),
        (repaired, false, true, Err(corrupt)),
        (with_store(empty(), true), false, true, Err(Error::IdentityMissing)),
        (Facts { is_guarded: true, ..empty() }, false, true, Err(Error::DirectoryGone)),
    ] {
        for crash_after in 0..10 {
            assert_eq!(start(facts.clone(), joins, is_precious, crash_after), expected);
        }
    }
}

#[test]
fn a_conversion_is_undone_only_if_it_certainly_never_served() {
    let converted =
        || with_store(Facts { has_own_directory: true, is_guarded: true, ..empty() }, true);
    assert_eq!(undo(&converted(), false), Undo::Allowed);
    assert_eq!(undo(&converted(), true), Undo::MayHaveServed);
    assert_eq!(undo(&Facts { has_etcd_files: true, ..empty() }, false), Undo::Needless);
    for facts in [
        Facts { has_joined: true, ..converted() },
        Facts { identity: Ok(Some(identity(1))), ..converted() },
        Facts { identity: Err(Error::IdentityMissing), ..converted() },
        Facts { record: Err(Error::Unfinished), ..converted() },
        with_store(converted(), false),
    ] {
        assert_eq!(undo(&facts, false), Undo::MayHaveServed);
    }
}
