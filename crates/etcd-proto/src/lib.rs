//! The messages and errors of the etcd v3 API. The messages are generated from `proto/`.
//!
//! Messages implement [`prost::Message`] for gRPC. Their serde implementation is the JSON mapping
//! of etcd's gateway (bytes as base64, 64-bit integers as strings, defaults omitted), and does not
//! suit binary formats.

#![warn(missing_docs)]

#[doc(hidden)]
pub mod encoding;
mod error;
pub mod share;
#[doc(hidden)]
pub mod times;
#[doc(hidden)]
pub mod usage;

macro_rules! packages {
    ($($package:ident),*) => {$(
        #[allow(missing_docs, clippy::all, reason = "generated code")]
        mod $package {
            include!(concat!("../generated/", stringify!($package), ".rs"));
            include!(concat!("../generated/", stringify!($package), ".serde.rs"));
        }
        pub use $package::*;
    )*};
}

packages!(authpb, mvccpb, etcdserverpb, v3lockpb, v3electionpb);

pub use error::{Code, Error};

/// The etcd release that a server reports by default. Clients act on it: etcd's Go client can
/// reject a server that is two minor releases behind, and Kubernetes trusts watch progress from
/// 3.5.13 on.
pub const SERVER_VERSION: &str = "3.7.4";

/// The cluster version that goes with [`SERVER_VERSION`].
pub const CLUSTER_VERSION: &str = "3.7.0";

/// The etcd release whose format snapshots have, whichever version the server reports. etcd 3.4 to
/// 3.7 all read it.
#[doc(hidden)]
pub const STORAGE_VERSION: &str = "3.5.0";
