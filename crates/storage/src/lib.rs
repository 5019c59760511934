//! A node's durable storage, independent of the replication protocol.
//!
//! A node's acceptors and replicas share its [`Disk`], a set of ordered maps that change
//! atomically. It is built on one log ([`engine`]), whose files are simulated in simulations
//! ([`Disk::simulated`]). A snapshot is streamed from one disk into another, by a
//! [`SnapshotSource`] and a [`SnapshotSink`]. Start reading at `disk/mod.rs`.

mod data_directory;
mod disk;
pub mod encoding;
pub mod engine;
mod error;
mod files;
mod open_error;
mod shared_account;
mod snapshot;

pub use data_directory::DataDirectory;
pub use disk::offline::StoppedStore;
pub use disk::owner::{Owner, ReplicaIdentity, claim};
pub use disk::staged::Staged;
pub use disk::writes::{Space, Writes};
pub use disk::{DISPLACED, Disk, DiskView, Durability, Pair, Pairs, Usage, Work, behind};
pub use encoding::{decode, encode, encode_at, encode_behind, encoded_level};
pub use engine::{
    Contents, Directory, IndexMemory, RESERVE_BYTES, RealDirectory, SimulatedDirectory, TornTail,
    without_waiting,
};
pub use error::StoreError;
pub use files::{create_directory, replace_json, replace_json_in, sync_directory};
pub use open_error::{OpenError, STORE_FORMAT};
pub use shared_account::SharedAccount;
pub use snapshot::sink::{SnapshotError, SnapshotSink};
pub use snapshot::source::SnapshotSource;
