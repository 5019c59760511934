//! The compaction mode `fit` on unequal members, which restart, skip revisions and share their hosts.
//!
//! After each round of writes, no member may keep more history than its limits allow. If the round
//! has discarded history, some member must keep nearly that much.

use std::rc::Rc;
use std::time::Duration;

use etcd_proto::PutRequest;
use etcd_proto::request_op::Request;
use health::capacity::{Resource, ResourceAccount};
use mvcc::Command;
use raft::ReplicaId;
use rand::RngExt;
use tokio::time::sleep;

use super::api::Api;
use super::healing::heal;
use super::hosting::{self, MEMBERS, Settings, account, any_member, ask, host, restart, txn};
use super::statistics::Statistics;
use super::world::World;
use crate::bugs::Bug;
use crate::hosts::Client;

const ROUNDS: usize = 12;
const BATCH_KEYS: usize = 100;
const PAUSE: Duration = Duration::from_millis(20);
/// How long the members get to compact.
const SETTLING_TIME: Duration = Duration::from_secs(2);
/// The least that the tightest member keeps of its budget, after history has been discarded.
const LEAST_PERCENT: u64 = 75;

async fn execute(world: &World, command: Command) -> Option<i64> {
    let request = async move |api: Api| Ok(api.v3().execute(command).await?.revision);
    ask(world, any_member(world), Client::Flooder, request).await.ok()
}

async fn put_batch(world: &World, first: usize, key_count: usize) -> Option<i64> {
    let puts = (first..first + BATCH_KEYS).map(|number| {
        let key = format!("/config/{}", number % key_count).into();
        Request::RequestPut(PutRequest { key, ..PutRequest::default() })
    });
    execute(world, Command::Txn(txn(puts))).await
}

/// Lets another program take nearly all that a member leaves of its host.
fn dominant(world: &World, id: ReplicaId) {
    let (host, Some(account)) = (host(world, id), account(world, id)) else { return };
    let left_bytes = host.used_bytes(&account) * 5 / 4 + (64 << 10);
    host.others_bytes.set(host.limit_bytes.get().saturating_sub(left_bytes));
    world.count(|counts| counts.foreign_shortages += 1);
}

/// How much of its tightest budget a member's history takes, by the figures in the manual.
fn kept_percent(account: &ResourceAccount) -> u64 {
    let percents = [(Resource::Memory, 60), (Resource::Quota, 85)].map(|(resource, target)| {
        let usage = account.usage(resource);
        let budget_bytes = usage.limit_bytes? * target / 100 - usage.live_bytes;
        Some(usage.history_bytes * 100 / budget_bytes)
    });
    percents.into_iter().flatten().max().unwrap_or(0)
}

async fn script(world: &Rc<World>) -> Result<(), String> {
    let quota_bytes = *seeds::pick(&mut world.random(), &[None, Some(300 << 10), Some(2 << 20)]);
    hosting::bootstrap(world, Settings { fits_history: true, quota_bytes }).await;
    let key_count = world.random().random_range(BATCH_KEYS..10 * BATCH_KEYS);
    let mut revision = 0;
    // The shortages concern the history. The live data exists before them, and always fits.
    for first in (0..key_count).step_by(BATCH_KEYS) {
        revision = put_batch(world, first, key_count).await.unwrap_or(revision);
    }
    sleep(SETTLING_TIME).await;
    let mut compacted = 0;
    for _ in 0..ROUNDS {
        let (id, fault) = (any_member(world), world.random().random_range(0..5));
        match fault {
            0 => restart(world, id).await,
            1 => drop(execute(world, Command::Floor(revision + 1_000_000_000)).await),
            2 => dominant(world, id),
            _ => {}
        }
        let batches = world.random().random_range(0..80);
        for _ in 0..batches {
            let first = world.random().random_range(0..key_count);
            revision = put_batch(world, first, key_count).await.unwrap_or(revision);
            sleep(PAUSE).await;
        }
        sleep(SETTLING_TIME).await;
        host(world, id).others_bytes.set(0);
        heal(world).await;
        sleep(SETTLING_TIME).await;
        // The members' own writes can add to the memory at any time, and it takes a moment to compact.
        if highest_percent(&accounts(world)) > 100 {
            sleep(SETTLING_TIME / 2).await;
        }
        compacted = check(world, compacted).await?;
    }
    Ok(())
}

fn accounts(world: &World) -> Vec<ResourceAccount> {
    MEMBERS.into_iter().filter_map(|id| account(world, id)).collect()
}

fn highest_percent(accounts: &[ResourceAccount]) -> u64 {
    accounts.iter().map(kept_percent).max().unwrap_or(0)
}

/// Checks a round that began with the history compacted up to `before`, and returns how far it is
/// compacted now. A round that discards nothing has no lower bound, because a restart rebuilds the
/// index more densely, so that the same history takes less of the budget.
async fn check(world: &World, before: i64) -> Result<i64, String> {
    let accounts = accounts(world);
    let percent = highest_percent(&accounts);
    let compacted = world.within(1, async |_, api| api.v3().status().compacted).await;
    let has_discarded = compacted > Some(before);
    world.count(|counts| counts.fitted_rounds += u64::from(has_discarded));
    world.note(|| format!("{percent}% of the budget stays, from revision {compacted:?} on"));
    if percent > 100 {
        return Err(format!("the history exceeds its budget: {accounts:?}"));
    }
    if has_discarded && percent < LEAST_PERCENT {
        return Err(format!("only {percent}% of the history's budget stays: {accounts:?}"));
    }
    Ok(compacted.unwrap_or(before))
}

fn run(seed: u64, bug: Option<Bug>) -> seeds::Run<Statistics> {
    hosting::run(seed, bug, script)
}

#[test]
fn the_history_stays_close_to_its_budget() {
    let count = seeds::number_from_environment("SIM_SEEDS").map_or(6, |it| it.div_ceil(20));
    let seen = seeds::run_count("raft::fitting", count, |seed| run(seed, None));
    assert!(seen.fitted_rounds >= count && seen.foreign_shortages > 0, "{seen}");
}

#[test]
fn a_restart_that_shrinks_the_index_discards_nothing() {
    assert_eq!(run(789, None).1, Ok(()));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed, None).1, Ok(()));
}

#[test]
fn finds_history_that_goes_for_the_shortage_of_one_host() {
    let bug = Bug::FitsAlone;
    let seed = seeds::assert_shows(bug, 40, &["budget stays"], |seed| run(seed, Some(bug)));
    assert_eq!(run(seed, None).1, Ok(()), "seed {seed} fails without the bug");
}
