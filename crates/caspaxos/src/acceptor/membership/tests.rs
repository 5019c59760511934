use std::assert_matches;

use identity::generation::Generation;
use kv::Key;

use super::*;
use crate::{Age, Ballot, Configuration, TombstoneFloor};

const OURS: Option<ClusterId> = ClusterId::new(7);

fn read() -> Request {
    Request::Register(Key::try_from("k").unwrap(), RegisterRequest::Read)
}

fn prepare(counter: u64) -> Request {
    let ballot = Ballot { counter, ..Ballot::ZERO };
    Request::Register(Key::try_from("k").unwrap(), RegisterRequest::Prepare { ballot })
}

fn call(epoch: u64, age: u64) -> Call {
    Call { cluster: OURS, epoch: Epoch(epoch), age: Age(age), request: read() }
}

fn admit(fence: Fence, counter: u64, is_founding: bool) -> MembershipRequest {
    MembershipRequest::Admit { fence, counter, is_founding }
}

fn configuration(epoch: u64) -> Configuration {
    Configuration::uniform(Epoch(epoch), &["a1".into()], 1, 1)
}

fn fence(epoch: u64, age: u64) -> Fence {
    let configuration = Some(configuration(epoch));
    Fence { epoch: Epoch(epoch), age: Age(age), configuration, ..Fence::default() }
}

/// An acceptor that was admitted with a fence.
fn admitted(fence: Fence) -> Membership {
    let mut membership = Membership { fence, cluster: OURS, ..Membership::default() };
    membership.confirm(1);
    membership
}

#[test]
fn one_that_belongs_to_no_cluster_is_admitted_and_serves_nobody_before() {
    let mut new = Membership::new(Nonce(3));
    let raise = Request::Membership(MembershipRequest::RaiseFence { fence: fence(5, 0) });
    for request in [read(), prepare(1), raise] {
        for epoch in [1, 5] {
            let call = Call { request: request.clone(), ..call(epoch, 0) };
            assert_eq!(new.check(&call), Some(Reply::NotAMember));
        }
    }
    assert_eq!(new, Membership::new(Nonce(3)), "it has changed nothing");
    let admission = admit(fence(2, 3), 9, false);
    let admit = Request::Membership(admission.clone());
    let nobody = Call { cluster: None, request: admit.clone(), ..call(2, 3) };
    assert_eq!(new.check(&nobody), Some(Reply::NotAMember));
    assert_eq!(new.check(&Call { request: admit, ..call(2, 3) }), None);
    assert_eq!(new.clone().serve(OURS, &admission, true), Reply::NotEmpty);
    let reply = new.serve(OURS, &admission, false);
    assert_matches!(reply, Reply::FenceRaised { is_aged: true, .. });
    assert_eq!(new.check(&call(2, 3)), Some(Reply::Unconfirmed(store_version(2, 0, 0).into())));
    assert_eq!(new.confirm(5), Reply::Confirmed(store_version(2, 1, 5)));
    assert_eq!((new.check(&call(2, 3)), new.counter), (None, 9));
    assert_eq!(new.serve(OURS, &admission, true), Reply::NotEmpty);
    assert_eq!(new.serve(OURS, &MembershipRequest::Wipe, true), Reply::Wiped);
    assert_eq!(new.check(&call(2, 3)), Some(Reply::NotAMember));
}

#[test]
fn founders_are_admitted_by_every_proposer_that_founds_the_cluster() {
    let mut founder = Membership::default();
    for holds_registers in [false, true] {
        let reply = founder.serve(OURS, &admit(fence(1, 0), 0, true), holds_registers);
        assert_matches!(reply, Reply::FenceRaised { .. });
    }
    founder.confirm(1);
    assert_eq!(founder.check(&call(1, 0)), None);
}

fn store_version(epoch: u64, count: u64, tag: u64) -> StoreVersion {
    StoreVersion { epoch: Epoch(epoch), generation: Generation { count, tag } }
}

#[test]
fn one_whose_store_was_opened_serves_nobody_until_it_is_confirmed() {
    let mut membership = admitted(fence(5, 2));
    membership.open(7);
    let opened = store_version(0, 2, 7);
    let unconfirmed = || Some(Reply::Unconfirmed(opened.into()));
    assert_eq!(membership.check(&call(5, 2)), unconfirmed());
    // It is told of a configuration, and does not count.
    let raise = Call {
        request: Request::Membership(MembershipRequest::RaiseFence { fence: fence(6, 2) }),
        ..call(6, 2)
    };
    assert_eq!(membership.check(&raise), None);
    assert_eq!(Some(membership.raise(&fence(6, 2))), unconfirmed());
    assert_eq!(membership.fence, fence(6, 2));
    let confirm = |store_version| {
        let request = Request::Membership(MembershipRequest::Confirm { store_version, tag: 8 });
        Call { request, ..call(6, 2) }
    };
    let other = confirm(store_version(0, 2, 8));
    assert_eq!(membership.check(&other), unconfirmed());
    assert_eq!(membership.check(&confirm(opened)), None);
    for tag in [8, 9] {
        assert_eq!(membership.confirm(tag), Reply::Confirmed(store_version(0, 3, 8)));
    }
    assert_eq!(membership.check(&call(6, 2)), None);
    assert_eq!(
        membership.serve(OURS, &MembershipRequest::Mark { tag: 9 }, true),
        Reply::Marked(store_version(0, 4, 9))
    );
    assert_eq!(membership.check(&call(6, 2)), None, "a mark takes nothing back");
}

#[test]
fn one_that_may_have_been_replaced_must_be_confirmed_again() {
    let with_own = |epoch, members: &[&str]| {
        let members: Vec<AcceptorId> = members.iter().map(|id| (*id).into()).collect();
        let configuration = Some(Configuration::uniform(Epoch(epoch), &members, 1, 1));
        Fence { configuration, ..fence(epoch, 0) }
    };
    let (with, without) = (&["a1", "a2"][..], &["a2"][..]);
    for (before, after, serves) in [
        (with_own(5, with), with_own(6, with), true),
        (with_own(5, with), with_own(6, without), true),
        (with_own(5, with), with_own(7, with), false),
        // Another one has come under its name.
        (with_own(5, without), with_own(6, with), false),
    ] {
        let id = Some(AcceptorId::from("a1"));
        let mut membership = Membership { id, ..admitted(before) };
        let mut claim = membership.claim();
        let raised = membership.raise(&after);
        assert_eq!(matches!(raised, Reply::FenceRaised { .. }), serves, "{after:?}");
        claim.claim.generation.count += u64::from(!serves);
        assert_eq!((&membership.fence, membership.claim()), (&after, claim));
    }
}

#[test]
fn notes_of_others_only_rise() {
    let mut membership = admitted(fence(5, 2));
    let (a1, known) = (AcceptorId::from("a1"), store_version(3, 4, 1));
    let told =
        |claim: StoreVersion| MembershipRequest::Note { of: a1.clone(), claim: claim.into() };
    let note = |of: &str, told: StoreVersion| {
        let request =
            Request::Membership(MembershipRequest::Note { of: of.into(), claim: told.into() });
        Call { request, ..call(5, 2) }
    };
    assert_eq!(membership.check(&note("a1", known)), None);
    assert_eq!(membership.serve(OURS, &told(known), true), Reply::Noted(known));
    for old in [store_version(3, 4, 2), store_version(3, 3, 9), store_version(2, 99, 9)] {
        assert_eq!(membership.serve(OURS, &told(old), true), Reply::Noted(known), "{old:?}");
    }
    let newer = store_version(4, 1, 1);
    assert_eq!(membership.serve(OURS, &told(newer), true), Reply::Noted(newer));
    // Of who is none of the configuration, and what nobody can have come to.
    assert_eq!(membership.check(&note("a9", known)), Some(Reply::Behind));
    for made_up in [store_version(6, 1, 1), store_version(5, u64::MAX, 1)] {
        assert_eq!(membership.check(&note("a1", made_up)), Some(Reply::TooHigh), "{made_up:?}");
    }
}

#[test]
fn whoever_is_turned_away_changes_nothing() {
    let before = admitted(fence(5, 2));
    let other = ClusterId::new(8);
    let raise = |fence| Request::Membership(MembershipRequest::RaiseFence { fence });
    let no_quorum = Configuration::uniform(Epoch(6), &["a1".into()], 2, 1);
    let invalid = Fence { configuration: Some(no_quorum), ..fence(6, 2) };
    let floor = TombstoneFloor { counter: u64::MAX, index: 0 };
    let index = TombstoneFloor { counter: 0, index: u64::MAX };
    let fenced = Reply::Fenced(fence(5, 2));
    let held = Reply::OtherCluster { held: OURS.unwrap() };
    let cases = [
        (Call { cluster: other, ..call(5, 2) }, held.clone()),
        (Call { cluster: None, ..call(5, 2) }, held.clone()),
        (Call { cluster: other, request: raise(fence(9, 9)), ..call(9, 9) }, held.clone()),
        (
            Call {
                cluster: other,
                request: Request::Membership(MembershipRequest::Wipe),
                ..call(5, 2)
            },
            held,
        ),
        (call(4, 2), fenced.clone()),
        (call(5, 1), fenced.clone()),
        (call(9, 1), fenced),
        (call(6, 2), Reply::Behind),
        (call(u64::MAX, 2), Reply::Behind),
        (Call { request: prepare(1), ..call(6, 2) }, Reply::Behind),
        (
            Call { request: Request::Membership(MembershipRequest::Wipe), ..call(6, 2) },
            Reply::Behind,
        ),
        (Call { request: prepare(MAX_LEAP + 1), ..call(5, 2) }, Reply::TooHigh),
        (Call { request: prepare(u64::MAX), ..call(5, 2) }, Reply::TooHigh),
        (
            Call { request: raise(Fence { configuration: None, ..fence(6, 2) }), ..call(5, 2) },
            Reply::Behind,
        ),
        (Call { request: raise(fence(6, 2)), ..call(7, 2) }, Reply::Behind),
        (Call { request: raise(fence(u64::MAX, 2)), ..call(5, 2) }, Reply::TooHigh),
        (Call { request: raise(fence(5, u64::MAX)), ..call(5, 2) }, Reply::TooHigh),
        (Call { request: raise(Fence { floor, ..fence(5, 2) }), ..call(5, 2) }, Reply::TooHigh),
        (
            Call { request: raise(Fence { floor: index, ..fence(5, 2) }), ..call(5, 2) },
            Reply::TooHigh,
        ),
        (Call { request: raise(invalid), ..call(5, 2) }, Reply::TooHigh),
    ];
    for (call, reply) in cases {
        assert_eq!(before.check(&call), Some(reply), "{call:?}");
    }
}

#[test]
fn the_epoch_rises_with_a_configuration_that_has_it() {
    let mut membership = admitted(fence(5, 2));
    let raise = Request::Membership(MembershipRequest::RaiseFence { fence: fence(6, 2) });
    assert_eq!(membership.check(&Call { request: raise, ..call(5, 2) }), None);
    membership.raise(&fence(6, 2));
    assert_eq!(membership.check(&call(6, 9)), None);
    assert_eq!(membership.fence, fence(6, 2), "an age is raised by its own request only");
}

#[test]
fn ballots_may_count_on_for_ever_by_plausible_leaps() {
    let mut membership = admitted(fence(5, 2));
    let prepare = |counter| RegisterRequest::Prepare { ballot: Ballot { counter, ..Ballot::ZERO } };
    for counter in [1, MAX_LEAP, 2 * MAX_LEAP, 3 * MAX_LEAP] {
        assert_eq!(membership.refuse_numbers(&prepare(counter)), None, "{counter}");
        membership.note_counter(&prepare(counter));
    }
    assert_eq!(membership.counter, 3 * MAX_LEAP);
    assert!(!membership.note_counter(&prepare(3 * MAX_LEAP + 9)), "it is noted seldom");
}
