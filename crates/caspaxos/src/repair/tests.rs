use std::assert_matches;

use identity::Raise;
use identity::generation::Generation;

use super::*;
use crate::{Epoch, StoreVersion};

const OURS: Option<ClusterId> = ClusterId::new(7);

/// What follows if the first acceptor has this status twice, and the others are intact.
fn next(now: &Configuration, first: AcceptorStatus) -> Next {
    let intact = AcceptorStatus { cluster: OURS, is_confirmed: true, ..Default::default() };
    let mut statuses = Statuses::from(["b", "c"].map(|id| (id.into(), intact.clone())));
    statuses.insert("a".into(), first);
    let mut repairer = Repairer::new(Duration::MAX);
    repairer.next(Duration::ZERO, OURS.unwrap(), now, statuses.clone());
    repairer.next(Duration::ZERO, OURS.unwrap(), now, statuses)
}

fn three(prepare: usize, accept: usize) -> Configuration {
    Configuration::uniform(Epoch(1), &["a", "b", "c"].map(Into::into), prepare, accept)
}

fn after(now: &Configuration, first: AcceptorStatus) -> Configuration {
    let Next::Step(step) = next(now, first) else { panic!("no step follows {now:?}") };
    now.after(step).unwrap()
}

#[test]
fn a_copy_is_wiped_only_after_a_rescan_and_the_lists_end_as_they_were() {
    let damaged = AcceptorStatus { registers: 1, ..Default::default() };
    let removed = after(&three(2, 2), damaged.clone());
    let rescanned = after(&removed, damaged.clone());
    assert!(!removed.held.is_empty() && matches!(next(&rescanned, damaged), Next::Wipe(_)));
    let admitted = after(&rescanned, AcceptorStatus::default());
    assert_eq!((admitted.prepare.acceptors.len(), admitted.accept.acceptors.len()), (2, 3));
    let intact = AcceptorStatus { cluster: OURS, is_confirmed: true, ..Default::default() };
    assert_eq!(after(&admitted, intact), Configuration { epoch: Epoch(5), ..three(2, 2) });
}

#[test]
fn nothing_is_done_to_another_clusters_data_or_without_a_quorum() {
    let foreign = AcceptorStatus { cluster: ClusterId::new(8), ..Default::default() };
    assert_eq!(next(&three(2, 2), foreign.clone()), Next::Nothing);
    let removed = after(&three(2, 2), AcceptorStatus::default());
    let rescanned = after(&removed, foreign.clone());
    assert_matches!(next(&rescanned, foreign), Next::Wait(_));
    assert_matches!(next(&three(3, 1), AcceptorStatus::default()), Next::Wait(_));
}

#[test]
fn a_cluster_resumes_only_from_the_copies_of_all_acceptors() {
    // The copies of a, b and c were taken in this order.
    let next = |now: &Configuration, counts: &[u64]| {
        let ids = ["a", "b", "c"].map(AcceptorId::from);
        let statuses = Statuses::from_iter(
            ids.into_iter().zip(counts.iter().map(|it| store_at(*it, now, false))),
        );
        let mut repairer = Repairer::new(Duration::MAX);
        repairer.next(Duration::ZERO, OURS.unwrap(), now, statuses.clone());
        repairer.next(Duration::ZERO, OURS.unwrap(), now, statuses)
    };
    let Next::Resume(fence, _) = next(&three(2, 2), &[1, 2, 3]) else {
        panic!("it does not resume")
    };
    let resumed = fence.configuration.clone().unwrap();
    assert!(resumed.prepare.size == 3 && resumed.index_floor() > 0 && !resumed.is_settled());
    assert_matches!(next(&resumed, &[1, 2]), Next::Wait(why) if why.contains("[c]"));
    for (now, counts) in
        [(three(2, 2), &[1, 2][..]), (three(2, 2), &[1, 3, 3]), (three(3, 1), &[1, 3, 3])]
    {
        assert!(!matches!(next(&now, counts), Next::Resume(..)), "{now:?} {counts:?}");
    }
}

/// A store from the time at which all stores had this count.
fn store_at(count: u64, now: &Configuration, is_confirmed: bool) -> AcceptorStatus {
    let version = StoreVersion { epoch: Epoch(1), generation: Generation { count, tag: 0 } };
    AcceptorStatus {
        cluster: OURS,
        fence: Fence { epoch: now.epoch, configuration: Some(now.clone()), ..Fence::default() },
        claim: version.into(),
        known: ["a", "b", "c"].map(|id| (id.into(), version)).into(),
        is_confirmed,
        ..Default::default()
    }
}

#[test]
fn a_torn_copy_does_not_resume_beside_a_running_acceptor_that_has_missed_a_poll() {
    let now = three(2, 2);
    let mut torn = store_at(3, &now, false);
    torn.known.insert("#torn".into(), torn.claim.store_version());
    let mut statuses = Statuses::from([("a".into(), store_at(2, &now, false)), ("b".into(), torn)]);
    let mut repairer = Repairer::new(Duration::MAX);
    repairer.next(Duration::ZERO, OURS.unwrap(), &now, statuses.clone());
    statuses.insert("c".into(), store_at(9, &now, true));
    assert_eq!(repairer.next(Duration::ZERO, OURS.unwrap(), &now, statuses.clone()), Next::Nothing);
    assert_matches!(repairer.next(Duration::ZERO, OURS.unwrap(), &now, statuses), Next::Halt(_));
}

#[test]
fn an_outdated_proposer_counts_old_copies_in_the_newest_configuration() {
    let halts = |own: Configuration, newest: Configuration| {
        let old = own.acceptors().map(|id| (id.clone(), store_at(2, &own, true)));
        let mut statuses = Statuses::from_iter(old);
        let newest = Configuration { epoch: Epoch(2), ..newest };
        statuses.insert("c".into(), store_at(9, &newest, true));
        let mut repairer = Repairer::new(Duration::MAX);
        repairer.next(Duration::ZERO, OURS.unwrap(), &own, statuses.clone());
        matches!(repairer.next(Duration::ZERO, OURS.unwrap(), &own, statuses), Next::Halt(_))
    };
    let two = |ids: [&str; 2]| Configuration::uniform(Epoch(1), &ids.map(Into::into), 2, 2);
    assert!(halts(three(2, 2), three(2, 2)));
    assert!(!halts(two(["b", "c"]), three(2, 2)), "one of three is old");
    assert!(!halts(three(2, 2), two(["c", "d"])), "the old ones have left");
}

#[test]
fn a_newer_store_halts_serving_copies_only_if_it_has_kept_running() {
    let now = three(2, 2);
    let status = |count, is_confirmed| store_at(count, &now, is_confirmed);
    let mut repairer = Repairer::new(Duration::MAX);
    let mut next = |copies: &[&str], has_kept_running: Option<bool>| {
        let mut all = Statuses::from_iter(has_kept_running.map(|it| ("c".into(), status(9, it))));
        all.extend(copies.iter().map(|id| ((*id).into(), status(2, true))));
        repairer.next(Duration::ZERO, OURS.unwrap(), &now, all)
    };
    next(&["a", "b"], Some(true));
    assert_matches!(next(&["a", "b"], Some(true)), Next::Halt(_));
    assert_matches!(next(&["a", "b"], None), Next::Halt(_));
    assert_matches!(next(&[], Some(true)), Next::Halt(_));
    assert_matches!(next(&["b"], Some(true)), Next::Halt(_));
    assert!(
        matches!(next(&["a", "b"], Some(false)), Next::Resume(_, first) if first == ["c".into()])
    );
}

#[test]
fn only_another_change_of_the_lists_ends_a_repair() {
    let removed = after(&three(2, 2), AcceptorStatus::default());
    let mut step = removed.step_to_raise(Raise::IndexFloor(9)).unwrap();
    assert!(removed.after(step.clone()).unwrap().repairing().is_some());
    step.accept.acceptors.push("d".into());
    assert_eq!(removed.after(step).unwrap().repairing(), None);
}

#[test]
fn a_halt_lasts_until_a_quorum_is_current() {
    let now = three(2, 2);
    let mut repairer = Repairer::new(Duration::MAX);
    let mut halts = |stores: &[(&str, u64, bool)]| {
        let all =
            stores.iter().map(|(id, count, runs)| ((*id).into(), store_at(*count, &now, *runs)));
        matches!(repairer.next(Duration::ZERO, OURS.unwrap(), &now, all.collect()), Next::Halt(_))
    };
    let serving = [("a", 2, true), ("b", 2, true), ("c", 9, true)];
    halts(&serving);
    assert!(halts(&serving));
    assert!(halts(&[("a", 2, false), ("c", 9, true)]), "b may only have missed the survey");
    assert!(halts(&[("a", 2, false), ("b", 2, false)]), "so may c");
    assert!(!halts(&[("a", 9, false), ("c", 9, true)]));
}

#[test]
fn a_node_without_self_repair_waives_only_the_rescan_after_torn_tails() {
    let statuses = |now: &Configuration, ids: &[&str]| {
        let fence =
            Fence { epoch: now.epoch, configuration: Some(now.clone()), ..Fence::default() };
        let status = AcceptorStatus { cluster: OURS, fence, ..Default::default() };
        Statuses::from_iter(ids.iter().map(|id| ((*id).into(), status.clone())))
    };
    let next = |now: &Configuration, ids: &[&str]| {
        finish_without_self_repair(OURS.unwrap(), now, statuses(now, ids))
    };
    let [torn, copied] = [false, true].map(|is_from_copies| {
        let fence = resumption::begin(&statuses(&three(2, 2), &["a", "b", "c"]), is_from_copies);
        fence.unwrap().configuration.unwrap()
    });
    assert_eq!([&three(2, 2), &copied].map(|now| next(now, &["a", "b"])), [None, None]);
    assert_eq!(next(&torn, &["a"]), Some(Next::Nothing));
    assert_matches!(next(&torn, &["a", "b", "c"]), Some(Next::Step(it)) if it.is_rescanned);

    let Some(Next::Step(waiver)) = next(&torn, &["a", "b"]) else { panic!("no step follows") };
    let make = |mut now: Configuration, mut step| {
        now.heed_waiver(&mut step);
        now.after(step)
    };
    let ended = make(torn.clone(), waiver.clone()).unwrap();
    assert!(ended.resumption().is_none() && ended.is_settled() && ended.prepare.size == 2);
    let by_hand = ConfigurationStep { addresses: BTreeMap::new(), ..waiver.clone() };
    assert!(make(torn, by_hand).is_err());
    assert!(make(copied.clone(), ConfigurationStep { from: copied.epoch, ..waiver }).is_err());
}
