//! The Watch service.

use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{Code, Error, WatchRequest};
use futures::StreamExt;
use futures::stream::{Fuse, try_unfold};

use crate::actors::WatchStream;
use crate::config::Role;
use crate::grpc::call::{Call, Messages};
use crate::grpc::codec::{Output, Response};

/// A revision with more events is copied into its response off the event loop.
const MAX_INLINE_EVENTS: usize = 8192;

pub async fn watch(
    call: Call,
    requests: Messages<WatchRequest>,
) -> Result<Messages<Encoded>, Error> {
    // A member that has just started would take an old revision for the current one.
    if !call.v3().replica().has_caught_up() {
        call.v3().catch_up().await?;
    }
    let session = Session { stream: call.v3().watches().open(), call, requests: requests.fuse() };
    let next = async |mut session: Box<Session>| Ok(Some((session.next().await?, session)));
    Ok(try_unfold(Box::new(session), next).boxed_local())
}

struct Session {
    call: Call,
    requests: Fuse<Messages<WatchRequest>>,
    stream: WatchStream,
}

impl Session {
    /// Reads requests only while no response is waiting, which bounds the unsent responses.
    async fn next(&mut self) -> Result<Encoded, Error> {
        let mut response = loop {
            tokio::select! {
                biased;
                response = self.stream.next() => break response?,
                Some(request) = self.requests.next() => self.submit(request?).await?,
            }
        };
        let header = &mut response.head.header;
        *header = header.map(|header| self.call.v3().header(header.revision));
        Ok(Encoded(response))
    }

    async fn submit(&self, request: WatchRequest) -> Result<(), Error> {
        let Some(request) = request.request_union else {
            let message =
                "a watch request needs create_request, cancel_request or progress_request";
            return Err(Error::new(Code::InvalidArgument, message));
        };
        if let RequestUnion::CreateRequest(create) = &request
            && let Err(error) = self.call.authorize(Role::Read, &create.key, &create.range_end)
        {
            // Clients compare the reason with Go's rendering of the status.
            let reason = format!("rpc error: code = {:?} desc = {error}", error.code());
            return self.stream.reject(reason).await;
        }
        self.stream.request(request).await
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
        self.0.events.iter().for_each(|event| output.share(event));
    }

    fn write_json(&self, output: &mut Output) {
        self.0.decode().write_json(output);
    }

    fn is_encoded(&self) -> bool {
        self.0.events.len() <= MAX_INLINE_EVENTS
    }
}
