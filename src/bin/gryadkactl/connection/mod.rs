//! Which nodes a command addresses, and with which credentials.

pub(crate) mod address;
pub(crate) mod cluster_file;
pub(crate) mod credentials;
pub(crate) mod hints;
pub(crate) mod nodes;
pub(crate) mod settings;
pub(crate) mod variables;
