//! The order of the keys in the response to a range.

use std::mem::take;

use bytes::Bytes;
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
    ///
    /// Returns their values if it has read them, and there are fewer than `count`. Values share
    /// memory, so those of a larger list would keep the dropped ones alive.
    pub(crate) fn keep_first(
        self,
        found: &mut Vec<(Key, Version)>,
        count: usize,
        rows: &dyn Rows,
    ) -> Result<Option<Vec<Bytes>>, Error> {
        let mut values = None;
        match self.target {
            SortTarget::Key => {}
            SortTarget::Version => found.sort_by_key(|(_, it)| it.attributes.version),
            SortTarget::Create => found.sort_by_key(|(_, it)| it.attributes.create_revision),
            SortTarget::Mod => found.sort_by_key(|(_, it)| it.attributes.mod_revision),
            SortTarget::Value => {
                let mut unsorted = rows::values(rows, found)?;
                let order = by_value(&unsorted);
                *found = order.iter().map(|at| take(&mut found[*at])).collect();
                let sorted = order.iter().map(|at| take(&mut unsorted[*at]));
                values = (found.len() < count).then(|| sorted.collect());
            }
        }
        if self.descends {
            found.drain(..found.len().saturating_sub(count));
        } else {
            found.truncate(count);
        }
        Ok(values)
    }
}

/// The indices of `values` in a stable, ascending order of the values.
fn by_value(values: &[Bytes]) -> Vec<usize> {
    // The first bytes often decide, which saves a visit to the memory of both values.
    let first_bytes = |value: &[u8]| {
        u64::from_be_bytes(std::array::from_fn(|at| value.get(at).copied().unwrap_or(0)))
    };
    let mut order = Vec::from_iter(0..values.len());
    order.sort_by_cached_key(|at| (first_bytes(&values[*at]), &values[*at][..]));
    order
}
