//! `gryadka-etcd` replaces etcd, with the same flags, tools and data directories.

mod command;
mod data;
mod parity;
