//! Reads that may be large: pages of a range, and snapshots.

use std::sync::atomic::Ordering::Relaxed;

use etcd_proto::{
    Error, RangeRequest, RangeResponse, RangeStreamResponse, SnapshotRequest, SnapshotResponse,
};
use futures::{Stream, TryFutureExt, stream};
use tokio::time::timeout;
use tonic::{Code, Response, Status};

use super::calls::{Client, etcd_error};
use super::pager::{PAGE_BYTES, UNBOUNDED_PAGE_KEYS, pair_bytes};

/// How many calls are in flight when many small items, such as leases, are read one by one.
pub const CONCURRENT_READS: usize = 32;
/// The largest response that is accepted for a page of several keys.
const MAX_PAGE_BYTES: usize = 4 * PAGE_BYTES;

type Page = Result<RangeResponse, Status>;

/// Reads a range. While it is too large, retries with a lower `range.limit`.
///
/// A read of several values at a given revision is also bounded in bytes, so it may return fewer
/// keys than its limit, and no header.
pub async fn read_page(client: &Client, range: RangeRequest) -> Page {
    read_sized_page(client, range, false).await
}

/// Like [`read_page`]. `is_sized` says that `range.limit` comes from the sizes of the same values.
pub async fn read_sized_page(client: &Client, mut range: RangeRequest, is_sized: bool) -> Page {
    let is_too_large = |status: &Status| {
        matches!(status.code(), Code::ResourceExhausted | Code::OutOfRange)
            && !matches!(
                etcd_error(status),
                Error::TooManyRequests | Error::NoSpace | Error::Compacted | Error::FutureRevision
            )
    };
    loop {
        let result = if range.limit > 1 && range.revision > 0 && !range.keys_only {
            let most_keys = if is_sized { range.limit } else { UNBOUNDED_PAGE_KEYS };
            let client = client.clone().with_max_response(MAX_PAGE_BYTES);
            read_bounded(&client, &mut range, most_keys).await
        } else {
            client.call(range.clone()).await
        };
        match result {
            Err(status) if is_too_large(&status) && range.limit > 1 => {
                range.limit = (range.limit / 16).max(1)
            }
            result => return result,
        }
    }
}

/// Reads about [`PAGE_BYTES`] of a range. A server without RangeStream builds its whole response
/// before the client can reject it, so for such a server, this lowers `range.limit` to `most`.
async fn read_bounded(client: &Client, range: &mut RangeRequest, most: i64) -> Page {
    if !client.lacks_range_stream.load(Relaxed) {
        match client.in_time(read_parts(client, range.clone()).map_ok(Response::new)).await {
            Err(status) if status.code() == Code::Unimplemented => {
                client.lacks_range_stream.store(true, Relaxed);
            }
            result => return result,
        }
    }
    range.limit = range.limit.min(most);
    client.call(range.clone()).await
}

/// Joins the parts of a streamed range, and cancels the stream when they fill a page.
async fn read_parts(client: &Client, range: RangeRequest) -> Page {
    let mut parts = client.stream_at("/etcdserverpb.KV/RangeStream", range).await?;
    let (mut page, mut bytes) = (RangeResponse::default(), 0);
    while let Some(RangeStreamResponse { range_response }) = parts.message().await? {
        let mut part = range_response.unwrap_or_default();
        bytes += part.kvs.iter().map(pair_bytes).sum::<usize>();
        page.kvs.append(&mut part.kvs);
        page = RangeResponse { kvs: page.kvs, ..part };
        if bytes >= PAGE_BYTES {
            return Ok(RangeResponse { more: true, ..page });
        }
    }
    Ok(page)
}

/// Asks for a snapshot, and returns its parts. The stream fails if the node stalls.
pub async fn read_snapshot(
    client: &Client,
) -> Result<impl Stream<Item = Result<SnapshotResponse, Status>> + Unpin + use<>, Status> {
    let parts = client.stream_at("/etcdserverpb.Maintenance/Snapshot", SnapshotRequest {}).await?;
    let patience = client.timeout;
    Ok(Box::pin(stream::try_unfold(parts, move |mut parts| async move {
        let part = timeout(patience, parts.message()).await;
        let part = part.map_err(|_| Status::deadline_exceeded("it has stalled"))??;
        Ok(part.map(|part| (part, parts)))
    })))
}
