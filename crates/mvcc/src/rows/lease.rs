//! The stored format of leases: one row for each.

use etcd_proto::Error;
use prost::Message;

use super::{LEASE, RowWrite, Rows, corrupt, keys, read};

/// The replicated state of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Lease {
    /// Its ID; never 0.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The granted TTL in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// A number that identifies the lease's latest grant or renewal, and is never reused.
    #[prost(uint64, tag = "3")]
    pub stamp: u64,
    /// The time left at the latest grant, renewal or checkpoint.
    #[prost(uint64, tag = "4")]
    pub remaining_ms: u64,
}

pub fn load_leases(rows: &dyn Rows) -> Result<Vec<Lease>, Error> {
    leases(rows).collect()
}

pub fn leases(rows: &dyn Rows) -> impl Iterator<Item = Result<Lease, Error>> {
    let decode = |row: Vec<u8>| Lease::decode(read(rows, &row)?).map_err(|_| corrupt(&row));
    keys(rows, vec![LEASE], vec![LEASE + 1]).map(decode)
}

pub fn write_lease(id: i64, lease: Option<Lease>) -> RowWrite {
    ([&[LEASE], &id.to_be_bytes()[..]].concat(), lease.map(|lease| lease.encode_to_vec().into()))
}
