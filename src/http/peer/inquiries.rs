//! Responds to other nodes' inquiries outside consensus: free space, timings, addresses, TTLs and
//! reachability.
//!
//! Each is a POST on the peer listener, whose body is the cluster's name and the question:
//!
//! - `room` returns the node's free memory and disk space.
//! - `timings` returns its disk sync time and its round-trip times to other members.
//! - `introduction` names its acceptor, and says where it serves clients.
//! - `page` returns a page of *countdowns*, the keys' remaining TTLs, for a node that has
//!   restarted.
//! - `reach` says whether this node can call a given acceptor.

use actix_web::{FromRequest, HttpRequest, HttpResponse, Resource, ResponseError, web};
use caspaxos::AcceptorId;
use caspaxos::address_book::Introduction;
use net::tls::Caller;
use peer::{
    BATCH_CONTENT_TYPE, COUNTDOWNS_PATH, ClientListener, INTRODUCTION_PATH, REACH_PATH, ROOM_PATH,
    TIMINGS_PATH, decode, encode,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{NOT_A_NODE, PeerState, SharedState};
use crate::actors::Countdowns;
use crate::frontend::body;
use crate::http::resources::{Respond, otherwise};
use crate::operations::{self, AcceptorAdmin};

/// An inquiry carries at most a key and the name of a cluster, which fit in this size.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// Adds the inquiries that need no proposer.
pub fn add_common(config: &mut web::ServiceConfig) {
    config.service(inquiry(ROOM_PATH, room)).service(inquiry(TIMINGS_PATH, timings));
    config.service(inquiry(INTRODUCTION_PATH, introduction));
}

/// Adds CASPaxos's routes to a peer listener.
pub fn add(config: &mut web::ServiceConfig, acceptors: AcceptorAdmin) {
    // The handlers below and `peer::batch` read this app data.
    config.app_data(acceptors);
    config.service(inquiry(COUNTDOWNS_PATH, page)).service(inquiry(REACH_PATH, reach));
}

fn inquiry<A: FromRequest + 'static>(path: &str, handler: impl Respond<A>) -> Resource {
    web::resource(path).post(handler).default_service(otherwise("POST", BATCH_CONTENT_TYPE))
}

async fn page(request: HttpRequest, payload: web::Payload, state: SharedState) -> HttpResponse {
    respond(&request, payload, &state, async |after| {
        Countdowns::of(acceptors(&request).shards()).page(after).await
    })
    .await
}

async fn reach(request: HttpRequest, payload: web::Payload, state: SharedState) -> HttpResponse {
    respond(&request, payload, &state, async |asked| acceptors(&request).reaches(asked).await).await
}

async fn room(request: HttpRequest, payload: web::Payload, state: SharedState) -> HttpResponse {
    respond(&request, payload, &state, async |()| Some(state.context.accountant.report())).await
}

async fn timings(request: HttpRequest, payload: web::Payload, state: SharedState) -> HttpResponse {
    let measure = || operations::timings(request.app_data(), request.app_data());
    respond(&request, payload, &state, async |()| Some((&state.node, measure()))).await
}

async fn introduction(
    request: HttpRequest,
    payload: web::Payload,
    state: SharedState,
) -> HttpResponse {
    let deployment = &state.context.config.deployment;
    let clients = || {
        let cluster = request.app_data::<AcceptorAdmin>()?.cluster()?;
        let (bound, url) = (deployment.listen.client?.ip(), deployment.client_url()?);
        Some((cluster, ClientListener { node: state.node.clone(), bound, url }))
    };
    let introduce =
        |(id, _): &(AcceptorId, _)| Introduction { acceptor: id.clone(), clients: clients() };
    respond(&request, payload, &state, async |()| state.acceptor.as_ref().map(introduce)).await
}

fn acceptors(request: &HttpRequest) -> &AcceptorAdmin {
    request.app_data().expect("the route has them")
}

/// Checks and serves an inquiry. `serve` returns `None` if this node does not know the result.
async fn respond<Asked: DeserializeOwned, Response: Serialize>(
    request: &HttpRequest,
    payload: web::Payload,
    state: &PeerState,
    serve: impl AsyncFnOnce(Asked) -> Option<Response>,
) -> HttpResponse {
    if request.conn_data::<Caller>().is_some_and(|caller| !caller.is_any_node()) {
        return HttpResponse::Forbidden().body(NOT_A_NODE);
    }
    let (cluster, asked): (String, Asked) = match body::read(
        &state.context,
        payload,
        MAX_REQUEST_BYTES,
    )
    .await
    .map(|body| decode(&body))
    {
        Ok(Ok(asked)) => asked,
        Ok(Err(error)) => return HttpResponse::BadRequest().body(format!("{error}\n")),
        Err(error) => return error.error_response(),
    };
    if cluster != state.cluster {
        return HttpResponse::Conflict().body("this node belongs to another cluster\n");
    }
    // Fault injection is simulating a crash of this node.
    if state.chaos.is_cut() {
        return HttpResponse::ServiceUnavailable().finish();
    }
    match serve(asked).await {
        Some(response) => HttpResponse::Ok().body(encode(&response)),
        None => HttpResponse::ServiceUnavailable().finish(),
    }
}
