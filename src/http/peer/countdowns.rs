//! Reports the running countdowns to a node that has restarted.

use actix_web::{HttpRequest, HttpResponse, ResponseError, web};

use super::{NOT_A_NODE, PeerState};
use crate::actors::Countdowns;
use crate::http::request::body;
use crate::http::resources::otherwise;
use crate::rpc::{BATCH_CONTENT_TYPE, COUNTDOWNS_PATH, CountdownRequest, decode, encode};
use crate::tls::Caller;

/// Enough for a key and the name of a cluster.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// Adds the route to a peer listener.
pub fn add(config: &mut web::ServiceConfig, countdowns: Countdowns) {
    let resource = web::resource(COUNTDOWNS_PATH).app_data(countdowns).route(web::post().to(page));
    config.service(resource.default_service(otherwise("POST", BATCH_CONTENT_TYPE)));
}

async fn page(
    request: HttpRequest,
    payload: web::Payload,
    state: web::Data<PeerState>,
) -> HttpResponse {
    if request.conn_data::<Caller>().is_some_and(|caller| !caller.is_any_node()) {
        return HttpResponse::Forbidden().body(NOT_A_NODE);
    }
    let asked = match body::read(payload, MAX_REQUEST_BYTES).await.map(|body| decode(&body)) {
        Ok(Ok(asked)) => asked,
        Ok(Err(error)) => return HttpResponse::BadRequest().body(format!("{error}\n")),
        Err(error) => return error.error_response(),
    };
    let CountdownRequest { cluster, after } = asked;
    if cluster != state.cluster {
        return HttpResponse::Conflict().body("this node belongs to another cluster\n");
    }
    if state.chaos.is_cut() {
        return HttpResponse::ServiceUnavailable().finish();
    }
    let countdowns = request.app_data::<Countdowns>().expect("the route has them");
    match countdowns.page(after).await {
        Some(page) => HttpResponse::Ok().body(encode(&page)),
        None => HttpResponse::ServiceUnavailable().finish(),
    }
}
