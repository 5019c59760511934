//! A node's durable storage, independent of the replication protocol.
//!
//! A node's acceptors and replicas share its [`Disk`], a set of ordered maps that change
//! atomically. It is built on one log ([`durable_log`]), whose files are simulated in simulations
//! ([`Disk::simulated`]). A snapshot is streamed from one disk into another, by a
//! [`SnapshotSource`] and a [`SnapshotSink`]. Start reading at `disk.rs`.

mod copying;
mod data_directory;
mod disk;
pub mod encoding;
mod error;
mod files;
mod format;
mod ledger;
mod occupancy;
mod open_error;
mod owner;
mod sharing;
mod snapshot_format;
mod snapshot_sink;
mod snapshot_source;
mod staged;
mod stamping;
mod stopped;
mod unpacking;
mod writes;

pub use data_directory::DataDirectory;
pub use disk::{DISPLACED, Disk, DiskView, Durability, Pair, Pairs, Usage, Work, behind};
pub use durable_log::{
    Contents, Directory, IndexMemory, RESERVE_BYTES, RealDirectory, SimulatedDirectory, TornTail,
    without_waiting,
};
pub use encoding::{decode, encode, encode_at, encode_behind, encoded_level};
pub use error::StoreError;
pub use files::{create_directory, replace_json, replace_json_in, sync_directory};
pub use ledger::Ledger;
pub use open_error::{OpenError, STORE_FORMAT};
pub use owner::{Owner, ReplicaIdentity, claim};
pub use snapshot_sink::{SnapshotError, SnapshotSink};
pub use snapshot_source::SnapshotSource;
pub use staged::Staged;
pub use stopped::StoppedStore;
pub use writes::{Space, Writes};
