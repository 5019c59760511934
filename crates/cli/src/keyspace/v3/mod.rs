//! Reads the v3 keys, changes and times of a cluster, for the key commands and for backups.
//!
//! Start with `nodes`, which handles failover. `Changes` and `Fragments` watch, and
//! `Sorter` sorts keys in bounded memory.

pub mod changes;
pub mod fragments;
pub mod marks;
pub mod nodes;
pub mod preview;
pub mod selection;
pub mod sorter;
pub mod spool;
pub mod times;
pub mod when;
