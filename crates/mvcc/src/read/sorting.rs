//! The order of the keys in the response to a range.

use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::{Error, RangeRequest};

use crate::index::Key;
use crate::rows::{self, Rows, Version};

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Order {
    pub target: SortTarget,
    /// If set, the response is the exact reverse of the ascending one, including the order of ties.
    pub descends: bool,
}

impl Order {
    /// The order of the index.
    pub(crate) const BY_KEY: Order = Order { target: SortTarget::Key, descends: false };

    pub fn of(range: &RangeRequest) -> Order {
        Order { target: range.sort_target(), descends: range.sort_order() == SortOrder::Descend }
    }

    /// Keeps the first `count` keys of the response's order, and leaves them ascending. Keys that
    /// tie on the sort target must be passed in key order, and stay in it.
    pub(crate) fn keep_first(
        self,
        found: &mut Vec<(Key, Version)>,
        count: usize,
        rows: &dyn Rows,
    ) -> Result<(), Error> {
        match self.target {
            SortTarget::Key => {}
            SortTarget::Version => found.sort_by_key(|(_, it)| it.attributes.version),
            SortTarget::Create => found.sort_by_key(|(_, it)| it.attributes.create_revision),
            SortTarget::Mod => found.sort_by_key(|(_, it)| it.attributes.mod_revision),
            SortTarget::Value => {
                let values = rows::values(rows, found)?;
                let mut pairs = Vec::from_iter(values.into_iter().zip(found.drain(..)));
                pairs.sort_by(|(one, _), (other, _)| one.cmp(other));
                found.extend(pairs.into_iter().map(|(_, item)| item));
            }
        }
        if self.descends {
            found.drain(..found.len().saturating_sub(count));
        } else {
            found.truncate(count);
        }
        Ok(())
    }
}
