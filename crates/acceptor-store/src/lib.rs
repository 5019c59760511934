//! The stores in which CASPaxos acceptors keep their registers.
//!
//! Each store implements `AcceptorStore` by running the pure steps of [`caspaxos::acceptor`] on its
//! data. No store depends on its callers. Start reading at `store.rs` and `embedded.rs`.
//!
//! | store | where | a reply is durable because |
//! |---|---|---|
//! | [`EmbeddedStore`] | the node's log | the group was synced before `serve` returned |
//! | [`RedisStore`] | a Redis server, one Lua script per step | `appendfsync always` is demanded of the server |
//! | [`MemoryAcceptor`](caspaxos::MemoryAcceptor) | nowhere | it is not: for tests only |
//!
//! `tests/contract/stores/` tests all three against the same contract.

mod acceptor_identity;
mod complete_until;
mod configuration_file;
mod embedded;
#[cfg(test)]
mod encoding_tests;
mod redis;
mod safety_copy;
mod store;

pub use acceptor_identity::AcceptorIdentity;
pub use complete_until::CompleteUntil;
pub use configuration_file::{
    ConfigurationFileError, StoredConfiguration, read_configuration, write_configuration,
};
pub use embedded::EmbeddedStore;
pub use safety_copy::{SafetyCopyStore, SaveCopy};
pub use store::{AcceptorStore, StoreError};

pub use self::redis::{OriginalAcceptor, OriginalBallot, OriginalRegister, RedisError, RedisStore};
