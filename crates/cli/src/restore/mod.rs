//! Restores a backup into a running cluster. Start at `restorer.rs`: it scans the file (`Input`),
//! decides what to write (`Plan`), and chooses how to write it (`Method`).

pub(crate) mod access;
mod batched;
mod capacity_check;
mod clock_check;
mod comparison;
mod current_keys;
mod deleted_keys;
mod directories;
mod floors;
pub(crate) mod hold;
mod lineage;
mod method;
pub(crate) mod missing_keys;
mod one_by_one;
pub(crate) mod past_keys;
mod plan;
mod preview;
pub(crate) mod restorer;
pub(crate) mod revert_source;
pub(crate) mod run;
pub(crate) mod saved_keys;
mod users;
pub(crate) mod writes;
