//! The commands that change the etcd v3 keyspace, and their validation. A [`Proposal`] is a
//! command's encoding for the Raft log, and an [`Output`] is its result.

mod cost;
mod output;
mod proposal;

use etcd_proto::{
    AlarmRequest, Code, DeleteRangeRequest, Error, KeyValue, LeaseGrantRequest, PutRequest,
    TxnRequest,
};
use health::capacity::{Cost, Effect};
use prost::{Message, Oneof};

pub use self::output::Output;
pub use self::proposal::Proposal;
use crate::auth::{AuthChange, AuthCommand};
use crate::command::cost::LeaseOf;
use crate::rows::Lease;
use crate::validation::{MAX_REQUEST_BYTES, RequestLimits, check_key, check_put};

/// The longest TTL, as in etcd.
const MAX_TTL_SECONDS: i64 = 9_000_000_000;
/// How much larger than a write request an import may be, to fit revisions and some leases.
const IMPORT_OVERHEAD_BYTES: usize = 256 << 10;
/// The size limit of an import under the default request limits.
pub const MAX_IMPORT_BYTES: usize = MAX_REQUEST_BYTES + IMPORT_OVERHEAD_BYTES;
/// No import or skip goes beyond this revision, so that later increments cannot overflow.
pub const MAX_REVISION: i64 = 1 << 61;

/// A change to the keyspace. The Raft log stores it as protobuf, and `Envelope` in `proposal.rs`
/// must list each variant's tag.
#[derive(Clone, PartialEq, Oneof)]
pub enum Command {
    /// Runs a transaction.
    #[prost(message, tag = "1")]
    Txn(TxnRequest),
    /// Writes a key.
    #[prost(message, tag = "2")]
    Put(PutRequest),
    /// Deletes keys.
    #[prost(message, tag = "3")]
    DeleteRange(DeleteRangeRequest),
    /// Discards the history before a revision.
    #[prost(int64, tag = "4")]
    Compact(i64),
    /// Creates a lease. The proposer has chosen its ID.
    #[prost(message, tag = "5")]
    Grant(LeaseGrantRequest),
    /// Ends a lease and deletes its keys.
    #[prost(int64, tag = "6")]
    Revoke(i64),
    /// Restarts the TTL of a lease.
    #[prost(int64, tag = "7")]
    Renew(i64),
    /// Expires or checkpoints a lease.
    #[prost(message, tag = "8")]
    CountDown(CountDown),
    /// Adds data from another store.
    #[prost(message, tag = "9")]
    Import(Import),
    /// Advances the revision by this many, past any that a recovery lost, and compacts history.
    #[prost(int64, tag = "10")]
    Skip(i64),
    /// Changes users or roles.
    #[prost(message, tag = "11")]
    Auth(AuthCommand),
    /// Raises or clears an alarm.
    #[prost(message, tag = "12")]
    Alarm(AlarmRequest),
    /// Records this as the wall-clock time of the next revisions, in Unix milliseconds.
    #[prost(int64, tag = "16")]
    Time(i64),
    /// Makes the next write get a revision above this one. Unlike [`Command::Skip`], it compacts
    /// nothing and keeps the current revision, so watchers can still read that revision's events.
    #[prost(int64, tag = "17")]
    Floor(i64),
}

/// A command that stores a lease's remaining time (a checkpoint), or expires the lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct CountDown {
    /// The ID of the lease to checkpoint or expire.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The command is ignored unless this matches `Lease::stamp`, that is, no renewal came between.
    #[prost(uint64, tag = "2")]
    pub stamp: u64,
    /// The time that the lease has left. 0 revokes the lease.
    #[prost(uint64, tag = "3")]
    pub remaining_ms: u64,
}

/// Keys from another store, which retain their revisions, versions and leases. An import emits no
/// watch events. It compacts the history instead, so that watchers must list the keys again.
#[derive(Clone, PartialEq, Message)]
pub struct Import {
    /// Leases to grant unless they exist. Stamps are ignored; `remaining_ms` 0 means the full TTL.
    #[prost(message, repeated, tag = "1")]
    pub leases: Vec<Lease>,
    /// The keys to write. A key whose lease does not exist is skipped.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// The store's revision rises to at least this.
    #[prost(int64, tag = "3")]
    pub revision_floor: i64,
    /// Whether existing keys are replaced rather than kept.
    #[prost(bool, tag = "4")]
    pub replace: bool,
}

impl Import {
    fn check(&self) -> Result<(), Error> {
        self.leases.iter().try_for_each(|lease| check_grant(lease.id, lease.ttl))?;
        check_number("revision", self.revision_floor, 0)?;
        self.kvs.iter().try_for_each(|kv| {
            check_key(&kv.key)?;
            check_number("create_revision", kv.create_revision, 1)?;
            check_number("mod_revision", kv.mod_revision, kv.create_revision)?;
            check_number("version", kv.version, 1)
        })
    }
}

fn check_number(name: &str, number: i64, least: i64) -> Result<(), Error> {
    if (least..=MAX_REVISION).contains(&number) {
        return Ok(());
    }
    let message = format!("{name} {number} is not between {least} and {MAX_REVISION}");
    Err(Error::new(Code::InvalidArgument, message))
}

fn check_grant(id: i64, ttl: i64) -> Result<(), Error> {
    (id != 0).ok_or(Error::LeaseNotFound)?;
    (ttl <= MAX_TTL_SECONDS).ok_or(Error::LeaseTtlTooLarge)
}

impl From<AuthChange> for Command {
    fn from(change: AuthChange) -> Self {
        Command::Auth(AuthCommand { change: Some(change) })
    }
}

impl Command {
    /// Whether a v3 request can produce this command. Only members propose the others.
    pub(crate) fn is_from_client(&self) -> bool {
        !matches!(
            self,
            Command::CountDown(_)
                | Command::Import(_)
                | Command::Skip(_)
                | Command::Time(_)
                | Command::Floor(_)
                | Command::Auth(AuthCommand {
                    change: Some(AuthChange::Stage(_) | AuthChange::OfferTokenKey(_))
                })
        )
    }

    /// Estimates the command's memory cost, which is lower if `lease_of` finds that its keys exist.
    /// `Effect::Frees` stands for any command that adds no data.
    pub fn cost(&self, lease_of: LeaseOf) -> Cost {
        match self {
            Command::Put(put) => cost::of_put(put, lease_of),
            Command::DeleteRange(delete) => cost::of_delete(delete, lease_of),
            Command::Txn(txn) => cost::of_txn(txn, lease_of),
            Command::Grant(_) => Cost::lease(),
            // A restore is not throttled like a heavy client: it runs until the members are full.
            Command::Import(_) => Cost::of(Effect::Adds),
            Command::Auth(command) if command.may_grow() => Cost::of(Effect::Adds),
            Command::Auth(_)
            | Command::Compact(_)
            | Command::Revoke(_)
            | Command::Renew(_)
            | Command::CountDown(_)
            | Command::Skip(_)
            | Command::Alarm(_)
            | Command::Time(_)
            | Command::Floor(_) => Cost::of(Effect::Frees),
        }
    }

    fn check(&self, size_bytes: usize, limits: RequestLimits) -> Result<(), Error> {
        let max_bytes = match self {
            Command::Txn(_) | Command::Put(_) | Command::DeleteRange(_) => limits.bytes,
            Command::Import(_) => limits.bytes + IMPORT_OVERHEAD_BYTES,
            _ => MAX_REQUEST_BYTES,
        };
        match self {
            Command::Txn(txn) => limits.check_txn(txn)?,
            Command::Put(put) => check_put(put)?,
            Command::DeleteRange(delete) => check_key(&delete.key)?,
            Command::Grant(grant) => check_grant(grant.id, grant.ttl)?,
            Command::Import(import) => import.check()?,
            Command::Skip(count) => check_number("revision bump", *count, 1)?,
            Command::Floor(floor) => check_number("revision", *floor, 1)?,
            Command::Compact(_)
            | Command::Time(_)
            | Command::Revoke(_)
            | Command::Renew(_)
            | Command::CountDown(_)
            | Command::Auth(_)
            | Command::Alarm(_) => {}
        }
        (size_bytes <= max_bytes).ok_or(Error::RequestTooLarge)
    }
}
