//! Runs one call of a v3 method, for gRPC or the JSON gateway: admission, the handler, encoding and
//! metrics. Start at `Endpoint::call`.
//!
//! A streaming call can be ended from outside by an *interrupt*, such as a shutdown or the loss of
//! the leader. A `Grant` is what a user of the users file may do, and a `Login` has the credentials
//! for etcd's own Auth service.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use config::Role;
use etcd_proto::Error;
use futures::future::LocalBoxFuture;
use futures::{StreamExt, stream};
use net::tls::Caller;
use service::memory::{Encoding, Reservation};
use service::node::context::Context;
use service::v3::Login;
use service::{V3, clients};
use tokio::time::sleep;

use super::call::{Call, Messages, Node, Requests};
use super::codec::{Format, Output, Response};
use super::error::api_error;
use super::identity::{Grant, IdentityCache};
use super::interrupts::{Interrupts, awaits_events};
use super::method::{Access, Method, Responses, Shape};
use super::methods;
use super::metrics::{Measurement, MethodMetrics, SENT_BYTES};
use super::transport::deadline::Deadline;
use super::transport::slow_readers::reserve;

/// How long each attempt waits for a restarted member to catch up. etcd's client makes up to 100.
const JOIN_WAIT: Duration = Duration::from_millis(100);

/// What a transport knows about a call, apart from its messages.
pub(super) struct Metadata<'a> {
    pub format: Format,
    pub credentials: Option<&'a [u8]>,
    pub certificate: Option<&'a Caller>,
    pub identities: &'a IdentityCache,
    pub requires_leader: bool,
    pub deadline: Deadline,
}

/// The encoded result of a call.
pub(super) enum Reply {
    /// One message, with a memory reservation if it is large.
    Message(Bytes, Option<Reservation>),
    Stream(Messages<Bytes>),
}

/// One method on one thread.
pub(super) struct Endpoint {
    pub method: Method,
    node: Rc<Node>,
    interrupts: Interrupts,
    metrics: Rc<MethodMetrics>,
    /// The v3 handle that all gRPC callers without credentials share.
    anonymous: Rc<V3>,
    is_audited: bool,
    /// Whether gRPC calls to this method are rejected until the member has caught up with a leader.
    awaits_joining: Cell<bool>,
}

impl Endpoint {
    pub fn new(method: Method, node: Rc<Node>, interrupts: Interrupts) -> Rc<Endpoint> {
        let metrics = MethodMetrics::new(&method, &node.state);
        let anonymous =
            Rc::new(node.raft.v3.acting_for(Login::new(method.requirement, None, None)));
        // Operators may use the Maintenance service before the member has caught up.
        let awaits_joining =
            Cell::new(node.state.api().awaits_joining && !method.path.contains(".Maintenance/"));
        let is_audited = methods::always_changes(&method);
        Rc::new(Endpoint {
            method,
            node,
            interrupts,
            metrics,
            anonymous,
            is_audited,
            awaits_joining,
        })
    }

    pub(crate) fn request_limits(&self) -> mvcc::RequestLimits {
        self.node.raft.v3.request_limits()
    }

    pub(crate) fn context(&self) -> &Arc<Context> {
        self.node.state.context()
    }

    /// Fails until a restarted member has caught up with a leader. Until then it listens only for
    /// operators, and other clients should use another member.
    async fn require_joined(&self) -> Result<(), Error> {
        let replica = self.node.raft.v3.replica();
        if !replica.has_caught_up() {
            sleep(JOIN_WAIT).await;
        }
        self.awaits_joining.set(!replica.has_caught_up());
        match self.awaits_joining.get() {
            true => Err(service::try_another_member()),
            false => Ok(()),
        }
    }

    pub(crate) async fn call(
        &self,
        metadata: &Metadata<'_>,
        requests: Requests,
    ) -> Result<Reply, Error> {
        let measurement = self.metrics.begin();
        if self.is_audited {
            // Create the audit entry now, so that the call is logged even if it is denied.
            clients::update_audit(|_| ());
        }
        let running = pin!(self.run(metadata, self.metrics.count_requests(requests)));
        match metadata.deadline.limit(running).await {
            Ok(Reply::Stream(chunks)) => Ok(Reply::Stream(measured(chunks, measurement))),
            result => {
                measurement.end(result.as_ref().err());
                result
            }
        }
    }

    async fn run(&self, metadata: &Metadata<'_>, requests: Requests) -> Result<Reply, Error> {
        let call = self.admit(metadata).await?;
        let mut interrupt = match self.method.shape {
            Shape::Unary => Box::pin(std::future::pending()),
            _ => self.interrupts.register(call.clone(), &self.method, metadata.requires_leader)?,
        };
        let responses = tokio::select! {
            biased;
            error = &mut interrupt => return Err(error),
            responses = (self.method.handler)(call.clone(), requests) => responses?,
        };
        // Fail if a restore began meanwhile. `false` (not a read) reports the outcome as unknown,
        // as even a method with read access, such as `Txn`, may have written.
        if let Access::Keys(_) = self.method.access
            && let Err(rejection) = call.state().check_no_restore_began(false)
            && !self.watches_emptied_store()
        {
            return Err(api_error(rejection));
        }
        let mut output = Output::default();
        Ok(match responses {
            Responses::One(mut response) => {
                let memory = response
                    .take_memory()
                    .unwrap_or_else(|| call.context().memory().read_responses.nothing());
                output.push(call.context(), call.format, response).await?;
                let message = output.pop().unwrap_or_default();
                let memory = reserve(call.context(), memory, message.len()).await?;
                SENT_BYTES.inc_by(message.len() as u64);
                self.metrics.count_response();
                clients::note_bytes(message.len());
                Reply::Message(message, memory)
            }
            Responses::Many(responses) => {
                let interrupt = metadata.deadline.or(interrupt);
                let metrics = self.metrics.clone();
                let encoder =
                    Box::new(Encoder { call, responses, interrupt, output, metrics, end: None });
                Reply::Stream(Box::pin(stream::try_unfold(encoder, |mut encoder| async {
                    Ok(encoder.next_chunk().await?.map(|chunk| (chunk, encoder)))
                })))
            }
        })
    }

    /// Checks, in order: that the member has caught up and keeps up, that it has a leader if the
    /// call needs one, who the caller is, its role, and for key methods that no restore is blocking
    /// clients.
    async fn admit(&self, metadata: &Metadata<'_>) -> Result<Call, Error> {
        let Metadata { format, credentials, certificate, identities, requires_leader, .. } =
            *metadata;
        if self.awaits_joining.get() && matches!(format, Format::Protobuf) {
            Box::pin(self.require_joined()).await?;
        }
        // A member that cannot store new entries may send clients to the others. `needs_state` says
        // that the response depends on the entries that this member has applied.
        let needs_state =
            awaits_events(&self.method) || self.method.path.ends_with("/Authenticate");
        if (needs_state || matches!(self.method.access, Access::Keys(_)))
            && self.node.state.leaves_to_others(needs_state)
        {
            if format != Format::Protobuf {
                // Most of etcd's HTTP clients try another member only if the connection closes.
                clients::hang_up().await;
            }
            return Err(service::try_another_member());
        }
        let hears_leader = || self.node.raft.v3.replica().hears_leader();
        if requires_leader && !hears_leader() {
            Box::pin(self.interrupts.outlast_election(&self.method, hears_leader)).await;
        }
        if requires_leader && !hears_leader() {
            // Report a shutdown as `Stopped`, as etcd's clients abandon a watch on "no leader".
            let is_stopping = self.interrupts.is_stopping();
            return Err(if is_stopping { Error::Stopped } else { Error::NoLeader });
        }
        let users = self.node.users.as_ref().filter(|_| self.method.access != Access::Anyone);
        let identity =
            users.map(|it| identities.authenticate(&it.borrow(), credentials, certificate));
        let grant = identity.transpose()?.map(|identity| Rc::new(Grant::new(identity)));
        let common_name = self.node.state.certified_name(certificate);
        let certified = common_name.filter(|_| credentials.is_none());
        grant
            .as_ref()
            .map(|it| it.user_name())
            .or(certified)
            .into_iter()
            .for_each(clients::identify);
        let v3 = match (credentials, common_name, format) {
            (None, None, Format::Protobuf) => self.anonymous.clone(),
            _ => {
                let login = Login::new(self.method.requirement, credentials, common_name);
                let is_protobuf = format == Format::Protobuf;
                let encoding = if is_protobuf { Encoding::Protobuf } else { Encoding::Json };
                Rc::new(self.node.raft.v3.acting_for(login).with_encoding(encoding))
            }
        };
        let call = Call { node: self.node.clone(), grant, v3, format };
        call.admit_login().await?;
        match self.method.access {
            Access::Anyone | Access::AnyUser => {}
            Access::Operator => call.require_role(Role::Admin)?,
            Access::Keys(role) => {
                call.require_role(role)?;
                call.state().require_keyspace().await.map_err(api_error)?;
                if let Err(rejection) = call.state().check_not_restoring().await
                    && !self.watches_emptied_store()
                {
                    return Err(api_error(rejection));
                }
            }
        }
        Ok(call)
    }

    /// Whether this is a watch on a store that has history but no keys. Such a watch is served even
    /// while a restore blocks clients, because the restore saves the deleted keys through a watch.
    /// The new watch reveals no more than a watch that was already open.
    fn watches_emptied_store(&self) -> bool {
        let status = self.node.raft.v3.status();
        let has_history = status.revision > status.compacted.max(1);
        self.method.path == "/etcdserverpb.Watch/Watch" && status.keys == 0 && has_history
    }
}

fn measured(mut chunks: Messages<Bytes>, measurement: Measurement) -> Messages<Bytes> {
    let mut measurement = Some(measurement);
    Box::pin(stream::poll_fn(move |context| {
        let next = std::task::ready!(chunks.poll_next_unpin(context));
        if let Some(measurement) = measurement.take_if(|_| !matches!(next, Some(Ok(_)))) {
            measurement.end(next.as_ref().and_then(|next| next.as_ref().err()));
        }
        Poll::Ready(next)
    }))
}
/// Turns the responses of a stream into chunks, as fast as the client reads them.
struct Encoder {
    call: Call,
    responses: Messages<Box<dyn Response>>,
    interrupt: LocalBoxFuture<'static, Error>,
    output: Output,
    metrics: Rc<MethodMetrics>,
    /// How the stream ends once the output is sent.
    end: Option<Result<(), Error>>,
}

impl Encoder {
    async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(chunk) = self.output.pop() {
                SENT_BYTES.inc_by(chunk.len() as u64);
                clients::note_stream_bytes(0, chunk.len());
                return Ok(Some(chunk));
            }
            if let Some(end) = self.end.take() {
                return end.map(|()| None);
            }
            if let Err(error) = self.fill().await {
                self.end = Some(Err(error));
            }
        }
    }

    /// Waits for a response, and encodes it together with those that are ready too.
    async fn fill(&mut self) -> Result<(), Error> {
        let mut next = tokio::select! {
            biased;
            error = &mut self.interrupt => return Err(error),
            next = self.responses.next() => next,
        };
        while let Some(response) = next {
            self.call.check_user()?;
            self.output.push(self.call.context(), self.call.format, response?).await?;
            self.metrics.count_response();
            // Send JSON messages singly: some gateway clients parse each HTTP chunk as one.
            if self.call.format != Format::Protobuf || self.output.is_full() {
                return Ok(());
            }
            let Poll::Ready(ready) = futures::poll!(self.responses.next()) else { return Ok(()) };
            next = ready;
        }
        self.end = Some(Ok(()));
        Ok(())
    }
}
