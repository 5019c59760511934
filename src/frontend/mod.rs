//! Code shared by the HTTP, gRPC and Redis APIs: connections, credentials, errors and metrics. The
//! JSON gateway also shares HTTP/1's bodies and guards. Read `state.rs` first: its `ClientState` is
//! the handlers' view of the node.

pub mod backup;
pub mod body;
pub mod connection;
pub mod credentials;
pub mod cross_site;
pub mod error;
pub(crate) mod health;
pub mod idempotency;
pub mod metrics;
pub mod outcome;
mod state;
mod v2_counts;

pub use connection::activity::Activity;
pub use connection::chunked_reads::{ChunkedReader, Stream};
pub use connection::connections::Connections;
pub use cross_site::Guard;
pub use error::ApiError;
pub use metrics::Metrics;
pub use state::{ClientState, Configurations, Protocol};

/// How long a client may read nothing of a response before its connection is closed.
pub const SEND_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
