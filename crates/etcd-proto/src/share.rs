//! An addition of gryadka to the API: whether writes fit into the caller's share of the quota.

/// The gRPC path of the method. Its response is empty, and its error is that of a rejected put.
pub const PATH: &str = "/gryadka.Quota/Share";

/// Announces a series of deletes, followed by a series of puts. All sizes are those of the quota.
#[derive(Clone, Copy, prost::Message, serde::Deserialize)]
pub struct ShareRequest {
    /// The live data that the deletes remove.
    #[prost(int64, tag = "1")]
    pub deleted_bytes: i64,
    /// The live data that the puts add. A put that shrinks a value counts as 0.
    #[prost(int64, tag = "2")]
    pub added_bytes: i64,
    /// The size of all new versions and tombstones.
    #[prost(int64, tag = "3")]
    pub stored_bytes: i64,
    /// The size of the tombstones that deleting the new keys would write.
    #[prost(int64, tag = "4")]
    pub tombstone_bytes: i64,
}
