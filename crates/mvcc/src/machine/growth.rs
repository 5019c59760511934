//! How much commands add to the size that a quota limits.

use std::ops::Add;

use etcd_proto::request_op::Request;
use etcd_proto::{PutRequest, RequestOp, TxnRequest};

use crate::command::Command;
use crate::index::Index;
use crate::index::leases::LEASE_BYTES;
use crate::machine::ReadView;
use crate::rows::{Position, Version};
use crate::validation::requests;

/// A change in the size of the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// The change in the size of the live keys and the leases.
    pub live_bytes: i64,
    /// The change in that size plus the history's.
    pub stored_bytes: i64,
}

impl Add for Growth {
    type Output = Growth;

    fn add(self, other: Growth) -> Growth {
        Growth {
            live_bytes: self.live_bytes + other.live_bytes,
            stored_bytes: self.stored_bytes + other.stored_bytes,
        }
    }
}

/// What one user's commands have done to the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How much they have added.
    pub growth: Growth,
    /// Whether one of them was a put or a grant, and not just a way to remove data.
    pub needs_room: bool,
}

impl Index {
    /// How much the data has grown since `earlier`, which this returned for the default.
    pub(crate) fn growth_since(&self, earlier: Growth) -> Growth {
        Growth {
            live_bytes: (self.live_bytes + self.leases.size_bytes()) as i64 - earlier.live_bytes,
            stored_bytes: (self.size_bytes + self.leases.size_bytes()) as i64
                - earlier.stored_bytes,
        }
    }
}

impl ReadView {
    /// The most that a command's puts and leases would add to the present data.
    pub fn growth_of(&self, command: &Command) -> Growth {
        match command {
            Command::Put(put) => self.put_growth(put),
            Command::Txn(txn) => self.txn_growth(txn),
            Command::Grant(_) => {
                Growth { live_bytes: LEASE_BYTES as i64, stored_bytes: LEASE_BYTES as i64 }
            }
            _ => Growth::default(),
        }
    }

    fn put_growth(&self, put: &PutRequest) -> Growth {
        let old = self.index().get(&put.key, Position::LAST);
        let old_bytes = old.map_or(0, |version| version.size_bytes(&put.key)) as i64;
        let new_bytes = match put.ignore_value {
            true => old_bytes,
            false => Version::default().size_bytes(&put.key) as i64 + put.value.len() as i64,
        };
        Growth { live_bytes: new_bytes - old_bytes, stored_bytes: new_bytes }
    }

    fn txn_growth(&self, txn: &TxnRequest) -> Growth {
        let [success, failure] = [&txn.success, &txn.failure].map(|it| self.branch_growth(it));
        Growth {
            live_bytes: success.live_bytes.max(failure.live_bytes),
            stored_bytes: success.stored_bytes.max(failure.stored_bytes),
        }
    }

    fn branch_growth(&self, operations: &[RequestOp]) -> Growth {
        let growths = requests(operations).map(|request| match request {
            Request::RequestPut(put) => self.put_growth(put),
            Request::RequestTxn(nested) => self.txn_growth(nested),
            Request::RequestRange(_) | Request::RequestDeleteRange(_) => Growth::default(),
        });
        growths.fold(Growth::default(), Growth::add)
    }
}
