//! The pure core in a world that is unkind and repeatable.
//!
//! Acceptors, proposers and clients live in virtual time; a seed decides the
//! cluster, the load, what the network loses, doubles, delays and cuts, when
//! who crashes, and how long the disk takes. Whatever happens, the clients'
//! history must be linearizable, no acceptor may meet two values under one
//! ballot, no disk may go back, and once the faults end every proposer must
//! answer. Flaws that are planted on purpose must be found.
//!
//! ```text
//! cargo test --workspace --test sim --config .ci/simulators.toml caspaxos::  # 2,000 seeds
//! SIM_SEEDS=100000 cargo test --release --workspace --test sim caspaxos::
//! SIM_SEED=1234 cargo test --workspace --test sim -- caspaxos::replay --ignored --nocapture
//! ```

pub mod acceptor;
pub mod flaw;
mod invariants;
mod network;
mod nodes;
mod operator;
mod parameters;
mod proposer;
mod runner;
mod statistics;
mod stored;
mod world;

use std::hash::{DefaultHasher, Hash, Hasher};

use flaw::Flaw;
use parameters::Focus;
use runner::{RARE_FOCUSES, focus_of, run};
use seeds::number_from_environment;
use statistics::Statistics;

use crate::bugs::Bug;

/// How many seeds run without a planted bug, and among how many each bug must be found.
const SEEDS: u64 = 2_000;

fn run_quietly(seed: u64, focus: Focus, flaw: Flaw) -> seeds::Run<Statistics> {
    let run = run(seed, focus, flaw, false);
    (run.statistics, run.result)
}

fn run_clean(seed: u64) -> seeds::Run<Statistics> {
    run_quietly(seed, focus_of(seed), Flaw::Nothing)
}

#[test]
fn every_seed_is_linearizable_and_goes_on_after_faults() {
    let (seeds, seen) = seeds::run_all("caspaxos", SEEDS, run_clean);
    assert!(seen.undecided * 5_000 <= seeds, "too many histories are hard to judge:\n{seen}");
    if seeds < 100 {
        return;
    }
    let paths = [
        ("rounds of one trip", seen.rounds_of_one_trip),
        ("rounds of two trips", seen.rounds_of_two_trips),
        ("ballots that neighbours were told of", seen.preemptions_told),
        ("tickets that rivals overheard", seen.tickets_heard),
        ("turns that were handed over", seen.turns_handed_over),
        ("reads without a write", seen.reads_without_write),
        ("attempts settled as included", seen.settled_as_included),
        ("attempts settled as excluded", seen.settled_as_excluded),
        ("unknown", seen.unknown),
        ("failed", seen.failed),
        ("retried and done", seen.retried_and_done),
        ("steps to another configuration", seen.steps_made),
        ("upgrades", seen.upgrades * 4),
        ("leases", seen.leases_granted),
        ("writes that kept a countdown", seen.countdowns_kept),
        ("countdowns that a peer reported", seen.countdowns_learned * 4),
        ("replies to Redis clients", seen.redis_replies),
        ("Redis locks", seen.redis_locks * 2),
        ("extensions of Redis locks", seen.redis_extensions * 4),
        ("releases of Redis locks", seen.redis_releases * 8),
        ("events of watches", seen.events_watched),
        ("expiries", seen.expiries_watched * 4),
        ("restores", seen.restores * 4),
        ("late batches of restores", seen.late_batches * 16),
        ("rescans", seen.rescans),
        ("calls that were turned away", seen.fenced),
        ("proposers that slept", seen.proposers_asleep),
        ("acceptors that were wiped", seen.wipes * 4),
        ("disks that were lost", seen.disks_lost * 4),
        ("admissions that came after the loss of a disk", seen.late_admissions * 4),
        ("repairs", seen.repairs * 2),
        ("rollbacks to repair", seen.rollbacks * 16),
        ("damage during repairs", seen.damage_during_repairs * 4),
        ("collected keys", seen.collected * 4),
        ("acceptors of an earlier cluster", seen.strangers),
        ("acceptors with an old copy of their disk", seen.old_copies * 4),
        ("old copies that were found out", seen.old_copies_found * 4),
    ];
    for (path, count) in paths {
        assert!(count >= seeds / 4, "{path}: only {count} in {seeds} seeds");
    }
    assert!(
        seen.quorums_lost * 4 < seen.disks_lost,
        "most clusters should outlive a disk:\n{seen}"
    );
    assert!(seen.done * 2 > seen.operations, "most operations should be done:\n{seen}");
}

#[test]
fn the_rare_focuses_are_clean() {
    let seeds = number_from_environment("SIM_SEEDS").unwrap_or(SEEDS) / 25;
    for focus in RARE_FOCUSES {
        let failure = seeds::run_many(0..seeds, |seed| run_quietly(seed, focus, Flaw::Nothing)).1;
        assert_eq!(failure, None, "to see it, replay the seed with SIM_FOCUS={focus:?}");
    }
}

#[test]
fn a_watch_by_index_waits_only_if_its_client_is_current() {
    let seeds = number_from_environment("SIM_SEEDS").unwrap_or(SEEDS) / 10;
    let run = |seed| run_quietly(seed, Focus::IndexWatchers, Flaw::Nothing);
    let (seen, failure) = seeds::run_many(0..seeds, run);
    assert_eq!(failure, None, "to see it, replay the seed with SIM_FOCUS=IndexWatchers");
    let paths = [seen.watches_resumed_by_index, seen.watches_sent_to_list, seen.events_lost];
    assert!(paths.iter().all(|count| *count >= seeds / 2), "a path is too rare:\n{seen}");
}

#[test]
fn a_second_store_that_is_admitted_in_one_step_is_repaired_again() {
    assert_eq!(run_clean(6487).1, Ok(()));
}

#[test]
fn a_ticket_may_follow_the_removal_of_its_key_in_one_group() {
    assert_eq!(run_quietly(311, Focus::Collections, Flaw::Nothing).1, Ok(()));
}

#[test]
fn a_redis_renewal_passes_earlier_commands() {
    let passes = |seed| {
        let (seen, result) = run_quietly(seed, Focus::RedisConnections, Flaw::Nothing);
        assert_eq!(result, Ok(()), "seed {seed}");
        seen.renewals_that_passed > 0
    };
    assert!((0..500).any(passes), "no renewal passes in any seed");
}

/// Each run checks that only renewals pass, and that the replies fit Redis's.
#[test]
fn redis_commands_stay_in_order_while_their_prepares_run_ahead() {
    let prepares = |seed| {
        let (seen, result) = run_quietly(seed, Focus::RedisConnections, Flaw::Nothing);
        assert_eq!(result, Ok(()), "seed {seed}");
        seen.prepares_ahead
    };
    assert!((0..40).map(prepares).sum::<u64>() >= 100, "too few prepares run ahead");
}

/// Searches for a seed in which an acceptor is wiped after a collection has raised its age.
#[test]
fn an_acceptor_that_is_wiped_drops_its_age() {
    let drops_age = |seed| {
        let (seen, result) = run_clean(seed);
        assert_eq!(result, Ok(()), "seed {seed}");
        seen.wipes > 0 && seen.ages_dropped > 0
    };
    assert!((0..500).any(drops_age), "no seed wipes an acceptor that has an age");
}

/// The flaw that `SIM_FLAW` names, as the tests print it.
fn flaw_from_environment() -> Flaw {
    let Ok(name) = std::env::var("SIM_FLAW") else { return Flaw::Nothing };
    let named = Flaw::ALL.into_iter().find(|flaw| format!("{flaw:?}") == name);
    named.unwrap_or_else(|| panic!("SIM_FLAW must be one of {:?}, not {name:?}", Flaw::ALL))
}

/// Runs the seed in `SIM_SEED` and prints all that happens.
#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    let flaw = flaw_from_environment();
    let focus = match std::env::var("SIM_FOCUS") {
        Ok(name) => {
            let named = RARE_FOCUSES.into_iter().find(|focus| format!("{focus:?}") == name);
            named.unwrap_or_else(|| panic!("SIM_FOCUS must be one of {RARE_FOCUSES:?}"))
        }
        Err(_) if flaw == Flaw::Nothing => focus_of(seed),
        Err(_) => flaw.focus(),
    };
    let run = run(seed, focus, flaw, true);
    run.trace.iter().for_each(|line| println!("{line}"));
    println!("{}", run.statistics);
    run.result.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
}

#[test]
fn a_seed_repeats_itself() {
    let hash = |seed| {
        let run = run(seed, focus_of(seed), Flaw::Nothing, true);
        assert!(run.trace.len() > 100, "seed {seed} is all but empty");
        let mut hasher = DefaultHasher::new();
        run.trace.hash(&mut hasher);
        (hasher.finish(), run.statistics)
    };
    for seed in 0..50 {
        let (first, statistics) = hash(seed);
        assert_eq!((first, statistics), hash(seed), "seed {seed}");
        assert_eq!(statistics, run_clean(seed).0, "seed {seed}");
    }
}

/// A seed must show the flaw by one of the signs, and the same run without it must be clean.
fn shows(flaw: Flaw, evidence: &[&str]) {
    let run = |seed, planted| run_quietly(seed, flaw.focus(), planted);
    let seed = seeds::assert_shows(flaw, SEEDS, evidence, |seed| run(seed, flaw));
    assert_eq!(run(seed, Flaw::Nothing).1, Ok(()), "seed {seed} fails without the bug");
}

/// The flaw must break a promise, and not just hold somebody up.
fn is_found(flaw: Flaw) {
    let evidence = [
        "alarm",
        "not linearizable",
        "an index goes back",
        "have one index",
        "a stranger has changed",
    ];
    shows(flaw, &evidence);
}

/// No seed of the first ones may fail.
fn is_harmless(flaw: Flaw) {
    let (_, failure) = seeds::run_many(0..500, |seed| run_quietly(seed, flaw.focus(), flaw));
    assert!(failure.is_none(), "{flaw:?}: {failure:?}");
}

#[test]
fn finds_a_cached_promise_that_survives_a_timeout() {
    is_found(Flaw::Proposer(Bug::CachedPromiseSurvivesTimeout));
}

#[test]
fn finds_reads_from_one_acceptor() {
    is_found(Flaw::Proposer(Bug::ReadsFromOne));
}

#[test]
fn finds_commands_that_are_applied_again_on_a_guess() {
    is_found(Flaw::Proposer(Bug::ReappliesUnknown));
}

#[test]
fn finds_requests_that_are_applied_once_more_when_they_come_again() {
    is_found(Flaw::Proposer(Bug::ForgetsRequests));
}

#[test]
fn finds_promises_that_are_answered_before_they_are_durable() {
    is_found(Flaw::Acceptor(Bug::PromiseNotDurable));
}

#[test]
fn finds_acceptors_that_ignore_epochs() {
    is_found(Flaw::Acceptor(Bug::IgnoresEpochs));
}

#[test]
fn finds_acceptors_that_serve_another_cluster() {
    is_found(Flaw::Acceptor(Bug::IgnoresClusters));
}

#[test]
fn finds_acceptors_that_come_back_with_an_old_copy_of_their_disk() {
    is_found(Flaw::IgnoresGenerations);
}

#[test]
fn finds_a_fence_that_strangers_raise() {
    is_found(Flaw::Acceptor(Bug::StrangersRaiseFence));
}

#[test]
fn finds_an_acceptor_that_comes_back_empty_and_is_served() {
    is_found(Flaw::ComesBackEmpty);
}

#[test]
fn finds_a_late_admission_of_an_acceptor_that_lost_its_disk() {
    is_found(Flaw::Proposer(Bug::AdmitsAnyStore));
}

#[test]
fn finds_a_repaired_acceptor_that_promises_before_it_has_the_data() {
    is_found(Flaw::VotesBeforeFetching);
}

#[test]
fn finds_an_old_vote_that_counts_after_a_repair() {
    is_found(Flaw::DuringRepairs(Bug::IgnoresEpochs));
}

#[test]
fn finds_two_repairs_at_once() {
    shows(Flaw::Repairer(Bug::RepairsTwoAtOnce), &["redundancy does not"]);
}

#[test]
fn finds_a_repair_that_discards_the_last_copy() {
    shows(Flaw::Repairer(Bug::DiscardsLastCopy), &["no majority is intact"]);
}

#[test]
fn finds_a_change_without_a_rescan() {
    is_found(Flaw::RescansNothing);
}

#[test]
fn finds_a_rescan_of_one_key_only() {
    is_found(Flaw::RescansOneKey);
}

#[test]
fn finds_the_plain_way_back_from_five_to_three() {
    is_found(Flaw::Proposer(Bug::HidesValues));
}

#[test]
fn finds_a_cached_promise_that_survives_a_configuration() {
    is_found(Flaw::Proposer(Bug::CachedPromiseSurvivesConfiguration));
}

#[test]
fn finds_a_collection_without_ages() {
    is_found(Flaw::Proposer(Bug::CollectsWithoutAges));
}

#[test]
fn finds_a_collected_register_that_forgets_its_promise() {
    is_found(Flaw::Proposer(Bug::ForgetsPromises));
}

#[test]
fn finds_a_sweep_of_acceptors_that_disagree() {
    is_found(Flaw::Proposer(Bug::SweepsWithoutAgreement));
}

#[test]
fn finds_a_sweep_above_the_floor_of_indices() {
    is_found(Flaw::Proposer(Bug::SweepsAnyIndex));
}

#[test]
fn finds_a_command_that_is_applied_again_after_a_sweep() {
    is_found(Flaw::Proposer(Bug::TrustsSweptLineage));
}

fn shows_as(bug: Bug, sign: &str) {
    shows(Flaw::Proposer(bug), &[sign]);
}

#[test]
fn finds_expiry_that_ignores_clock_drift() {
    shows_as(Bug::IgnoresDrift, "early expiry");
}

#[test]
fn finds_expiry_that_mistakes_an_unchosen_value_for_a_later_one() {
    shows(Flaw::Proposer(Bug::ExpiresByIndex), &["two lock holders", "early expiry"]);
}

#[test]
fn finds_expiry_that_resets_the_fencing_token() {
    shows_as(Bug::ExpiryResetsIndex, "a token goes back");
}

#[test]
fn finds_a_counter_that_outruns_its_expiry() {
    shows_as(Bug::KeptWriteDefeatsExpiry, "late expiry");
}

#[test]
fn finds_expiry_that_mistakes_a_renewal_for_a_kept_countdown() {
    shows_as(Bug::RenewalKeepsCountdown, "early expiry of the counter");
}

#[test]
fn finds_a_command_that_expires_a_key_too_early() {
    shows_as(Bug::OverdueIgnoresDrift, "early expiry");
}

#[test]
fn finds_a_learned_countdown_that_shortens_a_later_lease() {
    shows_as(Bug::LearnsCountdownByKey, "early expiry");
}

#[test]
fn finds_a_redis_increment_that_fails_and_counts() {
    shows(Flaw::Redis(Bug::HidesUnknownCommits), &["counter is too high"]);
}

#[test]
fn finds_a_withdrawn_redis_increment_that_counts() {
    let flaw = Flaw::Redis(Bug::ForgetsEvaluations);
    let symptoms = ["counter is too high", "increment was lost"];
    shows(flaw, &symptoms);
}

#[test]
fn finds_a_redis_transaction_that_ignores_its_watch() {
    shows(Flaw::Redis(Bug::IgnoresWatch), &["increment was lost"]);
}

#[test]
fn finds_a_first_ttl_that_is_dropped_with_its_client() {
    shows(Flaw::Redis(Bug::DropsFirstTtl), &["left without its TTL"]);
}

#[test]
fn finds_a_first_ttl_that_ends_another_clients_value() {
    shows(Flaw::Redis(Bug::GivesFirstTtlToAnyValue), &["has got a late TTL"]);
}

#[test]
fn finds_an_extension_of_another_clients_redis_lock() {
    shows(Flaw::Redis(Bug::ExtendsAnyLock), &["Redis lock has two holders"]);
}

#[test]
fn finds_a_token_that_is_read_before_its_write() {
    shows(Flaw::Redis(Bug::TokenIgnoresEarlierWrites), &["token has not risen"]);
}

#[test]
fn finds_a_new_holder_that_keeps_the_old_token() {
    shows(Flaw::Redis(Bug::ReacquisitionKeepsToken), &["token has not risen"]);
}

#[test]
fn finds_a_release_that_overtakes_an_unknown_write() {
    shows(Flaw::Redis(Bug::ReleasesAfterUnknown), &["the write before it is unknown"]);
}

#[test]
fn finds_a_command_that_passes_although_it_is_no_renewal() {
    shows(Flaw::Redis(Bug::PassesWithAnyEffect), &["has passed an earlier command"]);
}

#[test]
fn finds_a_deadline_that_a_restart_forgets() {
    shows(Flaw::Redis(Bug::ForgetsDeadlines), &["outlives its deadline"]);
}

#[test]
fn finds_a_deadline_that_one_wrong_clock_ends() {
    shows(Flaw::Proposer(Bug::TrustsOneClock), &["ends before its deadline"]);
}

#[test]
fn finds_a_withdrawn_command_that_fails_and_takes_effect() {
    is_found(Flaw::Proposer(Bug::WithdrawalHidesAttempts));
}

#[test]
fn finds_a_watch_that_ignores_a_gap_in_a_feed() {
    shows_as(Bug::IgnoresFeedGaps, "missed the final value");
}

#[test]
fn finds_a_watch_that_guesses_its_clients_state() {
    shows_as(Bug::GuessesWatcherIsCurrent, "is guessed");
}

#[test]
fn finds_a_lagging_proposer_that_writes_during_a_restore() {
    shows_as(Bug::ChecksHoldOnReceipt, "acknowledged during a restore");
}

#[test]
fn finds_a_batch_that_outlives_its_restore() {
    shows_as(Bug::ChecksBatchOnReceipt, "an ended restore overwrote");
}

/// While every ballot is new, an acceptor can be asked for the one it has
/// promised only by a copy of the same request, and then gives the same
/// answer again: accepting that ballot or a higher one raises the promise
/// above it, as each accept asks for the next ballot too, and the next one is
/// never prepared.
#[test]
fn granting_a_ballot_twice_is_harmless_while_no_ballot_is_used_twice() {
    is_harmless(Flaw::Acceptor(Bug::GrantsEqual));
}

/// A proposer that comes back and repeats the ballots of its former life is
/// kept in check by the strict comparison alone (where two prepare quorums
/// always meet).
#[test]
fn repeated_ballots_are_refused_by_the_strict_comparison() {
    is_harmless(Flaw::ReusesBallots);
}

#[test]
fn finds_equal_ballots_that_are_granted() {
    is_found(Flaw::AcceptorAndReusesBallots(Bug::GrantsEqual));
}
