//! Leases: their keys, their timers, and the lessor that decides when they expire.

pub(crate) mod lessor;
pub(crate) mod table;
mod timers;
