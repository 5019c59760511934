//! How much memory a node may use for requests, responses and events in transit.

use std::str::FromStr;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

/// A valid `memory_budget_mib` setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct MemoryBudget(u32);

impl MemoryBudget {
    /// The smallest budget that still has room for the largest request of a client or a peer.
    pub const MIN: MemoryBudget = MemoryBudget(64);
    /// 1 TiB. A larger number was probably meant as bytes.
    const MAX: MemoryBudget = MemoryBudget(1 << 20);

    /// The total in bytes.
    pub const fn bytes(self) -> u64 {
        (self.0 as u64) << 20
    }
}

impl FromStr for MemoryBudget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (MemoryBudget(min), MemoryBudget(max)) = (Self::MIN, Self::MAX);
        let why = match text.parse::<u64>() {
            Ok(mib) if mib < min.into() => "is too small for the largest request",
            Ok(mib) if mib > max.into() => "is too large",
            Ok(mib) => return Ok(MemoryBudget(mib as u32)),
            Err(_) => "is not valid",
        };
        Err(format!("{text:.40} {why}; use a whole number of MiB, {min} to {max}"))
    }
}

impl<'de> Deserialize<'de> for MemoryBudget {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_json::Value::deserialize(deserializer)?.to_string().parse().map_err(D::Error::custom)
    }
}
