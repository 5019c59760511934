//! The key-value state machine that every protocol replicates.
//!
//! Each [`Key`] has one [`Record`]. A [`Command`] produces the next record and an [`Outcome`].
//! The crate is independent of replication, storage and APIs: [`apply()`] is a pure function, so
//! every replica and every test computes the same result. [`apply_once()`] adds a
//! [`RequestTable`], so that a retried request gets its first outcome.
//!
//! Start reading at `apply.rs`. `v2` has the types of etcd's v2 API, and `tree` its directories.
//! `packed` has the compact collections of which the indexes of keys are made.

mod apply;
mod apply_once;
mod cache;
mod command;
mod error;
pub mod floor;
mod key;
pub mod packed;
mod record;
mod request;
mod request_table;
mod response;
pub mod tree;
pub mod v2;

pub use apply::{Outcome, Verdict, apply};
pub use apply_once::{Applied, apply_once};
pub use cache::{ByteSize, Cache};
pub use command::{Command, Compare, VersionedJson};
pub use error::{NO_EFFECT, RequestError, SILENT};
pub use key::{BadKey, Key};
pub use record::Record;
pub use request::{BadRequestId, RequestId, Submission};
pub use request_table::RequestTable;
pub use response::{BadConsistency, Consistency, KeyListing, KeyResponse, LogPosition, Scope};

/// The longest value that a client may store, in bytes. Checking it when a request arrives is
/// enough, because no command stores a longer value than the request contains.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// The maximum size of a listing, in bytes ([`KeyListing::entry_bytes`]).
pub const MAX_LISTING_BYTES: usize = 32 << 20;

/// The default of `--bump-index`: how many lost changes a restore or a recovery allows for if the
/// indices are ahead of the clock, from which it otherwise derives them.
pub const DEFAULT_INDEX_BUMP: u64 = 1_000_000_000;
