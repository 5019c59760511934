//! The dashboard's queries on the history. Unlike a watch, each call reads a bounded part of it,
//! and counts the keys of a large revision instead of sending them.
//!
//! Every listener with the v3 gateway serves them, to users with read access.
//! `/v3/dashboard/changes` lists a range's revisions from `max_mod_revision` back to
//! `min_mod_revision`. Its page may be empty; the next request sends the response's `next` as
//! `max_mod_revision`, with its `resume`. `/v3/dashboard/intervals` divides the last `seconds` into
//! intervals, and returns the first revision of each.

mod changes;
mod intervals;

use config::Role::Read;
use service::v3::v3_error;
use tokio::time::Instant;

use self::changes::{ChangesRequest, ChangesResponse};
use self::intervals::{IntervalsRequest, IntervalsResponse};
use crate::grpc::call::Call;
use crate::grpc::codec::offload;
use crate::grpc::error::Result;

/// The memory that a read may use in addition to the size of the largest write.
const SPARE_BYTES: usize = 1 << 20;

/// Lists the changes of a key range from `max_mod_revision` back to `min_mod_revision`, with up to
/// `limit` keys of each revision.
pub async fn changes(call: Call, request: ChangesRequest) -> Result<ChangesResponse> {
    request.check()?;
    call.authorize(Read, &request.range.key, &request.range.range_end)?;
    let (v3, context) = (call.v3().clone(), call.context());
    if !(request.range.serializable && v3.replica().has_caught_up()) {
        v3.catch_up().await?;
    }
    let budget_bytes = v3.request_limits().bytes.max(mvcc::MAX_REQUEST_BYTES) + SPARE_BYTES;
    let deadline = Instant::now() + context.timeout();
    let memory = context.memory().read_responses.reserve(budget_bytes, deadline).await;
    let memory = memory.map_err(v3_error)?;
    offload(call.context(), move || {
        let _held = memory;
        let reader = v3.replica().state().try_v3().map_err(v3_error)?;
        v3.rights(reader.auth())?.check_read(&request.range.key, &request.range.range_end)?;
        changes::read(&reader, &request)
    })
    .await
}

/// Divides this member's history into intervals of equal time. The response reveals no keys.
pub async fn intervals(call: Call, request: IntervalsRequest) -> Result<IntervalsResponse> {
    let replica = call.v3().replica().clone();
    offload(call.context(), move || {
        Ok(intervals::divide(&replica.state().try_v3().map_err(v3_error)?, request))
    })
    .await
}
