//! The cluster's members. raftexample's `POST|DELETE /{id}` changes them, and etcd's
//! `GET /v2/members` and `GET /v2/machines` list them.
//!
//! raftexample is etcd's sample Raft server, whose API this server also serves. Only Raft has
//! members, so `state.members()` is `None` on CASPaxos, and the nodes that serve clients are listed
//! instead.

use std::collections::BTreeMap;

use actix_web::http::Method;
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use kv::RequestError;
use raft::{Changed, MemberChange, ReplicaId};
use serde::Serialize;
use serde_json::json;
use service::MemberView;
use xxhash_rust::xxh3::xxh3_64;

use super::v2::json::line;
use super::v2::response::{EtcdError, ResponseBuilder, with_cluster};
use crate::frontend::body;
use crate::frontend::body::{MAX_URL_BYTES, peer_url};
use crate::http::request::write_options;
use crate::http::resources::not_here;
use crate::http::{ApiError, ApiResult, ClientState, State};
use crate::operations::NodeList;

/// A member in etcd 3.4's format. `isLearner` comes from etcd's v3 API, and is omitted for voters.
#[derive(Serialize)]
pub struct Member {
    id: String,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
    #[serde(rename = "clientURLs")]
    client_urls: Vec<String>,
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    is_learner: bool,
    /// Marks a CASPaxos node whose acceptor has been removed. It may still serve clients.
    #[serde(rename = "isRemoved", skip_serializing_if = "std::ops::Not::not")]
    is_removed: bool,
}

#[derive(Serialize)]
struct MemberList {
    members: Vec<Member>,
    /// The CASPaxos acceptors whose nodes are missing from `members`, because they are newer than
    /// this node's deployment file, and have not given it an address that other hosts can use.
    #[serde(rename = "unlistedAcceptors", skip_serializing_if = "Vec::is_empty")]
    unlisted_acceptors: Vec<String>,
}

impl From<MemberView> for Member {
    fn from(view: MemberView) -> Self {
        Member {
            id: format!("{:x}", view.id),
            name: view.name,
            peer_urls: vec![view.peer_url],
            client_urls: view.client_url.into_iter().collect(),
            is_learner: !view.is_voter,
            is_removed: false,
        }
    }
}

/// `POST /{id}` with a peer URL as body, on a node that can change members.
pub async fn add(
    request: &HttpRequest,
    name: &str,
    payload: web::Payload,
    state: &ClientState,
) -> ApiResult {
    let id = member_id(name)?;
    let body = body::read(state.context(), payload, MAX_URL_BYTES).await?;
    write_options::check_unconditional(request)?;
    let peer_url = peer_url(state.context(), &body)?;
    change(MemberChange::Add { id, peer_url }, id, state).await
}

/// `DELETE /{id}` on a node that can change members.
pub async fn remove(
    request: &HttpRequest,
    name: &str,
    payload: web::Payload,
    state: &ClientState,
) -> ApiResult {
    let id = member_id(name)?;
    write_options::check_form(&body::read(state.context(), payload, MAX_URL_BYTES).await?)?;
    write_options::check_unconditional(request)?;
    change(MemberChange::Remove { id }, id, state).await
}

async fn change(change: MemberChange, id: ReplicaId, state: &ClientState) -> ApiResult {
    Ok(match state.service.raft().ok_or_else(not_here)?.change_members(change).await? {
        Changed::Done => HttpResponse::NoContent().finish(),
        Changed::Learner { why } => {
            HttpResponse::Accepted().json(json!({ "id": id, "state": "learner", "reason": why }))
        }
    })
}

fn member_id(name: &str) -> ApiResult<ReplicaId> {
    let is_decimal = name.bytes().all(|byte| byte.is_ascii_digit());
    name.parse().ok().filter(|id| is_decimal && *id > 0).ok_or_else(|| {
        ApiError::Malformed(format!(
            "{name:?} is not the id of a member; POST and DELETE take a number from 1, as in /4, \
             and keys are deleted at /v2/keys/"
        ))
    })
}

/// `GET /v2/members`: the Raft members or, on CASPaxos, the nodes that serve clients.
pub async fn all(state: State) -> HttpResponse {
    let nodes = state.nodes.borrow().clone();
    let members = match state.members() {
        Some(members) => members.into_iter().map(Member::from).collect(),
        None => {
            let mut all = state.context().config.deployment.machines();
            all.extend(nodes.client_urls.clone());
            all.into_iter().map(|(name, url)| proposer(&nodes, name, url.to_string())).collect()
        }
    };
    let mut unlisted = state.acceptors().map_or_default(|it| it.unlisted());
    unlisted.retain(|id| !nodes.introduced.contains(id));
    let unlisted_acceptors = unlisted.iter().map(ToString::to_string).collect();
    answer(&state, Ok(MemberList { members, unlisted_acceptors }))
}

/// A CASPaxos node that serves clients. Its id is a hash of its name.
fn proposer(nodes: &NodeList, name: String, url: String) -> Member {
    let id = format!("{:x}", xxh3_64(name.as_bytes()));
    let is_removed = !nodes.client_urls.contains_key(&name);
    let (peer_urls, client_urls) = (Vec::new(), vec![url]);
    Member { id, name, peer_urls, client_urls, is_learner: false, is_removed }
}

/// `GET /v2/members/leader`: the Raft leader. It fails during an election, and on CASPaxos.
pub async fn leader(request: HttpRequest, state: State) -> HttpResponse {
    let leader = check_read(&request).and_then(|()| {
        let members = state.members().ok_or_else(leaderless)?;
        let leader = members.into_iter().find(|member| member.is_leader);
        // The same message as etcd's.
        Ok(leader.ok_or_else(|| RequestError::Failed("During election".into()))?)
    });
    answer(&state, leader.map(Member::from))
}

/// `GET /v2/machines`: the nodes' client URLs, for clients that fail over to another node.
pub async fn machines(request: HttpRequest, state: State) -> HttpResponse {
    if let Err(error) = check_read(&request) {
        return answer(&state, Err::<(), _>(error));
    }
    HttpResponse::Ok()
        .content_type("text/plain; charset=utf-8")
        .body(client_urls(&state).into_values().collect::<Vec<_>>().join(", "))
}

/// The nodes' client URLs, by node name.
pub fn client_urls(state: &ClientState) -> BTreeMap<String, String> {
    match state.members() {
        Some(members) => {
            let urls = members.into_iter().map(|member| Some((member.name, member.client_url?)));
            urls.flatten().collect()
        }
        None => {
            let urls = &state.nodes.borrow().client_urls;
            urls.iter().map(|(name, url)| (name.clone(), url.to_string())).collect()
        }
    }
}

/// The error of a CASPaxos node that is asked about its leader.
pub fn leaderless() -> ApiError {
    ApiError::NotFound("a CASPaxos cluster has no leader; see /v2/members and /metrics".into())
}

/// Rejects methods other than GET and HEAD.
pub fn check_read(request: &HttpRequest) -> ApiResult<()> {
    match *request.method() {
        Method::GET | Method::HEAD => Ok(()),
        _ => Err(ApiError::MethodNotAllowed("GET, HEAD")),
    }
}

/// Responds in etcd's format. As in etcd, a request that the cluster could not serve (`Refused`)
/// gets only a message. Other errors, such as for an unsupported request, also get an error code.
pub fn answer(state: &ClientState, body: ApiResult<impl Serialize>) -> HttpResponse {
    let body = match body {
        Ok(body) => body,
        Err(error @ ApiError::Refused(_)) => return error.error_response(),
        Err(error) => return ResponseBuilder::new(&state.cluster_id).error(&EtcdError::Api(error)),
    };
    let mut response = with_cluster(HttpResponse::Ok(), &state.cluster_id);
    response.content_type("application/json").body(line(&body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_decimal_numbers_from_1() {
        for (name, id) in [("1", 1), ("4", 4), ("18446744073709551615", u64::MAX)] {
            assert_eq!(member_id(name), Ok(id));
        }
        for name in ["", "0", "-1", "+4", "4/", "0x4", " 4", "four", "18446744073709551616"] {
            let error = member_id(name).unwrap_err().to_string();
            assert!(error.contains(&format!("{name:?}")), "{error}");
        }
    }

    #[test]
    fn a_peer_url_is_http_host_and_port() {
        for (body, url) in [
            ("http://127.0.0.1:42379", "http://127.0.0.1:42379"),
            ("http://node-4.example:1/\n", "http://node-4.example:1"),
            ("http://[::1]:42379", "http://[::1]:42379"),
        ] {
            assert_eq!(peer_url(&Default::default(), body.as_bytes()).unwrap(), url);
        }
        for body in [
            "",
            "127.0.0.1:42379",
            "ftp://127.0.0.1:42379",
            "http://127.0.0.1",
            "http://127.0.0.1:0",
            "http://127.0.0.1:42379/raft",
            "http://127.0.0.1:42379//",
            "http://127.0.0.1:42379?x=1",
            "http://me@127.0.0.1:42379",
            "http://:42379",
        ] {
            let error = peer_url(&Default::default(), body.as_bytes()).unwrap_err().to_string();
            assert!(error.contains("is not http://HOST:PORT"), "{body}: {error}");
        }
        assert!(peer_url(&Default::default(), b"http://\xff:1").is_err());
        assert!(peer_url(&Default::default(), b"unix://localhost:1").is_err());
    }
}
