//! Reads of the keyspace at one revision, and of its history.

pub(crate) mod cursor;
pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod hash;
pub(crate) mod history;
pub(crate) mod query;
pub(crate) mod reader;
pub(crate) mod recent;
mod response;
mod sorting;
pub(crate) mod timeline;
pub(crate) mod txn;
pub(crate) mod usage;
