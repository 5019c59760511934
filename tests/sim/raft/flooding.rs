//! A flood fills the memory of unequal members, and then takes the manual's way out.
//!
//! Meanwhile the limits change, members restart, slow clients read large ranges, and a modest client
//! writes and holds a lock. No member may pass its limit at any time.

use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{Code, DeleteRangeRequest, Error, LeaseGrantRequest, PutRequest, RangeRequest};
use futures::future::try_join_all;
use health::capacity::Stage;
use mvcc::Command;
use rand::RngExt;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep};

use super::api::Api;
use super::healing::heal;
use super::hosting::{self, MEMBERS, Settings, account, any_member, ask, host, restart, txn};
use super::statistics::Statistics;
use super::world::World;
use crate::bugs::Bug;
use crate::hosts::{Client, is_shortage};

const BATCH_KEYS: usize = 100;
/// The keys that the slow clients read.
const LARGE_KEYS: usize = 30;
const LARGE_VALUE_BYTES: usize = 4_000;
const READERS: usize = 24;
const READING_TIME: Duration = Duration::from_millis(300);
const MODEST_LEASE: i64 = 1;
const FLOOD_LEASE: i64 = 2;
/// How long a client may have to repeat a request, through any of the members.
const PATIENCE: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Debug)]
enum WayOut {
    ByName,
    ByPrefix,
    Revocation,
}

fn put(key: impl Into<Bytes>, lease: i64) -> PutRequest {
    PutRequest { key: key.into(), lease, ..PutRequest::default() }
}

fn delete(key: impl Into<Bytes>, range_end: &'static str) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.into(), range_end: range_end.into(), prev_kv: false }
}

fn job(number: usize) -> String {
    format!("/jobs/{number:06}")
}

async fn execute(world: &World, client: Client, command: Command) -> Result<i64, Error> {
    let request = async move |api: Api| Ok(api.v3().execute(command).await?.revision);
    ask(world, any_member(world), client, request).await
}

/// Repeats a command until it is done, and returns its revision.
async fn insist(world: &World, client: Client, command: Command) -> Result<i64, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match execute(world, client, command.clone()).await {
            Ok(revision) => return Ok(revision),
            // An earlier attempt was applied.
            Err(Error::LeaseExists | Error::Compacted) => return Ok(0),
            Err(Error::LeaseNotFound) if matches!(command, Command::Revoke(_)) => return Ok(0),
            Err(error) if is_shortage(&error) && matches!(command, Command::Renew(_)) => {
                return Err(format!("a renewal is rejected: {error}"));
            }
            Err(error) if Instant::now() > deadline => {
                return Err(format!("{client:?} is not served: {error}: {command:.100?}"));
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Adds keys until that is rejected for a while. Returns their number.
async fn flood(world: &World, lease: i64) -> usize {
    let (mut count, mut rejections) = (0, 0);
    while rejections < 20 {
        let puts = (count..count + BATCH_KEYS).map(|it| Request::RequestPut(put(job(it), lease)));
        match execute(world, Client::Flooder, Command::Txn(txn(puts))).await {
            Ok(_) => (count, rejections) = (count + BATCH_KEYS, 0),
            Err(error) => rejections += u32::from(is_shortage(&error)),
        }
        sleep(PAUSE).await;
    }
    world.count(|counts| counts.flooded_keys += count as u64);
    // The last batch may have been applied.
    count + BATCH_KEYS
}

/// What `gryadkactl v3 compact all` does.
async fn compact_all(world: &World) -> Result<(), String> {
    for _ in 0..2 {
        let revision = insist(world, Client::Modest, Command::Renew(MODEST_LEASE)).await?;
        insist(world, Client::Modest, Command::Compact(revision)).await?;
        // It lets the next compaction free the keys that were deleted last.
        drop(execute(world, Client::Modest, Command::Put(put("next", 0))).await);
    }
    Ok(())
}

async fn delete_by_name(world: &World, count: usize) -> Result<(), String> {
    let mut numbers = Vec::from_iter(0..count);
    numbers.shuffle(&mut *world.random());
    for batch in numbers.chunks(BATCH_KEYS) {
        let deletes = batch.iter().map(|it| Request::RequestDeleteRange(delete(job(*it), "")));
        let (command, deadline) = (Command::Txn(txn(deletes)), Instant::now() + PATIENCE);
        while let Err(error) = execute(world, Client::Flooder, command.clone()).await {
            if Instant::now() > deadline {
                return Err(format!("deletes do not succeed: {error}"));
            }
            if is_shortage(&error) {
                world.count(|counts| counts.held_back_deletes += 1);
                compact_all(world).await?;
            }
            sleep(PAUSE).await;
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn fill_and_empty(world: &World) -> Result<(), String> {
    let way = *seeds::pick(
        &mut world.random(),
        &[WayOut::ByName, WayOut::ByName, WayOut::ByPrefix, WayOut::Revocation],
    );
    let count = flood(world, if way == WayOut::Revocation { FLOOD_LEASE } else { 0 }).await;
    world.note(|| format!("{count} keys go {way:?}"));
    let stages = MEMBERS.into_iter().filter_map(|id| Some(account(world, id)?.stage));
    world.count(|counts| {
        counts.full_members += stages.filter(|it| *it >= Stage::Full).count() as u64
    });
    let all = Command::DeleteRange(delete("/jobs/", "/jobs0"));
    match way {
        WayOut::ByName => delete_by_name(world, count).await?,
        WayOut::ByPrefix => insist(world, Client::Flooder, all).await.map(drop)?,
        WayOut::Revocation => {
            insist(world, Client::Flooder, Command::Revoke(FLOOD_LEASE)).await.map(drop)?;
        }
    }
    compact_all(world).await?;
    let puts = (0..BATCH_KEYS).map(|it| Request::RequestPut(put(job(it), 0)));
    let resumed = insist(world, Client::Flooder, Command::Txn(txn(puts))).await;
    resumed.map(drop).map_err(|why| format!("writes do not resume: {why}"))
}

async fn stay_modest(world: &World) -> Result<Infallible, String> {
    loop {
        insist(world, Client::Modest, Command::Renew(MODEST_LEASE)).await?;
        insist(world, Client::Modest, Command::Put(put("lock", MODEST_LEASE))).await?;
        sleep(5 * PAUSE).await;
        insist(world, Client::Modest, Command::DeleteRange(delete("lock", ""))).await?;
    }
}

/// Reads all large keys, and takes its time to receive them.
async fn read_slowly(world: &World) -> Result<(), Error> {
    let id = any_member(world);
    let host = host(world, id);
    let read = async move |api: Api| {
        let (key, range_end) = ("/large/".into(), "/large0".into());
        let range = RangeRequest { key, range_end, serializable: true, ..RangeRequest::default() };
        let read = api.v3().range_reserved(range).await?;
        let bytes = read.value.kvs.iter().map(|kv| kv.value.len()).sum();
        let _unsent = host.hold(bytes);
        let _memory = api.context().memory().fit(read.memory, bytes, Instant::now()).await;
        sleep(READING_TIME).await;
        Ok(())
    };
    // These clients have no connections, whose buffers would fill such a host.
    world.within(id, async move |_, api| read(api).await).await.unwrap_or(Err(Error::Stopped))
}

async fn keep_reading(world: &World) -> Result<Infallible, String> {
    loop {
        match read_slowly(world).await {
            Ok(()) => world.count(|counts| counts.large_responses += 1),
            Err(_) => sleep(READING_TIME).await,
        }
    }
}

async fn disturb(world: &Rc<World>) -> Result<Infallible, String> {
    loop {
        let pause = Duration::from_millis(world.random().random_range(200..2_000));
        sleep(pause).await;
        let id = any_member(world);
        if world.random().random_bool(0.3) {
            restart(world, id).await;
        } else if let Some(account) = account(world, id) {
            host(world, id).change_limit(&mut world.random(), &account);
        }
    }
}

async fn script(world: &Rc<World>) -> Result<(), String> {
    hosting::bootstrap(world, Settings::default()).await;
    for id in [MODEST_LEASE, FLOOD_LEASE] {
        insist(world, Client::Modest, Command::Grant(LeaseGrantRequest { id, ttl: 600 })).await?;
    }
    for key in (0..LARGE_KEYS).map(|number| format!("/large/{number}")) {
        let put = PutRequest { value: vec![0; LARGE_VALUE_BYTES].into(), ..put(key, 0) };
        insist(world, Client::Modest, Command::Put(put)).await?;
    }
    let readers = if world.random().random_bool(0.5) { READERS } else { 1 };
    tokio::select! {
        biased;
        result = fill_and_empty(world) => result?,
        Err(why) = stay_modest(world) => return Err(why),
        Err(why) = try_join_all((0..readers).map(|_| keep_reading(world))) => return Err(why),
        Err(why) = disturb(world) => return Err(why),
    }
    // A small member that has fallen behind needs a snapshot, which further writes bring about.
    tokio::select! {
        biased;
        _ = heal(world) => {}
        Err(why) = stay_modest(world) => return Err(why),
    }
    sleep(PATIENCE).await;
    match read_slowly(world).await {
        Err(error) if error.code() == Code::ResourceExhausted => {
            Err(format!("a response that fits is refused: {error}"))
        }
        _ => Ok(()),
    }
}

fn run(seed: u64, bug: Option<Bug>) -> seeds::Run<Statistics> {
    hosting::run(seed, bug, script)
}

#[test]
fn no_flood_passes_a_limit_and_each_has_a_way_out() {
    let count = seeds::number_from_environment("SIM_SEEDS").map_or(8, |it| it.div_ceil(20));
    let seen = seeds::run_count("raft::flooding", count, |seed| run(seed, None));
    assert!(seen.flooded_keys > 1_000 * count && seen.large_responses > count, "{seen}");
}

#[test]
fn a_nearly_full_member_that_catches_up_stays_within_its_limit() {
    assert_eq!(run(180, None).1, Ok(()));
}

#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    assert_eq!(run(seed, None).1, Ok(()));
}

fn is_found(bug: Bug) {
    let seed = seeds::assert_shows(bug, 40, &["passed its limit"], |seed| run(seed, Some(bug)));
    assert_eq!(run(seed, None).1, Ok(()), "seed {seed} fails without the bug");
}

#[test]
fn finds_deletes_that_count_as_free() {
    is_found(Bug::DeletesAreFree);
}

#[test]
fn finds_responses_that_reserve_nothing() {
    is_found(Bug::SkipsPool);
}
