//! etcd's Cluster service, which lists and changes the members. `LEARNER_LEVEL` and `TREE_LEVEL`
//! are *feature levels*: a cluster enables newer features only once all members support them.
//!
//! The leader rejects a change with gryadka's messages, but Go clients match etcd's by text. So
//! each handler has a `check` closure that returns etcd's error. It runs before the change, and
//! again after a rejection, because another change may have come in between.

use std::sync::Arc;

use etcd_proto::{
    Code, Error, Member, MemberAddRequest, MemberAddResponse, MemberListRequest,
    MemberListResponse, MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest,
    MemberRemoveResponse, MemberUpdateRequest, MemberUpdateResponse,
};
use identity::FeatureLevel;
use raft::{
    Admission, ChangeError, LEARNER_LEVEL, MAX_LEARNERS, MemberChange, MemberRequest, Members,
    ReplicaId, TREE_LEVEL,
};
use service::consensus::raft_loop::Task;

use crate::frontend::body::{MAX_URL_BYTES, peer_url};
use crate::grpc::call::Call;
use crate::grpc::error::{Result, api_error};
use crate::grpc::metrics::count_promotion;

pub async fn list(call: Call, request: MemberListRequest) -> Result<MemberListResponse> {
    let members = if request.linearizable { current(&call).await? } else { known(&call) };
    Ok(MemberListResponse { header: Some(call.header()), members: listed(&members) })
}

pub async fn add(call: Call, request: MemberAddRequest) -> Result<MemberAddResponse> {
    let urls = checked_urls(&call, &request.peer_ur_ls)?;
    let peer_url = urls[0].clone();
    let may_add = (call.raft().before_adding)();
    may_add.map_err(|why| Error::new(Code::FailedPrecondition, why))?;
    let admission = if request.is_learner { Admission::Learner } else { Admission::Voter };
    let check = |members: &Members| {
        check_unused(members, &urls, None)?;
        let is_full = request.is_learner && members.learner_count() >= MAX_LEARNERS;
        if is_full { Err(Error::TooManyLearners) } else { Ok(()) }
    };
    let (id, before) = loop {
        let members = checked(&call, check).await?;
        let id = call.state().new_member_id(|id| was_used(&members, id));
        let peer_url = peer_url.clone();
        let result = match require_level(&call, LEARNER_LEVEL) {
            Ok(()) => submit(&call, MemberRequest::Add { id, peer_url, admission }).await,
            // Below `LEARNER_LEVEL`, every new member is promoted as soon as it has caught up.
            Err(_) => change(&call, MemberChange::Add { id, peer_url }).await,
        };
        match conclude(&call, result, check, Error::Unhealthy).await {
            // A concurrent call has taken the id.
            Err(Error::Unhealthy) if was_used(&known(&call), id) => {}
            result => break result.map(|()| (id, members))?,
        }
    };
    let is_learner = request.is_learner;
    let member = Member { id, peer_ur_ls: vec![peer_url], is_learner, ..Member::default() };
    let mut members = listed(&before);
    members.push(member.clone());
    Ok(MemberAddResponse { header: Some(call.header()), member: Some(member), members })
}

pub async fn remove(
    call: Call,
    MemberRemoveRequest { id }: MemberRemoveRequest,
) -> Result<MemberRemoveResponse> {
    let check = |members: &Members| {
        check_exists(members, id)?;
        let is_last = members.membership.voter_ids().all(|voter| voter == id);
        if is_last { Err(Error::NotEnoughStartedMembers) } else { Ok(()) }
    };
    let mut members = listed(&*checked(&call, check).await?);
    let (result, header) = (change(&call, MemberChange::Remove { id }).await, call.header());
    // `conclude` waits to catch up, which a member that has just removed itself cannot do.
    if result.is_err() || id != header.member_id {
        conclude(&call, result, check, Error::Unhealthy).await?;
    }
    members.retain(|member| member.id != id);
    Ok(MemberRemoveResponse { header: Some(header), members })
}

pub async fn update(call: Call, request: MemberUpdateRequest) -> Result<MemberUpdateResponse> {
    let (id, urls) = (request.id, checked_urls(&call, &request.peer_ur_ls)?);
    let url = urls[0].clone();
    let check = |members: &Members| {
        check_exists(members, id)?;
        check_unused(members, &urls, Some(id))
    };
    let mut members = listed(&*checked(&call, check).await?);
    require_level(&call, TREE_LEVEL)?;
    let result = change(&call, MemberChange::Update { id, peer_url: url.clone() }).await;
    // Skip `conclude` if this member moved: it gets no entries until it restarts at its new URL.
    if result.is_err() || id != call.header().member_id {
        conclude(&call, result, check, Error::Unhealthy).await?;
    }
    members.iter_mut().filter(|it| it.id == id).for_each(|it| it.peer_ur_ls = vec![url.clone()]);
    Ok(MemberUpdateResponse { header: Some(call.header()), members })
}

pub async fn promote(call: Call, request: MemberPromoteRequest) -> Result<MemberPromoteResponse> {
    let result = promote_learner(call, request.id).await;
    count_promotion(result.as_ref().err());
    result
}

async fn promote_learner(call: Call, id: ReplicaId) -> Result<MemberPromoteResponse> {
    let check = |members: &Members| {
        check_exists(members, id)?;
        if members.is_learner(id) { Ok(()) } else { Err(Error::MemberNotLearner) }
    };
    let before = current(&call).await?;
    let mut members = listed(&before);
    // Below `LEARNER_LEVEL` promotion is automatic, so report success once it has happened.
    if require_level(&call, LEARNER_LEVEL).is_err() {
        return match check(&before) {
            Ok(()) => Err(Error::LearnerNotReady),
            Err(Error::MemberNotLearner) => {
                Ok(MemberPromoteResponse { header: Some(call.header()), members })
            }
            Err(error) => Err(error),
        };
    }
    check(&before)?;
    let result = submit(&call, MemberRequest::Promote { id }).await;
    conclude(&call, result, check, Error::LearnerNotReady).await?;
    members.iter_mut().for_each(|member| member.is_learner &= member.id != id);
    Ok(MemberPromoteResponse { header: Some(call.header()), members })
}

async fn change(call: &Call, change: MemberChange) -> Result<(), ChangeError> {
    call.raft().change_members(change).await.map(drop)
}

/// Submits a membership change, which runs to its end even if the client disconnects.
async fn submit(call: &Call, request: MemberRequest) -> Result<(), ChangeError> {
    call.v3()
        .raft()
        .ask(call.context().timeout(), |reply| Task::ChangeMembers(request, reply))
        .await?
}

/// Converts the result of a membership change to etcd's errors. After a conflict, the error comes
/// from running `check` on the members, or is `otherwise` if `check` passes.
async fn conclude(
    call: &Call,
    result: Result<(), ChangeError>,
    check: impl Fn(&Members) -> Result<()>,
    otherwise: Error,
) -> Result<()> {
    match result {
        Ok(()) => {
            // Try to catch up, so that this member's next list shows the committed change.
            let _ = call.v3().catch_up().await;
            Ok(())
        }
        Err(ChangeError::NotFound(_)) => Err(Error::MemberNotFound),
        Err(ChangeError::Conflict(why)) => {
            log::warn!(target: "raft", "rejected a membership change: {why}");
            checked(call, check).await.and(Err(otherwise))
        }
        Err(refused) => Err(api_error(refused)),
    }
}

/// Returns the current members, if they pass `check`.
async fn checked(call: &Call, check: impl Fn(&Members) -> Result<()>) -> Result<Arc<Members>> {
    let members = current(call).await?;
    check(&members).map(|()| members)
}

/// Reads the members linearizably. `known` returns this member's copy, which may be stale.
async fn current(call: &Call) -> Result<Arc<Members>> {
    call.v3().catch_up().await?;
    Ok(known(call))
}

fn known(call: &Call) -> Arc<Members> {
    call.v3().replica().state().members()
}

fn require_level(call: &Call, level: FeatureLevel) -> Result<()> {
    let required = call.v3().replica().state().feature_level().require(level);
    required.map_err(|too_low| Error::new(Code::FailedPrecondition, too_low.to_string()))
}

fn check_exists(members: &Members, id: ReplicaId) -> Result<()> {
    members.url(id).map(drop).ok_or(Error::MemberNotFound)
}

fn check_unused(members: &Members, urls: &[String], owner: Option<ReplicaId>) -> Result<()> {
    let mut others = members.membership.nodes().filter(|(id, _)| Some(**id) != owner);
    let is_used = others.any(|(_, it)| urls.iter().any(|url| it.is_at(url)));
    if is_used { Err(Error::PeerUrlExists) } else { Ok(()) }
}

fn was_used(members: &Members, id: ReplicaId) -> bool {
    members.url(id).is_some() || members.retired.contains(&id)
}

/// Validates a request's peer URLs. There must be at least one; members use and list the first.
fn checked_urls(call: &Call, urls: &[String]) -> Result<Vec<String>> {
    if urls.is_empty() {
        return Err(Error::MemberBadUrls);
    }
    let checked = |url: &String| {
        let url =
            peer_url(call.context(), url.as_bytes()).ok().filter(|_| url.len() <= MAX_URL_BYTES);
        url.ok_or(Error::MemberBadUrls)
    };
    urls.iter().map(checked).collect()
}

/// Lists the members in etcd's format. A member has no name or client URLs until it has started.
fn listed(members: &Members) -> Vec<Member> {
    let all = members.membership.nodes().map(|(id, member)| {
        let profile = members.profiles.get(id).cloned().unwrap_or_default();
        Member {
            id: *id,
            peer_ur_ls: vec![member.peer_url.clone()],
            client_ur_ls: profile.client_urls().map(str::to_owned).collect(),
            name: profile.name,
            is_learner: members.is_learner(*id),
        }
    });
    all.collect()
}
