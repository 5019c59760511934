//! An addition of gryadka to the API: the times of revisions.

use serde::{Deserialize, Serialize};

/// The gRPC path of the method.
pub const PATH: &str = "/gryadka.History/Times";

/// The time of a revision, and of all later ones up to the next mark.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize)]
pub struct TimeMark {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The time in milliseconds since the Unix epoch.
    #[prost(int64, tag = "2")]
    pub time_ms: i64,
}

/// Asks for consecutive marks, which the member reads locally. If the requested start precedes all
/// marks, the response begins with the oldest.
#[derive(Clone, Copy, prost::Message, Deserialize)]
pub struct TimesRequest {
    /// Starts at the mark that covers this revision.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Starts at the last mark up to this time instead.
    #[prost(int64, optional, tag = "2")]
    pub time_ms: Option<i64>,
}

#[derive(Clone, prost::Message, Serialize)]
pub struct TimesResponse {
    /// The current revision.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The oldest readable revision; -1 before the first compaction.
    #[prost(int64, tag = "2")]
    pub compacted: i64,
    /// The requested marks, by ascending revision.
    #[prost(message, repeated, tag = "3")]
    pub marks: Vec<TimeMark>,
    /// Whether later marks were left out.
    #[prost(bool, tag = "4")]
    pub more: bool,
}
