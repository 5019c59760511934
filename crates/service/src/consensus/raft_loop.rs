//! Sends requests from any thread to the replica actor, whose event loop runs all Raft futures.
//!
//! The requests from one turn of a thread's event loop arrive as one message. Each carries its
//! admission permit until the reply, so a client that disconnects frees no capacity early.
//!
//! API handlers use `RaftLoop`, and the actor passes each batch that it receives to `serve`. A
//! *permit* counts a request against the node's limits on work in flight. To *catch up* is the
//! first step of a linearizable read: the replica gets a read index, and applies the log up to it.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures::FutureExt;
use identity::{Raise, RestoreMark};
use kv::v2::Indexed;
use kv::{Key, KeyResponse, RequestError, Submission};
use raft::{
    ChangeError, Changed, CommandBatch, LogCommand, MachineOutput, MemberChange, MemberRequest,
    Replica, ReplicaId, RestoreBatch, TokenId, to_answer,
};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::consensus::failed_proposals::FAILED_PROPOSALS;
use crate::consensus::handoff::{self, Handoff, Inbox};
use crate::limits::admission::Admission;
use crate::limits::permit::Permit;
use crate::node::context::Context;

const STOPPED: &str = "the node stopped before it had a response";

/// A handle to the replica actor, for any thread.
#[derive(Clone)]
pub struct RaftLoop {
    replica: Replica,
    requests: Handoff<Request>,
    /// A separate queue, so that a batch of reads does not wait for the clients of slower writes.
    reads: Handoff<Request>,
}

/// A request to the replica actor, which receives them in batches.
pub enum Request {
    Execute(LogCommand, Duration, Client<Indexed<MachineOutput>>),
    CatchUp(Duration, Client<()>),
    /// A task and its deadline. This queue does not limit tasks, so their senders must.
    Task(Box<Task>, Instant),
}

/// A request that is run on its own, unlike commands and reads, which are batched.
pub enum Task {
    /// Like [`Request::CatchUp`], without a permit. It is canceled when its client leaves.
    CatchUp(oneshot::Sender<Result<(), RequestError>>),
    /// A change that raftexample's or etcd's v2 API asks for. It keeps its permit until it ends.
    ChangeMembersV2(MemberChange, Permit, oneshot::Sender<Result<Changed, ChangeError>>),
    /// A change that only etcd's v3 API asks for.
    ChangeMembers(MemberRequest, oneshot::Sender<Result<(), ChangeError>>),
    /// Makes the members compare their states. The reply is the log index at which they do so.
    Compare(oneshot::Sender<Result<u64, RequestError>>),
    Defragment(oneshot::Sender<()>),
    /// Asks the other members when they last saw a login token. It is canceled with its client.
    FindTokenUse(TokenId, Duration, oneshot::Sender<()>),
    /// Raises the feature level, the lowest index for new writes, or the state of a restore.
    Raise(Raise, oneshot::Sender<Result<(), ChangeError>>),
    /// Applies a batch of restored data. The `RestoreMark` identifies the restore that sent it.
    Restore(RestoreMark, RestoreBatch, Client<Indexed<MachineOutput>>),
    TransferLeadership(ReplicaId, oneshot::Sender<bool>),
}

impl Task {
    async fn run(self, replica: Replica, deadline: Instant) {
        match self {
            Task::CatchUp(mut reply) => tokio::select! {
                biased;
                result = replica.catch_up(deadline) => drop(reply.send(result)),
                () = reply.closed() => {}
            },
            Task::ChangeMembersV2(change, _permit, reply) => {
                _ = reply.send(replica.change(change, deadline).await)
            }
            Task::ChangeMembers(request, reply) => {
                _ = reply.send(replica.request_change(request, deadline).await)
            }
            Task::Compare(reply) => _ = reply.send(replica.start_comparison(deadline).await),
            Task::Defragment(reply) => {
                _ = replica.defragment(deadline).map(|()| reply.send(())).await
            }
            Task::FindTokenUse(token, ttl, mut reply) => tokio::select! {
                () = replica.find_token_use(token, ttl, deadline) => { _ = reply.send(()) }
                () = reply.closed() => {}
            },
            Task::Raise(raise, reply) => _ = reply.send(replica.raise(raise, deadline).await),
            Task::Restore(run, batch, client) => {
                client.respond(replica.restore(run, batch, deadline).await)
            }
            Task::TransferLeadership(to, reply) => {
                _ = reply.send(replica.transfer_leadership(to, deadline).await)
            }
        }
    }
}

/// Starts a batch of requests on the replica's event loop. They share the work: one read index for
/// all reads, and one task for each batch of commands.
pub fn serve(replica: &Replica, context: &Arc<Context>, requests: Vec<Request>) {
    let mut writes = Vec::new();
    let mut reads = Vec::<(Duration, Vec<Client<()>>)>::new();
    for request in requests {
        match request {
            Request::Execute(command, timeout, client) => {
                CommandBatch::add(&mut writes, command, timeout, client);
            }
            Request::CatchUp(timeout, client) => match reads.last_mut() {
                Some((shared, clients)) if *shared == timeout => clients.push(client),
                _ => reads.push((timeout, vec![client])),
            },
            Request::Task(task, deadline) => {
                context.spawn_request(task.run(replica.clone(), deadline))
            }
        }
    }
    for CommandBatch { commands, tags: clients, timeout, .. } in writes {
        let replica = replica.clone();
        let clock = context.environment.clone();
        let deadline = Instant::now() + timeout;
        context.spawn_request(async move {
            let arrived = clock.now();
            let was_paused =
                || clock.latest_pause(clock.now()).is_some_and(|it| it.resumed_at > arrived);
            // A command is not sent again if its client has left, or the process was paused.
            let is_withdrawn = |at: usize| clients[at].reply.is_closed() || was_paused();
            let results = replica.execute_all(commands, deadline, &is_withdrawn).await;
            FAILED_PROPOSALS.inc_by(results.iter().filter(|it| it.is_err()).count() as u64);
            clients.into_iter().zip(results).for_each(|(client, it)| client.respond(it));
        });
    }
    for (timeout, clients) in reads {
        let replica = replica.clone();
        let deadline = Instant::now() + timeout;
        context.spawn_request(async move {
            let result = replica.catch_up(deadline).await;
            clients.into_iter().for_each(|client| client.respond(result.clone()));
        });
    }
}

/// A request's reply channel and admission permit.
pub struct Client<T> {
    permit: Permit,
    reply: oneshot::Sender<Result<(T, Permit), RequestError>>,
}

impl<T> Client<T> {
    /// Returns a `Client` and its reply's future. `stopped` builds the error if the node stops.
    fn new(
        permit: Permit,
        stopped: fn(String) -> RequestError,
    ) -> (Self, impl Future<Output = Result<(T, Permit), RequestError>> + Unpin) {
        let (reply, result) = oneshot::channel();
        (Client { permit, reply }, result.map(move |it| it.map_err(|_| stopped(STOPPED.into()))?))
    }

    fn respond(self, result: Result<T, RequestError>) {
        // The client may have gone.
        let _ = self.reply.send(result.map(|value| (value, self.permit)));
    }
}

impl RaftLoop {
    /// Returns a handle and the inboxes for the actor, which must run on the current thread.
    pub fn new(replica: Replica) -> (Self, [Inbox<Request>; 2]) {
        LazyLock::force(&FAILED_PROPOSALS);
        let ((requests, inbox), (reads, read_inbox)) = (handoff::channel(), handoff::channel());
        (RaftLoop { replica, requests, reads }, [inbox, read_inbox])
    }

    /// The replica. Only the actor's thread may poll its futures; others use [`RaftLoop::ask`].
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Runs a command. The command is sent immediately, even if the future is never polled.
    pub(crate) fn execute(
        &self,
        command: LogCommand,
        timeout: Duration,
        permit: Permit,
    ) -> impl Future<Output = Result<(Indexed<MachineOutput>, Permit), RequestError>> + use<> {
        let (client, executed) = Client::new(permit, RequestError::Unknown);
        self.requests.send(Request::Execute(command, timeout, client));
        self.requests.wait(executed)
    }

    /// Waits until the replica has applied all writes that completed before the call.
    pub async fn catch_up(
        &self,
        timeout: Duration,
        permit: Permit,
    ) -> Result<Permit, RequestError> {
        let (client, caught_up) = Client::new(permit, RequestError::Stopped);
        self.reads.send(Request::CatchUp(timeout, client));
        Ok(self.reads.wait(caught_up).await?.1)
    }

    /// Runs a command on one key. A read is served on the calling thread.
    pub async fn submit(
        &self,
        key: Key,
        submission: Submission,
        Admission { timeout, permit, .. }: Admission,
    ) -> Result<KeyResponse, RequestError> {
        let explain = |error| name_silent(&self.replica, error);
        if submission.is_read() {
            let _permit = self.catch_up(timeout, permit).await.map_err(explain)?;
            return self.replica.state().get(&key);
        }
        let executed = self.execute(LogCommand::Submit(key, submission), timeout, permit);
        to_answer(executed.await.map_err(explain)?.0)
    }

    /// Applies a batch of a restore. After the first poll, dropping the future does not cancel it.
    pub async fn restore(
        &self,
        run: RestoreMark,
        batch: RestoreBatch,
        admission: Admission,
    ) -> Result<Indexed<MachineOutput>, RequestError> {
        let (client, restored) = Client::new(admission.permit, RequestError::Unknown);
        let task = Task::Restore(run, batch, client);
        self.requests.send(Request::Task(task.into(), Instant::now() + admission.timeout));
        Ok(self.requests.wait(restored).await?.0)
    }

    /// Sends a task, and waits for its reply. The outcome is unknown if the node stops first.
    pub async fn ask<T>(
        &self,
        timeout: Duration,
        task: impl FnOnce(oneshot::Sender<T>) -> Task,
    ) -> Result<T, RequestError> {
        let (reply, result) = oneshot::channel();
        self.requests.send(Request::Task(task(reply).into(), Instant::now() + timeout));
        self.requests.wait(result).await.map_err(|_| RequestError::Unknown(STOPPED.into()))
    }
}

/// Adds the names of unresponsive replicas to an error that they may have caused.
pub fn name_silent(replica: &Replica, rejection: RequestError) -> RequestError {
    let contacts = replica.contacts().into_iter();
    rejection.naming_silent("replica", contacts.map(|(id, contact)| (id, contact.silence)))
}
