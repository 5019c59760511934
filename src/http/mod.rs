//! The HTTP APIs: `api` for clients, `admin` and `monitoring` for operators, and `peer` for other
//! nodes. Read `routes/mod.rs` first, whose `Route` tables map paths to handlers and roles.
//!
//! A handler parses the request, sends one message to the protocol actor, and responds.
//! [`ApiError`] is the one place that maps failures to HTTP.

mod access;
pub(crate) mod accounting;
pub(crate) mod admin;
pub(crate) mod api;
pub(crate) mod member_list;
mod monitoring;
pub(crate) mod peer;
pub(crate) mod request;
mod resources;
pub(crate) mod root_access;
pub(crate) mod routes;

pub use access::Access;
pub use api::v2::response::refuse;
pub use peer::PeerState;
pub(crate) use peer::connections::CallingReplica;
pub use peer::way_back::WayBack;
pub(crate) use request::authorization::Authorization;
pub use routes::{ADMIN_ROUTES, CLIENT_ROUTES, Route, add_all as add_routes, peer_routes};

pub use crate::frontend::backup::provenance;
pub use crate::frontend::{
    Activity, ApiError, ChunkedReader, ClientState, Configurations, Connections, Guard, Metrics,
    Protocol, SEND_TIMEOUT, Stream,
};

/// The argument through which a handler gets its node's state.
type State = actix_web::web::Data<ClientState>;
/// What a handler returns.
type ApiResult<T = actix_web::HttpResponse> = Result<T, ApiError>;
