//! Reads that may be large: pages of a range, and snapshots.

use etcd_proto::{Error, RangeRequest, RangeResponse, SnapshotRequest, SnapshotResponse};
use futures::{Stream, stream};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::calls::{Client, DEFAULT_TIMEOUT, etcd_error};

/// How many calls are in flight when many small items, such as leases, are read one by one.
pub const CONCURRENT_READS: usize = 32;

/// Reads a range. While the node lacks the memory for it, retries with a lower `range.limit`.
pub async fn read_page(client: &Client, mut range: RangeRequest) -> Result<RangeResponse, Status> {
    let lacks_memory = |status: &Status| {
        status.code() == Code::ResourceExhausted
            && !matches!(etcd_error(status), Error::TooManyRequests | Error::NoSpace)
    };
    loop {
        match client.call(range.clone()).await {
            Err(status) if lacks_memory(&status) && range.limit > 1 => {
                range.limit = (range.limit / 16).max(1)
            }
            result => return result,
        }
    }
}

/// Asks for a snapshot, and returns its parts. The stream fails if the node stalls.
pub async fn read_snapshot(
    client: &Client,
) -> Result<impl Stream<Item = Result<SnapshotResponse, Status>> + Unpin + use<>, Status> {
    let parts = client.stream_at("/etcdserverpb.Maintenance/Snapshot", SnapshotRequest {}).await?;
    Ok(Box::pin(stream::try_unfold(parts, async |mut parts| {
        let part = timeout(DEFAULT_TIMEOUT, parts.message()).await;
        let part = part.map_err(|_| Status::deadline_exceeded("it has stalled"))??;
        Ok(part.map(|part| (part, parts)))
    })))
}
