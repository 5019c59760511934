//! The product as its users meet it: real processes over real sockets.
//!
//! `bin/campaign` selects tests by the name of their module, and so do `support/directory.rs` and
//! `support/threads.rs`. Check those three before you name or rename a module.

#[macro_use]
mod support;

mod api;
mod cluster;
mod consistency;
mod deployment;
mod etcd;
mod guides;
mod limits;
mod monitoring;
mod recovery;
mod releases;
mod security;
mod storage;
mod tools;
