//! The HTTP APIs: one file per API. A handler parses, sends one message to
//! the protocol actor, and answers; what a failure means in HTTP is said in
//! one place, [`error::ApiError`].

mod acceptors;
mod access;
mod activity;
mod backup;
mod body;
mod chaos;
mod condition;
mod configuration;
mod connections;
mod copies;
mod debug;
mod error;
mod etag;
mod field_aliases;
mod figures;
mod form;
mod gryadka;
mod guard;
mod health;
mod idempotency;
mod indices;
mod members;
mod metrics;
mod page;
mod peer;
mod portions;
mod raw;
mod resources;
mod routes;
mod sending;
mod state;
mod turns;
mod upgrade;
mod v2;
mod v2_answer;
mod write_options;

use std::time::Duration;

pub use access::Access;
pub use activity::Activity;
pub use connections::Connections;
pub use error::ApiError;
pub use guard::Guard;
pub use metrics::Metrics;
pub use peer::PeerState;
pub use portions::{Portions, Stream};
pub use routes::{ADMIN_ROUTES, CLIENT_ROUTES, Route, add_all as add_routes, peer_routes};
pub use state::{ClientState, Configurations, Protocol};
pub use v2_answer::refuse;

pub use crate::aliases::http::*;

/// How long a client may take nothing of an answer before its connection ends.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);
