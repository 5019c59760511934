//! Each limit has a size of 1,000 units, so that the figures read as thousandths.

use crate::capacity::Effect::{Adds, Frees, FreesMany, Rewrites, Unblocks};
use crate::capacity::Stage::{Ample, Exhausted, Full, Low, Tight};
use crate::capacity::*;

const UNIT: u64 = 1 << 20;
const HEAVY: Role = Role::Entry { is_heavy: true };
const MODEST: Role = Role::Entry { is_heavy: false };

fn account(change: impl FnOnce(&mut ResourceAccount)) -> ResourceAccount {
    let mut account = ResourceAccount::default();
    account.memory.measurement.limit_bytes = 1000 * UNIT;
    change(&mut account);
    account.update_stage();
    account
}

fn holding(keys: u64, history: u64, set_aside: u64) -> ResourceAccount {
    account(|it| {
        it.memory.data_memory.key_bytes = keys * UNIT;
        it.memory.data_memory.history_bytes = history * UNIT;
        it.memory.data_memory.set_aside_bytes = set_aside * UNIT;
    })
}

fn changed(base: ResourceAccount, change: impl FnOnce(&mut ResourceAccount)) -> ResourceAccount {
    account(|it| {
        *it = ResourceAccount { stage: Ample, ..base };
        change(it);
    })
}

fn fitting(keys: u64, history: u64) -> ResourceAccount {
    changed(holding(keys, history, 0), |it| it.fits_history = true)
}

fn excess_units(account: &ResourceAccount, voters: &[Option<Budget>]) -> Option<u64> {
    account.excess(voters).map(|excess| (excess.bytes + UNIT / 2) / UNIT)
}

#[test]
fn a_followers_steps_shrink_with_its_room_but_never_to_nothing() {
    let steps = [200, 920, 970, 2000].map(|keys| holding(keys, 0, 0).step_bytes() / UNIT);
    assert_eq!(steps, [100, 10, 3, 3]);
    assert!(ResourceAccount::default().step_bytes() > u64::MAX / 10);
}

#[test]
fn stages_follow_the_counted_data_and_end_below_their_start() {
    let mut account = account(|_| ());
    let stages = [690, 750, 800, 790, 880, 950, 750, 600].map(|keys| {
        account.memory.data_memory.key_bytes = keys * UNIT;
        account.update_stage();
        account.stage
    });
    assert_eq!(stages, [Ample, Low, Tight, Tight, Full, Exhausted, Low, Ample]);
}

#[test]
fn the_room_for_deletes_stops_a_flood_but_nobody_else() {
    assert_eq!(holding(650, 0, 160).stage, Tight);
    let from_an_earlier_release = holding(800, 0, 250);
    assert_eq!(from_an_earlier_release.stage, Tight);
    assert_eq!(from_an_earlier_release.admit(HEAVY, Cost::key(9)), Err(Shortage::Allowance));
    assert_eq!(from_an_earlier_release.admit(MODEST, Cost::key(9)), Ok(Source::Free));
}

#[test]
fn the_measurement_is_a_backstop_that_leaves_out_the_pool() {
    let measured = |used: u64, pooled: u64| {
        changed(holding(100, 0, 0), |it| {
            it.memory.measurement.used_bytes = used * UNIT;
            it.memory.traffic.pooled_bytes = pooled * UNIT;
        })
    };
    let stages = [790, 800, 870, 950, 970].map(|used| measured(used, 0).stage);
    assert_eq!(stages, [Ample, Low, Tight, Full, Exhausted]);
    assert_eq!(measured(930, 830).stage, Ample);
    assert_eq!(measured(100, 880).stage, Full, "the data has grown beside the responses");
    let pool =
        |account: ResourceAccount| [account.memory.idle_pool_bytes(), account.memory.pool_bytes()];
    assert_eq!(pool(measured(120, 0)).map(|it| it.div_ceil(UNIT)), [830, 830]);
    assert_eq!(pool(measured(900, 0)).map(|it| it.div_ceil(UNIT)), [830, 70]);
}

#[test]
fn the_pool_leaves_the_room_for_deletes_and_is_never_empty() {
    let pool = |account: ResourceAccount| account.memory.pool_bytes().div_ceil(UNIT);
    assert_eq!(pool(holding(600, 0, 70)), 330);
    assert_eq!(pool(holding(600, 0, 200)), 200);
    assert_eq!(pool(holding(990, 0, 200)), 16);
    assert!(ResourceAccount::default().memory.pool_bytes() > u64::MAX / 2);
}

#[test]
fn deletes_wait_only_at_the_last_stage_and_only_for_a_compaction_that_helps() {
    for (keys, history, expected) in [
        (400, 520, Ok(Source::Free)),
        (990, 10, Ok(Source::Free)),
        (900, 40, Err(Shortage::History)),
    ] {
        let account = holding(keys, history, 0);
        assert_eq!(account.admit(MODEST, Cost::tombstone()), expected);
        assert_eq!(account.admit(HEAVY, Cost::of(Frees)), Ok(Source::Free));
    }
    let beside_responses = |history| {
        changed(holding(400, history, 0), |it| it.memory.traffic.pooled_bytes = 430 * UNIT)
    };
    assert_eq!([100, 120].map(|it| beside_responses(it).holds_back_deletes()), [false, true]);
}

#[test]
fn only_a_member_that_cannot_lag_holds_back_the_deletes_of_others() {
    let asked = [(800, 50), (820, 40), (900, 40)].map(|it| holding(it.0, it.1, 0).asked_pressure());
    assert_eq!(asked, [Backpressure::None, Backpressure::Heavy, Backpressure::All]);
    assert_eq!(
        ResourceAccount { may_lag: true, ..holding(900, 40, 0) }.asked_pressure(),
        Backpressure::None
    );
    let peer = ResourceAccount { peer_backpressure: Backpressure::Heavy, ..holding(1, 0, 0) };
    assert_eq!(peer.admit(HEAVY, Cost::dead_register(9)), Err(Shortage::History));
    assert_eq!(peer.admit(MODEST, Cost::dead_register(9)), Ok(Source::Free));
    assert_eq!(peer.asked_pressure(), Backpressure::None);
}

#[test]
fn clients_are_limited_only_if_no_majority_has_room() {
    for (members, expected) in [
        ([Some(Full), Some(Ample), Some(Ample)], false),
        ([Some(Low), Some(Full), Some(Low)], false),
        ([Some(Ample), None, None], false),
        ([Some(Tight), Some(Low), Some(Low)], true),
        ([Some(Ample), Some(Tight), None], true),
        ([Some(Tight), None, None], true),
    ] {
        let quorum_stage = Stage::of_majority(members.into_iter());
        let account = ResourceAccount {
            stage: members[0].unwrap(),
            quorum_stage,
            ..ResourceAccount::default()
        };
        assert_eq!(account.admit(HEAVY, Cost::key(9)).is_err(), expected, "{members:?}");
    }
}

#[test]
fn the_quota_rejects_only_what_exceeds_it() {
    let quota =
        Usage { limit_bytes: Some(100), live_bytes: 60, history_bytes: 30, others_bytes: 0 };
    let account = ResourceAccount { quota, ..ResourceAccount::default() };
    let admit = |quota_bytes| account.admit(MODEST, Cost { quota_bytes, ..Cost::of(Adds) });
    assert_eq!([10, 11].map(admit), [Ok(Source::Free), Err(Shortage::Quota)]);
}

#[test]
fn a_full_leader_takes_only_what_leads_out() {
    let effects = [Frees, FreesMany, Rewrites, Unblocks, Adds];
    let taken = |account: ResourceAccount, is_quorum_full| {
        let admit = |effect| account.admit(Role::Leader { is_quorum_full }, Cost::of(effect));
        effects.into_iter().filter(|effect| admit(*effect).is_ok()).count()
    };
    assert_eq!(taken(holding(870, 0, 0), false), 5);
    assert_eq!(taken(holding(870, 0, 0), true), 4);
    assert_eq!(taken(holding(880, 0, 0), false), 4);
    assert_eq!(taken(account(|it| it.is_disk_full = true), false), 3);
}

#[test]
fn a_follower_falls_behind_only_if_the_others_can_do_without_it() {
    let takes = |account: ResourceAccount, cost, is_quorum_full, is_committed| {
        account.admit(Role::Follower { is_quorum_full, is_committed }, cost).is_ok()
    };
    let (key, delete, renewal) = (Cost::key(9), Cost::tombstone(), Cost::of(Frees));
    assert!(takes(holding(920, 0, 0), key, false, true));
    assert!(!takes(holding(930, 0, 0), key, false, false));
    assert!(!takes(holding(930, 0, 0), key, true, true));
    assert!(takes(holding(930, 0, 0), key, true, false));
    assert!(takes(holding(960, 0, 0), delete, false, true));
    assert!(!takes(holding(970, 0, 0), delete, false, true));
    assert!(takes(holding(970, 0, 0), delete, true, true));
    assert!(takes(holding(970, 0, 0), renewal, false, true));
    let full_disk = account(|it| it.is_disk_full = true);
    assert!(takes(full_disk, delete, false, true) && takes(full_disk, key, true, true));
    assert!(!takes(full_disk, Cost::of(Rewrites), false, true));
}

#[test]
fn a_snapshot_is_judged_by_the_memory_of_those_who_have_its_data() {
    let takes = |own: u64, others: [Option<u64>; 2], snapshot_bytes| {
        let members = others.into_iter().chain([Some(own)]).map(|it| Some(it? * UNIT));
        let account = changed(holding(own, 0, 0), |it| it.note_data(members));
        account.takes_snapshot(snapshot_bytes, 1000)
    };
    assert!(takes(850, [Some(1), Some(1)], 50_000), "it holds a few large values");
    assert!(takes(850, [Some(960), Some(960)], 1200));
    assert!(!takes(850, [Some(980), Some(980)], 10));
    assert!(!takes(850, [Some(980), None], 1200));
    assert!(takes(850, [Some(980), Some(500)], 1200), "one member is behind with more");
    assert!(takes(850, [None, None], 1200));
    assert!(takes(990, [Some(10), Some(10)], 50_000), "only large values are left");
    assert!(takes(990, [Some(10), None], 700) && !takes(990, [Some(990), None], 1000));
}

#[test]
fn the_cause_is_the_largest_part() {
    assert_eq!(holding(500, 300, 0).cause(), Cause::Keys);
    assert_eq!(holding(300, 500, 0).cause(), Cause::History);
    let small = holding(1, 0, 0);
    let watched = changed(small, |it| {
        it.memory.traffic.connection_bytes = 700 * UNIT;
        it.memory.measurement.used_bytes = 850 * UNIT;
    });
    assert_eq!((watched.stage, watched.cause()), (Low, Cause::Clients));
    let crowded = changed(small, |it| it.memory.measurement.others_bytes = 999 * UNIT);
    assert_eq!((crowded.stage, crowded.cause()), (Exhausted, Cause::OtherProcesses));
    let gaps = changed(small, |it| it.memory.measurement.used_bytes = 850 * UNIT);
    assert_eq!(gaps.cause(), Cause::Uncounted);
}

#[test]
fn history_that_fit_takes_back_neither_starts_a_stage_nor_counts_against_its_writer() {
    assert_eq!(fitting(600, 140).stage, Ample);
    let beside_a_leak = fitting(800, 50);
    assert_eq!(beside_a_leak.admit(HEAVY, Cost::key(9)), Err(Shortage::Allowance));
    assert_eq!(beside_a_leak.admit(HEAVY, Cost::version()), Ok(Source::Free));
    assert_eq!(fitting(800, 70).admit(HEAVY, Cost::version()), Err(Shortage::Allowance));
    assert_eq!(holding(800, 50, 0).admit(HEAVY, Cost::version()), Err(Shortage::Allowance));
}

#[test]
fn a_voter_discards_what_exceeds_its_own_budget_whatever_its_clients_hold() {
    assert_eq!(excess_units(&fitting(60, 530), &[]), None);
    assert_eq!(excess_units(&fitting(60, 550), &[]), Some(44));
    assert_eq!(excess_units(&fitting(898, 20), &[]), Some(5));
    assert_eq!(excess_units(&fitting(940, 20), &[]), None, "it would not help");
    let watched = changed(fitting(60, 100), |it| {
        it.memory.traffic.connection_bytes = 800 * UNIT;
        it.memory.measurement.used_bytes = 990 * UNIT;
    });
    assert_eq!(watched.excess(&[Some(watched.present_budget())]), None);
}

#[test]
fn other_programs_cost_history_only_on_a_majority_and_only_if_that_helps() {
    let beside = |others: u64| {
        changed(fitting(30, 400), |it| it.memory.measurement.others_bytes = others * UNIT)
    };
    let short = beside(500);
    let [roomy, tight, hopeless] = [0, 500, 967].map(|it| Some(beside(it).present_budget()));
    assert!(short.needs_budgets() && !beside(0).needs_budgets());
    for (voters, expected) in [
        ([tight, roomy, roomy], None),
        ([tight, roomy, None], None),
        ([tight, None, None], None),
        ([tight, tight, roomy], Some(147)),
        ([tight, hopeless, roomy], Some(147)),
        ([tight, hopeless, hopeless], None),
    ] {
        assert_eq!(excess_units(&short, &voters), expected, "{voters:?}");
    }
}

#[test]
fn reports_from_before_a_deletion_cost_no_history() {
    let before = Some(fitting(500, 0).present_budget());
    assert_eq!(excess_units(&fitting(10, 500), &[before; 3]), None);
}

#[test]
fn history_leaves_room_for_a_snapshot_unless_the_keys_take_it() {
    let budget = |live: u64| {
        let disk =
            Usage { limit_bytes: Some(1000 * UNIT), live_bytes: live * UNIT, ..Usage::default() };
        ResourceAccount { disk, ..ResourceAccount::default() }.present_budget()[2]
            .map(|it| it / UNIT)
    };
    assert_eq!(
        [10, 300, 340, 800, 1000].map(budget),
        [Some(369), Some(79), Some(360), Some(100), None]
    );
}

#[test]
fn a_small_disk_costs_history_only_if_a_majority_has_one() {
    let with_disk = |size: u64| {
        let disk =
            Usage { limit_bytes: Some(size * UNIT), history_bytes: 50 * UNIT, ..Usage::default() };
        ResourceAccount { disk, fits_history: true, ..ResourceAccount::default() }
    };
    let [small, large] = [100, 1000].map(|size| Some(with_disk(size).present_budget()));
    assert!(with_disk(100).needs_budgets());
    assert_eq!(with_disk(100).excess(&[small, large, large]), None);
    assert_eq!(excess_units(&with_disk(100), &[small, small, large]), Some(22));
}

#[test]
fn a_member_warns_exactly_if_a_delete_of_all_keys_would_lose_its_history() {
    const OLDER: u64 = 300;
    for keys in (400..700).step_by(10) {
        let before = changed(holding(keys, OLDER, 50), |it| it.fits_history = true);
        let excess = fitting(0, OLDER + keys + 50).excess(&[]).unwrap();
        assert_eq!(before.endangers_undo(Resource::Memory), excess.bytes > OLDER * UNIT, "{keys}");
        assert!(!holding(keys, OLDER, 50).endangers_undo(Resource::Memory));
    }
    let quota = Usage { limit_bytes: Some(1000), live_bytes: 450, ..Usage::default() };
    for (tombstone_quota_bytes, expected) in [(10, false), (440, true)] {
        let account = ResourceAccount { quota, tombstone_quota_bytes, ..fitting(0, 0) };
        assert_eq!(account.endangers_undo(Resource::Quota), expected);
    }
}

#[test]
fn an_acceptor_holds_back_deletes_when_its_process_is_nearly_full() {
    let asked = |used: u64| {
        changed(holding(700, 50, 0), |it| it.memory.measurement.used_bytes = used * UNIT)
            .asked_pressure()
    };
    assert_eq!(
        [920, 935, 970].map(asked),
        [Backpressure::None, Backpressure::Heavy, Backpressure::All]
    );
}

#[test]
fn clients_may_open_half_of_the_room_that_is_left() {
    let openable = |keys| holding(keys, 0, 0).memory.openable_bytes().div_ceil(UNIT);
    assert_eq!([130, 928, 940].map(openable), [400, 1, 0]);
}

#[test]
fn socket_buffers_must_have_room_to_double() {
    let excess = |sockets: u64| {
        let account = changed(holding(300, 0, 0), |it| {
            it.memory.measurement.socket_bytes = sockets * UNIT;
            it.memory.traffic.connection_bytes = sockets * UNIT;
        });
        (account.stage, account.memory.excess_open_bytes(false).div_ceil(UNIT))
    };
    assert_eq!([320, 330].map(excess), [(Ample, 0), (Ample, 50)]);
}

#[test]
fn connections_are_closed_only_if_they_make_the_member_full() {
    let excess = |keys, open: u64| {
        let account =
            changed(holding(keys, 0, 0), |it| it.memory.traffic.connection_bytes = open * UNIT);
        account.memory.excess_open_bytes(false).div_ceil(UNIT)
    };
    assert_eq!(excess(100, 840), 0, "it is not full");
    assert_eq!(excess(100, 850), 40);
    assert_eq!(excess(900, 70), 0, "the data is the cause");
    assert_eq!(excess(900, 80), 10);
    assert_eq!(excess(2000, 500), 0, "it would not help");
    assert_eq!(ResourceAccount::default().memory.excess_open_bytes(false), 0);

    let still_full = |open: u64| {
        let account =
            changed(holding(100, 0, 0), |it| it.memory.traffic.connection_bytes = open * UNIT);
        account.memory.excess_open_bytes(true).div_ceil(UNIT)
    };
    assert_eq!([820, 840].map(still_full), [0, 30], "it goes on until the stage ends");
}
