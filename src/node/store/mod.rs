//! The node's data directory: opening it, repairing it, and its safety copies.

pub(crate) mod acceptor_repair;
pub(crate) mod data_directory;
pub(crate) mod directories;
pub(crate) mod disk;
pub(crate) mod repair;
pub(crate) mod safety_copies;
