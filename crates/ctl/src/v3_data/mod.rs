//! Reading the v3 keys, changes and times of a cluster, for the key commands and for backups.

pub mod changes;
pub mod nodes;
pub mod pager;
pub mod selection;
pub mod sorter;
pub mod spool;
pub mod times;
pub mod when;
