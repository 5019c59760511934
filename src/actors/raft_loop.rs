//! The way from any thread to the replica actor, on whose event loop all of Raft's futures run.
//!
//! The requests of one turn arrive as one message. A request carries its permit and gets it back
//! with the reply, so a client that leaves frees nothing early.

use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::oneshot;

use super::handoff::{self, Handoff, Inbox};
use super::permit::Permit;
use crate::kv::v2::Indexed;
use crate::kv::{Answer, Key, Refusal, Submission};
use crate::raft::{MachineCommand, MachineOutput, Replica, to_answer};

const STOPPED: &str = "the node stopped before it had a response";

/// A handle to the replica actor, for any thread.
#[derive(Clone)]
pub(crate) struct RaftLoop {
    replica: Replica,
    requests: Handoff<Request>,
    /// Separate, so that a batch of reads does not wait for the clients of slower writes.
    reads: Handoff<Request>,
}

/// What the replica actor receives, in batches.
pub(crate) enum Request {
    Execute(MachineCommand, Duration, Client<Indexed<MachineOutput>>),
    CatchUp(Duration, Client<()>),
    Run(Box<dyn FnOnce(Replica) + Send>),
}

impl Request {
    /// The request for a command on one key, and its result. A read is served by whoever awaits it.
    pub(super) fn submit(
        replica: &Replica,
        key: Key,
        submission: Submission,
        timeout: Duration,
        permit: Permit,
    ) -> (Request, impl Future<Output = Result<Answer, Refusal>>) {
        let explain = |refusal| name_silent(replica, refusal);
        if submission.is_read() {
            let (client, caught_up) = Client::new(permit, Refusal::Failed);
            let read = caught_up.map(move |result| {
                let ((), _permit) = result.map_err(explain)?;
                replica.state().get(&key)
            });
            return (Request::CatchUp(timeout, client), read.left_future());
        }
        let (client, executed) = Client::new(permit, Refusal::Unknown);
        let written = executed.map(move |result| to_answer(result.map_err(explain)?.0));
        let command = MachineCommand::Submit(key, submission);
        (Request::Execute(command, timeout, client), written.right_future())
    }
}

/// The way back for a request.
pub(crate) struct Client<T> {
    permit: Permit,
    reply: oneshot::Sender<Result<(T, Permit), Refusal>>,
}

impl<T> Client<T> {
    /// Also returns the reply, which is `stopped` if the node stops first.
    fn new(
        permit: Permit,
        stopped: fn(String) -> Refusal,
    ) -> (Self, impl Future<Output = Result<(T, Permit), Refusal>> + Unpin) {
        let (reply, result) = oneshot::channel();
        (Client { permit, reply }, result.map(move |it| it.map_err(|_| stopped(STOPPED.into()))?))
    }

    pub(super) fn has_gone(&self) -> bool {
        self.reply.is_closed()
    }

    pub(super) fn respond(self, result: Result<T, Refusal>) {
        // The client may have gone.
        let _ = self.reply.send(result.map(|value| (value, self.permit)));
    }
}

impl RaftLoop {
    /// A handle, and the inboxes for the actor, which must run on the current thread.
    pub(super) fn new(replica: Replica) -> (Self, [Inbox<Request>; 2]) {
        let ((requests, inbox), (reads, read_inbox)) = (handoff::channel(), handoff::channel());
        (RaftLoop { replica, requests, reads }, [inbox, read_inbox])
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
        let (client, executed) = Client::new(permit, Refusal::Unknown);
        self.requests.send(Request::Execute(command, timeout, client));
        self.requests.wait(executed)
    }

    /// Waits until the replica has applied all writes that completed before the call.
    pub async fn catch_up(&self, timeout: Duration, permit: Permit) -> Result<Permit, Refusal> {
        let (client, caught_up) = Client::new(permit, Refusal::Failed);
        self.reads.send(Request::CatchUp(timeout, client));
        Ok(self.reads.wait(caught_up).await?.1)
    }

    /// Runs a command on one key. A read is served on the calling thread.
    pub async fn submit(
        &self,
        key: Key,
        submission: Submission,
        timeout: Duration,
        permit: Permit,
    ) -> Result<Answer, Refusal> {
        let handoff = if submission.is_read() { &self.reads } else { &self.requests };
        let (request, answered) = Request::submit(&self.replica, key, submission, timeout, permit);
        handoff.send(request);
        handoff.wait(pin!(answered)).await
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
