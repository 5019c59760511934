//! The peer listener's routes for members that have no cluster yet, and for discovery tools.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{HttpResponse, web};
use identity::OwnCluster;
use kv::RequestError;
use peer::{FOUNDING_PATH, MEMBERS_PATH};
use raft::cluster_match::MemberList;
use raft::{Replica, ReplicaId};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::ApiResult;
use super::api::v2::response::with_cluster;
use super::resources::readable;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);

/// A member as etcd's peer listener shows it.
#[derive(Serialize)]
struct EtcdMember {
    id: ReplicaId,
    #[serde(rename = "peerURLs")]
    peer_urls: [String; 1],
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    is_learner: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(rename = "clientURLs", skip_serializing_if = "Vec::is_empty")]
    client_urls: Vec<String>,
}

/// Adds the routes to a peer listener.
pub fn add(
    config: &mut web::ServiceConfig,
    replica: Replica,
    cluster: OwnCluster,
    bootstrap_record: Value,
) {
    config.service(readable(MEMBERS_PATH, list).app_data(web::Data::new(replica.clone())));
    let parts = (replica.clone(), cluster.clone());
    config.service(readable("/members", move || {
        std::future::ready(list_as_etcd(&parts.0, &parts.1))
    }));
    config.service(readable(FOUNDING_PATH, move || {
        let members = replica.state().members();
        let name = |id| members.profiles.get(id).map_or_default(|it| it.name.clone());
        let listed =
            members.membership.nodes().map(|(id, it)| (*id, (name(id), it.peer_url.clone())));
        let member_list = MemberList { members: listed.collect(), removed: members.retired.clone() };
        let (cluster, nonces) = (cluster.get(), &members.nonces);
        let running =
            json!({ "cluster": cluster, "nonces": nonces, "charter": bootstrap_record, "roster": member_list });
        std::future::ready(HttpResponse::Ok().json(json!({ "Running": running })))
    }));
}

/// Returns each member's peer URL by ID, so that a newly added member can find its own ID. The read
/// is linearizable, because a lagging member may still list a predecessor at the same URL.
async fn list(replica: web::Data<Replica>) -> ApiResult {
    replica.catch_up(Instant::now() + CATCH_UP_TIMEOUT).await?;
    let members = replica.state().members();
    let urls = members.membership.nodes().map(|(id, member)| (*id, &member.peer_url));
    Ok(HttpResponse::Ok().json(urls.collect::<BTreeMap<_, _>>()))
}

/// etcd's `GET /members`, where Patroni's SRV discovery finds the client URLs. As in etcd, it needs
/// no quorum. gryadka's members never use it: they could not tell the response from a real etcd's.
fn list_as_etcd(replica: &Replica, cluster: &OwnCluster) -> ApiResult {
    let members = replica.state().members();
    let listed = Vec::from_iter(members.membership.nodes().map(|(id, member)| {
        let profile = members.profiles.get(id).cloned().unwrap_or_default();
        EtcdMember {
            id: *id,
            peer_urls: [member.peer_url.clone()],
            is_learner: members.is_learner(*id),
            client_urls: profile.client_urls().map(str::to_owned).collect(),
            name: profile.name,
        }
    }));
    // An error makes Patroni ask another member, whereas it would accept an empty list.
    if listed.is_empty() {
        return Err(
            RequestError::Failed("this member has not joined its cluster yet".into()).into()
        );
    }
    Ok(with_cluster(HttpResponse::Ok(), cluster).json(listed))
}
