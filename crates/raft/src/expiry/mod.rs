//! The timers that expire v2's TTLs and v3's leases.

pub mod leases;
mod ttls;

use std::sync::Arc;

use crate::core::Core;
use crate::leadership::callbacks::ExpiryGuard;
use crate::reads::Reads;
use crate::write::submitter::Submitter;

/// Proposes the expiries that are due.
pub struct Expiry {
    pub core: Arc<Core>,
    pub reads: Arc<Reads>,
    pub expiry_guard: Arc<ExpiryGuard>,
    pub submitter: Arc<Submitter>,
}
