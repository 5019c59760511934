//! The stores in which CASPaxos acceptors keep their registers.
//!
//! Each store implements `AcceptorStore` by running the pure steps of [`caspaxos::acceptor`] on its
//! data. No store depends on its callers. Start reading at `acceptor_store.rs` and `embedded.rs`.
//!
//! | store | where | a reply is durable because |
//! |---|---|---|
//! | [`EmbeddedStore`] | the node's log | the group was synced before `serve` returned |
//! | [`RedisStore`] | a Redis server, one Lua script per step | `appendfsync always` is demanded of the server |
//! | [`MemoryAcceptor`](caspaxos::MemoryAcceptor) | nowhere | it is not: for tests only |
//!
//! `tests/contract/stores/` tests all three against the same contract.
//!
//! The items of the [`disk`] crate are re-exported here.

mod acceptor_identity;
mod acceptor_store;
mod complete_until;
mod configuration_file;
mod embedded;
#[cfg(test)]
mod encoding_tests;
mod protected;
mod redis;

use disk::encoding;

pub use self::redis::{OriginalAcceptor, OriginalBallot, OriginalRegister, RedisError, RedisStore};
pub use acceptor_identity::AcceptorIdentity;
pub use acceptor_store::{AcceptorStore, StoreError};
pub use complete_until::CompleteUntil;
pub use configuration_file::{
    ConfigurationFileError, StoredConfiguration, read_configuration, write_configuration,
};
pub use disk::{
    Contents, Disk, DiskView, Durability, OpenError, Pair, Pairs, RESERVE_BYTES, ReplicaIdentity,
    STORE_FORMAT, SimulatedDirectory, Space, StoppedStore, TornTail, Usage, Work, Writes, claim,
    decode, encode, encode_at, encode_behind, encoded_level, sync_directory,
};
pub use embedded::EmbeddedStore;
pub use protected::{Protected, SaveCopy};
