//! Where acceptors keep their registers, and replicas their log and state.
//!
//! A store of an acceptor runs the pure steps of [`caspaxos::acceptor`]
//! on what it holds. It does not know who asks, nor when.
//!
//! | store | where | a reply is durable because |
//! |---|---|---|
//! | [`EmbeddedStore`] | the node's log | the group was synced before `serve` returned |
//! | [`RedisStore`] | a Redis server, one Lua script per step | `appendfsync always` is demanded of the server |
//! | [`MemoryAcceptor`](caspaxos::MemoryAcceptor) | nowhere | it is not: for tests only |
//!
//! `tests/contract/stores/` holds all three to the same promises.
//!
//! Acceptors and replicas of a node share its [`Disk`]: ordered maps that change
//! together. It is one log ([`durable_log`]); in simulations its files are simulated
//! ([`Disk::simulated`]). What a replica sends to one that fell behind is a file of its
//! own: [`SnapshotWriter`], [`SnapshotReceiver`], [`SnapshotReader`].

mod acceptor_store;
mod configuration_file;
mod disk;
mod embedded;
mod encoding;
mod files;
mod format;
mod open_error;
mod owner;
mod redis;
mod snapshot_content;
mod snapshot_file;
mod snapshot_receiver;
mod stopped;
mod writes;

pub use self::redis::{OriginalAcceptor, OriginalBallot, OriginalRegister, RedisError, RedisStore};
pub use acceptor_store::{AcceptorStore, StoreError};
pub use configuration_file::{
    ConfigurationFileError, StoredConfiguration, read_configuration, write_configuration,
};
pub use disk::{Disk, DiskView, Durability, Pair, Pairs, Usage, Work};
pub use durable_log::{Contents, RESERVE_BYTES, SimulatedDirectory, TornTail};
pub use embedded::EmbeddedStore;
pub use encoding::{decode, encode, encode_at, encode_behind, encoded_level};
pub use files::sync_directory;
pub use open_error::{OpenError, STORE_FORMAT};
pub use owner::{AcceptorIdentity, ReplicaIdentity, claim};
pub use snapshot_content::{SnapshotReader, SnapshotWriter};
pub use snapshot_file::{
    SnapshotError, SnapshotFile, SnapshotLock, check_space, prepare_snapshots, remove_snapshot,
};
pub use snapshot_receiver::{Received, SnapshotReceiver};
pub use stopped::StoppedStore;
pub use writes::{Space, Writes};
