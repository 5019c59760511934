//! Whole Raft replicas in a world that is unkind and repeatable.
//!
//! Replicas with all their parts, openraft among them, run in one process on
//! virtual time. A seed decides the cluster, what clients ask, what the network
//! loses, copies, delays, reorders and cuts, who crashes when and what its disk keeps,
//! and which members come and go. Whatever happens, the clients' history must
//! be linearizable and the invariants must hold; once the faults end all
//! members must come to hold the same. Bugs that are planted must be found.
//!
//! A fifth of the seeds have a second period of faults, in which clients use locks, TTLs and
//! directories on clocks that drift. Another fifth uses etcd v3, and also pauses replicas. Most
//! of a third fifth run restores and merges.
//!
//! Half of the seeds end with a [`liveness`] phase, in which only a quorum is healthy. Half of
//! those then time its return after short [`interruptions`].
//!
//! ```text
//! cargo test --workspace --test sim --config .ci/simulators.toml raft::  # 64 seeds
//! SIM_SEEDS=20000 cargo test --release --workspace --test sim raft::
//! SIM_SEED=1234 cargo test --workspace --test sim -- raft::replay --ignored --nocapture
//! ```

mod api;
mod batches;
mod clients;
mod closing;
mod coordination;
mod directories;
mod failover;
mod faults;
mod filling;
mod fitting;
mod flooding;
mod focus;
mod healing;
mod health;
mod hosting;
mod identities;
mod interruptions;
mod invariants;
mod lasting;
mod leases;
mod limits;
mod links;
mod liveness;
mod machine;
mod network;
mod only_copy;
mod other_disks;
mod parameters;
mod renewals;
mod repairs;
mod replies;
mod restoring;
mod runner;
mod stability;
mod stale_copies;
mod statistics;
mod tasks;
mod timing;
mod transfers;
mod v3;
mod watcher;
mod world;

use focus::{Focus, OtherDisk, Scenario, Workload};
use runner::run;
use seeds::number_from_environment;
use statistics::Statistics;

use crate::bugs::Bug;

fn run_quietly(seed: u64, focus: Focus, bug: Option<Bug>) -> seeds::Run<Statistics> {
    let run = run(seed, focus, bug, false);
    (run.statistics, run.result)
}

#[test]
fn every_seed_is_linearizable_and_comes_together_again() {
    let (seeds, seen) = seeds::run_all("raft", 64, |seed| run_quietly(seed, Focus::Anything, None));
    if seeds < 64 {
        return;
    }
    let paths = [
        ("leaders", seen.leaders),
        ("installed snapshots", seen.snapshots_installed),
        ("crashes within a group", seen.crashes_within_a_group),
        ("other disks that were refused", seen.refused),
        ("members added", seen.members_added),
        ("members removed", seen.members_removed),
        ("learners added", seen.learners_added),
        ("copies of messages", seen.messages_copied),
        ("forwarded batches", seen.forwarded_batches),
        ("closed connections", seen.closed_connections),
        ("syncs beside applications", seen.background_syncs),
        ("forwarded writes of users", seen.forwarded_logins),
        ("implicit writes", seen.implicit_writes),
        ("v3 commands that users or alarms rejected", seen.v3_rejections),
        ("hand-overs", seen.hand_overs),
        ("liveness phases", seen.liveness_phases),
        ("interruptions", seen.interruptions),
        ("requested transfers", seen.requested_transfers),
        ("full disks", seen.filled_disks),
        ("unknown", seen.unknown),
        ("failed", seen.failed),
        ("retried and done", seen.retried_and_done),
        ("locks", seen.locks),
        ("refreshes", seen.refreshes),
        ("expiries", seen.expiries),
        ("recursive deletes", seen.recursive_deletes),
        ("restores", seen.restores),
        ("abandoned batches of restores", seen.abandoned_batches),
        ("pauses", seen.pauses),
        ("v3 transactions", seen.v3_transactions),
        ("v3 events", seen.v3_events),
        ("v3 progress responses", seen.v3_progress_responses),
        ("v3 reads on blocking threads", seen.v3_blocking_reads),
        ("v3 locks", seen.v3_locks),
        ("failed v3 locks", seen.v3_failed_locks),
        ("v3 renewals", seen.v3_renewals),
        ("v3 compacted watchers", seen.v3_compacted_watchers),
        ("v3 expiries", seen.v3_expiries),
    ];
    for (path, count) in paths {
        assert!(count >= seeds / 8, "{path}: only {count} in {seeds} seeds");
    }
    assert!(seen.undecided * 1_000 <= seeds, "too many histories are hard to judge:\n{seen}");
    assert!(seen.done * 5 > seen.operations * 2, "more operations should be done:\n{seen}");
}

/// In a campaign, this covers every seed among which a planted bug is searched for.
#[test]
fn every_focus_is_clean() {
    let seeds =
        number_from_environment("SIM_SEEDS").map_or(1, |it| (it / 100).clamp(1, SEARCHED_SEEDS));
    for focus in Focus::NARROW {
        let (seen, failure) = seeds::run_many(0..seeds, |seed| run_quietly(seed, focus, None));
        if seen.interruptions > 0 {
            println!("{} slowest_return with {focus:?}", seen.slowest_return);
        }
        assert_eq!(failure, None, "to see it, replay the seed with SIM_FOCUS='{focus:?}'");
    }
}

/// Runs the seed in `SIM_SEED` and prints all that happens.
#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    let focus = std::env::var("SIM_FOCUS").map_or(Focus::Anything, |name| {
        let named = Focus::NARROW.into_iter().find(|focus| format!("{focus:?}") == name);
        named.unwrap_or_else(|| panic!("SIM_FOCUS must be one of {:?}", Focus::NARROW))
    });
    let run = run(seed, focus, None, true);
    println!("{}", run.statistics);
    run.result.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
}

#[test]
fn a_seed_repeats_itself() {
    for seed in [0, 1, 2, 4] {
        let [first, second] = [(); 2].map(|()| run(seed, Focus::Anything, None, true));
        assert_eq!(first.statistics, second.statistics, "seed {seed}");
        assert_eq!(first.digest, second.digest, "seed {seed}");
    }
}

const SEARCHED_SEEDS: u64 = 200;

/// The bug must be found as what it is, and the same run without it must be clean.
fn is_found(bug: Bug, focus: Focus, evidence: &[&str]) {
    assert!(Focus::NARROW.contains(&focus), "{focus:?} must also run clean");
    let run = |seed, is_planted: bool| run_quietly(seed, focus, is_planted.then_some(bug));
    let seed = seeds::assert_shows(bug, SEARCHED_SEEDS, evidence, |seed| run(seed, true));
    assert_eq!(run(seed, false).1, Ok(()), "seed {seed} fails without the bug");
}

#[test]
fn finds_votes_that_are_answered_before_they_are_durable() {
    is_found(
        Bug::VoteNotDurable,
        Focus::Only(Workload::Keys, Scenario::Blinking),
        &["votes for", "both lead"],
    );
}

#[test]
fn finds_reads_without_a_read_index() {
    is_found(
        Bug::ReadWithoutReadIndex,
        Focus::Only(Workload::Keys, Scenario::Parted),
        &["not linearizable"],
    );
}

#[test]
fn finds_an_applied_index_that_is_stored_apart() {
    is_found(
        Bug::AppliedIndexApart,
        Focus::Only(Workload::Keys, Scenario::Any),
        &["holds", "not linearizable"],
    );
}

#[test]
fn finds_requests_that_are_applied_once_more_when_they_come_again() {
    is_found(
        Bug::ForgetsRequests,
        Focus::Only(Workload::Keys, Scenario::Any),
        &["not linearizable"],
    );
}

#[test]
fn finds_forwarded_writes_that_are_sent_again_too_early() {
    is_found(
        Bug::ResendsEarly,
        Focus::Only(Workload::Keys, Scenario::Forwarding),
        &["not linearizable"],
    );
}

#[test]
fn finds_revoked_writes_that_are_still_appended() {
    is_found(
        Bug::IgnoresRevocations,
        Focus::Only(Workload::Keys, Scenario::Forwarding),
        &["not linearizable"],
    );
}

#[test]
fn finds_forwarded_writes_that_get_the_response_of_another() {
    is_found(
        Bug::ClaimsOthersWrites,
        Focus::Only(Workload::Keys, Scenario::Forwarding),
        &["not linearizable"],
    );
}

#[test]
fn finds_heartbeats_of_a_leader_that_no_quorum_hears() {
    is_found(Bug::HeartbeatsWithoutQuorum, Focus::LeaderWithoutQuorum, &["none serves"]);
}

#[test]
fn finds_leaders_that_nobody_can_call() {
    is_found(Bug::LeadsUnreachable, Focus::DeafLeader, &["none serves"]);
}

/// How a replica shows that has forgotten, or whose log is another one. The last two
/// are openraft's: in debug builds a leader asserts that what was acknowledged to it
/// is not gone.
const SIGNS_OF_OTHER_DATA: [&str; 6] =
    ["not linearizable", "holds", "applies", "votes for", "is broken", "has stopped"];

#[test]
fn finds_older_copies_that_are_let_in() {
    is_found(Bug::OldCopyIsLetIn, Focus::OtherDisks(OtherDisk::OldCopy), &SIGNS_OF_OTHER_DATA);
}

#[test]
fn finds_emptied_members_that_are_let_in() {
    is_found(
        Bug::EmptiedMemberIsLetIn,
        Focus::OtherDisks(OtherDisk::Nothing),
        &SIGNS_OF_OTHER_DATA,
    );
}

#[test]
fn finds_members_of_an_earlier_cluster_that_are_served() {
    // Or the member's own data is refused, since that of the other was noted.
    let evidence = [&SIGNS_OF_OTHER_DATA[..], &["is refused"]].concat();
    is_found(Bug::OtherClusterIsServed, Focus::OtherDisks(OtherDisk::Earlier), &evidence);
}

#[test]
fn finds_full_disks_that_end_reads() {
    is_found(Bug::FullDisksEndReads, Focus::FullDisks, &["no majority serves reads"]);
}

#[test]
fn finds_snapshots_over_newer_state() {
    is_found(Bug::SnapshotOverNewerState, Focus::LateSnapshots, &["holds", "not linearizable"]);
}

#[test]
fn finds_ttls_that_a_restart_ends() {
    is_found(
        Bug::RestartEndsTtls,
        Focus::Only(Workload::Locks, Scenario::Blinking),
        &["expired early"],
    );
}

#[test]
fn finds_refreshes_that_keep_the_deadline() {
    is_found(
        Bug::RefreshKeepsDeadline,
        Focus::Only(Workload::Locks, Scenario::Any),
        &["two holders"],
    );
}

#[test]
fn finds_indices_that_an_expiry_frees() {
    is_found(
        Bug::ExpiryFreesIndices,
        Focus::Only(Workload::Locks, Scenario::Any),
        &["the token did not grow"],
    );
}

#[test]
fn finds_snapshots_that_bypass_watchers() {
    is_found(
        Bug::SnapshotBypassesWatchers,
        Focus::Only(Workload::Locks, Scenario::Behind),
        &["missed the final value"],
    );
}

#[test]
fn finds_writes_that_are_acknowledged_during_a_restore() {
    is_found(
        Bug::ChecksHoldOnReceipt,
        Focus::Only(Workload::Restores, Scenario::Parted),
        &["acknowledged during a restore"],
    );
}

#[test]
fn finds_batches_that_outlive_their_restore() {
    is_found(
        Bug::ChecksBatchOnReceipt,
        Focus::Only(Workload::Restores, Scenario::Any),
        &["an ended restore overwrote"],
    );
}

#[test]
fn finds_v3_watches_that_go_backwards_after_a_partition() {
    is_found(
        Bug::SnapshotRewindsWatchers,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["went backwards"],
    );
}

#[test]
fn finds_v3_events_lost_on_a_starved_stream() {
    is_found(
        Bug::SlowStreamLosesEvents,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["lost events"],
    );
}

#[test]
fn finds_v3_revisions_that_decrease_after_compaction() {
    is_found(
        Bug::RestartLowersRevision,
        Focus::Only(Workload::V3, Scenario::Blinking),
        &["revision decreased"],
    );
}

#[test]
fn finds_v3_deletes_lost_at_the_compacted_revision() {
    is_found(
        Bug::CompactionDropsDeletes,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["lost events"],
    );
}

#[test]
fn finds_v3_progress_that_overtakes_events() {
    is_found(
        Bug::EarlyProgress,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["progress overtook"],
    );
}

#[test]
fn finds_v3_headers_that_overtake_a_backlog() {
    is_found(
        Bug::HeaderOvertakesBacklog,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["header overtook"],
    );
}

#[test]
fn finds_v3_renewals_that_keep_the_deadline() {
    is_found(
        Bug::RenewalKeepsDeadline,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["expired early"],
    );
}
