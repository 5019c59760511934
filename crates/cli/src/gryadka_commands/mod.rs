//! The commands for the server `gryadka`: its v2 keys, and the CASPaxos acceptors of its cluster
//! file.
//!
//! `v2_keys` also works with any other server whose v2 API is on.

pub mod acceptors;
pub mod import_js;
pub mod v2_keys;
