//! RangeStream: a range of any size, one part at a time.

use config::Role;
use etcd_proto::{RangeRequest, RangeStreamResponse};
use futures::{StreamExt, stream};
use mvcc::RangeCursor;
use service::memory::Reserved;

use crate::grpc::call::{Call, Messages};
use crate::grpc::error::Result;

pub async fn range_stream(
    call: Call,
    request: RangeRequest,
) -> Result<Messages<RangeStreamResponse>> {
    call.authorize(Role::Read, &request.key, &request.range_end)?;
    let first = Some(RangeCursor::new(request)?);
    let parts = stream::try_unfold((call, first, None), |(call, cursor, previous)| async move {
        // Releases the previous part's memory, which was held until the transport asked for more.
        drop(previous);
        let Some(cursor) = cursor else { return Ok(None) };
        let Reserved { value: (part, rest), memory } = call.v3().range_part(cursor).await?;
        Ok(Some((RangeStreamResponse { range_response: Some(part) }, (call, rest, Some(memory)))))
    });
    Ok(parts.boxed_local())
}
