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
//!
//! An acceptor's list of keys includes deleted keys, because a delete must override the old value
//! on an acceptor that missed it. Redis holds ballots as text of fixed width, so that the Lua
//! script there can compare them as strings.
//!
//! A TTL is a field of the value's lineage. A built-in acceptor lists the keys with a TTL under
//! `leased/KEY`. An acceptor in Redis has `leased`, `feed:leased` and `feed:all` under
//! `gryadka:{CLUSTER}:index:`.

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
