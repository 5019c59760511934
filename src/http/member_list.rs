//! What the peer listener tells a member that has no cluster yet.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{HttpResponse, web};
use etcd_bootstrap::kinship::Roster;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::ApiError;
use super::resources::readable;
use crate::identity::OwnCluster;
use crate::raft::Replica;
use crate::rpc::{FOUNDING_PATH, MEMBERS_PATH};

const TIMEOUT: Duration = Duration::from_secs(3);

/// Adds the routes to a peer listener.
pub fn add(config: &mut web::ServiceConfig, replica: Replica, cluster: OwnCluster, charter: Value) {
    config.service(readable(MEMBERS_PATH, list).app_data(web::Data::new(replica.clone())));
    config.service(readable(FOUNDING_PATH, move || {
        let members = replica.state().members();
        let name = |id| members.profiles.get(id).map(|it| it.name.clone()).unwrap_or_default();
        let listed =
            members.membership.nodes().map(|(id, it)| (*id, (name(id), it.peer_url.clone())));
        let roster = Roster { members: listed.collect(), removed: members.retired.clone() };
        let (cluster, nonces) = (cluster.get(), &members.nonces);
        let running =
            json!({ "cluster": cluster, "nonces": nonces, "charter": charter, "roster": roster });
        std::future::ready(HttpResponse::Ok().json(json!({ "Running": running })))
    }));
}

/// An added member finds its ID here by its peer URL. The read is linearizable, because a lagging
/// member may still list a predecessor at the same URL.
async fn list(replica: web::Data<Replica>) -> Result<HttpResponse, ApiError> {
    replica.catch_up(Instant::now() + TIMEOUT).await?;
    let members = replica.state().members();
    let urls = members.membership.nodes().map(|(id, member)| (*id, &member.peer_url));
    Ok(HttpResponse::Ok().json(urls.collect::<BTreeMap<_, _>>()))
}
