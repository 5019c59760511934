//! The expiry of leases: their timers, and the lessor that decides when they end.

pub(crate) mod lessor;
mod timers;
