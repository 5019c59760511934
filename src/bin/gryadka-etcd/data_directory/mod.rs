//! The data directory: whose data it holds, its conversion from etcd, and its recovery.

pub(crate) mod conversion;
pub(crate) mod forced_recovery;
pub(crate) mod identity;
pub(crate) mod inspection;
pub(crate) mod layout;
pub(crate) mod prepare;
pub(crate) mod undo;
