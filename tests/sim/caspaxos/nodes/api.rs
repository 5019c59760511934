//! Puts the server's request layer in front of a simulated proposer.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;

use caspaxos::{Event, Failure};
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use kv::{Command, KeyResponse, Outcome};
use kv::{Key, RequestError, Submission};
use service::clients::Session;
use service::consensus::handoff;
use service::consensus::handoff::Inbox;
use service::limits::admission::Admission;
use service::node::context::Context;
use service::{Service, clients};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::{SECOND, World, key};
use crate::environment::Simulated;
use crate::hosts::Client;

/// Permits read its clock, which stands still so that a seed repeats itself. The proposer enforces
/// the deadlines, on the world's clock.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
});

/// A command on its way to the proposer.
struct Submit {
    key: Key,
    submission: Submission,
    admission: Admission,
    answer: oneshot::Sender<Result<KeyResponse, RequestError>>,
}

/// What the clients of one node call. Their requests end with its process.
pub struct Api {
    pub environment: Arc<Simulated>,
    service: Service,
    /// Takes the place of the proposer actor's mailbox.
    inbox: Inbox<Submit>,
    /// Each client's latest connection, and when it was opened. It closes with its last request.
    connections: BTreeMap<Client, (Duration, Weak<Session>)>,
    /// The requests in flight. Each ends with the ID of its answer, and its outcome.
    requests: FuturesUnordered<LocalBoxFuture<'static, (u64, Option<Outcome>)>>,
    /// The commands that the proposer has yet to answer.
    proposed: BTreeMap<u64, Submit>,
}

impl Api {
    pub fn new() -> Api {
        let environment = Simulated::new(0, || Duration::ZERO);
        let (proposer, inbox) = handoff::channel();
        let run = move |key, submission, admission| {
            let (answer, result) = oneshot::channel();
            proposer.send(Submit { key, submission, admission, answer });
            proposer.wait(result).map(|it| it.expect("its process is running")).boxed_local()
        };
        Api {
            service: crate::plain_proposers::service(
                environment.admitter(SECOND, Default::default()),
                run,
            ),
            environment,
            inbox,
            connections: BTreeMap::new(),
            requests: FuturesUnordered::new(),
            proposed: BTreeMap::new(),
        }
    }

    pub fn context(&self) -> &Arc<Context> {
        &self.service.admitter.context
    }

    /// Only the requests of one moment share a connection, because its allowance grows in real time.
    fn connect(&mut self, client: Client, now: Duration) -> Arc<Session> {
        if let Some((opened_at, session)) = self.connections.get(&client)
            && *opened_at == now
            && let Some(session) = session.upgrade()
        {
            return session;
        }
        let session = client.connect(self.context());
        self.connections.insert(client, (now, Arc::downgrade(&session)));
        session
    }
}

impl World {
    /// Sends a client's command to a node's `Service`, and returns the ID of its answer.
    pub(super) fn submit_as(
        &mut self,
        client: Client,
        node: usize,
        name: &str,
        command: Command,
    ) -> u64 {
        let id = self.next_serial();
        let Some(process) = &mut self.processes[node] else { return id };
        let session = process.api.connect(client, self.now);
        let service = process.api.service.clone();
        let key = key(name);
        let request = async move {
            let answer = service.submit_within(key, command, SECOND).await;
            (id, answer.ok().map(|answer| answer.outcome))
        };
        process.api.requests.push(clients::scope(Some(session), request).boxed_local());
        self.run_requests(node);
        id
    }

    /// Passes a proposer's answer to the `Service`, or records it if the command did not come from there.
    pub(super) fn on_answer(&mut self, node: usize, id: u64, result: Result<Outcome, Failure>) {
        let _clock = RUNTIME.enter();
        let Some(Submit { answer, admission, .. }) = self.process(node).api.proposed.remove(&id)
        else {
            self.answers.insert(id, result.ok());
            return;
        };
        drop(admission);
        let result = result.map_err(Into::into).map(|outcome| KeyResponse {
            index: outcome.after.modified_index,
            outcome,
            position: None,
        });
        answer.send(result).expect("its request is waiting");
        self.run_requests(node);
    }

    /// Runs a node's requests until they wait, and gives their commands to its proposer.
    fn run_requests(&mut self, node: usize) {
        let _clock = RUNTIME.enter();
        while let Some(Some((id, outcome))) = self.process(node).api.requests.next().now_or_never()
        {
            self.answers.insert(id, outcome);
        }
        let commands = self.process(node).api.inbox.next().now_or_never().flatten();
        for command in commands.unwrap_or_default() {
            let id = self.next_serial();
            let event = Event::Submitted {
                id,
                key: command.key.clone(),
                submission: command.submission.clone(),
                deadline: self.now + command.admission.timeout,
            };
            self.process(node).api.proposed.insert(id, command);
            self.give(node, event);
        }
    }
}
