//! Finds corruption before a client's read does. A *scrub* rereads and verifies the store's files.
//! A *comparison* checks that the Raft members have the same state at one index of the Raft log.
//!
//! The node runs the looping functions here as background tasks. `v3` is the handle to its Raft
//! replica and v3 API, and is `None` on CASPaxos.

use std::sync::Arc;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use etcd_proto::AlarmType;
use health::status::{Repair, Scrub};
use os::lock;
use raft::Comparison;
use service::RepeatedWarning;
use service::consensus::raft_loop::Task;
use service::node::context::Context;
use service::v3::V3;
use storage::Disk;
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_64;

use crate::actors::corruption::CorruptionHandler;

/// The default interval between scrubs.
pub(crate) const DAILY: Duration = Duration::from_secs(86_400);
const BYTES_PER_SECOND: f64 = 50e6;
/// How long the leader may take to start a comparison.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_secs(1);

fn latest(context: &Context) -> Scrub {
    lock(&context.scrub).clone()
}

/// Whether a scrub has found corruption, or is running and so still may.
pub(crate) fn is_suspect(context: &Context) -> bool {
    let scrub = latest(context);
    scrub.is_running || scrub.has_found_damage
}

/// Starts a scrub unless one is running.
pub(crate) fn start(context: &Arc<Context>, disk: &Disk, v3: Option<V3>) -> Result<(), String> {
    if !std::mem::replace(&mut lock(&context.scrub).is_running, true) {
        let disk = disk.clone();
        let node = context.clone();
        let thread = std::thread::Builder::new().name("scrub".into()).spawn(move || {
            scrub(&disk, &node.scrub, |scrub| {
                v3.iter().for_each(|v3| {
                    v3.replica().note_scrub(scrub.is_running, scrub.has_found_damage)
                });
            });
        });
        thread
            .inspect_err(|_| lock(&context.scrub).is_running = false)
            .map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// On a leader, has the members compare their states, and returns the Raft log index compared.
pub(crate) async fn compare(v3: Option<V3>) -> Result<Option<u64>, String> {
    let can_compare =
        |v3: &V3| v3.replica().leader() == Some(v3.member_id()) && v3.replica().has_repair_level();
    let Some(v3) = v3.filter(can_compare) else { return Ok(None) };
    let started = v3.raft().ask(START_TIMEOUT, Task::Compare).await;
    started.map_err(|it| it.to_string())?.map(Some).map_err(|it| it.to_string())
}

/// Scrubs the store at a limited rate. Calls `report`, with `state` locked, at the start and end.
fn scrub(disk: &Disk, state: &Mutex<Scrub>, report: impl Fn(&Scrub)) {
    report(&lock(state));
    let began = Instant::now();
    lock(state).bytes = 0;
    let pace = |bytes| {
        let mut scrub = lock(state);
        scrub.bytes += bytes;
        let due = Duration::from_secs_f64(scrub.bytes as f64 / BYTES_PER_SECOND);
        drop(scrub);
        if let Some(early) = due.checked_sub(began.elapsed()).filter(|it| it.as_millis() >= 10) {
            std::thread::sleep(early);
        }
    };
    let damage = disk.log().scrub(&pace).err().map(|error| error.to_string());
    if let Some(damage) = &damage {
        log::error!("a scrub has found damage: {damage}");
    }
    let mut scrub = lock(state);
    (scrub.is_running, scrub.has_found_damage, scrub.damage) = (false, damage.is_some(), damage);
    scrub.finished += 1;
    report(&scrub);
}

/// Scrubs the store once per `interval` and, with `compares`, then compares the members' states.
/// The offset within the interval is a hash of the node's name, so a restart does not move it.
pub(crate) async fn repeat(
    context: Arc<Context>,
    interval: Duration,
    disk: Disk,
    v3: Option<V3>,
    compares: bool,
) {
    let period = interval.as_millis().max(1);
    loop {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        let elapsed =
            (now + u128::from(xxh3_64(context.config.deployment.node.as_bytes()))) % period;
        sleep(Duration::from_millis((period - elapsed) as u64)).await;
        let checked = async {
            start(&context, &disk, v3.clone())?;
            while latest(&context).is_running {
                sleep(POLL).await;
            }
            compare(v3.clone().filter(|_| compares)).await
        };
        if let Err(why) = checked.await {
            log::warn!("the periodic check was not started: {why}");
        }
    }
}

/// Starts a repair once a scrub has found corruption, and `take_turn` says that the other members
/// can do without this one. The member keeps serving until then.
pub(crate) async fn repair_after_scrubs(
    context: Arc<Context>,
    corruption: CorruptionHandler,
    take_turn: impl AsyncFn() -> bool,
) {
    let (mut is_found, mut warning) = (false, RepeatedWarning::default());
    loop {
        sleep(POLL).await;
        // Wait one more poll, so that members that find corruption together learn of each other.
        let was_found = std::mem::replace(&mut is_found, latest(&context).has_found_damage);
        if was_found && is_found {
            if take_turn().await {
                // `true`: the corruption is certain. If a repair starts, the process restarts.
                corruption.repair_if_corrupt(true);
            }
            warning.say(&"the damaged store serves until intact members can do without it");
        }
    }
}

/// Has the members compare their states at most once in each interval, after a compaction.
pub(crate) async fn compare_after_compactions(v3: V3, interval: Duration) {
    let mut compared = v3.status().compacted;
    loop {
        sleep(interval).await;
        let compacted = v3.status().compacted;
        if compacted != compared && compare(Some(v3.clone())).await.is_ok() {
            compared = compacted;
        }
    }
}

/// Scrubs when another member asks for it.
pub(crate) async fn scrub_on_request(context: Arc<Context>, disk: Disk, v3: V3) {
    loop {
        v3.replica().scrub_wanted().await;
        if let Err(why) = start(&context, &disk, Some(v3.clone())) {
            log::warn!("the scrub that a member waits for was not started: {why}");
        }
        sleep(POLL / 4).await;
    }
}

/// Raises the CORRUPT alarm once for each comparison that this member has failed.
pub(crate) async fn raise_alarms(v3: V3) {
    let mut handled = None;
    loop {
        sleep(POLL).await;
        let failed = v3.replica().comparison().filter(|it| it.1 != Comparison::Agrees);
        if let Some((index, _)) = failed.filter(|_| failed != handled)
            && v3.raise_alarm(AlarmType::Corrupt).await.is_ok()
        {
            log::error!(
                "no majority has this member's state at entry {index}; raised the CORRUPT alarm"
            );
            handled = failed;
        }
    }
}

/// The checks and the repair of this node, for `/debug`.
pub(crate) fn describe(context: &Context, v3: Option<&V3>) -> Repair {
    let replica = v3.map(V3::replica);
    let (doubt, waits_for) = replica.and_then(|it| it.doubt()).unzip();
    let (fetched, total) = replica.and_then(|it| it.snapshot_progress()).unzip();
    let (index, result) = replica.and_then(|it| it.comparison()).unzip();
    Repair {
        is_in_progress: doubt.is_some(),
        store: doubt.map(|it| format!("{it:?}").to_lowercase()),
        waits_for: waits_for.flatten(),
        fetched_bytes: fetched.unwrap_or(0),
        total_bytes: total.unwrap_or(0),
        scrub: latest(context),
        compared_index: index,
        agrees: result.map(|it| it == Comparison::Agrees),
        ..Repair::default()
    }
}
