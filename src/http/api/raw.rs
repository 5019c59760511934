//! The raw API, as in raftexample (etcd's sample Raft server): the key is the path, and the value
//! is the body. It serves every path of the client listener that no other route matches. A key's
//! ETag is its modified index.
//!
//! A restore into an empty cluster blocks clients. Reads and writes check for one before the
//! request and again afterwards, because a lagging node may learn of the restore in between. The
//! argument of `check_no_restore_began` says whether the request is a read.

use actix_web::http::{Method, StatusCode};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, web};
use kv::v2::{ErrorCode, Failure, Write};
use kv::{Command, Consistency, Key, KeyResponse, MAX_VALUE_BYTES, Submission, Verdict};
use serde_json::json;

use super::indices::Indices;
use super::members;
use super::v2::response;
use crate::frontend::body;
use crate::frontend::connection::sending;
use crate::frontend::idempotency::request_id;
use crate::http::request::condition::Condition;
use crate::http::request::etag;
use crate::http::{ApiError, ApiResult, ClientState, State};

/// The response to `GET /`, for a visitor who knows only the address.
const GUIDE: &str = "a gryadka node: PUT and GET /KEY, etcd's v2 API at /v2/keys/, \
                     Gryadka's at /change, its state at /health and /version";

const ABSENT: &str = "the key does not exist";
const PRESENT: &str = "the key already exists";
const DIFFERENT: &str = "the key has a different value or ETag";

/// `PUT|GET|HEAD /{key}`, and where members can be changed `POST|DELETE /{id}`.
pub async fn key(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let path = request.uri().path();
    let name = body::decode_path(path.strip_prefix('/').unwrap_or(path))?;
    let can_change_members = state.service.raft().is_some();
    match *request.method() {
        Method::GET | Method::HEAD if name.is_empty() => Err(ApiError::NotFound(GUIDE.into())),
        Method::GET | Method::HEAD => {
            sending::read(state.context(), async || get(&request, &state, body::key(&name)?).await)
                .await
        }
        Method::PUT => put(&request, payload, &state, body::key(&name)?).await,
        Method::POST if can_change_members => members::add(&request, &name, payload, &state).await,
        Method::DELETE if can_change_members => {
            members::remove(&request, &name, payload, &state).await
        }
        _ if can_change_members => Err(ApiError::MethodNotAllowed("GET, HEAD, PUT, POST, DELETE")),
        _ => Err(ApiError::MethodNotAllowed("GET, HEAD, PUT")),
    }
}

async fn put(
    request: &HttpRequest,
    payload: web::Payload,
    state: &ClientState,
    key: Key,
) -> ApiResult {
    let request_id = request_id(request)?;
    let (value, _memory) =
        body::read_reserved(state.context(), request.headers(), payload, MAX_VALUE_BYTES).await?;
    let (condition, ttl_seconds) = Condition::from_query(request.query_string())?;
    let operation = condition.with_headers(request)?.put()?;
    state.check_not_restoring().await?;
    if ttl_seconds.is_some() {
        let mut write = Write::new(key.as_str(), operation, value);
        (write.ttl_seconds, write.request_id) = (ttl_seconds, request_id);
        // If the write could shorten the key's TTL, cancel it when the client disconnects.
        super::v2::withdraw_if_harmful(request, &write)?;
        return Box::pin(put_with_ttl(state, write)).await;
    }
    let command = operation.command(value);
    let ignores_before = matches!(command, Command::Set(_));
    let submission = Submission { command, request_id, ignores_before };
    let answer = state.service.submit(key, submission).await?;
    state.check_no_restore_began(false)?;
    Ok(match answer.outcome.verdict {
        Verdict::Done => response(StatusCode::NO_CONTENT, &answer).finish(),
        Verdict::NotFound => precondition_failed(&answer, ABSENT),
        Verdict::AlreadyExists => precondition_failed(&answer, PRESENT),
        _ => precondition_failed(&answer, DIFFERENT),
    })
}

/// Writes through the v2 keyspace, because a plain `Command` cannot carry a TTL. In the result,
/// `Refused` means that the cluster could not serve the write, and `Rejected` that the state of the
/// keys does not permit it.
async fn put_with_ttl(state: &ClientState, write: Write) -> ApiResult {
    state.require_keyspace().await?;
    let result = state.service.write(write, None).await;
    if !matches!(result, Err(Failure::Refused(_))) {
        state.check_no_restore_began(false)?;
    }
    let error = match result {
        Ok(written) => {
            let tag = Some(written.value.node.modified_index);
            return Ok(tagged(StatusCode::NO_CONTENT, (&written).into(), tag).finish());
        }
        Err(Failure::Refused(rejection)) => return Err(rejection.into()),
        Err(Failure::Rejected(error)) => error,
    };
    let why = match error.code {
        ErrorCode::KeyNotFound => ABSENT,
        ErrorCode::NodeExists => PRESENT,
        ErrorCode::CompareFailed => DIFFERENT,
        code => {
            let message = response::message(code as u16);
            return Err(ApiError::Conflict(format!("{message}: {}", error.cause)));
        }
    };
    Ok(explain(tagged(StatusCode::PRECONDITION_FAILED, (&error).into(), error.found_index), why))
}

async fn get(request: &HttpRequest, state: &ClientState, key: Key) -> ApiResult {
    state.check_not_restoring().await?;
    let answer = state.service.get(key, consistency(request.query_string())?).await?;
    state.check_no_restore_began(true)?;
    if !answer.outcome.after.is_live() {
        let mut response = response(StatusCode::NOT_FOUND, &answer);
        return Ok(response.content_type("text/plain; charset=utf-8").body("Key not found\n"));
    }
    Ok(match etag::read_status(request.headers(), answer.outcome.after.modified_index) {
        StatusCode::OK => response(StatusCode::OK, &answer)
            .content_type("application/octet-stream")
            .body(answer.outcome.after.value.unwrap_or_default()),
        StatusCode::NOT_MODIFIED => response(StatusCode::NOT_MODIFIED, &answer).finish(),
        _ => precondition_failed(&answer, "the key has a different ETag"),
    })
}

fn response(status: StatusCode, answer: &KeyResponse) -> HttpResponseBuilder {
    let record = &answer.outcome.after;
    tagged(status, answer.into(), record.is_live().then_some(record.modified_index))
}

fn tagged(status: StatusCode, indices: Indices, tag: Option<u64>) -> HttpResponseBuilder {
    let mut response = HttpResponse::build(status);
    indices.put_on(&mut response);
    etag::put_on(&mut response, tag);
    response
}

fn precondition_failed(answer: &KeyResponse, why: &str) -> HttpResponse {
    explain(response(StatusCode::PRECONDITION_FAILED, answer), why)
}

fn explain(mut response: HttpResponseBuilder, why: &str) -> HttpResponse {
    response.json(json!({ "message": format!("precondition failed: {why}") }))
}

/// Parses the query's `consistency` parameter. If it is repeated, the first one applies.
fn consistency(query: &str) -> ApiResult<Consistency> {
    let mut pairs = form_urlencoded::parse(query.as_bytes());
    match pairs.find(|(name, _)| name == "consistency") {
        Some((_, value)) => Ok(value.parse()?),
        None => Ok(Consistency::default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_is_linearizable_unless_it_says_stale() {
        for (query, consistency) in [
            ("", Consistency::Linearizable),
            ("other=%zz&stale", Consistency::Linearizable),
            ("consistency=linearizable", Consistency::Linearizable),
            ("x=1&consistency=stale&consistency=x", Consistency::Stale),
        ] {
            assert_eq!(super::consistency(query), Ok(consistency), "{query}");
        }
        for query in ["consistency", "consistency=", "consistency=Stale", "consistency=eventual"] {
            let error = super::consistency(query).unwrap_err().to_string();
            assert!(error.contains("linearizable or stale"), "{query}: {error}");
        }
    }
}
