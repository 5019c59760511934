//! The timers that expire v2's TTLs and v3's leases.

pub mod leases;
pub mod ttls;
