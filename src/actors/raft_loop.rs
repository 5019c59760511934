//! The way from any thread to the event loop of a Raft replica, where all its futures run.
//!
//! The requests of one turn share the replica's work: one read index for all reads, and one future
//! for each batch of commands. A request carries its permit and gets it back with the reply, so a
//! client that leaves cancels nothing and frees nothing early.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::failed_proposals::FAILED_PROPOSALS;
use super::handoff::{self, Handoff, Inbox};
use super::permit::Permit;
use crate::kv::v2::Indexed;
use crate::kv::{Answer, Key, Refusal, Submission};
use crate::raft::{CommandBatch, MachineCommand, MachineOutput, Replica, to_answer};

const STOPPED: &str = "the node stopped before it had a response";

/// A handle to a replica, for any thread.
#[derive(Clone)]
pub(crate) struct RaftLoop {
    replica: Replica,
    requests: Handoff<Request>,
    /// Separate, so that a batch of reads does not wait for the clients of slower writes.
    reads: Handoff<Request>,
}

enum Request {
    Execute(MachineCommand, Duration, Client<Indexed<MachineOutput>>),
    CatchUp(Duration, Client<()>),
    Run(Box<dyn FnOnce(Replica) + Send>),
}

struct Client<T> {
    permit: Permit,
    reply: oneshot::Sender<Result<(T, Permit), Refusal>>,
}

impl<T> Client<T> {
    fn respond(self, result: Result<T, Refusal>) {
        // The client may have gone.
        let _ = self.reply.send(result.map(|value| (value, self.permit)));
    }
}

impl RaftLoop {
    /// Starts serving requests on the current thread, which must be the replica's.
    pub fn start(replica: Replica) -> Self {
        let (requests, inbox) = handoff::channel();
        let (reads, read_inbox) = handoff::channel();
        actix::spawn(serve(replica.clone(), inbox));
        actix::spawn(serve(replica.clone(), read_inbox));
        RaftLoop { replica, requests, reads }
    }

    /// The replica. Its futures must not be polled on another thread: see [`RaftLoop::run`].
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Runs a command. It is handed over at once, whatever becomes of the future.
    pub fn execute(
        &self,
        command: MachineCommand,
        timeout: Duration,
        permit: Permit,
    ) -> impl Future<Output = Result<(Indexed<MachineOutput>, Permit), Refusal>> + use<> {
        let (reply, result) = oneshot::channel();
        self.requests.send(Request::Execute(command, timeout, Client { permit, reply }));
        let result = self.requests.wait(result);
        async { result.await.map_err(|_| Refusal::Unknown(STOPPED.into()))? }
    }

    /// Waits until the replica has applied all writes that completed before the call.
    pub async fn catch_up(&self, timeout: Duration, permit: Permit) -> Result<Permit, Refusal> {
        let (reply, result) = oneshot::channel();
        self.reads.send(Request::CatchUp(timeout, Client { permit, reply }));
        let result = self.reads.wait(result).await;
        Ok(result.map_err(|_| Refusal::Failed(STOPPED.into()))??.1)
    }

    /// Runs a command on one key. A read is served on the calling thread.
    pub async fn submit(
        &self,
        key: Key,
        submission: Submission,
        timeout: Duration,
        permit: Permit,
    ) -> Result<Answer, Refusal> {
        let explain = |refusal| name_silent(&self.replica, refusal);
        if submission.is_read() {
            let _permit = self.catch_up(timeout, permit).await.map_err(explain)?;
            return self.replica.state().get(&key);
        }
        let executed = self.execute(MachineCommand::Submit(key, submission), timeout, permit);
        to_answer(executed.await.map_err(explain)?.0)
    }

    /// Runs anything else as a task of the replica's loop. It is handed over at once, whatever
    /// becomes of the future, and the caller must bound how many there are. The outcome is unknown
    /// if the node stops first.
    pub fn run<T, Work>(
        &self,
        work: Work,
    ) -> impl Future<Output = Result<T, Refusal>> + use<T, Work>
    where
        T: Send + 'static,
        Work: AsyncFnOnce(Replica) -> T + Send + 'static,
    {
        let (reply, result) = oneshot::channel();
        self.requests.send(Request::Run(Box::new(move |replica| {
            actix::spawn(async move {
                // The client may have gone.
                let _ = reply.send(work(replica).await);
            });
        })));
        let result = self.requests.wait(result);
        async { result.await.map_err(|_| Refusal::Unknown(STOPPED.into())) }
    }
}

/// Says which of the others do not answer, where that may be why there is no outcome.
pub(super) fn name_silent(replica: &Replica, refusal: Refusal) -> Refusal {
    let contacts = replica.contacts().into_iter();
    refusal.naming_silent("replica", contacts.map(|(id, contact)| (id, contact.silence)))
}

/// Batches are polled in this task, which saves a lone request the wait for another one.
async fn serve(replica: Replica, mut inbox: Inbox<Request>) {
    let mut batches = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(requests) = inbox.next() => begin(&replica, requests, &mut batches),
            Some(()) = batches.next() => {}
        }
    }
}

fn begin<'r>(
    replica: &'r Replica,
    requests: Vec<Request>,
    batches: &mut FuturesUnordered<LocalBoxFuture<'r, ()>>,
) {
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
            Request::Run(work) => work(replica.clone()),
        }
    }
    let now = Instant::now();
    for CommandBatch { commands, tags: clients, timeout, .. } in writes {
        batches.push(Box::pin(async move {
            let results = replica.execute_all(commands, now + timeout).await;
            FAILED_PROPOSALS.inc_by(results.iter().filter(|it| it.is_err()).count() as u64);
            clients.into_iter().zip(results).for_each(|(client, result)| client.respond(result));
        }));
    }
    for (timeout, clients) in reads {
        batches.push(Box::pin(async move {
            let result = replica.catch_up(now + timeout).await;
            clients.into_iter().for_each(|client| client.respond(result.clone()));
        }));
    }
}
