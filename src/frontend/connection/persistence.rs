//! Whether a connection stays open after a response (RFC 9112 §9.3).

use actix_web::HttpResponse;
use actix_web::body::{BodySize, MessageBody};
use actix_web::dev::RequestHead;
use actix_web::http::{ConnectionType, Version};

/// A request's HTTP version and keep-alive preference.
#[derive(Clone, Copy)]
pub(crate) struct Persistence {
    is_http_10: bool,
    must_close: bool,
}

impl Persistence {
    pub fn of(request: &RequestHead) -> Persistence {
        let is_http_10 = request.version < Version::HTTP_11;
        let keeps_alive = request.connection_type() == ConnectionType::KeepAlive;
        // The HTTP server closes the connection after an offer to change the protocol.
        Persistence { is_http_10, must_close: request.upgrade() || is_http_10 && !keeps_alive }
    }

    /// Sets the response's framing, and returns whether it is the last on its connection.
    pub fn apply(self, response: &mut HttpResponse, is_last: bool) -> bool {
        // HTTP/1.0 has no chunks, so a body of unknown length ends with the connection.
        let is_unframed = self.is_http_10 && response.body().size() == BodySize::Stream;
        let head = response.head_mut();
        if is_unframed {
            head.no_chunking(true);
        }
        if self.must_close || is_last || is_unframed {
            head.set_connection_type(ConnectionType::Close);
        }
        // Reset the version, because actix reuses response heads, and a leftover HTTP/1.0 would
        // imply `Close`. The encoder sets the real version.
        head.version = Version::HTTP_11;
        head.connection_type() == ConnectionType::Close
    }
}
