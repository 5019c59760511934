//! A machine: a disk, and the replica that runs on them between
//! one crash and the next.

use std::cell::{Cell, OnceCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use acceptor_store::StoreError;
use futures::FutureExt;
use identity::generation::Generation;
use identity::{ClusterId, Nonce, OwnCluster};
use raft::{
    Blocking, Clock, DistrustReason, End, Job, Jobs, Profile, ReplicaGenerations, ReplicaId,
    SelfRepair, Settings, SharedLog, Snapshots, State, Store, Syncer,
};
use rand::RngExt;
use seeds::volume::Volume;
use service::node::environment::Environment;
use service::v2::raft_keyspace::Feed;
use storage::{Disk, SimulatedDirectory};
use tokio::sync::{Notify, mpsc};
use tokio::task::{AbortHandle, LocalSet};
use tokio::time::{Instant, sleep};

use super::api::{self, Api};
use super::directories;
use super::hosting::{self, is_hosted};
use super::limits::{Limit, is_mistaken_for_copy};
use super::network::{Caller, Line};
use super::watcher::Watcher;
use super::world::World;
use crate::environment::Simulated;

pub type Replica = raft::Replica;

/// What stays of a machine when its replica crashes.
pub struct Machine {
    /// The files of its disk.
    pub files: SimulatedDirectory,
    /// The first members, if it is one of them.
    pub founders: Option<BTreeMap<ReplicaId, String>>,
    pub life: Option<Rc<Life>>,
    lives: u64,
    crashed_at: Option<Instant>,
    /// What its store knew of generations when it wrote last.
    pub generations: ReplicaGenerations,
    /// Its own files, while it runs on others.
    pub newest: Option<SimulatedDirectory>,
    /// The generations under which those others have started.
    pub other_generations: Vec<Generation>,
    /// The stores that repairs have set aside, by the names of their directories.
    pub set_aside: BTreeMap<String, SimulatedDirectory>,
    /// It was told that it is no member any more, and has ended.
    pub has_left: bool,
    /// What its directory says about its store.
    pub volume: Volume,
    /// It starts without self-repair.
    pub accepts_torn_tail: bool,
    /// Its directory is a copy of that member's.
    pub runs_as: Option<ReplicaId>,
    /// Only a scrub finds it.
    pub has_latent_damage: bool,
    /// Its disk hangs at such a job, for as long as this is set.
    pub hangs_at: Option<fn(&Job) -> bool>,
}

/// A replica between its start and its crash.
pub struct Life {
    pub number: u64,
    pub disk: Disk,
    cluster: OwnCluster,
    pub watcher: Watcher,
    pub environment: Arc<Simulated>,
    pub has_installed_snapshot: Cell<bool>,
    pauses: mpsc::UnboundedSender<Duration>,
    /// All that the replica does: what is not here has stopped.
    tasks: Rc<LocalSet>,
    runner: AbortHandle,
    /// Empty until it has started.
    pub replica: OnceCell<Replica>,
    pub api: OnceCell<Api>,
}

impl Life {
    /// Does something within the replica; it ends with it.
    pub fn spawn(&self, work: impl Future<Output = ()> + 'static) {
        self.tasks.spawn_local(work.boxed_local());
    }

    /// Suspends all its tasks.
    pub fn pause(&self, duration: Duration) {
        self.environment.note_pause_until(self.environment.now() + duration);
        self.pauses.send(duration).expect("the runner lasts as long as the life");
    }
}

impl Machine {
    pub fn new(founders: Option<BTreeMap<ReplicaId, String>>) -> Self {
        Machine {
            files: SimulatedDirectory::default(),
            founders,
            life: None,
            lives: 0,
            crashed_at: None,
            generations: ReplicaGenerations::default(),
            newest: None,
            other_generations: Vec::new(),
            set_aside: BTreeMap::new(),
            has_left: false,
            volume: Volume::default(),
            accepts_torn_tail: false,
            runs_as: None,
            has_latent_damage: false,
            hangs_at: None,
        }
    }

    /// The replica, if it runs.
    pub fn replica(&self) -> Option<&Replica> {
        self.life.as_ref()?.replica.get()
    }
}

/// The longest of the times that a follower waits for a leader.
pub const LONGEST_ELECTION: Duration = Duration::from_millis(300);

/// How fast the clock of one life runs: up to the bound that expiry tolerates.
const CLOCK_RATES: [f64; 4] = [0.5, 0.95, 1.0, Clock::MAX_RATE];

pub fn url(id: ReplicaId) -> String {
    format!("http://replica-{id}")
}

/// Starts the replica of a machine, unless it runs or has left.
pub fn start(world: &Rc<World>, id: ReplicaId) {
    let mut machines = world.machines.borrow_mut();
    let machine = machines.get_mut(&id).expect("the machine is there");
    if machine.life.is_some() || machine.has_left {
        return;
    }
    if machine.crashed_at == Some(Instant::now()) {
        // What it did has not been dropped yet.
        let world = world.clone();
        tokio::task::spawn_local(async move {
            sleep(Duration::from_millis(1)).await;
            start(&world, id);
        });
        return;
    }
    machine.lives += 1;
    let tasks = Rc::new(LocalSet::new());
    let running = tasks.clone();
    let (pauses, mut next_pause) = mpsc::unbounded_channel();
    let run = async move {
        while let Some(duration) = running.run_until(next_pause.recv()).await {
            sleep(duration).await;
        }
    };
    let runner = tokio::task::spawn_local(run).abort_handle();
    let nonce = Nonce(world.random().random());
    let clock = Clock::with_rate(CLOCK_RATES[nonce.0 as usize % CLOCK_RATES.len()]);
    let started = Instant::now();
    let environment = Simulated::new(nonce.0, move || started.elapsed());
    let admitter = environment.admitter(api::TIMEOUT, world.settings.get().options());
    let open = |files: &SimulatedDirectory| {
        let shared_account = admitter.context.accountant.shared_account.clone();
        let disk =
            Disk::simulated(files, world.segment_bytes.get()).with_shared_account(shared_account);
        let store = Store::open_with_clock(disk.clone(), nonce, clock);
        (disk, store.expect("a disk is right after a crash"))
    };
    let (flags, mut opened) = (directories::flags(world, machine), None);
    let mode =
        machine.volume.start(flags, |_| opened.insert(open(&machine.files)).1.cluster().is_some());
    let mode = mode.unwrap_or_else(|why| panic!("{id} cannot start: {why}"));
    let (disk, mut store) = opened.unwrap_or_else(|| open(&SimulatedDirectory::default()));

    world.count(|counts| counts.torn_tails += u64::from(disk.log().was_torn()));
    let number = machine.lives;
    let doubt = DistrustReason::in_mode(mode);
    let record = if doubt.is_some() { machine.volume.record.clone() } else { Default::default() };
    let watcher = Watcher::new(store.state().clone(), world.leases.clone(), id.is_multiple_of(2));
    // The watcher replaces this feed as the observer, because no simulated client watches v2 keys.
    let v2 = Feed::attach(admitter.context.clone(), &mut store);
    store.observe(watcher.clone());
    let has_leases =
        world.parameters.uses_v3 || world.parameters.lasting_cut.is_some() || is_hosted(world);
    let v3 = (api::attach_v3(world, &admitter, &mut store, clock, has_leases), has_leases);
    check_v3(world, store.state());
    let (replica, storage) = (OnceCell::new(), (disk.clone(), watcher.clone()));
    let cluster = OwnCluster::new(store.cluster().or(record.cluster));
    let life = Rc::new(Life {
        number,
        disk,
        cluster: cluster.clone(),
        watcher,
        environment,
        has_installed_snapshot: Cell::new(false),
        api: OnceCell::new(),
        pauses,
        tasks,
        runner,
        replica,
    });
    machine.generations = store.log().lock().expect("no panic").generations.clone();
    machine.other_generations.extend(machine.newest.as_ref().map(|_| machine.generations.own));
    let snapshots = Snapshots::new(cluster.clone(), Blocking::AtOnce);
    let (jobs, queue) = Jobs::queue();
    let shared = (store.state().clone(), store.log().clone());
    let caller = Caller { id, life: life.number };
    life.spawn(write(world.clone(), caller, store, storage, queue));
    let line = Line { from: caller, network: world.calls.clone() };
    let mut settings = settings(world, machine.runs_as.unwrap_or(id), machine.founders.clone());
    settings.doubt = doubt;
    let repairs = world.repairs.get() && !machine.accepts_torn_tail;
    settings.self_repair = if repairs { SelfRepair::On } else { SelfRepair::Off };
    settings.priority = world.priorities.borrow().get(&id).copied();
    settings.asserts_log_growth = !world.repairs.get();
    settings.fixed_time = Some(std::time::UNIX_EPOCH);
    // Nobody can call at the first start, where listening would only use up the period of faults.
    settings.can_be_called = machine.lives > 1;
    settings.members.extend(record.members.into_iter().filter(|(other, _)| *other != id));
    world.note(|| format!("{id} starts, life {}", life.number));
    let starting = {
        // What it does must not keep it: a life is over when its machine drops it.
        let (world, life) = (world.clone(), Rc::downgrade(&life));
        async move {
            match Replica::start(settings, cluster, shared, jobs, snapshots, Arc::new(line)).await {
                Ok(replica) => {
                    if let Some(life) = life.upgrade() {
                        let _ = life.replica.set(replica.clone());
                        life.spawn(scrub(world.clone(), id, replica.clone()));
                        let cluster = life.cluster.clone();
                        let _ = life.api.set(Api::start(&replica, cluster, admitter, v2, v3));
                        hosting::start(&world, id, &life);
                    }
                    match replica.ended().await {
                        End::Removed => leave(&world, id),
                        End::Refused(why) => {
                            match replica.rejection().and_then(|(_, remedy)| remedy) {
                                Some(remedy) => directories::apply(&world, id, remedy),
                                None => refuse(&world, id, &why),
                            }
                        }
                        // What still runs when the power is cut finds no storage.
                        End::Broken(_) if !world.lives(caller) => {}
                        End::Broken(why) => world.fail(format!("replica {id} is broken: {why}")),
                    }
                }
                // The power may have been cut meanwhile.
                Err(error) if world.lives(caller) => {
                    world.fail(format!("replica {id} does not start: {error}"));
                }
                Err(_) => {}
            }
        }
    };
    life.spawn(starting);
    machine.life = Some(life);
}

async fn scrub(world: Rc<World>, id: ReplicaId, replica: Replica) {
    loop {
        replica.scrub_wanted().await;
        replica.note_scrub(true, false);
        sleep(Duration::from_millis(20)).await;
        replica.note_scrub(false, world.machines.borrow()[&id].has_latent_damage);
    }
}

fn settings(
    world: &World,
    id: ReplicaId,
    founders: Option<BTreeMap<ReplicaId, String>>,
) -> Settings {
    Settings {
        id,
        joins: founders.is_none(),
        // Who joins is told of more members than there ever are.
        members: founders.unwrap_or_else(|| (1..id + 8).map(|id| (id, url(id))).collect()),
        profile: Profile { name: format!("n{id}"), client_url: String::new() },
        heartbeat: Duration::from_millis(50),
        election: raft::ElectionTimeout { min: LONGEST_ELECTION / 2, max: LONGEST_ELECTION },
        snapshot_entries: world.parameters.snapshot_entries,
        snapshot_bytes: world.parameters.snapshot_bytes,
        keep_entries: world.parameters.keep_entries,
        keep_bytes: world.parameters.keep_bytes,
        seed: world.random().random(),
        ..Settings::default()
    }
}

/// Does the jobs of a replica in groups, as slow as a disk.
async fn write(
    world: Rc<World>,
    caller: Caller,
    mut store: Store,
    (disk, watcher): (Disk, Watcher),
    mut queue: mpsc::Receiver<Job>,
) {
    let (mut groups, sync_due) = (0, Rc::new(Notify::new()));
    let parts = (store.syncer(), store.log().clone());
    tokio::task::spawn_local(sync_slowly(world.clone(), caller, parts, sync_due.clone()));
    while let Some(job) = queue.recv().await {
        let latency = world.parameters.storage.draw(&mut world.random());
        sleep(latency).await;
        let mut group = vec![job];
        while let Ok(job) = queue.try_recv() {
            group.push(job);
        }
        let hangs_at = || world.machines.borrow()[&caller.id].hangs_at;
        while hangs_at().is_some_and(|hangs_at| group.iter().any(hangs_at)) {
            // A real store records that before it blocks.
            store.log().lock().unwrap().writing_since.get_or_insert(tokio::time::Instant::now());
            sleep(Duration::from_millis(1)).await;
        }
        store.log().lock().unwrap().writing_since = None;
        world.note(|| format!("{} writes {}", caller.id, group.len()));
        observe_jobs(&world, caller.id, &group);
        let installs = group.iter().any(|job| matches!(job, Job::Install(..)));
        groups += 1_u32;
        let written = match world.sync_times.borrow().contains_key(&caller.id) {
            true => store.stage_jobs(group).map(|_| sync_due.notify_one()),
            false => store.run(group),
        };
        let written = written.and_then(|()| match groups.is_multiple_of(32) {
            true => disk.tidy(),
            false => Ok(()),
        });
        // A read may be the first to meet an injected disk failure.
        let mut hash = None;
        let written = written.and_then(|()| match is_hosted(&world) {
            // These states are large, so they are compared only when the members are healed.
            true => Ok(()),
            false => store.state().hash().map(|it| hash = Some(it)),
        });
        if !goes_on(&world, caller, store.log(), written) {
            return;
        }
        check_v3(&world, store.state());
        if let Some(hash) = hash {
            world.check(|invariants| invariants.states_agree.holds(caller.id, &hash));
        }
        hosting::check(&world, caller.id, store.state());
        if installs {
            world.machines.borrow()[&caller.id]
                .life
                .iter()
                .for_each(|it| it.has_installed_snapshot.set(true));
            world.check(|_| watcher.check());
        }
        world.observe(caller.id);
        directories::note_whole(&world, caller.id);
    }
}

/// Syncs what is staged, as a node's second storage thread does on a slow disk.
async fn sync_slowly(
    world: Rc<World>,
    caller: Caller,
    (syncer, log): (Arc<Syncer>, SharedLog),
    due: Rc<Notify>,
) {
    loop {
        due.notified().await;
        let span = world.sync_times.borrow().get(&caller.id).copied();
        let took = span.map_or(Duration::ZERO, |span| span.draw(&mut world.random()));
        sleep(took).await;
        world.count(|counts| counts.background_syncs += 1);
        if !goes_on(&world, caller, &log, syncer.sync()) {
            return;
        }
    }
}

/// Takes note of a write. Returns whether the replica has survived it.
fn goes_on(
    world: &World,
    caller: Caller,
    log: &SharedLog,
    written: Result<(), StoreError>,
) -> bool {
    // What a life wrote after its power was cut belongs to no disk.
    if !world.lives(caller) {
        return false;
    }
    if let Err(error) = written {
        match world.machines.borrow()[&caller.id].files.has_failed() {
            true => world.count(|counts| counts.crashes_within_a_group += 1),
            false => world.fail(format!("replica {} cannot write: {error}", caller.id)),
        }
        crash(world, caller.id);
        return false;
    }
    if let Some(machine) = world.machines.borrow_mut().get_mut(&caller.id) {
        machine.generations = log.lock().expect("no panic").generations.clone();
    }
    true
}

fn observe_jobs(world: &World, id: ReplicaId, jobs: &[Job]) {
    for job in jobs {
        match job {
            Job::Apply(entries, _) => {
                for (entry, _) in entries {
                    world.count(|counts| counts.applied += 1);
                    world.check(|invariants| {
                        invariants.leaders_make_progress.applies(entry.log_id.index);
                        if !is_hosted(world) {
                            world.model.borrow_mut().apply(entry)?;
                        }
                        invariants.entries_never_change.applies(id, entry)
                    });
                }
            }
            Job::Install(..) => world.count(|counts| counts.snapshots_installed += 1),
            Job::Append(..)
            | Job::Belong(..)
            | Job::Note(..)
            | Job::SaveVote(..)
            | Job::Truncate(..)
            | Job::Purge(..)
            | Job::Reclaim(..)
            | Job::Look(_)
            | Job::Read(..) => {}
        }
    }
}

fn check_v3(world: &World, state: &State) {
    if world.parameters.uses_v3 && !is_hosted(world) {
        world.check(|_| world.model.borrow().check_state(state));
    }
}

/// Cuts the power of a machine. Of what was not durable some may survive.
pub fn crash(world: &World, id: ReplicaId) {
    let mut machines = world.machines.borrow_mut();
    let machine = machines.get_mut(&id).expect("the machine is there");
    let Some(life) = machine.life.take() else { return };
    machine.files = machine.files.cut_power(&mut |below| world.random().random_range(0..below));
    life.runner.abort();
    machine.crashed_at = Some(Instant::now());
    world.count(|counts| counts.crashes += 1);
    world.note(|| format!("{id} crashes"));
}

/// Ends the replica of a machine that must have another disk than its newest one.
fn refuse(world: &World, id: ReplicaId, why: &str) {
    if world.machines.borrow()[&id].newest.is_none() {
        if is_mistaken_for_copy(world, id) {
            Limit::AmbiguousCopy.note(world);
            return world.end();
        }
        return world.fail(format!("replica {id} is refused: {why}"));
    }
    world.note(|| format!("{id} is refused: {why}"));
    world.count(|counts| counts.refused += 1);
    crash(world, id);
}

/// The cluster that a running replica belongs to.
pub fn cluster_of(world: &World, id: ReplicaId) -> Option<ClusterId> {
    world.machines.borrow()[&id].life.as_ref()?.cluster.get()
}

/// Gives a machine the newest of its disks, if it has another one.
pub fn take_newest(world: &World, id: ReplicaId) {
    crash(world, id);
    let mut machines = world.machines.borrow_mut();
    let machine = machines.get_mut(&id).expect("the machine is there");
    if let Some(newest) = machine.newest.take() {
        machine.files = newest;
    }
}

/// Ends the replica of a machine that is no member any more.
fn leave(world: &World, id: ReplicaId) {
    crash(world, id);
    world.machines.borrow_mut().get_mut(&id).expect("the machine is there").has_left = true;
    world.note(|| format!("{id} leaves"));
}
