//! The options of each command, one file for each group. The crate `cli` does the work.

pub(crate) mod acceptors;
pub(crate) mod backup;
mod bump;
pub(crate) mod certificates;
pub(crate) mod chaos;
pub(crate) mod check;
pub(crate) mod clients;
pub(crate) mod compare;
pub(crate) mod coordination;
pub(crate) mod deploy;
mod follow;
pub(crate) mod import;
pub(crate) mod import_etcd;
pub(crate) mod keys;
pub(crate) mod log;
pub(crate) mod recover;
pub(crate) mod scrub;
pub(crate) mod status;
pub(crate) mod undo;
pub(crate) mod upgrade;
pub(crate) mod usage;
pub(crate) mod user;
pub(crate) mod v3;
mod v3_options;
