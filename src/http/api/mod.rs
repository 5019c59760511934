//! The client APIs: `raw` (raftexample), `v2` (etcd) and `gryadka` (Gryadka JS), with etcd's member
//! and statistics routes. Read `raw` first, which is the simplest.

pub mod gryadka_js;
pub mod indices;
pub mod member_changes;
pub mod members;
pub mod raw;
pub mod stats;
pub mod v2;
