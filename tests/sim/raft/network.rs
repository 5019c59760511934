//! The network between the replicas: it batches, loses, copies, delays, reorders and cuts.
//!
//! It can also limit the bandwidth. Like a proxy, it does not show a sender how far a message is.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures::future::BoxFuture;
use raft::{Call, Connection, Lane, Message, Peers, ReplicaId, Reply, RpcError};
use rand::RngExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::parameters::NetworkParameters;
use super::tasks::spawn_local;
use super::world::World;

/// A connection that is silent for so long is given up.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// A call of this size keeps its connection busy, so only its own timeout applies.
const LARGE_BYTES: usize = 16 << 10;
/// Bandwidth is shared out in pieces of this size.
const PACKET_BYTES: usize = 8 << 10;
/// How often a link ends a batch before the next call.
const SPLITS: f64 = 0.1;

/// One life of a replica: it ends with a crash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Caller {
    pub id: ReplicaId,
    pub life: u64,
}

/// A call on its way.
pub struct Envelope {
    from: Caller,
    to: ReplicaId,
    url: String,
    lane: Lane,
    call: Message,
    waiter: Waiter,
}

/// Dropped when no reply will come.
type Waiter = oneshot::Sender<Result<Reply, RpcError>>;

/// A replica's way to the others.
pub struct Line {
    pub from: Caller,
    pub network: mpsc::UnboundedSender<Envelope>,
}

impl Peers for Line {
    fn call(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        call: Message,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>> {
        let (from, network) = (self.from, self.network.clone());
        let url = url.to_owned();
        Box::pin(async move {
            let is_large = call.call.size_bytes() >= LARGE_BYTES;
            let timeout = if is_large { timeout } else { timeout.min(CONNECTION_TIMEOUT) };
            let deadline = Instant::now() + timeout;
            let lost = Err(RpcError::MaybeDelivered(format!("replica {to} did not answer")));
            let (waiter, replied) = oneshot::channel();
            if network.send(Envelope { from, to, url, lane, call, waiter }).is_err() {
                return lost;
            }
            match timeout_at(deadline, replied).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) => {
                    sleep_until(deadline).await;
                    lost
                }
                Err(_) => lost,
            }
        })
    }
}

/// What does not come through, from whom and to whom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Cut {
    pub from: ReplicaId,
    pub to: ReplicaId,
    /// Calls only: replies go back on connections that the other side has made.
    pub calls_only: bool,
}

impl Cut {
    pub fn all(from: ReplicaId, to: ReplicaId) -> Cut {
        Cut { from, to, calls_only: false }
    }

    pub fn calls(from: ReplicaId, to: ReplicaId) -> Cut {
        Cut { from, to, calls_only: true }
    }
}

/// What the network does at the moment.
pub struct Network {
    pub parameters: RefCell<NetworkParameters>,
    pub cuts: RefCell<BTreeSet<Cut>>,
    /// Cuts that the delayed end of an earlier fault does not mend.
    pub lasting_cuts: RefCell<BTreeSet<Cut>>,
    /// If set, every piece of a snapshot arrives again after this long.
    pub snapshot_echo: Cell<Option<Duration>>,
    /// If set, what each direction between two replicas carries in a second.
    pub bytes_per_second: Cell<Option<u32>>,
    /// The same for single directions, by sender and receiver.
    pub slow_links: RefCell<BTreeMap<(ReplicaId, ReplicaId), u32>>,
    /// If set, messages from and to this replica take this much longer.
    pub remote: Cell<Option<(ReplicaId, Duration)>>,
    /// The URL at which each replica was last sent entries. It is reached at any.
    pub log_urls: RefCell<BTreeMap<ReplicaId, String>>,
    /// When each replica last got a request to campaign while it had its leader's whole log.
    pub accepted_transfers: RefCell<BTreeMap<ReplicaId, Instant>>,
    /// Until when each direction is busy.
    busy_until: RefCell<BTreeMap<(ReplicaId, ReplicaId), Instant>>,
    /// The connections that their receivers take for open, by caller and receiver.
    pub connections: RefCell<BTreeMap<(ReplicaId, ReplicaId), Connection>>,
}

impl Network {
    pub fn new(parameters: NetworkParameters) -> Self {
        Network {
            parameters: RefCell::new(parameters),
            cuts: RefCell::default(),
            lasting_cuts: RefCell::default(),
            snapshot_echo: Cell::default(),
            bytes_per_second: Cell::default(),
            slow_links: RefCell::default(),
            log_urls: RefCell::default(),
            accepted_transfers: RefCell::default(),
            remote: Cell::default(),
            busy_until: RefCell::default(),
            connections: RefCell::default(),
        }
    }

    /// Closes the connections between matching callers and receivers. The next call reopens one.
    pub fn disconnect(&self, world: &World, matches: impl Fn(ReplicaId, ReplicaId) -> bool) {
        let mut connections = self.connections.borrow_mut();
        let closed = connections.extract_if(.., |(from, to), _| matches(*from, *to)).count();
        world.count(|counts| counts.closed_connections += closed as u64);
    }

    /// When the last packet that is queued on a slow link will have been transmitted.
    pub fn drained_at(&self) -> Instant {
        self.busy_until.borrow().values().copied().fold(Instant::now(), Instant::max)
    }

    /// Takes the time that these bytes need, in turn with the other messages on their link. Returns
    /// false if their senders give up first, which closes the connection.
    async fn transmit(
        &self,
        link: (ReplicaId, ReplicaId),
        bytes: usize,
        waiters: &[Waiter],
    ) -> bool {
        let limit = self.slow_links.borrow().get(&link).copied();
        let Some(bytes_per_second) = limit.or(self.bytes_per_second.get()) else { return true };
        for sent in (0..bytes).step_by(PACKET_BYTES) {
            if waiters.iter().all(Waiter::is_closed) {
                return false;
            }
            let packet_bytes = PACKET_BYTES.min(bytes - sent) as u32;
            let busy_until = self.busy_until.borrow().get(&link).copied();
            let begins = busy_until.into_iter().fold(Instant::now(), Instant::max);
            let ends = begins + Duration::from_secs(1) * packet_bytes / bytes_per_second;
            self.busy_until.borrow_mut().insert(link, ends);
            sleep_until(ends).await;
        }
        true
    }

    /// Draws what becomes of a message.
    fn draw(&self, world: &World, from: ReplicaId, to: ReplicaId, is_call: bool) -> Fate {
        let mut random = world.random();
        let parameters = self.parameters.borrow();
        let is_slow = random.random_bool(parameters.slow);
        let span = if is_slow { parameters.slow_delay } else { parameters.delay };
        let remote = self.remote.get().filter(|(id, _)| [from, to].contains(id));
        let delay = span.draw(&mut random) + remote.map_or(Duration::ZERO, |(_, extra)| extra);
        let is_lost = random.random_bool(parameters.loss);
        let is_late = random.random_bool(parameters.late);
        let has =
            |cut| self.cuts.borrow().contains(&cut) || self.lasting_cuts.borrow().contains(&cut);
        let is_cut = has(Cut::all(from, to)) || is_call && has(Cut::calls(from, to));
        world.count(|counts| counts.messages += 1);
        if is_cut || is_lost {
            world.count(|counts| counts.messages_lost += 1);
            return Fate::Lost;
        }
        if is_late {
            world.count(|counts| counts.messages_late += 1);
            return Fate::Late(parameters.slow_delay.draw(&mut random));
        }
        Fate::Arrives(delay)
    }
}

/// What becomes of a message.
enum Fate {
    Arrives(Duration),
    /// Its sender takes it for lost, and it arrives nevertheless.
    Late(Duration),
    Lost,
}

/// Carries all calls of all replicas. As on a link, those of one turn and lane share their fate.
pub async fn carry(world: Rc<World>, mut calls: mpsc::UnboundedReceiver<Envelope>) {
    let mut turn = Vec::new();
    while calls.recv_many(&mut turn, usize::MAX).await > 0 {
        let mut envelopes = turn.drain(..).peekable();
        while let Some(Envelope { from, to, url, lane, call, waiter }) = envelopes.next() {
            world.network.log_urls.borrow_mut().extend((lane == Lane::Log).then_some((to, url)));
            let (mut calls, mut waiters) = (vec![call], vec![waiter]);
            while let Some(next) = envelopes.next_if(|next| {
                (next.from, next.to, next.lane) == (from, to, lane)
                    && !world.random().random_bool(SPLITS)
            }) {
                calls.push(next.call);
                waiters.push(next.waiter);
            }
            spawn_local(deliver(world.clone(), (from, to, lane), calls, waiters));
        }
    }
}

async fn deliver(
    world: Rc<World>,
    (from, to, lane): (Caller, ReplicaId, Lane),
    calls: Vec<Message>,
    waiters: Vec<Waiter>,
) {
    if !world.lives(from) {
        return;
    }
    world.observe(from.id);
    for Message { call, .. } in &calls {
        if let Call::Vote(rpc) = call {
            // Who asks for votes has its own.
            world.votes(from.id, &rpc.vote);
        }
        world.note(|| format!("{} -> {to}: {}", from.id, name(call)));
    }
    let bytes = calls.iter().map(|it| it.call.size_bytes()).sum();
    if !world.network.transmit((from.id, to), bytes, &waiters).await {
        return;
    }
    let copies = world.network.parameters.borrow().copies;
    if lane.may_repeat() && world.random().random_bool(copies) {
        spawn_local(deliver_copy(world.clone(), from.id, to, calls.clone()));
    }
    if let Some(delay) = world.network.snapshot_echo.get().filter(|_| lane == Lane::Snapshot) {
        let (world, calls) = (world.clone(), calls.clone());
        spawn_local(async move {
            sleep(delay).await;
            drop(world.serve(to, from.id, calls));
        });
    }
    match world.network.draw(&world, from.id, to, true) {
        Fate::Arrives(delay) => sleep(delay).await,
        Fate::Late(delay) => {
            tell_of_loss(&world, to, waiters).await;
            sleep(delay).await;
            // Nobody waits for what comes of it.
            drop(world.serve(to, from.id, calls));
            return;
        }
        Fate::Lost => return tell_of_loss(&world, to, waiters).await,
    }
    if let Some(replica) = world.machines.borrow().get(&to).and_then(|it| it.replica())
        && world.lives(from)
    {
        let connection = replica.note_connection(from.id);
        world.network.connections.borrow_mut().insert((from.id, to), connection);
    }
    let Some(serving) = world.serve(to, from.id, calls) else {
        return fail(waiters, &RpcError::NotSent(format!("replica {to} is down")));
    };
    // A replica that crashes answers nothing.
    let Ok(replies) = serving.await else {
        return tell_of_loss(&world, to, waiters).await;
    };
    for reply in &replies {
        if let Reply::Refused(_) | Reply::OtherCluster { .. } = reply {
            world.note(|| format!("{to} turns {} away: {reply:?}", from.id));
        }
    }
    match world.network.draw(&world, to, from.id, false) {
        Fate::Late(_) | Fate::Lost => tell_of_loss(&world, to, waiters).await,
        Fate::Arrives(delay) => {
            sleep(delay).await;
            if world.lives(from) {
                waiters.into_iter().zip(replies).for_each(|(it, reply)| drop(it.send(Ok(reply))));
            }
        }
    }
}

/// The copy whose reply is not used. It may arrive before the other one, or long after it.
async fn deliver_copy(world: Rc<World>, from: ReplicaId, to: ReplicaId, calls: Vec<Message>) {
    let (Fate::Arrives(mut delay) | Fate::Late(mut delay)) =
        world.network.draw(&world, from, to, true)
    else {
        return;
    };
    if world.random().random_bool(0.5) {
        delay += world.network.parameters.borrow().slow_delay.draw(&mut world.random());
    }
    sleep(delay).await;
    world.note(|| format!("{from} -> {to}: a copy of {}", name(&calls[0].call)));
    world.count(|counts| counts.messages_copied += 1);
    drop(world.serve(to, from, calls));
}

/// A connection that breaks may be noticed at once.
async fn tell_of_loss(world: &World, to: ReplicaId, waiters: Vec<Waiter>) {
    let is_told = {
        let told = world.network.parameters.borrow().told;
        world.random().random_bool(told)
    };
    if is_told {
        sleep(Duration::from_millis(1)).await;
        fail(waiters, &RpcError::MaybeDelivered(format!("the way to replica {to} broke")));
    }
}

fn fail(waiters: Vec<Waiter>, error: &RpcError) {
    waiters.into_iter().for_each(|waiter| drop(waiter.send(Err(error.clone()))));
}

/// A call in a trace.
fn name(call: &Call) -> String {
    match call {
        Call::Append(rpc) => format!(
            "append {} after {:?} in {}, committed {:?}",
            rpc.entries.len(),
            rpc.prev_log_id.map(|id| id.index),
            rpc.vote,
            rpc.leader_commit.map(|id| id.index),
        ),
        Call::Vote(rpc) => format!("vote {}", rpc.vote),
        Call::PreVote(rpc) => format!("pre-vote {}", rpc.vote),
        Call::TransferLeader(_) => "transfer".into(),
        Call::Snapshot(chunk) => {
            format!("snapshot {:?} from {}", chunk.meta.last_log_id, chunk.offset)
        }
        Call::ReadIndex => "read index".into(),
        Call::Submit { key, submission, .. } => format!("submit {key} {submission:?}"),
        Call::Change { change, .. } => format!("{change:?}"),
        Call::Publish(_) => "publish".into(),
        Call::Identify => "identify".into(),
        Call::Join(_) => "join".into(),
        Call::Raise { raise, .. } => format!("raise {raise}"),
        Call::Execute { request, .. } => format!("execute {request:?}"),
        Call::Hello => "hello".into(),
        Call::Probe => "probe".into(),
        Call::Announce(announcement) => format!("announce {:?}", announcement.generation),
    }
}
