//! `Output`, the small result that applying a command yields.

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

/// The result of a command. A [`Reader`](crate::Reader) renders the full response from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// The revision after the command.
    pub revision: i64,
    /// The TTL in seconds of the lease that was granted or renewed.
    pub ttl: i64,
    /// How many keys an import wrote.
    pub imported: u64,
    /// The revision before the command.
    pub(crate) base: i64,
    /// Whether the comparisons held, for each transaction that ran, in order.
    pub(crate) branches: SmallVec<bool, 16>,
    /// How many keys each deletion that ran removed.
    pub(crate) deleted: SmallVec<i64, 2>,
}

impl Output {
    /// Whether the comparisons of the outermost transaction held, or an alarm has changed.
    pub fn succeeded(&self) -> bool {
        self.branches.first() == Some(&true)
    }

    /// How many nested transactions found their comparisons true.
    pub fn nested_successes(&self) -> u64 {
        self.branches.iter().skip(1).filter(|it| **it).count() as u64
    }
}
