//! `GET /v2/admin/backup`: all keys, as lines of a [backup].
//!
//! With `?format=etcd`, the response is an [`backup::SnapshotMetadata`] as a JSON line, followed by
//! a snapshot in etcd's format. `?format=etcd-stale` is the same, but also works without a quorum.
//! With `?format=changes&after=INDEX`, it is an [`Increment`] with a Raft replica's v2 events.

use actix_web::{HttpRequest, HttpResponse};
use backup::{Change, Increment};
use futures::{StreamExt, stream};

use crate::frontend::backup::{Local, stream, stream_etcd};
use crate::http::request::authorization::Authorization;
use crate::http::{ApiError, ApiResult, ClientState, State};

/// Streams a backup once a quorum has responded: as lines, or as an etcd snapshot if `format` asks
/// for one. A later read error truncates the response.
pub async fn all(state: State, request: HttpRequest) -> ApiResult {
    let has_users_file = request.conn_data::<Authorization>().is_some();
    let query = || form_urlencoded::parse(request.query_string().as_bytes());
    let parameter = |wanted: &str| query().find(|(name, _)| name == wanted).map(|it| it.1);
    let accepts_stale = match parameter("format").as_deref() {
        Some("changes") => return changes(&state, &parameter("after").unwrap_or_default()),
        None => {
            let lines = stream(ClientState::clone(&state), None, has_users_file).await?;
            return Ok(HttpResponse::Ok().content_type("application/x-ndjson").streaming(lines));
        }
        Some("etcd") => false,
        Some("etcd-stale") => true,
        Some(_) => {
            return Err(ApiError::Malformed("format must be etcd, etcd-stale or changes".into()));
        }
    };
    let (first_line, parts) =
        stream_etcd(Local::of(&state, accepts_stale).await?, has_users_file).await?;
    let mut line = serde_json::to_vec(&first_line).expect("numbers and flags");
    line.push(b'\n');
    let body = stream::iter([Ok(line.into())]).chain(parts);
    Ok(HttpResponse::Ok().content_type("application/octet-stream").streaming(body))
}

/// Returns the v2 events after an index. A watch would skip TTL renewals and replace invalid UTF-8.
fn changes(state: &ClientState, after: &str) -> ApiResult {
    let after = after.parse().map_err(|_| ApiError::Malformed("after must be an index".into()))?;
    let raft = state.service.raft();
    let changes = raft.and_then(|it| it.events_after(after, Change::of));
    let changes = changes.ok_or_else(|| ApiError::NotFound("these changes are not kept".into()))?;
    let body = Increment { changes, ..Increment::default() }.into_bytes();
    Ok(HttpResponse::Ok().content_type("application/octet-stream").body(body))
}
