//! The commands that need etcd's v3 API, which `gryadka-etcd` serves.
//!
//! A `gryadka` cluster serves that API too if it runs Raft. `import` and `export` move the keys
//! from and to a real etcd.

pub mod export;
pub mod import;
pub mod v3_keys;
