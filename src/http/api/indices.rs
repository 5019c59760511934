//! etcd's response headers `X-Etcd-Index`, `X-Raft-Index` and `X-Raft-Term`.

use actix_web::http::header::{HeaderName, HeaderValue};
use actix_web::{HttpResponse, HttpResponseBuilder};
use kv::v2::{Error, Indexed};
use kv::{KeyResponse, LogPosition};

use crate::http::Protocol;

const ETCD_INDEX: HeaderName = HeaderName::from_static("x-etcd-index");
const RAFT_INDEX: HeaderName = HeaderName::from_static("x-raft-index");
const RAFT_TERM: HeaderName = HeaderName::from_static("x-raft-term");

/// A response's position in the order of changes. The default is for a request that read nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Indices {
    /// The newest modified index that the request could see.
    pub index: u64,
    /// The position in the Raft log. `None` on CASPaxos.
    pub position: Option<LogPosition>,
}

impl Indices {
    /// Adds the headers to a response.
    pub fn put_on(self, response: &mut HttpResponseBuilder) {
        response.insert_header((ETCD_INDEX, self.index));
        if let Some(LogPosition { index, term }) = self.position {
            response.insert_header((RAFT_INDEX, index)).insert_header((RAFT_TERM, term));
        }
    }
}

/// Sets `X-Raft-Term` so that clients leave a node without a quorum. Patroni retries a 503 or 504
/// on the same node until Patroni's lock has expired, unless the term is lower than one it has
/// seen. So 503 and 504 get term 0. CASPaxos has no terms, so its other responses get term 1.
pub fn complete_term(response: &mut HttpResponse, protocol: Protocol) {
    let term = match (response.status().as_u16(), protocol) {
        (503 | 504, _) => HeaderValue::from_static("0"),
        (_, Protocol::Caspaxos) => HeaderValue::from_static("1"),
        (_, Protocol::Raft) => return,
    };
    response.headers_mut().insert(RAFT_TERM, term);
}

impl From<&KeyResponse> for Indices {
    fn from(answer: &KeyResponse) -> Self {
        Indices { index: answer.index, position: answer.position }
    }
}

impl<T> From<&Indexed<T>> for Indices {
    fn from(result: &Indexed<T>) -> Self {
        Indices { index: result.index, position: result.position }
    }
}

impl From<&Error> for Indices {
    fn from(error: &Error) -> Self {
        Indices { index: error.index, position: error.position }
    }
}
