//! A node's durable storage, independent of the replication protocol.
//!
//! A node's acceptors and replicas share its [`Disk`], a set of ordered maps that change
//! atomically. It is built on one log ([`durable_log`]), whose files are simulated in simulations
//! ([`Disk::simulated`]). A snapshot is streamed from one disk into another, in the file format of
//! [`SnapshotWriter`], [`SnapshotReceiver`] and [`SnapshotReader`]. Start reading at `disk.rs`.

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
mod snapshot_content;
mod snapshot_file;
mod snapshot_receiver;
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
    Contents, Directory, RESERVE_BYTES, RealDirectory, SimulatedDirectory, TornTail,
};
pub use encoding::{decode, encode, encode_at, encode_behind, encoded_level};
pub use error::StoreError;
pub use files::{create_directory, replace_json, replace_json_in, sync_directory};
pub use open_error::{OpenError, STORE_FORMAT};
pub use owner::{Owner, ReplicaIdentity, claim};
pub use snapshot_content::{SnapshotReader, SnapshotWriter};
pub use snapshot_file::{
    SnapshotError, SnapshotFile, SnapshotLock, check_space, prepare_snapshots, remove_snapshot,
};
pub use snapshot_receiver::{Received, SnapshotReceiver};
pub use stopped::StoppedStore;
pub use writes::{Space, Writes};
pub use {durable_log::IndexMemory, ledger::Ledger};
pub use {
    durable_log::without_waiting, snapshot_sink::SnapshotSink, snapshot_source::SnapshotSource,
    staged::Staged,
};
