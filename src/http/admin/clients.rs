//! `/v2/admin/clients` and `/clients`: the clients of this node, and those of the whole cluster.

use std::net::IpAddr;

use actix_web::http::header::AUTHORIZATION;
use actix_web::{HttpMessage, HttpRequest, HttpResponse, web};
use client::Security;
use futures::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use service::{V3, clients};

use super::dashboard::{fetch, node_client};
use crate::frontend::body;
use crate::http::api::members;
use crate::http::{ApiError, ApiResult, ClientState, State};

/// The most clients that a node reports. Those with the highest load come first.
const MAX_CLIENTS: usize = 1000;
const MAX_REQUEST_BYTES: usize = 4096;

fn describe(state: &ClientState) -> Value {
    let node = state.service.context();
    let mut all = clients::describe(&node.clients, &node.watchers);
    health::status::sort_clients(&mut all);
    let omitted = all.split_off(all.len().min(MAX_CLIENTS)).len();
    json!({ "node": state.node, "clients": all, "omitted": omitted })
}

/// Builds the client report on another thread, because it can take milliseconds.
async fn describe_off_the_loop(state: State) -> Result<Value, String> {
    web::block(move || describe(&state)).await.map_err(|error| error.to_string())
}

/// `GET /v2/admin/clients`: this node's clients, heaviest first.
pub async fn of_node(state: State) -> ApiResult {
    let report = describe_off_the_loop(state).await.map_err(kv::RequestError::Failed)?;
    Ok(HttpResponse::Ok().json(report))
}

/// `GET /clients`: merges the reports of all nodes, which are asked with the caller's credentials.
///
/// A client certificate cannot be forwarded, so with etcd's authentication this sends a token for
/// the certificate's user instead. A cluster with a *users file* (a static list of users) has no
/// such tokens, and the other nodes accept this node's own certificate.
pub async fn of_cluster(request: HttpRequest, state: State) -> HttpResponse {
    let mut urls = members::client_urls(&state);
    urls.entry(state.node.clone()).or_default();
    let (client, authorization) =
        (node_client(state.context(), urls.len()), request.headers().get(AUTHORIZATION));
    // `V3` is a handle with the caller's etcd login, which the middleware attaches.
    let login = request.extensions().get::<V3>().cloned();
    let token = match login.filter(|_| authorization.is_none()) {
        Some(login) => Some(login.delegated_token().await.map_err(|error| error.to_string())),
        None => None,
    };
    let reports = urls.into_iter().map(async |(node, url)| {
        if node == state.node {
            return (node, describe_off_the_loop(state.clone()).await);
        }
        let mut asked = client.get(format!("{url}{}", health::status::CLIENTS_PATH));
        if let Some(authorization) = authorization {
            asked = asked.insert_header((AUTHORIZATION, authorization.clone()));
        }
        match &token {
            Some(Ok(token)) if Security::may_send_token_to(&url) => {
                asked = asked.bearer_auth(token)
            }
            Some(Err(why)) => return (node, Err(why.clone())),
            Some(Ok(_)) | None => {}
        }
        let text = fetch(state.context(), asked).await;
        (node, text.and_then(|text| serde_json::from_str(&text).map_err(|error| error.to_string())))
    });
    HttpResponse::Ok().json(health::status::merge_clients(join_all(reports).await))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with a user, an address or both")]
struct Selection {
    user: Option<String>,
    address: Option<IpAddr>,
}

/// `POST /v2/admin/clients/disconnect`: closes the matching connections, except the caller's.
pub async fn disconnect(request: HttpRequest, payload: web::Payload, state: State) -> ApiResult {
    let (body, _) =
        body::read_reserved(state.context(), request.headers(), payload, MAX_REQUEST_BYTES).await?;
    let Selection { user, address } =
        serde_json::from_slice(&body).map_err(|error| ApiError::Malformed(error.to_string()))?;
    if user.is_none() && address.is_none() {
        return Err(ApiError::Malformed("give a user, an address or both".into()));
    }
    let own = clients::holder().connection;
    let selected = state.context().clients.sessions().into_iter().filter(|session| {
        session.id != own
            && address.is_none_or(|address| address.to_canonical() == session.peer.ip())
            && (user.is_none() || session.account().user == user)
    });
    let closed = selected.filter(|session| session.end()).count();
    // A name that matches no connection may be a secret, so it is not written to the audit log.
    let user = user.map(|it| if closed > 0 { format!("user {it}") } else { "a user".into() });
    let names = user.into_iter().chain(address.map(|it| format!("address {it}")));
    let target = Vec::from_iter(names).join(", ");
    clients::update_audit(|entry| entry.set_target(format!("connections of {target}")));
    Ok(HttpResponse::Ok().json(json!({ "closed": closed })))
}
