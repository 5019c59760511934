//! Handles operators' messages to a proposer, and logs problems with the cluster's membership.
//!
//! `self.core` is the CASPaxos state machine, and `handle_events` in `mod.rs` calls the methods
//! here for its effects. A *configuration* lists the acceptors and quorums, and its *epoch* is its
//! number. A node may run several proposers (*shards*, or *siblings*). Only the first has the
//! `keeper`, which saves the configuration, so `keeper.is_some()` also makes the node log a change
//! only once.

use actix::{Context, Handler, MessageResult};
use caspaxos::{
    AcceptorId, Collected, CommandId, Configuration, Epoch, Event, Fence, ReconfigurationError,
    Reply, StaleStore, Unidentified,
};
use health::status::{
    AcceptorLink, CachedPromises, ProposerCounts, ProposerQueues, ProposerStatus,
};
use identity::ClusterId;
use peer::CallId;
use service::RepeatedWarning;

use super::sweeps::Raised;
use super::{Operator, Proposer};
use crate::actors::admin::{
    Describe, FindObstacles, Follow, Inquire, Obstacles, Reconfigure, Siblings,
};

/// The advice for an acceptor that has lost data.
const ADVICE: &str =
    "unless self-repair does so, remove it and add it again: gryadkactl acceptors shrink";

/// How long a successful round counts as evidence that there is a quorum.
const RECENT: std::time::Duration = std::time::Duration::from_secs(3);

/// Rate-limits the warnings about an acceptor that does not serve this proposer.
#[derive(Default)]
pub(super) struct RejectionWarnings {
    cause: RepeatedWarning,
    remedy: RepeatedWarning,
    /// At the acceptor's latest rejection: the number of successful rounds so far, and the time.
    successes: Option<(u64, std::time::Instant)>,
}

impl Proposer {
    pub(super) fn configured(&mut self, configuration: Configuration) {
        for sibling in &self.siblings {
            sibling.do_send(Follow(configuration.clone()));
        }
        if self.keeper.is_some() {
            log::info!(
                "configuration {} is active: accept quorum {} of {:?}, prepare quorum {} of {:?}",
                configuration.epoch.0,
                configuration.accept.size,
                configuration.accept.acceptors,
                configuration.prepare.size,
                configuration.prepare.acceptors,
            );
        }
        self.view.set(configuration);
        self.publish_level();
        self.keep();
    }

    fn keep(&self) {
        if let (Some(keeper), Some(kept)) = (&self.keeper, self.view.to_store()) {
            keeper.keep(kept);
        }
    }

    pub(super) fn identified(&mut self, cluster: ClusterId) {
        self.unidentified = None;
        if self.keeper.is_some() {
            log::info!("this node belongs to cluster {cluster}");
        }
        self.view.cluster().set(cluster);
        self.keep();
    }

    pub(super) fn not_identified(&mut self, why: Unidentified) {
        let warnings = self.unidentified.take().map(|(_, warnings)| warnings);
        let mut warnings = warnings.unwrap_or_default();
        if self.keeper.is_some() {
            warnings.say(&format_args!("no cluster yet: {}", self.explain_unidentified(&why)));
        }
        self.unidentified = Some((why, warnings));
    }

    /// Warns about an acceptor whose store is a stale copy. A store's *generation* is a counter
    /// that the other acceptors record; here `witness` knows a later one than the store reports.
    pub(super) fn found_old_copy(&mut self, old: &StaleStore) {
        let StaleStore { acceptor, told, witness, known } = old;
        let why = format!(
            "was restored from an old copy, or was replaced while it was stopped, so it lacks \
             acknowledged writes: its store is at generation {} of configuration {}, but acceptor \
             {witness} has recorded generation {} of configuration {}",
            told.generation.count, told.epoch.0, known.generation.count, known.epoch.0,
        );
        let remedy = format!(
            "If you have newer data of it, start it on that. Otherwise, {ADVICE} {acceptor}, then wipe \
             its data and grow {acceptor}"
        );
        self.warn_about(acceptor, &why, Some(remedy));
    }

    /// Warns if the reply shows that an acceptor no longer serves this proposer.
    pub(super) fn note_rejection(&mut self, id: &AcceptorId, reply: &Reply) {
        let (why, remedy) = match reply {
            Reply::NotAMember => (
                "is not admitted, so it has lost its data (was its data directory removed?)".into(),
                Some(format!("To repair it, {ADVICE} {id}, then grow {id}")),
            ),
            Reply::OtherCluster { held } => {
                let ours = self.core.cluster().map_or("none".into(), |ours| ours.to_string());
                let why = format!(
                    "belongs to cluster {held}, and this node to cluster {ours}; stop whichever \
                     has the data of another cluster, and move that data away"
                );
                (why, Some(format!("If that is the acceptor, {ADVICE} {id}, then grow {id}")))
            }
            Reply::TooHigh => {
                let why = "rejects this node's ballots as implausibly high; check both nodes for corrupt data";
                (why.into(), None)
            }
            _ => return,
        };
        self.warn_about(id, &why, remedy);
    }

    /// Logs a warning. The `remedy` needs a quorum, so it is included only if rounds still succeed.
    fn warn_about(&mut self, id: &AcceptorId, why: &str, remedy: Option<String>) {
        if !self.is_member(id) {
            return;
        }
        let (counts, said) =
            (self.core.load().counts, self.refusing.entry(id.clone()).or_default());
        let now = counts.reads + counts.accepts;
        let before = said.successes.replace((now, std::time::Instant::now()));
        match remedy
            .filter(|_| before.is_some_and(|(count, at)| count < now && at.elapsed() < RECENT))
        {
            None => said.cause.say(&format_args!(
                "acceptor {id} is refused: it {why}. While there is no quorum, keep its data, and \
                 start any acceptor that is down"
            )),
            Some(remedy) => said.remedy.say(&format_args!(
                "acceptor {id} is refused: it {why}; the others keep serving without it. {remedy}"
            )),
        };
    }

    pub(super) fn is_member(&self, id: &AcceptorId) -> bool {
        self.core.configuration().acceptors().any(|member| member == id)
    }

    pub(super) fn reconfigured(
        &mut self,
        id: CommandId,
        result: Result<Epoch, ReconfigurationError>,
    ) {
        if let Some(Operator::OfStep(answer)) = self.operators.remove(&id) {
            let tell = move || drop(answer.send(result));
            // Respond only after the active configuration has been saved.
            match &self.keeper {
                Some(keeper) => keeper.then(tell),
                None => tell(),
            }
        }
    }

    /// Responds to the caller of a finished garbage collection. A *watermark* is a collection that
    /// only raises a bound on ballots. If it is incomplete, its caller sees the channel close.
    pub(super) fn collected(&mut self, id: CommandId, collected: Collected) {
        match self.operators.remove(&id) {
            Some(Operator::OfCollection(answer)) => drop(answer.send(collected)),
            Some(Operator::Watermark(answer)) if collected.left == 0 => {
                let _ = answer.send(Raised { due: self.core.due_floor() });
            }
            Some(Operator::Watermark(_) | Operator::OfStep(_)) | None => {}
        }
    }
}

impl Handler<Reconfigure> for Proposer {
    type Result = ();

    fn handle(&mut self, message: Reconfigure, ctx: &mut Context<Self>) {
        let Reconfigure { step, timeout, answer } = message;
        let id = self.next_serial();
        let is_listed =
            |id| step.prepare.acceptors.contains(id) || step.accept.acceptors.contains(id);
        for (acceptor, address) in step.addresses.iter().filter(|(id, _)| is_listed(*id)) {
            self.link_one(acceptor, Some(address), ctx);
        }
        self.operators.insert(id, Operator::OfStep(answer));
        let deadline = self.now() + timeout;
        self.handle_events([Event::Reconfigure { id, step, deadline }], ctx);
    }
}

impl Handler<Inquire> for Proposer {
    type Result = ();

    fn handle(&mut self, message: Inquire, ctx: &mut Context<Self>) {
        let Inquire { to, address, request, answer } = message;
        // Without a call, return: dropping `answer` tells the caller that no reply will come.
        let Some(call) = self.core.call(&to, request) else { return };
        let id = self.next_serial();
        // Ignore the caller's address for a member, whose address is in the configuration.
        let address = address.filter(|_| !self.is_member(&to));
        self.link_one(&to, address.as_ref(), ctx);
        self.inquiries.retain(|_, answer| !answer.is_closed());
        self.inquiries.insert(id, answer);
        // `false`: the call must not wait for a batch to fill.
        self.links[&to].send(CallId::Inquiry(id), call, false);
    }
}

impl Handler<Siblings> for Proposer {
    type Result = ();

    fn handle(&mut self, Siblings(siblings): Siblings, _: &mut Context<Self>) {
        self.siblings = siblings;
    }
}

impl Handler<Follow> for Proposer {
    type Result = ();

    fn handle(&mut self, Follow(configuration): Follow, ctx: &mut Context<Self>) {
        let (epoch, configuration) = (configuration.epoch, Some(configuration));
        // Pass it on as a *fence*, the form in which an acceptor reports a newer configuration.
        let fence = Fence { epoch, configuration, ..Fence::default() };
        self.handle_events([Event::FenceLearned(fence)], ctx);
    }
}

impl Handler<Describe> for Proposer {
    type Result = ();

    fn handle(&mut self, Describe { answer }: Describe, _: &mut Context<Self>) {
        let links = self.links.iter().filter(|(id, _)| self.is_member(id));
        let blocking = self.blocking_acceptors(self.now());
        let acceptors = links.map(|(id, link)| {
            let load = link.load();
            let shown = AcceptorLink {
                queued: load.queued,
                batches_in_flight: load.batches_in_flight,
                round_trip_ms: load.round_trip.as_secs_f64() * 1000.0,
                problem: self.view.store_problems.current(id),
                silent_ms: load.silence.as_secs_f64() * 1000.0,
                blocks_writes: blocking.contains(id),
            };
            (id.to_string(), shown)
        });
        let load = self.core.load();
        let caspaxos::Counts { phases, reads, accepts, one_round_accepts, conflicts, given_up } =
            load.counts;
        let status = ProposerStatus {
            cluster_id: self.core.cluster().map(|id| id.to_string()),
            unidentified: self.unidentified.as_ref().map(|(why, _)| self.explain_unidentified(why)),
            ballot: self.core.last_ballot().to_string(),
            age: self.core.age().0,
            cached_promises: CachedPromises { keys: load.cached, bytes: load.cached_bytes },
            queues: ProposerQueues {
                keys: load.keys,
                commands: load.commands,
                backing_off: load.backing_off,
            },
            round_trip_ms: load.round_trip.as_secs_f64() * 1000.0,
            acceptors: acceptors.collect(),
            counts: ProposerCounts {
                phases,
                reads,
                accepts,
                one_round_accepts,
                conflicts,
                given_up,
            },
            shards: Vec::new(),
        };
        // Ignore the error if the caller has gone.
        let _ = answer.send(status);
    }
}

impl Handler<FindObstacles> for Proposer {
    type Result = MessageResult<FindObstacles>;

    fn handle(&mut self, _: FindObstacles, _: &mut Context<Self>) -> Self::Result {
        let full_own = self.view.store_problems.own_if_full();
        let full = self.core.full_acceptors().iter().chain(&full_own);
        MessageResult(Obstacles {
            full_acceptors: full.map(ToString::to_string).collect(),
            is_quorum_full: self.core.is_quorum_full(),
            is_stalled: self.stalls.stops_only_writes(self.now(), self.core.configuration()),
        })
    }
}
