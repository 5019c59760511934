//! An addition of gryadka to the API: the space that the keys with a prefix take.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The gRPC path of the method.
pub const PATH: &str = "/gryadka.History/Usage";

#[derive(Clone, prost::Message, Deserialize)]
pub struct UsageRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
}

/// The space of some keys. Sizes are those that count towards the quota.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize)]
pub struct Usage {
    /// What follows the requested prefix in all of these keys.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The number of live keys.
    #[prost(uint64, tag = "2")]
    pub keys: u64,
    /// The size of their current versions.
    #[prost(uint64, tag = "3")]
    pub live_bytes: u64,
    /// The size of earlier versions and deletions that have not been compacted.
    #[prost(uint64, tag = "4")]
    pub history_bytes: u64,
}

impl Usage {
    pub fn bytes(&self) -> u64 {
        self.live_bytes + self.history_bytes
    }

    pub fn add(&mut self, other: &Usage) {
        self.keys += other.keys;
        self.live_bytes += other.live_bytes;
        self.history_bytes += other.history_bytes;
    }
}

#[derive(Clone, prost::Message, Serialize)]
pub struct UsageResponse {
    /// The revision at which the keys were counted.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The largest children of the prefix, largest first.
    #[prost(message, repeated, tag = "2")]
    pub children: Vec<Usage>,
    /// The number of smaller children that were left out.
    #[prost(uint64, tag = "3")]
    pub omitted: u64,
    /// The sum of all children, including those.
    #[prost(message, required, tag = "4")]
    pub total: Usage,
    /// Whether the member also stores v2 keys or directories in the prefix's top-level directory, or
    /// anywhere if it names none. It may have those even if its v2 API is off.
    #[prost(bool, optional, tag = "5")]
    pub has_v2_keys: Option<bool>,
}
