//! The HTTP APIs: one file per API. A handler parses, sends one message to
//! the protocol actor, and answers; what a failure means in HTTP is said in
//! one place, [`error::ApiError`].

mod access;
pub(crate) mod accounting;
pub(crate) mod admin;
pub(crate) mod api;
pub(crate) mod connection;
mod error;
mod field_aliases;
pub(crate) mod member_list;
mod monitoring;
pub(crate) mod outcome;
mod peer;
pub(crate) mod request;
mod resources;
pub(crate) mod root_access;
pub(crate) mod routes;
mod state;

use std::time::Duration;

pub use access::Access;
pub use api::v2_answer::refuse;
pub use connection::activity::Activity;
pub use connection::connections::Connections;
pub(crate) use connection::persistence::Persistence;
pub use connection::portions::{Portions, Stream};
pub use error::ApiError;
pub use monitoring::metrics::Metrics;
pub(crate) use monitoring::metrics::Recorder;
pub use peer::PeerState;
pub(crate) use peer::{connections::CallingReplica, inquiries};
pub(crate) use request::authorization::Authorization;
pub use request::guard::Guard;
pub use routes::{ADMIN_ROUTES, CLIENT_ROUTES, Route, add_all as add_routes, peer_routes};
pub use state::{ClientState, Configurations, Protocol};

pub use crate::aliases::http::*;

/// How long a client may take nothing of an answer before its connection ends.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);
#[doc(hidden)]
pub use admin::backup::provenance;
