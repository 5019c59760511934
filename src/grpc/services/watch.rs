//! etcd's Watch service. A `Session` connects one client stream to a `WatchStream`, which runs that
//! client's watchers and produces their responses.
//!
//! The session adds the permission checks. It authorizes each new watcher, and `Watchers` tracks
//! their ranges, so that a watcher is canceled when it loses its permission in etcd's Auth service.

use std::task::Poll;

use config::Role;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{Code, Error, WatchCancelRequest, WatchRequest};
use futures::StreamExt;
use futures::stream::{Fuse, try_unfold};
use prost::Message;
use service::clients;
use service::memory::SMALL_BYTES;
use service::v3::WatchStream;
use tokio::sync::watch::Receiver;

use super::watchers::Watchers;
use crate::grpc::call::{Call, Messages};
use crate::grpc::codec::{Output, Response};
use crate::grpc::error::Result;

/// A response with more events than this is encoded off the event loop.
const MAX_INLINE_EVENTS: usize = 8192;

pub async fn watch(call: Call, requests: Messages<WatchRequest>) -> Result<Messages<Encoded>> {
    // Catch up first: a member that has just started would take an old revision as the current one.
    if !call.v3().replica().has_caught_up() {
        call.v3().catch_up().await?;
    }
    let session = Session {
        stream: call.v3().open_watch(),
        auth_changes: call.v3().auth_changes(),
        watchers: Watchers::default(),
        requests: requests.fuse(),
        call,
    };
    let next = async |mut session: Box<Session>| Ok(Some((session.next().await?, session)));
    Ok(try_unfold(Box::new(session), next).boxed_local())
}

struct Session {
    call: Call,
    requests: Fuse<Messages<WatchRequest>>,
    stream: WatchStream,
    watchers: Watchers,
    auth_changes: Receiver<()>,
}

impl Session {
    /// Returns the next response. Requests are read only while no response is ready, which bounds
    /// the queue.
    ///
    /// An event becomes visible together with all earlier changes of permissions. So checking the
    /// permissions before each response withholds every event that follows a revocation.
    async fn next(&mut self) -> Result<Encoded> {
        loop {
            let mut response = tokio::select! {
                biased;
                response = self.stream.next() => Some(response?),
                Ok(()) = self.auth_changes.changed() => None,
                // Take no request while the client waits for the next fragment of a response.
                Some(request) = self.requests.next(), if !self.watchers.is_split() => {
                    self.submit_ready(request).await?;
                    continue;
                }
            };
            let v3 = self.call.v3();
            self.watchers.check(v3.auth(), v3.principal())?;
            if let Some(it) = &mut response
                && !self.watchers.admit(&mut it.head, v3.principal())?
            {
                response = None;
            }
            for watch_id in self.watchers.take_revoked() {
                let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
                self.stream.request(cancel).await?;
            }
            if let Some(mut response) = response {
                let header = &mut response.head.header;
                *header = header.map(|header| v3.header(header.revision));
                return Ok(Encoded(response));
            }
        }
    }

    /// Passes a request to the `WatchStream`, together with the requests that have arrived after
    /// it. Their responses then share a write to the socket.
    async fn submit_ready(&mut self, first: Result<WatchRequest>) -> Result<()> {
        let (mut batch, mut bytes, mut next) = (Vec::new(), 0, Some(first));
        while let Some(request) = next.take() {
            let request = request?;
            bytes += size_of::<WatchRequest>() + request.encoded_len();
            batch.push(self.check(request).await?);
            // End the batch at a rejection. It may have waited for the leader, so pending events
            // are sent before another request can cause such a wait.
            if bytes < SMALL_BYTES
                && batch.last().is_some_and(Result::is_ok)
                && let Poll::Ready(ready) = futures::poll!(self.requests.next())
            {
                next = ready;
            }
        }
        self.stream.request_all(batch).await
    }

    /// The inner error is the reason for rejecting a new watcher. The outer one ends the stream.
    async fn check(&mut self, request: WatchRequest) -> Result<Result<RequestUnion, String>> {
        let Some(request) = request.request_union else {
            let message =
                "a watch request needs create_request, cancel_request or progress_request";
            return Err(Error::new(Code::InvalidArgument, message));
        };
        let RequestUnion::CreateRequest(create) = &request else { return Ok(Ok(request)) };
        clients::note_key(&create.key);
        let authorized = self.authorize(&create.key, &create.range_end).await;
        Ok(self
            .watchers
            .request(self.call.context(), authorized.map(|()| create))
            .map(|()| request))
    }

    async fn authorize(&self, key: &[u8], range_end: &[u8]) -> Result<()> {
        self.call.authorize(Role::Read, key, range_end)?;
        Box::pin(self.call.v3().confirm(|v3| v3.check_read(key, range_end))).await
    }
}

/// A watch response whose events are already in wire format.
pub struct Encoded(mvcc::watch::Response);

impl Response for Encoded {
    fn protobuf_len(&self) -> usize {
        self.0.encoded_len()
    }

    fn write_protobuf(&self, output: &mut Output) {
        self.0.head.write_protobuf(output);
        output.share_all(&self.0.events);
    }

    fn write_json(&self, output: &mut Output) {
        self.0.decode().write_json(output);
    }

    fn is_encoded(&self) -> bool {
        self.0.events.len() <= MAX_INLINE_EVENTS
    }
}
