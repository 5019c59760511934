//! etcd's v2 keys API: `GET|PUT|POST|DELETE /v2/keys/{key}`. Start at `handle` below: it parses the
//! request with `parameters`, and calls `get` (which uses `listing`), `apply` or `watch`.
//!
//! Parameters, statuses, error codes and causes match etcd 3.4's. On a Raft node, so do the
//! indices. On CASPaxos, `modifiedIndex` counts the changes of one key, and `X-Etcd-Index`
//! is the index of the key in the response, or a hash of a listing. CASPaxos has no order across
//! keys, so its directories are implicit, it rejects in-order keys (POST), and its prefix watches
//! resume by a cursor. Unknown parameters, and bodies that are not forms, are rejected.
//!
//! Extensions to etcd: a read that accepts `application/octet-stream` returns only the value,
//! byte for byte; `dir=true` selects the directory if a key has the same name; `hidden=true`
//! also lists hidden keys; `after` lists in pages; `keepTtl=true` changes only the value.
//!
//! Errors 209 and 210 are etcd's "Invalid field" and "Invalid POST form". Requests fail during a
//! restore into an empty cluster. That is checked again afterwards, because a lagging node may
//! learn of the restore late; the argument of `check_no_restore_began` is true for a read.

pub mod json;
mod keep_ttl;
mod listing;
mod parameters;
pub mod response;
mod watch;

use actix_web::http::Method;
use actix_web::http::header::{ACCEPT, CONTENT_TYPE};
use actix_web::{HttpRequest, HttpResponse, web};
use kv::v2::{Error, ErrorCode, Event, Failure, Indexed, Operation, Write};
use kv::{Consistency, RequestError};
use response::{BYTES, EtcdError, ResponseBuilder, put_cursor};
use service::memory::Reservation;

use self::parameters::Parameters;
use super::indices;
use crate::frontend::body::MAX_FORM_BYTES;
use crate::frontend::connection::activity::withdraw_if_abandoned;
use crate::frontend::connection::sending;
use crate::frontend::{body, cross_site};
use crate::http::request::form::Form;
use crate::http::request::prefer;
use crate::http::resources::not_here;
use crate::http::{ClientState, Protocol, State};

const NO_IN_ORDER_KEYS: &str = "in-order keys need an order across keys, which CASPaxos does not \
                                have; use PUT with prevExist=false, or a Raft cluster";
const NO_DIRECTORIES: &str = "explicit directories need an order across keys, which CASPaxos does \
                              not have; a directory exists while it contains a key";

/// Handles every method on `/v2/keys` and below.
pub async fn keys(request: HttpRequest, payload: web::Payload, state: State) -> HttpResponse {
    let answerer = ResponseBuilder::new(&state.cluster_id);
    let response = handle(&request, payload, &state, &answerer).await;
    // Errors count against the memory budget too, because they may quote a large value.
    let response =
        sending::write(state.context(), response.unwrap_or_else(|error| answerer.error(&error)))
            .await;
    let mut response = response.unwrap_or_else(|rejection| answerer.error(&rejection.into()));
    indices::complete_term(&mut response, state.protocol);
    response
}

/// Responds to any other path below `/v2` with an error in etcd's format. Some of etcd's clients
/// treat a response without an error code as success.
pub async fn nothing(state: State) -> HttpResponse {
    ResponseBuilder::new(&state.cluster_id).error(&EtcdError::Api(not_here()))
}

async fn handle(
    request: &HttpRequest,
    payload: web::Payload,
    state: &ClientState,
    answerer: &ResponseBuilder,
) -> Result<HttpResponse, EtcdError> {
    let method = request.method();
    let allowed = match state.protocol {
        Protocol::Raft => "HEAD, GET, PUT, POST, DELETE",
        Protocol::Caspaxos => "HEAD, GET, PUT, DELETE",
    };
    match *method {
        Method::GET | Method::HEAD | Method::PUT | Method::DELETE => {}
        Method::POST if state.protocol == Protocol::Raft => {
            cross_site::check_form(request.headers())?
        }
        Method::POST => return Err(EtcdError::Unsupported { allowed, cause: NO_IN_ORDER_KEYS }),
        _ => return Ok(answerer.method_not_allowed(allowed)),
    }
    let path = request.uri().path().strip_prefix("/v2/keys").unwrap_or_default();
    let name = clean(&body::decode_path(path)?);
    let (form, _memory) = read_form(request, payload, state).await?;
    let parameters = Parameters::parse(&form, method)?;
    state.check_not_restoring().await?;
    if parameters.wait {
        let watch = parameters.into_watch(name)?;
        return Box::pin(watch::start(request, state, answerer, watch)).await;
    }
    if *method == Method::GET || *method == Method::HEAD {
        let read = async || get(request, state, answerer, &name, &parameters).await;
        let response = sending::read(state.context(), read).await;
        state.check_no_restore_began(true)?;
        let is_found = response.as_ref().is_ok_and(|response| response.status().is_success());
        // `None` counts the operation as a read.
        state.metrics.operations().count(None, is_found);
        return response;
    }
    let (no_value, keeps_ttl) = (parameters.no_value_on_success, parameters.keep_ttl);
    let write = parameters.into_write(name, &form, request)?;
    let action = write.operation.action();
    let response = match keeps_ttl {
        true => Box::pin(keep_ttl::swap(state, answerer, write)).await,
        false => apply(request, state, write).await.map(|event| answerer.event(&event, no_value)),
    };
    state.metrics.operations().count(Some(action), response.is_ok());
    response
}

/// Cancels a write that could delete a key or shorten its TTL, if its client disconnects.
pub(super) fn withdraw_if_harmful(
    request: &HttpRequest,
    write: &Write,
) -> Result<(), RequestError> {
    let is_harmful = match write.operation {
        Operation::Create | Operation::CreateInOrder => false,
        Operation::Delete | Operation::CompareAndDelete(_) => true,
        _ => write.ttl_seconds.is_some(),
    };
    withdraw_if_abandoned(request, move || is_harmful)
}

/// Executes a write. A non-recursive delete that finds nothing, although keys exist below its name,
/// gets etcd's error for a directory.
async fn apply(
    request: &HttpRequest,
    state: &ClientState,
    write: Write,
) -> Result<Indexed<Event>, EtcdError> {
    let is_delete = write.operation == Operation::Delete;
    if write.dir && !is_delete && state.protocol == Protocol::Caspaxos {
        return Err(EtcdError::Invalid { code: 209, cause: NO_DIRECTORIES.into() });
    }
    withdraw_if_harmful(request, &write)?;
    // TTLs, directories and in-order keys are unavailable until a cluster that began on an older
    // release has finished its upgrade.
    if !write.is_plain() {
        state.require_keyspace().await?;
    }
    let prefix = (is_delete && !write.recursive).then(|| format!("{}/", write.name));
    let code = if write.dir { ErrorCode::DirectoryNotEmpty } else { ErrorCode::NotAFile };
    let wait = write.refresh.then(|| prefer::wait(request.headers())).flatten();
    let mut result = state.service.write(write, wait).await;
    if !matches!(result, Err(Failure::Refused(_))) {
        state.check_no_restore_began(false)?;
    }
    // If keys exist below the name, "not found" would wrongly suggest that the directory is gone.
    if let (Err(Failure::Rejected(error)), Some(prefix)) = (&mut result, prefix)
        && error.code == ErrorCode::KeyNotFound
        && state.service.has_any(prefix, Consistency::Linearizable).await?
    {
        error.code = code;
    }
    Ok(result?)
}

/// Serves a GET. With `after`, it returns one page. Otherwise it returns the key `name`, or else
/// lists that directory. It always lists for the root, and for `dir=true` if `name` has children.
async fn get(
    request: &HttpRequest,
    state: &ClientState,
    answerer: &ResponseBuilder,
    name: &str,
    parameters: &Parameters,
) -> Result<HttpResponse, EtcdError> {
    let service = &state.service;
    let consistency = parameters.consistency(state.v2_reads);
    let has_any = async || service.has_any(format!("{name}/"), consistency).await;
    if let Some(after) = &parameters.after {
        let mut page = Box::pin(listing::page(state, name, after, parameters)).await?;
        let text = page.value.take().ok_or_else(|| not_found(name, &page))?;
        return Ok(answerer.read(&page, text));
    }
    let wants_bytes = request.headers().get(ACCEPT).is_some_and(|media| media == BYTES);
    if !(name.is_empty() || parameters.dir && has_any().await?) {
        let found = service.get_node(body::key(name)?, consistency).await?;
        // A recursive read lists even an absent directory, to return a cursor for watching it.
        let needs_cursor = parameters.recursive && state.protocol == Protocol::Caspaxos;
        match &found.value {
            Some(node) if node.dir => {}
            Some(node) if wants_bytes => return Ok(answerer.value(&found, node)),
            Some(node) => return Ok(answerer.read(&found, json::key(node))),
            None if needs_cursor || has_any().await? => {}
            None => return Err(not_found(name, &found)),
        }
    }
    let mut listed = Box::pin(listing::whole(request, state, name, parameters)).await?;
    if let Some(text) = listed.value.take() {
        return Ok(answerer.read(&listed, text));
    }
    let mut response = answerer.error(&not_found(name, &listed));
    put_cursor(listed.cursor.as_ref(), &mut response);
    Ok(response)
}

fn not_found<T>(name: &str, read: &Indexed<T>) -> EtcdError {
    let mut error = Error::at(ErrorCode::KeyNotFound, name, read.index);
    error.position = read.position;
    EtcdError::Rejected(error)
}

/// The path without its empty, `.` and `..` parts, and without the first slash.
pub(crate) fn clean(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// Reads the parameters from the query, and from the form body of a PUT or POST. etcd would
/// silently ignore any other body of a write, but this rejects it.
async fn read_form(
    request: &HttpRequest,
    payload: web::Payload,
    state: &ClientState,
) -> Result<(Form, Reservation), EtcdError> {
    const FORM: &str = "application/x-www-form-urlencoded";
    let bad_form = |cause: String| EtcdError::Invalid { code: 210, cause };
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = content_type.and_then(|value| value.split(';').next()).unwrap_or_default();
    let is_form = media_type.trim().eq_ignore_ascii_case(FORM);
    let (body, memory) =
        body::read_reserved(state.context(), request.headers(), payload, MAX_FORM_BYTES).await?;
    let body = match *request.method() {
        Method::PUT | Method::POST if is_form || body.is_empty() => body,
        Method::PUT | Method::POST => {
            let why = format!("send the body as {FORM}, value=..., not as {media_type:?}");
            return Err(bad_form(why));
        }
        Method::DELETE if !body.is_empty() => {
            return Err(bad_form("DELETE has no body: give the parameters in the query".into()));
        }
        _ => Default::default(),
    };
    let body = std::str::from_utf8(&body).map_err(|_| bad_form("the form is not UTF-8".into()))?;
    let query = request.uri().query().unwrap_or_default();
    let form = Form::parse(body, query).map_err(|error| bad_form(error.to_string()))?;
    form.check_known().map_err(|cause| EtcdError::Invalid { code: 209, cause })?;
    Ok((form, memory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned_like_etcds() {
        for (path, name) in [
            ("", ""),
            ("/", ""),
            ("/a", "a"),
            ("//a//b/", "a/b"),
            ("/a/./b/../c", "a/c"),
            ("/../..", ""),
        ] {
            assert_eq!(clean(path), name, "{path:?}");
        }
    }
}
