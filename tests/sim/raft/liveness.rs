//! A healthy quorum serves, whatever the other members do.
//!
//! Faults that end hide a cluster that waits for their end. So this phase, like TigerBeetle's,
//! spares one quorum and makes all other [faults](super::lasting) permanent. It checks that:
//!
//! - within a bounded time each member of the quorum commits, reads and is ready, and again after
//!   each restart or command of an operator;
//! - a leader in the quorum keeps serving, except briefly after it has asked a successor to campaign,
//!   or once a faulty successor has ended its term;
//! - [renewed leases](super::renewals) live, and abandoned ones end;
//! - the [health](super::health) of each member, faulty or not, says whether writes through it work.
//!
//! Its second part, [`interruptions`](super::interruptions), gives the quorum itself short faults.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all};
use kv::{Command, Key};
use raft::{DistrustReason, Replica, ReplicaId};
use seeds::pick;
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::faults::{hand_over, move_leader};
use super::focus::Focus;
use super::is_found;
use super::lasting::{Faults, stop};
use super::limits::Limit;
use super::machine::{LONGEST_ELECTION, start};
use super::renewals::{Expiry, Renewals};
use super::world::World;
use crate::bugs::Bug;

/// If links are only cut, some majority must serve within this many election timeouts.
const MAJORITY_ELECTIONS: u32 = 12;
/// The quorum must serve within this many. A member that has handed over declines to lead for 10 s.
const QUORUM_ELECTIONS: u32 = 60;
/// For this many, nothing happens at the end.
const QUIET_ELECTIONS: u32 = 8;
/// Requests may time out for this many after a successor was asked to campaign.
const TRANSFER_ELECTIONS: u32 = 2;
/// A failed transfer may take one election timeout of this.
const TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(200);
const EVENTS: usize = 2;
/// The number and the size of the values that queue up on slow links.
const BACKLOG: (usize, usize) = (12, 1_500);
/// Its clients are those that ask here, one for each replica.
const CLIENTS: u64 = 900;

#[derive(Clone, Copy, Debug)]
enum Event {
    Restart(ReplicaId),
    MoveLeader(ReplicaId),
    HandOver,
}

struct Failure {
    why: String,
    /// Whether the property holds only if every member of the quorum takes part.
    needs_whole_quorum: bool,
}

struct Phase<'a> {
    world: &'a Rc<World>,
    faults: &'a Faults,
}

/// Runs the phase, if the seed has one.
pub async fn endure(world: &Rc<World>, voters: &[ReplicaId]) {
    let Some(faults) = Faults::draw(world, voters) else { return };
    world.count(|counts| counts.liveness_phases += 1);
    let phase = Phase { world, faults: &faults };
    let renewals = Renewals::grant(world, &faults.quorum).await;
    // A member with a torn tail leaves the quorum dependent on the others. If those are only cut off,
    // a leader that keeps its majority still commits promptly, and must get leases right.
    let run = async {
        phase.run().await.map_err(|why| Failure { why, needs_whole_quorum: true })?;
        let ended = renewals.until_abandoned_end().await;
        ended.map_err(|why| Failure { why, needs_whole_quorum: !faults.are_only_cuts() })
    };
    let result = tokio::select! {
        biased;
        () = faults.inject(world) => unreachable!("the faults are permanent"),
        Expiry { why, has_kept_leader } = renewals.keep_alive() => {
            let could_renew = has_kept_leader && phase.is_led() && faults.are_only_cuts();
            Err(Failure { why, needs_whole_quorum: !could_renew })
        }
        result = run => result,
    };
    match result {
        Err(it) if it.needs_whole_quorum && has_torn_tail(world, &faults.quorum) => {
            Limit::TornTail.note(world)
        }
        Err(Failure { why, .. }) if are_voters(world, voters) => {
            world.fail(format!("{why}, with {faults:?}"))
        }
        Err(_) => Limit::VotersChanged.note(world),
        Ok(()) => {}
    }
    faults.remove(world);
    renewals.release().await;
}

impl Phase<'_> {
    async fn run(&self) -> Result<(), String> {
        let began = self.world.now();
        self.until_served().await?;
        self.world.count(|counts| counts.recovery_milliseconds += self.world.now() - began);
        for _ in 0..EVENTS {
            self.cause(self.draw_event()).await?;
            self.until_served().await?;
        }
        self.serves_during(sleep(QUIET_ELECTIONS * LONGEST_ELECTION)).await?;
        if self.faults.are_only_cuts() && !self.majority_serves().await {
            return Err("a majority is connected and serves no longer".into());
        }
        self.until_served().await?;
        super::health::check(self.world, &self.faults.voters()).await
    }

    fn draw_event(&self) -> Event {
        use Event::{HandOver, MoveLeader, Restart};
        let random = &mut self.world.random();
        let healthy = *pick(random, &self.faults.quorum);
        let other = *pick(random, &self.faults.others);
        *pick(
            random,
            &[
                Restart(healthy),
                HandOver,
                MoveLeader(healthy),
                MoveLeader(other),
                MoveLeader(other),
            ],
        )
    }

    async fn cause(&self, event: Event) -> Result<(), String> {
        let world = self.world;
        if !self.faults.slow_links.is_empty() {
            self.build_backlog().await;
        }
        world.note(|| format!("event: {event:?}"));
        match event {
            Event::Restart(id) => {
                stop(world, id);
                start(world, id);
                Ok(())
            }
            Event::MoveLeader(to) => self.serves_during(move_leader(world, to)).await,
            Event::HandOver => {
                hand_over(world);
                self.serves_during(sleep(LONGEST_ELECTION)).await
            }
        }
    }

    async fn build_backlog(&self) {
        for number in 0..BACKLOG.0 {
            let value = vec![b'v'; BACKLOG.1];
            self.ask(
                self.faults.quorum[0],
                &format!("backlog-{number}"),
                Command::Set(value.into()),
            )
            .await;
        }
    }

    async fn until_served(&self) -> Result<(), String> {
        let began = Instant::now();
        let quorum = &self.faults.quorum;
        let mut has_majority = false;
        loop {
            let serving = self.count_serving(quorum).await;
            if serving == quorum.len() {
                return Ok(());
            }
            if self.majority_serves().await {
                has_majority = true;
                if self.has_no_better_leader() {
                    Limit::NoBetterLeader.note(self.world);
                    return Ok(());
                }
            }
            let is_urgent = self.faults.are_only_cuts() && !has_majority;
            if is_urgent && began.elapsed() > MAJORITY_ELECTIONS * LONGEST_ELECTION {
                return Err("a majority is connected, but none serves".into());
            }
            if began.elapsed() > QUORUM_ELECTIONS * LONGEST_ELECTION {
                return Err(format!("only {serving} of the healthy quorum serve"));
            }
            sleep(PAUSE).await;
        }
    }

    /// Fails if a leader in the quorum stops serving without a successor.
    async fn serves_during(&self, event: impl Future) -> Result<(), String> {
        let quorum = &self.faults.quorum;
        let is_led = self.is_led();
        let began = Instant::now();
        let term = self.term();
        let is_over = Cell::new(false);
        let check = async {
            while is_led && !is_over.get() {
                sleep(PAUSE).await;
                let id = *pick(&mut self.world.random(), quorum);
                let lately = began.max(Instant::now() - TRANSFER_ELECTIONS * LONGEST_ELECTION);
                let is_excused = || {
                    self.has_asked(&self.faults.voters(), lately)
                        || self.has_asked(&self.faults.others, began) && self.term() != term
                };
                if !self.serves(id).await && !is_excused() {
                    return Err(format!("member {id} of a healthy quorum has stopped serving"));
                }
            }
            Ok(())
        };
        let run = async {
            event.await;
            is_over.set(true);
        };
        join(run, check).await.1
    }

    fn is_led(&self) -> bool {
        self.world.leader().is_some_and(|id| self.faults.quorum.contains(&id))
    }

    /// The highest term in the quorum.
    fn term(&self) -> Option<u64> {
        let machines = self.world.machines.borrow();
        self.faults.quorum.iter().filter_map(|id| machines[id].replica().map(Replica::term)).max()
    }

    /// Whether a leader has asked one of these members to campaign, which had its whole log.
    fn has_asked(&self, ids: &[ReplicaId], since: Instant) -> bool {
        let accepted = self.world.network.accepted_transfers.borrow();
        ids.iter().any(|id| accepted.get(id) >= Some(&since))
    }

    async fn majority_serves(&self) -> bool {
        self.count_serving(&self.faults.voters()).await >= self.faults.quorum.len()
    }

    async fn count_serving(&self, ids: &[ReplicaId]) -> usize {
        let results = join_all(ids.iter().map(|id| self.serves(*id))).await;
        self.world.note(|| format!("of {ids:?}, these serve: {results:?}"));
        results.into_iter().filter(|serves| *serves).count()
    }

    /// Whether a member commits, reads and is ready. `/readyz` makes the same calls after its read.
    async fn serves(&self, id: ReplicaId) -> bool {
        // What is unknown about one key is not searched in the history of the next.
        let key = format!("round-{}", self.world.tick());
        let is_ready = |it: &Replica| it.is_published() && it.why_not_ready().is_none();
        self.ask(id, &key, Command::Add(1)).await
            && self.ask(id, &key, Command::Get).await
            && self.world.machines.borrow()[&id].replica().is_some_and(is_ready)
    }

    async fn ask(&self, id: ReplicaId, key: &str, command: Command) -> bool {
        let key = Key::try_from(key).expect("a valid key");
        submit(self.world, CLIENTS + id, id, key, command.into(), TIMEOUT).await.is_some()
    }

    fn has_no_better_leader(&self) -> bool {
        let leader = self.world.leader().filter(|id| self.faults.others.contains(id));
        let priorities = self.world.priorities.borrow();
        let mut willing = self.faults.quorum.iter().filter(|id| priorities.get(id) != Some(&0));
        leader.is_some_and(|leader| !willing.any(|id| self.faults.is_better_connected(*id, leader)))
    }
}

pub fn has_torn_tail(world: &World, ids: &[ReplicaId]) -> bool {
    let machines = world.machines.borrow();
    let mut doubts = ids.iter().filter_map(|id| machines[id].replica()?.doubt());
    doubts.any(|(doubt, _)| doubt == DistrustReason::Torn)
}

/// Whether these are still the voters. A change of members that was in flight may have gone on, and
/// then the healthy members may not be a quorum.
pub fn are_voters(world: &World, voters: &[ReplicaId]) -> bool {
    let machines = world.machines.borrow();
    let replicas = voters.iter().filter_map(|id| machines[id].replica());
    replicas.map(|replica| replica.metrics().membership_config).all(|effective| {
        let membership = effective.membership();
        membership.get_joint_config().len() == 1
            && membership.voter_ids().eq(voters.iter().copied())
    })
}

#[test]
fn finds_transfers_to_a_member_that_lags() {
    is_found(Bug::TransfersBlindly, Focus::Liveness(3), &["has stopped serving"]);
}

#[test]
fn finds_leaders_that_leave_a_healthy_member_cut_off() {
    is_found(Bug::StrandsFollowers, Focus::Liveness(3), &["of the healthy quorum serve"]);
}

#[test]
fn finds_expiries_by_a_leader_that_only_a_minority_can_call() {
    is_found(Bug::TrustsOneCaller, Focus::Liveness(5), &["was renewed"]);
}

#[test]
fn finds_expiries_that_such_a_minority_proposes() {
    is_found(Bug::TrustsForwardedExpiries, Focus::Liveness(5), &["was renewed"]);
}
