//! The replica actor, which receives the requests of clients and other replicas, and its storage
//! thread.

mod election_timeout;
pub(super) mod keyspace;
pub(super) mod standby;

use std::collections::BTreeMap;
use std::io;
use std::sync::LazyLock;
use std::thread::JoinHandle;
use std::time::Duration;

use actix::{
    Actor, Addr, AsyncContext, Context, Handler, ResponseFuture, StreamHandler, WrapFuture,
};
use serde_json::{Value, json};
use tokio::sync::mpsc::Receiver;
use tokio::time::Instant;

use super::acceptor::end_with_broken_disk;
use super::failed_proposals::FAILED_PROPOSALS;
use super::pauses::Moment;
use super::raft_loop::{Client, RaftLoop, Request, name_silent};
use super::service::{ChangeMembers, List, LocalView, MemberView, RaiseNumber, Service, Submit};
use crate::identity::FeatureLevel;
use crate::kv::v2::Node;
use crate::kv::{Answer, Key, Listed, Record, Refusal, Scope};
use crate::raft::{self, ChangeError, CommandBatch, Job, Reply, Store};
use crate::rpc::{ServeReplica, distances};

/// The actor through which a node's replica is asked.
#[derive(Clone)]
pub struct Replica(pub raft::Replica);

impl Replica {
    /// Starts the actor on the current thread, with a handle that sends it requests in batches.
    pub(crate) fn start_with_handle(self) -> (Addr<Self>, RaftLoop) {
        let (handle, inboxes) = RaftLoop::new(self.0.clone());
        let address = Replica::create(|ctx| {
            inboxes.into_iter().for_each(|inbox| _ = ctx.add_stream(inbox));
            self
        });
        (address, handle)
    }

    /// Starts the requests of one turn. They share the work: one read index for all reads, and one
    /// task for each batch of commands. The actor's context would poll all of its futures whenever
    /// one is woken, so they are not spawned there.
    fn begin(&self, requests: Vec<Request>) {
        let (mut writes, mut reads) = (Vec::new(), Vec::<(Duration, Vec<Client<()>>)>::new());
        for request in requests {
            match request {
                Request::Execute(command, timeout, client) => {
                    CommandBatch::add(&mut writes, command, timeout, client);
                }
                Request::CatchUp(timeout, client) => match reads.last_mut() {
                    Some((shared, clients)) if *shared == timeout => clients.push(client),
                    _ => reads.push((timeout, vec![client])),
                },
                Request::Run(work) => work(self.0.clone()),
            }
        }
        for CommandBatch { commands, tags: clients, timeout, .. } in writes {
            let (replica, deadline) = (self.0.clone(), deadline(timeout));
            actix::spawn(async move {
                let arrived = Moment::now();
                let is_withdrawn = |at: usize| clients[at].has_gone() || arrived.precedes_pause();
                let results = replica.execute_all(commands, deadline, &is_withdrawn).await;
                FAILED_PROPOSALS.inc_by(results.iter().filter(|it| it.is_err()).count() as u64);
                clients.into_iter().zip(results).for_each(|(client, it)| client.respond(it));
            });
        }
        for (timeout, clients) in reads {
            let (replica, deadline) = (self.0.clone(), deadline(timeout));
            actix::spawn(async move {
                let result = replica.catch_up(deadline).await;
                clients.into_iter().for_each(|client| client.respond(result.clone()));
            });
        }
    }
}

impl Actor for Replica {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        LazyLock::force(&FAILED_PROPOSALS);
        // Stale reads should work in a later partition, even if no client has read before it.
        let replica = self.0.clone();
        let catch_up = async move {
            while replica.catch_up(deadline(Service::TIMEOUT)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        ctx.spawn(catch_up.into_actor(self));
    }
}

fn deadline(timeout: Duration) -> Instant {
    Instant::now() + timeout
}

impl StreamHandler<Vec<Request>> for Replica {
    fn handle(&mut self, requests: Vec<Request>, _: &mut Context<Self>) {
        self.begin(requests);
    }
}

/// A batch of one, for a [`Service`] that is assembled from public parts.
impl Handler<Submit> for Replica {
    type Result = ();

    fn handle(&mut self, message: Submit, _: &mut Context<Self>) {
        let (actor, Submit { key, submission, timeout, answer, permit }) = (self.clone(), message);
        actix::spawn(async move {
            let (request, answered) = Request::submit(&actor.0, key, submission, timeout, permit);
            actor.begin(vec![request]);
            // The client may have gone.
            let _ = answer.send(answered.await);
        });
    }
}

impl Handler<List> for Replica {
    type Result = ();

    fn handle(&mut self, message: List, _: &mut Context<Self>) {
        let replica = self.0.clone();
        actix::spawn(async move {
            let List { prefix, scope, timeout, answer, permit } = message;
            if let Err(refusal) = replica.catch_up(deadline(timeout)).await {
                let _ = answer.send(Err(name_silent(&replica, refusal)));
                return;
            }
            let state = replica.state().clone();
            // It may read much: not here.
            tokio::task::spawn_blocking(move || {
                let _ = answer.send(state.list(&prefix, scope));
                drop(permit);
            });
        });
    }
}

impl Handler<ChangeMembers> for Replica {
    type Result = ();

    fn handle(&mut self, message: ChangeMembers, _: &mut Context<Self>) {
        let replica = self.0.clone();
        actix::spawn(async move {
            let ChangeMembers { change, timeout, answer, permit } = message;
            let _ = answer.send(replica.change(change, deadline(timeout)).await);
            drop(permit);
        });
    }
}

impl Handler<RaiseNumber> for Replica {
    type Result = ResponseFuture<Result<(), ChangeError>>;

    fn handle(&mut self, RaiseNumber(raise): RaiseNumber, _: &mut Context<Self>) -> Self::Result {
        let replica = self.0.clone();
        Box::pin(async move { replica.raise(raise, deadline(Service::TIMEOUT)).await })
    }
}

impl Handler<ServeReplica> for Replica {
    type Result = ResponseFuture<Vec<Reply>>;

    fn handle(
        &mut self,
        ServeReplica { from, calls, held }: ServeReplica,
        _: &mut Context<Self>,
    ) -> Self::Result {
        let replica = self.0.clone();
        Box::pin(async move {
            let replies = replica.serve_all(from, calls).await;
            drop(held);
            replies
        })
    }
}

impl LocalView for Replica {
    fn get(&self, key: &Key) -> Result<Answer, Refusal> {
        self.0.state().get(key)
    }

    fn list(&self, prefix: &str, scope: Scope) -> Result<Listed, Refusal> {
        self.0.state().list(prefix, scope)
    }

    fn export(&self, take: &mut dyn FnMut(Vec<(Key, Record)>) -> bool) -> Result<u64, Refusal> {
        self.0.state().export(take)
    }

    fn export_nodes(&self, take: &mut dyn FnMut(Vec<Node>) -> bool) -> Result<u64, Refusal> {
        self.0.state().export_nodes(take)
    }

    fn members(&self) -> Vec<MemberView> {
        let leader = self.0.leader().filter(|_| self.0.hears_leader());
        let members = self.0.state().members();
        let voters: Vec<u64> = members.membership.voter_ids().collect();
        let view = |(id, member): (&u64, &raft::Member)| {
            let profile = members.profiles.get(id);
            MemberView {
                id: *id,
                name: profile.map(|profile| profile.name.clone()).unwrap_or_default(),
                peer_url: member.peer_url.clone(),
                client_url: profile.and_then(|it| it.client_urls().next()).map(str::to_owned),
                is_voter: voters.contains(id),
                is_leader: leader == Some(*id),
            }
        };
        members.membership.nodes().map(view).collect()
    }

    fn show_this_node(&self) -> bool {
        self.0.is_published()
    }

    fn serves_stale_reads(&self) -> bool {
        self.0.has_caught_up()
    }

    fn level_due(&self) -> Option<FeatureLevel> {
        self.0.level_due()
    }

    fn feature_level(&self) -> FeatureLevel {
        self.0.state().feature_level()
    }

    fn describe(&self) -> Value {
        let (metrics, leader) =
            (self.0.metrics(), self.0.leader().filter(|_| self.0.hears_leader()));
        // A leader that no quorum hears has stepped down, whatever openraft calls it.
        let role = match metrics.state.is_leader() && leader != Some(metrics.id) {
            true => "follower".into(),
            false => format!("{:?}", metrics.state).to_lowercase(),
        };
        let index = |id: &Option<raft::LogId>| id.as_ref().map(|id| id.index);
        let milliseconds = |time: Duration| time.as_secs_f64() * 1000.0;
        let lags = self.0.replication_lags();
        let replication = metrics.replication.as_ref().map(|replication| {
            let progress = replication.iter().map(|(id, matched)| {
                let (matched, lag) = (index(matched), lags.get(id));
                let progress = json!({
                    "matchIndex": matched,
                    "nextIndex": matched.map_or(0, |index| index + 1),
                    "lagMs": lag.map(|lag| milliseconds(lag.time)),
                    "blocksWrites": lag.is_some_and(|lag| lag.blocks_writes),
                });
                (id.to_string(), progress)
            });
            progress.collect::<serde_json::Map<String, Value>>()
        });
        let committed = index(&metrics.cluster_committed);
        let uncommitted =
            metrics.last_log_index.map(|last| last.saturating_sub(committed.unwrap_or_default()));
        let summary = self.0.state().summary();
        let generations = self.0.generations();
        let known: BTreeMap<u64, u64> =
            generations.known.iter().map(|(id, known)| (*id, known.count)).collect();
        let contacts =
            self.0.contacts().into_iter().map(|(id, raft::Contact { silence, round_trip })| {
                let silence =
                    distances::unexplained(silence, round_trip.min(distances::farthest()));
                let (silent, round_trip) = (milliseconds(silence), milliseconds(round_trip));
                (id.to_string(), json!({ "silentMs": silent, "roundTripMs": round_trip }))
            });
        let contacts: serde_json::Map<String, Value> = contacts.collect();
        // Under a timeout that is far too short, probes are given up, and only the links know.
        let others = self.0.other_voters().into_iter();
        let farthest = others.map(|(url, probed)| probed.max(distances::distance_to(&url))).max();
        let suggested =
            farthest.and_then(|it| election_timeout::suggest(self.0.election_timeout(), it));
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        let learners: Vec<u64> =
            metrics.membership_config.membership().non_write_voter_ids().collect();
        json!({
            "id": metrics.id,
            "role": role,
            "term": metrics.current_term,
            "votedFor": metrics.vote.leader_id.voted_for,
            "leader": leader,
            "log": {
                "lastIndex": metrics.last_log_index,
                "commitIndex": committed,
                "uncommitted": uncommitted,
                "appliedIndex": summary.applied.index(),
                "purgedIndex": index(&metrics.purged),
                "snapshotIndex": index(&metrics.snapshot),
            },
            "changes": summary.applied.changes,
            "voters": voters,
            "voterSets": metrics.membership_config.membership().get_joint_config(),
            "isConfirmed": self.0.takes_part(),
            "fullMembers": self.0.full_members(),
            "unfitMembers": self.0.unfit_members(),
            "learners": learners,
            "retired": summary.members.retired,
            "replication": replication,
            "contacts": contacts,
            "suggestedElectionMs": suggested.map_or(0.0, milliseconds),
            "learnerLagMs": standby::lag(summary.members.is_learner(metrics.id)).map(milliseconds),
            "leaderChanges": self.0.leader_changes(),
            "generation": generations.own.count,
            "knownGenerations": known,
        })
    }

    fn hash(&self) -> Result<Value, Refusal> {
        let hash = self.0.state().hash().map_err(|error| Refusal::Failed(error.to_string()))?;
        Ok(json!({
            "appliedIndex": hash.applied.index(),
            "changes": hash.applied.changes,
            "keys": hash.keys,
            "hash": format!("{:016x}", hash.hash),
        }))
    }
}

/// A group is written once it holds this many jobs.
const MAX_GROUP_JOBS: usize = 256;

/// Starts the thread that waits for the disk of a replica. While one group is
/// written, the next one collects in the queue. It ends when nobody can send jobs any
/// more; join it then to know that the disk is closed.
pub fn start_replica_storage(store: Store, jobs: Receiver<Job>) -> io::Result<JoinHandle<()>> {
    let thread = std::thread::Builder::new().name("storage-replica".into());
    thread.spawn(move || run(store, jobs))
}

fn run(mut store: Store, mut jobs: Receiver<Job>) {
    let syncer = store.syncer();
    let sync = || syncer.sync().unwrap_or_else(|error| end_with_broken_disk("replica", &error));
    std::thread::scope(|scope| {
        // One request is enough, because a sync covers all that was staged before it.
        let (request_sync, requests) = std::sync::mpsc::sync_channel(1);
        let thread = std::thread::Builder::new().name("sync-replica".into());
        let has_thread = thread.spawn_scoped(scope, move || requests.iter().for_each(|()| sync()));
        while let Some(first) = jobs.blocking_recv() {
            let mut group = vec![first];
            while group.len() < MAX_GROUP_JOBS
                && let Ok(job) = jobs.try_recv()
            {
                group.push(job);
            }
            match store.stage_jobs(group) {
                Ok(false) => {}
                Ok(true) if has_thread.is_ok() && store.should_overlap_sync() => {
                    _ = request_sync.try_send(())
                }
                Ok(true) => sync(),
                Err(error) => end_with_broken_disk("replica", &error),
            }
        }
    });
}
