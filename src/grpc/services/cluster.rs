//! The Cluster service. Every new member starts as a learner and is promoted automatically.

use etcd_proto::{
    Error, Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse,
};

use crate::actors::MemberView;
use crate::client;
use crate::grpc::call::Call;
use crate::grpc::error::api_error;
use crate::http::api::member_changes::add_member;
use crate::http::api::members::{MAX_URL_BYTES, peer_url};
use crate::raft::MemberChange;

pub async fn list(call: Call, request: MemberListRequest) -> Result<MemberListResponse, Error> {
    let members = if request.linearizable { current(&call).await? } else { known(&call) };
    Ok(MemberListResponse { header: Some(call.header()), members })
}

pub async fn add(call: Call, request: MemberAddRequest) -> Result<MemberAddResponse, Error> {
    let mut members = current(&call).await?;
    let peer_url = unused_url(&request.peer_ur_ls, members.iter())?;
    let member = to_member(add_member(call.state(), peer_url).await.map_err(api_error)?);
    members.push(member.clone());
    Ok(MemberAddResponse { header: Some(call.header()), member: Some(member), members })
}

pub async fn remove(
    call: Call,
    MemberRemoveRequest { id }: MemberRemoveRequest,
) -> Result<MemberRemoveResponse, Error> {
    let mut members = current(&call).await?;
    members.remove(position(&members, id)?);
    change(&call, MemberChange::Remove { id }).await?;
    Ok(MemberRemoveResponse { header: Some(call.header()), members })
}

pub async fn update(
    call: Call,
    request: MemberUpdateRequest,
) -> Result<MemberUpdateResponse, Error> {
    let (id, mut members) = (request.id, current(&call).await?);
    let index = position(&members, id)?;
    let peer_url = unused_url(&request.peer_ur_ls, members.iter().filter(|it| it.id != id))?;
    members[index].peer_ur_ls = vec![peer_url.clone()];
    change(&call, MemberChange::Update { id, peer_url }).await?;
    Ok(MemberUpdateResponse { header: Some(call.header()), members })
}

/// Succeeds once the member votes, so that tools which add a learner and then retry this work.
pub async fn promote(
    call: Call,
    request: MemberPromoteRequest,
) -> Result<MemberPromoteResponse, Error> {
    let members = current(&call).await?;
    if members[position(&members, request.id)?].is_learner {
        return Err(Error::LearnerNotReady);
    }
    Ok(MemberPromoteResponse { header: Some(call.header()), members })
}

async fn change(call: &Call, change: MemberChange) -> Result<(), Error> {
    let changed = call.state().service.change_members(change).await;
    changed.expect("v3 runs on Raft").map(drop).map_err(api_error)
}

async fn current(call: &Call) -> Result<Vec<Member>, Error> {
    call.v3().catch_up().await?;
    Ok(known(call))
}

fn known(call: &Call) -> Vec<Member> {
    call.state().service.members().into_iter().flatten().map(to_member).collect()
}

fn position(members: &[Member], id: u64) -> Result<usize, Error> {
    members.iter().position(|member| member.id == id).ok_or(Error::MemberNotFound)
}

/// A member has exactly one peer URL.
fn unused_url<'a>(
    urls: &[String],
    mut others: impl Iterator<Item = &'a Member>,
) -> Result<String, Error> {
    let url = match urls {
        [url] if url.len() <= MAX_URL_BYTES => peer_url(url.as_bytes()).ok(),
        _ => None,
    };
    let url = client::peer_url(&url.ok_or(Error::MemberBadUrls)?);
    if others.any(|other| other.peer_ur_ls.contains(&url)) {
        return Err(Error::PeerUrlExists);
    }
    Ok(url)
}

fn to_member(view: MemberView) -> Member {
    Member {
        id: view.id,
        name: view.name,
        peer_ur_ls: vec![view.peer_url],
        client_ur_ls: view.client_url.into_iter().collect(),
        is_learner: !view.is_voter,
    }
}
