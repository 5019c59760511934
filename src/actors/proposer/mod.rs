//! The proposer actor, which does the I/O for the [`Proposer`](caspaxos::Proposer) state
//! machine (the *core*). `handle_events` feeds it replies and timers, and executes its effects.
//! Clients' commands enter in `proposer/commands.rs`.
//!
//! A *round* runs CASPaxos on one key, and a `Token` identifies it in replies and timers. A *link*
//! batches the calls to one acceptor. A *listing* reads all keys under a prefix, and an *inquiry*
//! is a single administrative call to an acceptor. A node may run several proposers (*shards*),
//! each for a part of the keys.

mod admin;
pub(crate) mod commands;
pub(crate) mod countdowns;
mod failures;
pub(crate) mod halt;
mod listings;
pub(crate) mod messages;
pub(crate) mod rival_calls;
pub(crate) mod shards;
mod slow_links;
mod stalls;
pub(crate) mod sweeps;
mod timers;
mod wall_time;
mod watchers;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, ArbiterHandle, AsyncContext, Context, Handler, Recipient};
use caspaxos::{
    AcceptorAddress, AcceptorId, Collected, CommandId, Configuration, Effect, Epoch, Event,
    Failure, Leases, Listing, ProposerId, ReconfigurationError, Reply, Settings, Token,
    Unidentified, WatcherId,
};
use kv::{Key, KeyResponse, Outcome, RequestError};
use peer::{AcceptorLink, CallId, LargeValueLink, Replies};
use raft::Clock;
use service::node::context::Context as NodeContext;
use service::node::pauses::BootInstant;
use service::{Permit, RepeatedWarning};
use tokio::sync::oneshot;

use self::messages::{ListingClient, Published, Watcher};
use self::stalls::WriteStalls;
use self::timers::Timers;
use self::wall_time::ClockReader;
use super::admin::{ConfigurationKeeper, Follow, MAX_TRANSFER_TIME, ProposerView};

/// How often the acceptors that were written to are asked to advance their store's *generation*, a
/// counter by which a store that was restored from an older copy is detected.
const MARK_EVERY: Duration = Duration::from_secs(1);

struct Client {
    answer: oneshot::Sender<Result<(KeyResponse, Leases), RequestError>>,
    /// Held until the command is answered.
    _permit: Option<Permit>,
    /// For a write: its key and when it arrived. It is withdrawn if its client disconnects or the
    /// process pauses.
    write: Option<(Key, BootInstant)>,
}

/// A caller that waits for a cluster-wide operation to finish.
enum Operator {
    /// Waits for one step of a configuration change.
    OfStep(oneshot::Sender<Result<Epoch, ReconfigurationError>>),
    /// Waits for a garbage collection of deleted keys.
    OfCollection(oneshot::Sender<Collected>),
    /// Waits for garbage collection to raise its bound on ballots, which removes no key yet.
    Watermark(oneshot::Sender<sweeps::Raised>),
}

struct ListingInFlight {
    listing: Listing,
    answer: ListingClient,
    /// How long the next page may take.
    timeout: Duration,
    /// When the listing fails, unless a page arrives first.
    deadline: Duration,
    /// When the listing began, or received its latest page.
    page_at: Duration,
    /// Until this time, the listing restarts if too many acceptors fail to respond.
    retries_until: Duration,
    /// When the next such restart is due. Replies are ignored while it is set.
    retries_at: Option<Duration>,
    #[expect(dead_code, reason = "it is only held")]
    permit: Permit,
}

/// The proposer of a node.
pub struct Proposer {
    context: Arc<NodeContext>,
    core: caspaxos::Proposer,
    links: BTreeMap<AcceptorId, AcceptorLink>,
    /// Separate links for large values, to the acceptors on other nodes.
    large_value_links: BTreeMap<AcceptorId, LargeValueLink>,
    /// The address of each link, if one was given.
    linked_addresses: HashMap<AcceptorId, AcceptorAddress>,
    link_to: LinkTo,
    inquiries: HashMap<u64, oneshot::Sender<Option<Reply>>>,
    operators: HashMap<CommandId, Operator>,
    /// The other shards of this node.
    siblings: Vec<Recipient<Follow>>,
    /// Saves the configuration on disk. Only one of the node's shards has it.
    keeper: Option<ConfigurationKeeper>,
    view: Arc<ProposerView>,
    clients: foldhash::HashMap<CommandId, Client>,
    watchers: foldhash::HashMap<WatcherId, Watcher>,
    published: Arc<Published>,
    /// Reusable buffers, which are empty between messages.
    events: Vec<Event>,
    effects: Vec<Effect>,
    listings: HashMap<u64, ListingInFlight>,
    /// The last ID assigned to a command, a listing, an inquiry or an operator's request.
    serial: u64,
    /// The clock for TTLs. If a timer fires early by this clock, it is set again.
    clock: Clock,
    /// Reads the acceptors' wall clocks. Only the shard that expires keys has it.
    clock_reader: Option<ClockReader>,
    timers: Timers<CallId>,
    /// The timers of long-lived background tasks. Obsolete timers are dropped only from the front
    /// of a queue, so in `timers` these would hold up the removal of all later ones.
    task_timers: Timers<Token>,
    /// The acceptors that reject this proposer's calls.
    refusing: HashMap<AcceptorId, admin::RejectionWarnings>,
    /// Why the proposer does not know its cluster yet.
    unidentified: Option<(Unidentified, RepeatedWarning)>,
    /// Why self-repair has stopped all rounds.
    halted: Option<String>,
    /// The time of the earliest scheduled call of `fire_timers`.
    wakes_at: Option<Duration>,
    /// The time of the next check for writes whose clients have disconnected.
    withdraws_at: Duration,
    stalls: WriteStalls,
    /// Whether the warning about stalled writes has been logged for the current stall.
    is_stalled: bool,
}

/// Creates a proposer's link to an acceptor.
pub type LinkTo =
    Box<dyn Fn(&AcceptorId, Option<&AcceptorAddress>, Addr<Proposer>) -> AcceptorLink + Send>;

/// Scales one shard's cache by as much as the current memory limit shrinks the node's whole cache.
fn fitted_cache_bytes(context: &NodeContext, shard_bytes: usize) -> usize {
    let whole_bytes = Settings::default().cached_bytes;
    let fitted_bytes = context.accountant.shared_account.cache_bytes(whole_bytes);
    (shard_bytes as u64 * fitted_bytes as u64 / whole_bytes as u64) as usize
}

impl Proposer {
    /// Starts a proposer with a new incarnation on an arbiter's event loop.
    pub fn start_on(
        context: Arc<NodeContext>,
        arbiter: &ArbiterHandle,
        id: ProposerId,
        view: Arc<ProposerView>,
        keeper: Option<ConfigurationKeeper>,
        link_to: LinkTo,
        settings: Settings,
    ) -> Addr<Proposer> {
        Proposer::start_in_arbiter(arbiter, move |ctx| {
            let (cluster, configuration) = (view.cluster().get(), view.configuration());
            let (known, seed) = (configuration.clone(), rand::random());
            let cached_bytes = settings.cached_bytes;
            let mut core = caspaxos::Proposer::new(id, cluster, known, settings, seed);
            core.resize_cache(fitted_cache_bytes(&context, cached_bytes));
            // Stored state may have been replaced while the node was down. So check the cluster ID
            // with the acceptors, and jump past any ballot that a restored copy may hold.
            core.confirm_cluster();
            core.skip_ballots();
            let mut proposer = Proposer {
                context,
                links: BTreeMap::new(),
                large_value_links: BTreeMap::new(),
                linked_addresses: HashMap::new(),
                link_to,
                core,
                inquiries: HashMap::new(),
                operators: HashMap::new(),
                siblings: Vec::new(),
                keeper,
                view,
                clients: HashMap::default(),
                watchers: HashMap::default(),
                published: Arc::default(),
                events: Vec::new(),
                effects: Vec::new(),
                listings: HashMap::new(),
                serial: 0,
                clock: Clock::default(),
                clock_reader: None,
                timers: Timers::default(),
                task_timers: Timers::default(),
                refusing: HashMap::new(),
                unidentified: None,
                halted: None,
                wakes_at: None,
                withdraws_at: Duration::ZERO,
                stalls: WriteStalls::default(),
                is_stalled: false,
            };
            proposer.link(&configuration, ctx);
            proposer.handle_events([Event::Started], ctx);
            ctx.run_interval(MARK_EVERY, move |proposer, ctx| {
                proposer.core.resize_cache(fitted_cache_bytes(&proposer.context, cached_bytes));
                // Report a full local acceptor first. `MarkDue` then sends all acceptors a small
                // write, which shows whether they are full too, even if no client writes.
                let full = proposer.view.store_problems.own_if_full();
                let full = full.map(|by| Event::TurnedAway { by, reply: caspaxos::Reply::Full });
                proposer.handle_events(full.into_iter().chain([Event::MarkDue]), ctx);
                proposer.report_stall();
            });
            proposer
        })
    }

    fn link(&mut self, configuration: &Configuration, ctx: &Context<Self>) {
        for acceptor in configuration.acceptors() {
            self.link_one(acceptor, configuration.addresses.get(acceptor), ctx);
        }
    }

    /// Creates the link to an acceptor if it is missing or its address has changed.
    fn link_one(
        &mut self,
        acceptor: &AcceptorId,
        address: Option<&AcceptorAddress>,
        ctx: &Context<Self>,
    ) {
        let is_elsewhere = address.is_some() && self.linked_addresses.get(acceptor) != address;
        if is_elsewhere || !self.links.contains_key(acceptor) {
            let link = (self.link_to)(acceptor, address, ctx.address());
            match LargeValueLink::beside(&link) {
                Some(second) => self.large_value_links.insert(acceptor.clone(), second),
                None => self.large_value_links.remove(acceptor),
            };
            self.links.insert(acceptor.clone(), link);
            self.linked_addresses
                .extend(address.map(|address| (acceptor.clone(), address.clone())));
        }
    }

    fn now(&self) -> Duration {
        self.clock.now()
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn handle_events(&mut self, events: impl IntoIterator<Item = Event>, ctx: &mut Context<Self>) {
        let now = self.now();
        self.withdraw_abandoned(now);
        let mut effects = std::mem::take(&mut self.effects);
        for event in events {
            self.core.handle(now, event, &mut effects);
        }
        if let Some(reader) = &mut self.clock_reader {
            let (clocks, time) = (&self.context.clocks, &self.published.time);
            reader.read(now, &mut self.core, &self.clock, clocks, time, &mut effects);
        }
        // Create the links first: a `Send` may come before the effect that names its acceptor.
        for effect in &effects {
            if let Effect::Seeks(configuration) | Effect::Configured(configuration) = effect {
                self.link(configuration, ctx);
            }
        }
        for effect in effects.drain(..) {
            match effect {
                Effect::Send { to, token, call, may_wait } => {
                    // Do not delay the call if this node has watchers. Other nodes then probably
                    // have watchers too, whose events depend on this accept.
                    let may_wait = may_wait && self.watchers.is_empty();
                    self.stalls.note_call(now, &to, &call);
                    self.send(&to, token, call, may_wait);
                }
                // Background tasks run under reserved keys.
                Effect::SetTimer { token, after } if token.key.is_reserved() => {
                    self.task_timers.set(now + after, token);
                    self.wake_by(now + after, ctx);
                }
                Effect::SetTimer { token, after } => {
                    self.set_timer(now + after, CallId::Round(token), ctx);
                }
                Effect::Identified(cluster) => self.identified(cluster),
                Effect::Unidentified(why) => self.not_identified(why),
                Effect::FoundOldCopy(old) => self.found_old_copy(&old),
                // This effect only asks for links, which were created above.
                Effect::Seeks(_) => {}
                Effect::Configured(configuration) => self.configured(configuration),
                Effect::Reconfigured { id, result } => self.reconfigured(id, result),
                Effect::Collected { id, collected } => self.collected(id, collected),
                Effect::Answer { id, result } => self.respond(id, result),
            }
        }
        self.effects = effects;
        self.publish(ctx);
        // Drop the timers of finished rounds, which would wake the node for nothing.
        self.task_timers.drop_while(|token| !self.core.is_in_progress(token));
        self.timers.drop_while(
            |call_id| matches!(call_id, CallId::Round(token) if !self.core.is_in_progress(token)),
        );
    }

    fn respond(&mut self, id: CommandId, result: Result<Outcome, Failure>) {
        let (result, leases) = (self.answer(result), self.core.take_leases(id));
        if let Some(client) = self.clients.remove(&id) {
            // The client may have gone.
            let _ = client.answer.send(result.map(|it| (it, leases)));
        }
    }

    /// Converts a command's result for its client. There is no cluster-wide index, so the
    /// response's index is the key's modified index.
    fn answer(&self, result: Result<Outcome, Failure>) -> Result<KeyResponse, RequestError> {
        let outcome = result.map_err(|failure| self.explain(failure))?;
        Ok(KeyResponse { index: outcome.after.modified_index, outcome, position: None })
    }

    fn set_timer(&mut self, at: Duration, call_id: CallId, ctx: &mut Context<Self>) {
        self.timers.set(at, call_id);
        self.wake_by(at, ctx);
    }

    fn wake_by(&mut self, at: Duration, ctx: &mut Context<Self>) {
        if self.wakes_at.is_some_and(|wakes_at| wakes_at <= at) {
            return;
        }
        self.wakes_at = Some(at);
        ctx.run_later(at.saturating_sub(self.now()), move |proposer, ctx| {
            // An earlier wake-up may have replaced this one in `wakes_at`.
            if proposer.wakes_at == Some(at) {
                proposer.wakes_at = None;
            }
            proposer.fire_timers(ctx);
        });
    }

    /// Fires the due timers. A round or a listing first gets more time if a large transfer is still
    /// advancing, so that a slow link is not taken for a dead acceptor.
    fn fire_timers(&mut self, ctx: &mut Context<Self>) {
        let now = self.now();
        let due = std::iter::from_fn(|| self.task_timers.take_due(now));
        let mut events: Vec<Event> = due.map(|token| Event::TimerFired { token }).collect();
        // Finding transfers takes system calls, so cache the result: [small values, large values].
        let mut transferring = [None, None];
        while let Some(call_id) = self.timers.take_due(now) {
            let is_large = matches!(&call_id, CallId::Round(it) if self.core.is_large(&it.key));
            let transferring = transferring[usize::from(is_large)]
                .get_or_insert_with(|| self.transferring_acceptors(is_large));
            match call_id {
                CallId::Round(token) => {
                    // `prolong` helps a round that waits for a reply from one of these acceptors.
                    // `prolong_wait` helps a round that is backing off while a rival proposer sends
                    // a large value, which is worthwhile only while a quorum still responds.
                    self.core.prolong(now, &token, transferring);
                    if is_large && self.hears_quorum(slow_links::MAX_CONGESTED_SILENCE) {
                        self.core.prolong_wait(now, &token);
                    }
                    events.push(Event::TimerFired { token });
                }
                CallId::Listing(id) => {
                    // The transfer may be another call's, so limit the extensions for one page.
                    if let Some(listing) = self.listings.get_mut(&id)
                        && !transferring.is_empty()
                        && now < listing.page_at + MAX_TRANSFER_TIME
                    {
                        listing.deadline = now + listing.timeout;
                    }
                    self.on_listing_timer(id, now, ctx);
                }
                // The sender of an inquiry has its own timeout.
                CallId::Inquiry(_) => {}
            }
        }
        self.handle_events(events, ctx);
        if let Some(at) = self.timers.first().into_iter().chain(self.task_timers.first()).min() {
            self.wake_by(at, ctx);
        }
    }
}

impl Actor for Proposer {
    type Context = Context<Self>;
}

impl Handler<Replies> for Proposer {
    type Result = ();

    fn handle(&mut self, Replies { from, replies }: Replies, ctx: &mut Context<Self>) {
        let (mut events, mut fenced) = (std::mem::take(&mut self.events), Vec::new());
        for (call_id, reply) in replies {
            match call_id {
                CallId::Round(token) => {
                    if let Some(reply) = &reply {
                        self.note_rejection(&from, reply);
                        self.stalls.note_reply(&from, reply);
                    }
                    events.push(Event::Replied { token, from: from.clone(), reply });
                }
                CallId::Listing(id) if matches!(reply, Some(Reply::Fenced(_))) => {
                    events.extend(lesson_of(&from, &reply));
                    fenced.push(id);
                }
                CallId::Listing(id) => {
                    events.extend(lesson_of(&from, &reply));
                    self.on_listed(id, &from, reply, ctx);
                }
                CallId::Inquiry(id) => {
                    events.extend(lesson_of(&from, &reply));
                    if let Some(answer) = self.inquiries.remove(&id) {
                        let _ = answer.send(reply);
                    }
                }
            }
        }
        self.handle_events(events.drain(..), ctx);
        self.events = events;
        // An acceptor rejected these listings as outdated. Restart them only now, after the core
        // has learned the newer configuration or garbage collection number from that rejection.
        for id in fenced {
            if !self.restart_listing(id, ctx) {
                self.on_listed(id, &from, None, ctx);
            }
        }
    }
}

/// The event for the core, if the reply to a listing or an inquiry is a rejection to act on.
fn lesson_of(by: &AcceptorId, reply: &Option<Reply>) -> Option<Event> {
    Event::lesson_of(by, reply.as_ref()?)
}
