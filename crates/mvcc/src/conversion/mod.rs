//! Converts etcd's data directory into a keyspace. `seed.rs` turns etcd's database into rows,
//! `inventory.rs` checks those rows, and `replay.rs` applies the rest of etcd's log to them.

pub(crate) mod inventory;
pub(crate) mod replay;
pub(crate) mod seed;
