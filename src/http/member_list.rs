//! Lists the members on the peer listener, where a new one finds its ID by its peer URL.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{HttpResponse, web};
use tokio::time::Instant;

use super::ApiError;
use super::resources::readable;
use crate::raft::Replica;
use crate::rpc::MEMBERS_PATH;

const TIMEOUT: Duration = Duration::from_secs(3);

/// Adds the route to a peer listener.
pub fn add(config: &mut web::ServiceConfig, replica: Replica) {
    config.service(readable(MEMBERS_PATH, list).app_data(web::Data::new(replica)));
}

/// The read is linearizable: a lagging member may still list a predecessor at the same URL.
async fn list(replica: web::Data<Replica>) -> Result<HttpResponse, ApiError> {
    replica.catch_up(Instant::now() + TIMEOUT).await?;
    let members = replica.state().members();
    let urls = members.membership.nodes().map(|(id, member)| (*id, &member.peer_url));
    Ok(HttpResponse::Ok().json(urls.collect::<BTreeMap<_, _>>()))
}
