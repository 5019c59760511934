//! Carries a Raft replica's calls to the other replicas: `OtherReplicas` implements the `raft`
//! crate's `Peers` trait. A *link* queues calls and sends them in batches over HTTP. Each kind of
//! traffic ([`Lane`]) has its own link to each replica, so heartbeats and votes never wait behind
//! entries, commands or snapshots.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix::{Actor, Addr, AsyncContext, Handler, Message as ActorMessage};
use foldhash::HashMap;
use futures::FutureExt;
use futures::future::BoxFuture;
use net::chaos::Chaos;
use raft::{Call, Lane, Message, Peers, ReplicaId, Reply, RpcError};
use service::node::context::Context;
use tokio::sync::oneshot;

use super::batch::{Batch, BatchCalls, BatchReplies, BatchReservation, MAX_BATCH_CALLS};
use super::link::resend::Resend;
use super::link::stall::stalled;
use super::link::{CallResult, Destination, Link};
use super::timeouts::{IDLE, raised};
use super::transport::client::{NO_ANSWER, PeerClient};

/// Calls for this node's replica. They are independent, so they are served concurrently. The
/// replies are returned together, in the order of the calls.
#[derive(ActorMessage)]
#[rtype(result = "Vec<Reply>")]
pub struct ServeReplica {
    /// The ID of the calling replica.
    pub from: ReplicaId,
    /// The Raft messages of one batch.
    pub calls: Vec<Message>,
    /// The calls' share of the memory budget for batches, held until they are served.
    pub held: BatchReservation,
}

/// The channel for a call's result, and the call's timeout.
struct CallId {
    answer: oneshot::Sender<Result<Reply, RpcError>>,
    timeout: Duration,
    /// Whether the timeout counts from the link's last progress, and not from the start.
    is_bulk: bool,
}

struct ReplicaDestination {
    lane: Lane,
    context: Arc<Context>,
    from: ReplicaId,
    to: ReplicaId,
    client: PeerClient,
}

impl Destination for ReplicaDestination {
    type CallId = CallId;
    type Call = Message;
    type Reply = Reply;

    /// A large write must cross these links to commit, so it gets more time if they are slow.
    const EXTENDS_DEADLINES: bool = true;

    fn url(&self) -> Option<&str> {
        Some(self.client.url())
    }

    /// Only clients' forwarded commands are worth a brief wait for a fuller batch.
    fn gathers(&self) -> bool {
        self.lane == Lane::Forward
    }

    /// Forwarded writes wait for the leader's fsync, which later batches could share.
    fn awaits_syncs(&self) -> bool {
        self.lane == Lane::Forward
    }

    /// Avoids new connections during an overload, which their TLS handshakes would worsen.
    fn spares_handshakes(&self) -> bool {
        self.client.spares_handshakes()
    }

    fn size_bytes(message: &Message) -> usize {
        message.call.size_bytes()
    }

    fn timeout(&self, call_id: &CallId, waited: Duration) -> Option<Duration> {
        // A caller that has given up treats the call as lost, so it must not be sent later.
        let is_wanted = !call_id.answer.is_closed();
        let waited = if call_id.is_bulk { Duration::ZERO } else { waited };
        call_id.timeout.checked_sub(waited).filter(|_| is_wanted)
    }

    async fn exchange(
        &self,
        calls: Vec<Message>,
        _: usize,
        timeout: Duration,
    ) -> Result<Vec<Reply>, RpcError> {
        let batch = Batch {
            cluster: self.context.config.deployment.cluster.clone(),
            sender: self.context.config.deployment.node.clone(),
            timeout_ms: timeout.as_millis().try_into().unwrap_or(u32::MAX),
            calls: BatchCalls::Replica { from: self.from, to: self.to, calls },
        };
        match self.client.exchange(&batch).await? {
            BatchReplies::Replica(replies) => Ok(replies),
            BatchReplies::Acceptor(_) => Err(RpcError::MaybeDelivered(
                "unexpected response from an acceptor instead of a replica".into(),
            )),
        }
    }

    fn end(&self, ended: Vec<CallResult<CallId, Reply>>) {
        for (call_id, result) in ended {
            // The caller may have given up.
            let _ = call_id.answer.send(result);
        }
    }

    /// Discards a call that fault injection has dropped. The caller must wait for its timeout, as
    /// it would if the network had lost the message.
    fn forget(&self, mut call_id: CallId) {
        // Keep the sender alive, because dropping it would notify the caller immediately.
        actix::spawn(async move { call_id.answer.closed().await });
    }
}

/// The actor that owns a replica's links, so that [`Peers`] can use them from any thread. Members
/// come and go, so it creates links on demand and drops idle ones.
pub struct ReplicaLinks {
    context: Arc<Context>,
    replica: ReplicaId,
    chaos: Chaos,
    /// The links by replica, lane and number. Link 0 is the usual one; others carry lease renewals.
    links: HashMap<(ReplicaId, Lane, usize), ReplicaLink>,
}

struct ReplicaLink {
    url: String,
    link: Link<ReplicaDestination>,
    client: PeerClient,
    last_used: Instant,
}

impl ReplicaLinks {
    /// The longest timeout on [`Lane::Control`] and [`Lane::Read`]. A link has few batches in
    /// flight, and a silently dead connection blocks one of them until its calls time out. A lost
    /// read index request can be repeated.
    pub const CONTROL_TIMEOUT: Duration = Duration::from_millis(500);
    /// The most links per replica for lease renewals. A link has few batches in flight, each
    /// waiting for the leader's disk. This many carry all admitted renewals in about a round trip.
    const RENEWAL_LINKS: usize = 24;

    /// Returns the number of the link for a call. Lease renewals have their own links, so they
    /// never wait behind other commands. A renewal takes the first such link that has fewer than
    /// `MAX_BATCH_CALLS` open calls, or else the least busy one.
    fn choose(&self, to: ReplicaId, lane: Lane, call: &Call) -> usize {
        if matches!((lane, call), (Lane::Forward, Call::Identify)) {
            // This is a keep-alive. It alternates between the links for commands and for renewals.
            let used = |number| self.links.get(&(to, lane, number)).map(|it| it.last_used);
            return usize::from(used(1) < used(0));
        }
        if !call.is_renewal() {
            return 0;
        }
        let open = |number: &usize| {
            self.links.get(&(to, lane, *number)).map_or(0, |it| it.link.open_calls())
        };
        let numbers = 1..=Self::RENEWAL_LINKS;
        let free = numbers.clone().find(|number| open(number) < MAX_BATCH_CALLS);
        free.or_else(|| numbers.min_by_key(open)).expect("there are links")
    }

    fn make(&self, to: ReplicaId, url: String, lane: Lane) -> ReplicaLink {
        let client = PeerClient::resending(&self.context, &url, resend(lane));
        let destination = ReplicaDestination {
            lane,
            context: self.context.clone(),
            from: self.replica,
            to,
            client: client.clone(),
        };
        let name = format!("replica {to} ({})", describe(lane));
        let link = Link::new(&self.context, Some(name), destination, self.chaos.clone());
        ReplicaLink { url, link, client, last_used: Instant::now() }
    }
}

/// Whether a lane's overdue batches may be sent again. A forwarded command must not run twice, so
/// `InSession` attaches a ticket by which the receiver detects duplicates.
fn resend(lane: Lane) -> Resend {
    match lane {
        Lane::Forward => Resend::InSession,
        lane if lane.may_repeat() => Resend::Freely,
        _ => Resend::Never,
    }
}

/// Whether a lane carries data that must get through however slow the link is. The calls on the
/// other lanes are of no use after their deadline.
fn is_bulk(lane: Lane) -> bool {
    matches!(lane, Lane::Log | Lane::Snapshot)
}

fn describe(lane: Lane) -> &'static str {
    match lane {
        Lane::Log => "entries",
        Lane::Control => "heartbeats and votes",
        Lane::Read => "read indices",
        Lane::Forward => "commands",
        Lane::Members => "membership changes",
        Lane::Snapshot => "snapshots",
    }
}

impl Actor for ReplicaLinks {
    type Context = actix::Context<Self>;

    fn started(&mut self, ctx: &mut actix::Context<Self>) {
        ctx.run_interval(IDLE, |links, _| {
            links.links.retain(|_, link| {
                link.last_used.elapsed() < IDLE || link.link.load().batches_in_flight > 0
            });
        });
    }
}

/// Sends calls to another replica, all on one link. So renewals must not be mixed with others.
#[derive(ActorMessage)]
#[rtype(result = "()")]
struct CallReplica {
    to: ReplicaId,
    url: String,
    lane: Lane,
    calls: Vec<(CallId, Message)>,
}

impl Handler<CallReplica> for ReplicaLinks {
    type Result = ();

    fn handle(
        &mut self,
        CallReplica { to, url, lane, calls }: CallReplica,
        _: &mut actix::Context<Self>,
    ) {
        let Some((_, first)) = calls.first() else { return };
        let key = (to, lane, self.choose(to, lane, &first.call));
        if self.links.get(&key).is_none_or(|link| link.url != url) {
            let link = self.make(to, url, lane);
            self.links.insert(key, link);
        }
        let link = self.links.get_mut(&key).expect("it was made");
        link.last_used = Instant::now();
        // `false` is `may_wait`: every Raft call is urgent.
        calls.into_iter().for_each(|(call_id, message)| link.link.send(call_id, message, false));
    }
}

/// Asks since when no bytes have moved on the link to a replica.
#[derive(ActorMessage)]
#[rtype(result = "Option<tokio::time::Instant>")]
struct SilentFrom(ReplicaId, Lane);

impl Handler<SilentFrom> for ReplicaLinks {
    type Result = Option<tokio::time::Instant>;

    fn handle(
        &mut self,
        SilentFrom(to, lane): SilentFrom,
        _: &mut actix::Context<Self>,
    ) -> Self::Result {
        self.links.get(&(to, lane, 0))?.client.silent_from()
    }
}

/// The handle through which this node's replica calls the others.
pub struct OtherReplicas {
    links: Addr<ReplicaLinks>,
    control_timeout: Duration,
}

impl OtherReplicas {
    /// Starts the actor that owns the links of the calling `replica`.
    pub fn start(context: &Arc<Context>, replica: ReplicaId, chaos: Chaos) -> OtherReplicas {
        // A long election timeout implies distant members.
        let raft = context.config.deployment.actors.raft.as_ref();
        let election = Duration::from_millis(raft.map_or(0, |it| it.settings.election_ms.max));
        // `raised` applies the node's configured minimum timeout for peer calls.
        let control_timeout = raised(context, ReplicaLinks::CONTROL_TIMEOUT.max(election / 3));
        let (context, links) = (context.clone(), HashMap::default());
        let links = ReplicaLinks { context, replica, chaos, links }.start();
        OtherReplicas { links, control_timeout }
    }
}

impl Peers for OtherReplicas {
    fn call(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        message: Message,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>> {
        self.call_all(to, url, lane, vec![message], timeout).map(|mut it| it.remove(0)).boxed()
    }

    fn call_all(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        messages: Vec<Message>,
        timeout: Duration,
    ) -> BoxFuture<'static, Vec<Result<Reply, RpcError>>> {
        let timeout = match lane {
            Lane::Control | Lane::Read => timeout.min(self.control_timeout),
            Lane::Log | Lane::Forward | Lane::Members | Lane::Snapshot => timeout,
        };
        let with_id = |message| {
            let (answer, reply) = oneshot::channel();
            ((CallId { answer, timeout, is_bulk: is_bulk(lane) }, message), reply)
        };
        let (calls, replies): (Vec<_>, Vec<_>) = messages.into_iter().map(with_id).unzip();
        let (links, url) = (self.links.clone(), url.to_owned());
        async move {
            links.do_send(CallReplica { to, url: url.clone(), lane, calls });
            let lost =
                |why: &str| Err(RpcError::MaybeDelivered(format!("replica {to} at {url}: {why}")));
            let silent_from = || async {
                if is_bulk(lane) { links.send(SilentFrom(to, lane)).await.ok()? } else { None }
            };
            // All calls share one timer, which must not be polled again once it has fired. On a
            // bulk lane, it restarts whenever bytes move on the link.
            let (mut timer, mut is_over) = (pin!(stalled(timeout, silent_from)), false);
            let mut results = Vec::with_capacity(replies.len());
            for reply in replies {
                results.push(tokio::select! {
                    biased;
                    reply = reply => reply.unwrap_or_else(|_| lost("the node is stopping")),
                    () = async { if !is_over { timer.as_mut().await; } } => {
                        is_over = true;
                        lost(NO_ANSWER)
                    }
                });
            }
            results
        }
        .boxed()
    }
}
