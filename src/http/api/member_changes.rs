//! etcd's `POST /v2/members` and `PUT|DELETE /v2/members/{id}`, on Raft.

use actix_web::http::Method;
use actix_web::{HttpRequest, HttpResponse, ResponseError, web};
use raft::{Changed, MemberChange, ReplicaId};
use serde::Deserialize;
use service::MemberView;

use super::members::Member;
use super::v2::response::{EtcdError, ResponseBuilder, with_cluster};
use crate::frontend::body::{MAX_URL_BYTES, peer_url};
use crate::frontend::{body, cross_site};
use crate::http::request::write_options;
use crate::http::resources::not_here;
use crate::http::{ApiError, ApiResult, ClientState, State};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Addresses {
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// Handles every request below `/v2/members`, except reads of the member list and the leader.
pub async fn change(request: HttpRequest, payload: web::Payload, state: State) -> HttpResponse {
    if state.service.raft().is_none() {
        let cause = "a CASPaxos cluster changes its members with `gryadkactl acceptors`";
        let error = EtcdError::Unsupported { allowed: "GET, HEAD", cause };
        return ResponseBuilder::new(&state.cluster_id).error(&error);
    }
    match handle(&request, payload, &state).await {
        Ok(response) => response,
        Err(error @ ApiError::MethodNotAllowed(_)) => {
            ResponseBuilder::new(&state.cluster_id).error(&error.into())
        }
        // etcd's members API has messages and no error codes.
        Err(error) => error.error_response(),
    }
}

async fn handle(request: &HttpRequest, payload: web::Payload, state: &ClientState) -> ApiResult {
    let body = body::read(state.context(), payload, MAX_URL_BYTES).await?;
    write_options::check_unconditional(request)?;
    let change = match (request.method(), request.match_info().get("id")) {
        (&Method::POST, None) => return add(state, parse_address(state, request, &body)?).await,
        (&Method::PUT, Some(id)) => MemberChange::Update {
            id: parse_id(id)?,
            peer_url: parse_address(state, request, &body)?,
        },
        (&Method::DELETE, Some(id)) => {
            write_options::check_form(&body)?;
            MemberChange::Remove { id: parse_id(id)? }
        }
        (_, None) => return Err(ApiError::MethodNotAllowed("GET, HEAD, POST")),
        (_, Some(_)) => return Err(ApiError::MethodNotAllowed("PUT, DELETE")),
    };
    state.service.raft().ok_or_else(not_here)?.change_members(change).await?;
    Ok(with_cluster(HttpResponse::NoContent(), &state.cluster_id).finish())
}

async fn add(state: &ClientState, peer_url: String) -> ApiResult {
    let member = add_member(state, peer_url).await?;
    Ok(with_cluster(HttpResponse::Created(), &state.cluster_id).json(Member::from(member)))
}

/// Adds a member under an id that was never used.
pub async fn add_member(state: &ClientState, peer_url: String) -> ApiResult<MemberView> {
    // Make a linearizable read, so that this node knows every earlier member.
    state.upgrader().index().await?;
    let members = state.members().unwrap_or_default();
    let retired = state.replica_status().unwrap_or_default().retired;
    let used: Vec<ReplicaId> = members.iter().map(|member| member.id).chain(retired).collect();
    let id = state.new_member_id(|id| used.contains(&id));
    let change = MemberChange::Add { id, peer_url: peer_url.clone() };
    let changed = state.service.raft().ok_or_else(not_here)?.change_members(change).await?;
    let (name, is_voter) = (String::new(), changed == Changed::Done);
    Ok(MemberView { id, name, peer_url, client_url: None, is_voter, is_leader: false })
}

fn parse_id(text: &str) -> ApiResult<ReplicaId> {
    let is_hexadecimal = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = ReplicaId::from_str_radix(text, 16).ok().filter(|_| is_hexadecimal);
    id.ok_or_else(|| ApiError::NotFound(format!("No such member: {text:.64}")))
}

fn parse_address(state: &ClientState, request: &HttpRequest, body: &[u8]) -> ApiResult<String> {
    cross_site::check_json(request.headers())?;
    let malformed = |error| ApiError::Malformed(format!("send {{\"peerURLs\":[URL]}}: {error}"));
    match &serde_json::from_slice::<Addresses>(body).map_err(malformed)?.peer_urls[..] {
        [url] => peer_url(state.context(), url.as_bytes()),
        _ => Err(ApiError::Malformed("a member has exactly one peer URL".into())),
    }
}
