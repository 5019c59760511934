//! All that happens in one seed.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};

use kv::Key;
use linearizability::{CheckError, History, check};
use raft::{Call, LogCommand, Message, PeerRequest, ReplicaId, Reply, Vote};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Duration, Instant};

use super::api::Api;
use super::clients::ask;
use super::coordination::{change_directories, contend, settle};
use super::faults::{LAST_ID, blink, change_members, disturb};
use super::filling::fill_disks;
use super::focus::Focus;
use super::healing::{READER, heal};
use super::interruptions::interrupt;
use super::invariants::Invariants;
use super::leases::Leases;
use super::liveness::endure;
use super::machine::{Machine, Replica, crash, start, url};
use super::network::{Caller, Envelope, Network, carry};
use super::other_disks::give_other_disks;
use super::parameters::{Parameters, Span};
use super::statistics::Statistics;
use super::tasks::spawn_local;
use super::v3::{self, Model};
use super::{hosting, restoring};
use crate::hosts::Host;

/// How long clients use locks and TTLs, or etcd v3.
const COORDINATION: Duration = Duration::from_secs(3);
/// How long restores and merges run.
const RESTORES: Duration = Duration::from_secs(2);

/// Everything in one seed; all of it runs on one thread.
pub struct World {
    pub parameters: Parameters,
    /// Whether members repair themselves. The first three are then never removed.
    pub repairs: Cell<bool>,
    /// The size of the disks' segments, which bounds a commit.
    pub segment_bytes: Cell<u32>,
    /// After a restore from copies, only what clients see is checked, and that the members agree.
    is_restored: Cell<bool>,
    random: RefCell<SmallRng>,
    began: Instant,
    /// The end of the current period of faults.
    ends: Cell<Instant>,
    ticks: Cell<u64>,
    pub network: Network,
    pub calls: mpsc::UnboundedSender<Envelope>,
    /// Who is to crash for a moment.
    blinking: mpsc::UnboundedSender<ReplicaId>,
    pub machines: RefCell<BTreeMap<ReplicaId, Machine>>,
    /// Members that were added as learners, and whose promotion nobody has requested.
    pub learners: RefCell<BTreeSet<ReplicaId>>,
    /// The priorities of members from their next start on.
    pub priorities: RefCell<BTreeMap<ReplicaId, u32>>,
    /// The members whose syncs are slow, and so run beside their other jobs.
    pub sync_times: RefCell<BTreeMap<ReplicaId, Span>>,
    /// The members that have little memory. Their data is too large for the model.
    pub hosts: RefCell<BTreeMap<ReplicaId, Rc<Host>>>,
    /// What these members are started with.
    pub settings: Cell<hosting::Settings>,
    pub keys: Vec<Key>,
    pub history: RefCell<History>,
    pub leases: Arc<Mutex<Leases>>,
    pub model: RefCell<Model>,
    invariants: RefCell<Invariants>,
    statistics: RefCell<Statistics>,
    trace: RefCell<Trace>,
    failure: RefCell<Option<String>>,
    has_ended: Notify,
}

/// What happened, as text and as a number, if asked for.
#[derive(Default)]
struct Trace {
    digest: DefaultHasher,
    is_printed: bool,
}

/// What a seed came to.
pub struct Run {
    pub statistics: Statistics,
    /// The same for two printed runs in which the same happened.
    pub digest: u64,
    pub result: Result<(), String>,
}

/// Runs a script in the world of a seed.
pub async fn run(
    seed: u64,
    focus: Focus,
    is_printed: bool,
    script: impl AsyncFnOnce(&Rc<World>),
) -> Run {
    let mut random = SmallRng::seed_from_u64(seed);
    let parameters = Parameters::draw(seed, &mut random, focus);
    let (calls, queue) = mpsc::unbounded_channel();
    let (blinking, blinkers) = mpsc::unbounded_channel();
    let keys = (0..parameters.keys).map(|i| Key::try_from(format!("k{i}").as_str()));
    let world = Rc::new(World {
        repairs: Cell::default(),
        segment_bytes: Cell::new(64 << 10),
        is_restored: Cell::default(),
        random: RefCell::new(random),
        began: Instant::now(),
        ends: Cell::new(Instant::now() + parameters.duration),
        ticks: Cell::default(),
        network: Network::new(parameters.network.clone()),
        calls,
        blinking,
        machines: RefCell::default(),
        learners: RefCell::default(),
        priorities: RefCell::default(),
        sync_times: RefCell::default(),
        hosts: RefCell::default(),
        settings: Cell::default(),
        keys: keys.collect::<Result<_, _>>().expect("these are good keys"),
        history: RefCell::default(),
        leases: Arc::default(),
        model: RefCell::default(),
        invariants: RefCell::default(),
        statistics: RefCell::default(),
        trace: RefCell::new(Trace { is_printed, ..Trace::default() }),
        failure: RefCell::default(),
        has_ended: Notify::new(),
        parameters,
    });
    let carrier = spawn_local(carry(world.clone(), queue));
    let blinker = spawn_local(blink(world.clone(), blinkers));
    world.note(|| format!("{:?}", world.parameters));
    tokio::select! {
        biased;
        () = world.has_ended.notified() => {}
        () = script(&world) => {}
    }
    carrier.abort();
    blinker.abort();
    let ids: Vec<ReplicaId> = world.machines.borrow().keys().copied().collect();
    // The replicas hold the world, and it them.
    ids.into_iter().for_each(|id| crash(&world, id));
    world.finish()
}

impl World {
    fn bootstrap(self: &Rc<Self>, count: u64) {
        let founders: BTreeMap<ReplicaId, String> = (1..=count).map(|id| (id, url(id))).collect();
        for id in founders.keys() {
            self.add_machine(*id, Some(founders.clone()));
        }
    }

    /// Starts a healthy cluster. Returns its members, unless the seed has failed.
    pub async fn start_without_faults(self: &Rc<Self>, count: u64) -> Option<Vec<ReplicaId>> {
        self.ends.set(Instant::now());
        self.bootstrap(count);
        heal(self).await
    }

    /// A period of faults, and then one to recover.
    pub async fn live(self: &Rc<Self>) {
        if self.parameters.focus == Focus::LateSnapshots {
            // A transfer has several pieces, and random delays hardly ever hold all of them back.
            self.network.snapshot_echo.set(Some(Duration::from_millis(300)));
        }
        for id in 1..=LAST_ID {
            if self.parameters.has_priorities {
                self.priorities.borrow_mut().insert(id, self.random().random_range(0..4));
            }
            if self.parameters.has_slow_disks && self.random().random_bool(0.5) {
                self.sync_times.borrow_mut().insert(id, Span(1, self.random().random_range(5..80)));
            }
        }
        self.bootstrap(self.parameters.founders.max(3 * u64::from(self.repairs.get())));
        let mut works: Vec<JoinHandle<()>> = (0..self.parameters.clients)
            .map(|client| spawn_local(ask(self.clone(), client)))
            .collect();
        works.push(spawn_local(disturb(self.clone())));
        works.push(spawn_local(give_other_disks(self.clone())));
        works.push(spawn_local(change_members(self.clone())));
        let mut healed = self.heal_after(works).await;
        if healed.is_some() && self.parameters.uses_v3 {
            self.ends.set(Instant::now() + COORDINATION);
            healed = v3::exercise(self).await;
        } else if healed.is_some() && self.parameters.coordinates {
            healed = self.coordinate().await;
        } else if healed.is_some() && self.parameters.restores {
            self.ends.set(Instant::now() + RESTORES);
            healed = restoring::exercise(self).await;
        }
        let Some(members) = healed else { return };
        endure(self, &members).await;
        self.note(|| "healing again".into());
        let Some(members) = heal(self).await else { return };
        if fill_disks(self, &members).await {
            heal(self).await;
        }
        if interrupt(self, &members).await {
            heal(self).await;
        }
        settle(self, &members).await;
        self.count(|counts| counts.virtual_milliseconds += self.now());
    }

    /// Crashes, partitions and membership changes while clients use locks and directories. It
    /// starts from a healed cluster, so that there are TTLs for the faults to hit.
    async fn coordinate(self: &Rc<Self>) -> Option<Vec<ReplicaId>> {
        self.ends.set(Instant::now() + COORDINATION);
        let works = vec![
            spawn_local(contend(self.clone())),
            spawn_local(contend(self.clone())),
            spawn_local(change_directories(self.clone())),
            spawn_local(disturb(self.clone())),
            spawn_local(change_members(self.clone())),
        ];
        self.heal_after(works).await
    }

    /// Waits for the tasks, then heals. Returns the members, unless the seed has failed.
    pub async fn heal_after(self: &Rc<Self>, works: Vec<JoinHandle<()>>) -> Option<Vec<ReplicaId>> {
        for work in works {
            if work.await.is_err() {
                self.fail("a panic; see above".into());
                return None;
            }
        }
        self.note(|| "healing".into());
        heal(self).await
    }

    fn finish(&self) -> Run {
        let failure = self.failure.borrow_mut().take();
        let result = failure.map_or(Ok(()), Err).and_then(|()| self.check_history());
        let result = self.leases().check().and(result);
        let digest = self.trace.borrow().digest.finish();
        Run { statistics: self.counts(), digest, result }
    }

    /// Checks what the clients saw; a history that is too hard to judge proves
    /// nothing.
    pub fn check_history(&self) -> Result<(), String> {
        match check(&self.history.borrow()) {
            Ok(()) => Ok(()),
            Err(CheckError::GaveUp { .. }) => {
                self.count(|counts| counts.undecided += 1);
                Ok(())
            }
            Err(error) => Err(format!(
                "{error}\n(client {READER} reads last, after healing: what was acknowledged and is \
                 not there then is lost)"
            )),
        }
    }

    /// Adds a machine and starts its replica.
    pub fn add_machine(
        self: &Rc<Self>,
        id: ReplicaId,
        founders: Option<BTreeMap<ReplicaId, String>>,
    ) {
        let machine = Machine::new(founders);
        let replaced = self.machines.borrow_mut().insert(id, machine);
        assert!(replaced.is_none(), "machine {id} is there already");
        start(self, id);
    }

    pub fn leases(&self) -> MutexGuard<'_, Leases> {
        self.leases.lock().expect("no panic")
    }

    pub fn random(&self) -> RefMut<'_, SmallRng> {
        self.random.borrow_mut()
    }

    /// Milliseconds of virtual time since the beginning.
    pub fn now(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    pub fn is_over(&self) -> bool {
        Instant::now() >= self.ends.get()
    }

    pub fn count(&self, change: impl FnOnce(&mut Statistics)) {
        change(&mut self.statistics.borrow_mut());
    }

    pub fn counts(&self) -> Statistics {
        *self.statistics.borrow()
    }

    /// A time that goes on with each look: what came first is known exactly.
    pub fn tick(&self) -> u64 {
        self.ticks.set(self.ticks.get() + 1);
        self.ticks.get()
    }

    /// Notes what happens.
    pub fn note(&self, what: impl FnOnce() -> String) {
        if self.trace.borrow().is_printed {
            let line = format!("{:>6} {}", self.now(), what());
            line.hash(&mut self.trace.borrow_mut().digest);
            println!("{line}");
        }
    }

    /// Ends the seed: something is wrong.
    pub fn fail(&self, why: String) {
        self.note(|| format!("FAILED: {why}"));
        self.failure.borrow_mut().get_or_insert(why);
        self.end();
    }

    /// Ends the seed early. What the clients have seen is still checked.
    pub fn end(&self) {
        self.has_ended.notify_one();
    }

    /// Checks what must always be true.
    pub fn check<T>(&self, look: impl FnOnce(&mut Invariants) -> Result<T, String>) -> Option<T> {
        if self.is_restored.get() {
            return None;
        }
        let looked = look(&mut self.invariants.borrow_mut());
        looked.map_err(|why| self.fail(why)).ok()
    }

    /// Whether this life of a replica goes on.
    pub fn lives(&self, caller: Caller) -> bool {
        let machines = self.machines.borrow();
        let life = machines[&caller.id].life.as_ref();
        life.is_some_and(|life| life.number == caller.life)
    }

    /// Whether this life has ended, or its disk has lost power. Between a failed write and its exit,
    /// a replica reports that failure to readers.
    pub fn is_crashing(&self, caller: Caller) -> bool {
        !self.lives(caller) || self.machines.borrow()[&caller.id].files.has_failed()
    }

    /// Looks at a replica: who leads?
    pub fn observe(&self, id: ReplicaId) {
        let machines = self.machines.borrow();
        let Some(replica) = machines[&id].replica() else { return };
        let metrics = replica.metrics();
        if let Err(error) = &metrics.running_state
            && !machines[&id].files.has_failed()
        {
            self.fail(format!("replica {id} has stopped: {error}"));
        }
        let learners = self.learners.borrow();
        if let Some(voter) = metrics.membership_config.voter_ids().find(|it| learners.contains(it))
        {
            self.fail(format!("learner {voter} votes without a promotion"));
        }
        if metrics.state.is_leader() {
            let term = metrics.current_term;
            let leads = self.check(|invariants| invariants.one_leader_a_term.leads(term, id));
            if leads == Some(true) {
                self.count(|counts| counts.leaders += 1);
                self.note(|| format!("{id} leads term {term}"));
                self.check(|invariants| invariants.leaders_make_progress.leads());
            }
        }
    }

    /// Has a replica start again in a moment.
    pub fn restart(&self, id: ReplicaId) {
        // The queue lasts as long as the world.
        let _ = self.blinking.send(id);
    }

    /// All members are restored from copies, which begins a new history.
    pub fn restore(&self) {
        self.is_restored.set(true);
        self.history.take();
    }

    /// A member has lost its store.
    pub fn forget_votes(&self, id: ReplicaId) {
        self.invariants.borrow_mut().one_vote_a_term.forget(id);
    }

    /// Notes that a replica votes.
    pub fn votes(&self, voter: ReplicaId, vote: &Vote) {
        let (term, on) = (vote.leader_id.term, vote.leader_id.voted_for);
        self.check(|invariants| invariants.one_vote_a_term.votes(voter, term, on));
        if !self.is_over() && self.random().random_bool(self.parameters.voters_crash) {
            self.restart(voter);
        }
    }

    /// Has a replica serve a batch of calls, if it runs.
    pub fn serve(
        self: &Rc<Self>,
        to: ReplicaId,
        from: ReplicaId,
        messages: Vec<Message>,
    ) -> Option<oneshot::Receiver<Vec<Reply>>> {
        let machines = self.machines.borrow();
        let from = machines.get(&from).and_then(|machine| machine.runs_as).unwrap_or(from);
        let life = machines.get(&to).filter(|machine| machine.runs_as.is_none())?.life.as_ref()?;
        let replica = life.replica.get()?.clone();
        let (answer, answered) = oneshot::channel();
        let (mut candidates, mut commands) = (Vec::new(), 0);
        for (at, Message { call, .. }) in messages.iter().enumerate() {
            commands += u32::from(matches!(call, Call::Submit { .. } | Call::Execute { .. }));
            match call {
                Call::Vote(rpc) => candidates.push((at, rpc.vote)),
                Call::TransferLeader(rpc) if *rpc.to_node_id() == to => {
                    let has_all =
                        replica.metrics().last_log_index >= rpc.last_log_id().map(|id| id.index);
                    self.count(|counts| counts.accepted_transfers += u64::from(has_all));
                    let accepted = has_all.then(|| (to, Instant::now()));
                    self.network.accepted_transfers.borrow_mut().extend(accepted);
                }
                Call::Execute {
                    request: PeerRequest::Write { command, id, is_authenticated },
                    ..
                } => {
                    let is_expiry = matches!(command, LogCommand::CountDown(_));
                    self.count(|counts| counts.forwarded_expiries += u64::from(is_expiry));
                    let has_login = id.is_some() && *is_authenticated;
                    self.count(|counts| counts.forwarded_logins += u64::from(has_login));
                }
                _ => {}
            }
        }
        self.count(|counts| counts.forwarded_batches += u64::from(commands > 1));
        let world = self.clone();
        life.spawn(async move {
            let replies = replica.serve_all(from, messages).await;
            for (at, candidate) in candidates {
                if matches!(&replies[at], Reply::Voted(voted) if voted.vote_granted) {
                    world.votes(to, &candidate);
                }
            }
            // Who asked may have crashed.
            let _ = answer.send(replies);
        });
        Some(answered)
    }

    /// Runs a task of a replica. `None` if that is down, or crashes meanwhile.
    pub async fn within<T: 'static>(
        &self,
        id: ReplicaId,
        task: impl AsyncFnOnce(Replica, Api) -> T + 'static,
    ) -> Option<T> {
        let (response, result) = oneshot::channel();
        {
            let life = self.machines.borrow()[&id].life.clone()?;
            let replica = life.replica.get()?.clone();
            let api = life.api.get()?.clone();
            life.spawn(async move { drop(response.send(task(replica, api).await)) });
        }
        result.await.ok()
    }

    /// The replica that believes that it leads, and has the highest term.
    pub fn leader(&self) -> Option<ReplicaId> {
        let machines = self.machines.borrow();
        let leaders = machines.keys().copied().filter(|id| self.leads(*id));
        leaders.max_by_key(|id| machines[id].replica().map(Replica::term))
    }

    /// Whether a replica runs and believes that it leads.
    pub fn leads(&self, id: ReplicaId) -> bool {
        let machines = self.machines.borrow();
        machines[&id].replica().is_some_and(|replica| replica.leader() == Some(id))
    }
}
