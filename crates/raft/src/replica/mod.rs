//! The [`Replica`] handle. It connects the parts, and passes each request and call to the right one.
//!
//! `startup.rs` starts a replica, and `assembly.rs` builds its parts. Clients' requests arrive in
//! `clients.rs`, operators' in `maintenance.rs`, and other replicas' messages in `dispatch.rs`.

mod assembly;
mod clients;
mod dispatch;
mod maintenance;
mod peer_calls;
pub mod startup;
mod status;
mod upkeep;

use std::sync::Arc;

use self::assembly::Parts;

/// A replica. Clones are handles to the same one.
#[derive(Clone, derive_more::Deref)]
#[deref(forward)]
pub struct Replica(Arc<Parts>);
