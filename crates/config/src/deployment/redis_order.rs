//! Which commands of a Redis connection take effect in the order in which they were sent.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The setting `redis_order`. Replies are always in order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RedisOrder {
    /// A connection commits one key at a time, in order. Only the renewal of a TTL may pass.
    #[default]
    Connection,
    /// Commands on one key keep their order. A deletion also waits for earlier non-deletions.
    Key,
}

impl FromStr for RedisOrder {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "connection" => Ok(RedisOrder::Connection),
            "key" => Ok(RedisOrder::Key),
            other => Err(format!("{other:?} is not connection or key")),
        }
    }
}
