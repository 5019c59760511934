//! The admin listener's routes for inspecting, rescanning and wiping CASPaxos acceptors.
//! `gryadkactl acceptors` uses them. A *rescan* re-replicates every key during a membership change.

use actix_web::http::StatusCode;
use actix_web::{HttpResponse, web};
use caspaxos::{AcceptorAddress, AcceptorId, AcceptorStatus, ListKind};
use config::parse_acceptor_id;
use identity::ClusterId;
use kv::Key;
use serde::Deserialize;
use serde_json::{Value, json};

use super::configuration::{PostedNode, check_known, node};
use crate::frontend::body;
use crate::http::api::gryadka_js::{Refused, refuse};
use crate::http::{ApiError, ApiResult, ClientState, Configurations, State};
use crate::operations::{AcceptorAdmin, RescanError, WipeError};

/// The largest body that names an acceptor: a host name has up to 253 bytes.
const MAX_NODE_BYTES: usize = 4 << 10;

fn acceptors(state: &ClientState) -> ApiResult<&AcceptorAdmin> {
    state.acceptors().ok_or_else(no_acceptors)
}

fn no_acceptors() -> ApiError {
    ApiError::NotFound("this node serves Raft; it has no acceptors".into())
}

/// `GET /acceptors`: the status of each acceptor in the configuration.
pub async fn all(state: State) -> ApiResult {
    let acceptors = acceptors(&state)?;
    let addresses = acceptors.configuration().addresses;
    let shown = acceptors.statuses().await.into_iter().map(|(id, status)| {
        let mut shown = node(&id, addresses.get(&id));
        shown["status"] = describe(status, state.cluster_id.get());
        shown
    });
    Ok(HttpResponse::Ok().json(shown.collect::<Vec<_>>()))
}

/// Formats an acceptor's status, or null if it has not responded. `ours` is this cluster's ID.
///
/// The *epoch* (configuration number) and *age* (garbage collection number) are the lowest that the
/// acceptor serves. Acceptors record each other's store *generations* to detect a stale copy of a
/// store, and a *confirmed* store is known not to be one.
fn describe(status: Option<AcceptorStatus>, ours: Option<ClusterId>) -> Value {
    match status {
        None => Value::Null,
        Some(status) => json!({
            "epoch": status.fence.epoch,
            "age": status.fence.age,
            "isMember": status.cluster.is_some_and(|held| ours.is_none_or(|ours| ours == held)),
            "clusterId": status.cluster,
            "isConfirmed": status.is_confirmed,
            "generation": status.claim.claim.generation.count,
            "knownGenerations": status.known.iter()
                // Names that begin with `#` carry other status information, and are not acceptors.
                .filter(|(id, _)| !id.0.starts_with('#'))
                .map(|(id, known)| (id.to_string(), json!(known.generation.count)))
                .collect::<serde_json::Map<_, _>>(),
            "registers": status.registers,
            "deleted": status.dead,
        }),
    }
}

/// Reads an acceptor's ID and address from a request body. The inner error is the rejection for a
/// malformed body, or for an address that this node does not know.
async fn posted(
    payload: web::Payload,
    acceptors: &AcceptorAdmin,
) -> ApiResult<Result<(AcceptorId, Option<AcceptorAddress>), Refused>> {
    let body = body::read(acceptors.context(), payload, MAX_NODE_BYTES).await?;
    let posted: Result<PostedNode, _> = serde_json::from_slice(&body);
    let addresses = acceptors.configuration().addresses;
    let posted = posted.map_err(|error| error.to_string());
    let resolved = posted.and_then(|posted| posted.resolve(&addresses)).map_err(|why| Refused {
        status: StatusCode::BAD_REQUEST,
        code: "BadRequest",
        why,
    });
    Ok(resolved.and_then(|(id, address)| {
        address.as_ref().map_or(Ok(()), |address| check_known(acceptors, &id, address))?;
        Ok((id, address))
    }))
}

/// `POST /acceptors/status`: the status of one acceptor, which need not be in the configuration.
pub async fn status(payload: web::Payload, state: State) -> ApiResult {
    let acceptors = acceptors(&state)?;
    match posted(payload, acceptors).await? {
        Err(refused) => Ok(refused.answer()),
        Ok((id, address)) => {
            let mut shown =
                node(&id, address.as_ref().or(acceptors.configuration().addresses.get(&id)));
            shown["status"] = describe(acceptors.status(id, address).await, state.cluster_id.get());
            Ok(HttpResponse::Ok().json(shown))
        }
    }
}

/// `GET /collector`: the progress of this node's garbage collection of deleted keys.
pub async fn collector(state: State) -> ApiResult {
    match &state.configuration {
        Configurations::Acceptors { collector, .. } => {
            Ok(HttpResponse::Ok().json(collector.status()))
        }
        Configurations::Fixed(_) => Err(no_acceptors()),
    }
}

#[derive(Deserialize)]
pub struct After {
    after: Option<String>,
    #[serde(default)]
    deleted: bool,
    limit: Option<usize>,
}

fn after(query: &After) -> ApiResult<Option<Key>> {
    let key = query.after.as_deref().map(Key::try_from).transpose();
    key.map_err(|error| ApiError::Malformed(format!("after: {error}")))
}

/// `GET /acceptors/{id}/keys?after=KEY&deleted=true`: a page of an acceptor's keys.
pub async fn keys(id: web::Path<String>, query: web::Query<After>, state: State) -> ApiResult {
    let acceptors = acceptors(&state)?;
    let id = parse_acceptor_id(&id).map_err(ApiError::Malformed)?;
    if !acceptors.configuration().acceptors().any(|member| *member == id) {
        return Err(ApiError::NotFound(format!("the configuration has no acceptor {id}")));
    }
    let kind = if query.deleted { ListKind::Dead } else { ListKind::Accepted };
    match acceptors.page(id, None, kind, after(&query)?).await {
        Err(why) => Ok(refuse(StatusCode::SERVICE_UNAVAILABLE, "AcceptorUnreachable", why)),
        Ok(page) => {
            let keys = page.entries.iter().map(|entry| {
                json!({
                    "key": entry.key,
                    "ballot": entry.accepted.to_string(),
                    "modifiedIndex": entry.record.modified_index,
                    "isLive": entry.record.is_live(),
                })
            });
            let keys: Vec<_> = keys.collect();
            Ok(HttpResponse::Ok().json(json!({ "keys": keys, "after": page.more_after })))
        }
    }
}

/// `POST /acceptors/wipe`: removes all registers of an acceptor that has left the configuration.
pub async fn wipe(payload: web::Payload, state: State) -> ApiResult {
    let acceptors = acceptors(&state)?;
    match posted(payload, acceptors).await? {
        Err(refused) => Ok(refused.answer()),
        Ok((id, address)) => Ok(match acceptors.wipe(id, address).await {
            Ok(()) => HttpResponse::NoContent().finish(),
            Err(why @ WipeError::Silent(_)) => {
                refuse(StatusCode::SERVICE_UNAVAILABLE, "AcceptorUnreachable", why)
            }
            Err(why @ (WipeError::Member(_) | WipeError::Refused(_))) => {
                refuse(StatusCode::CONFLICT, "NotWiped", why)
            }
        }),
    }
}

/// `POST /rescan?after=KEY&limit=N`: copies up to N keys after KEY to a quorum of the acceptors.
pub async fn rescan(query: web::Query<After>, state: State) -> ApiResult {
    let acceptors = acceptors(&state)?;
    Ok(match acceptors.rescan(after(&query)?, query.limit.unwrap_or(usize::MAX).max(1)).await {
        Ok(rescanned) => HttpResponse::Ok().json(rescanned),
        Err(error @ RescanError::Reconfigured(..)) => {
            refuse(StatusCode::CONFLICT, "ConfigVersionMismatch", error)
        }
        Err(error @ (RescanError::NoQuorum | RescanError::Refused(..))) => {
            refuse(StatusCode::SERVICE_UNAVAILABLE, "PrepareError", error)
        }
    })
}
