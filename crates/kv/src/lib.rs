//! The key-value state machine that every protocol replicates.
//!
//! One [`Record`] per [`Key`]; a [`Command`] turns it into the next one and
//! an [`Outcome`]. Nothing here knows how records are replicated, stored or
//! asked for: [`apply()`] is a pure function, so every replica and every test
//! that computes it gets the same answer. [`apply_once()`] is the same with a
//! [`RequestTable`] of the requests that were made, by which one that comes again
//! gets its first outcome.

mod answer;
mod apply;
mod apply_once;
mod cache;
mod command;
mod key;
mod record;
mod request;
mod request_table;

pub use answer::{
    Answer, BadConsistency, Consistency, Listed, LogPosition, Refusal, SILENT, Scope,
};
pub use apply::{Outcome, Verdict, apply};
pub use apply_once::{Applied, apply_once};
pub use cache::{Cache, Weighed};
pub use command::{Command, Compare, VersionedJson};
pub use key::{BadKey, Key};
pub use record::Record;
pub use request::{BadRequestId, RequestId, Submission};
pub use request_table::RequestTable;

/// The longest value that a client may store, in bytes. It is checked where a request comes
/// in, since no command stores more than it brings.
pub const MAX_VALUE_BYTES: usize = 1 << 20;

/// The most that a listing may hold, in bytes ([`Listed::entry_bytes`]).
pub const MAX_LISTING_BYTES: usize = 32 << 20;

/// How far indices jump by default after a restore or a recovery. It must exceed the number of
/// changes that were lost, since clients may still hold their indices.
pub const DEFAULT_INDEX_BUMP: u64 = 1_000_000_000;
