//! etcd's Maintenance service, except for snapshots.
//!
//! `AUTH_LEVEL` is the *feature level* that adds replicated alarms. A cluster enables a level only
//! once all its members support it.

use std::collections::BTreeSet;
use std::time::Duration;

use config::Role;
use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, Code, CompactionRequest,
    DefragmentRequest, DefragmentResponse, DowngradeInfo, Error, ExtendedStatusResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, StatusRequest,
};
use health::Cause;
use kv::SILENT;
use mvcc::Command;
use raft::AUTH_LEVEL;
use service::V3;
use service::consensus::raft_loop::Task;
use service::node::round_trips::unexplained;
use service::v3::decoding::malformed;

use crate::grpc::call::Call;
use crate::grpc::error::{Result, api_error};

pub async fn status(call: Call, _: StatusRequest) -> Result<ExtendedStatusResponse> {
    let replica = call.v3().replica();
    let (metrics, leader) =
        (replica.metrics(), replica.leader().filter(|_| replica.hears_leader()));
    let describe =
        |it: AlarmMember| format!("memberID:{} alarm:{}", it.member_id, it.alarm().as_str_name());
    let alarms = active_alarms(&call).await.into_iter().map(describe);
    let outage = match leader {
        None => Some(Error::NoLeader.to_string()),
        // A restore blocks reads, but is not a fault of this member, so no error is listed.
        Some(_) if call.state().is_restoring() => None,
        Some(_) => call.state().observe_health(None).await.check_reads().err(),
    };
    let (allocated_bytes, used_bytes) = call.v3().reported_sizes();
    let applied = replica.state().summary().applied.index().unwrap_or_default();
    Ok(ExtendedStatusResponse {
        header: Some(call.header()),
        version: call.v3().reported_version().to_string(),
        db_size: allocated_bytes as i64,
        db_size_in_use: used_bytes as i64,
        leader: leader.unwrap_or_default(),
        raft_index: metrics.cluster_committed.map_or(0, |id| id.index).max(applied),
        raft_term: metrics.current_term,
        raft_applied_index: applied,
        errors: alarms.chain(outage).collect(),
        is_learner: replica.state().members().is_learner(metrics.id),
        storage_version: etcd_proto::STORAGE_VERSION.into(),
        db_size_quota: call.v3().size_limit(call.state().free_bytes()).unwrap_or(0) as i64,
        downgrade_info: Some(DowngradeInfo::default()),
    })
}

/// Lists, raises or clears alarms. Besides the replicated alarms, it lists NOSPACE while writes
/// through this member fail for lack of room. It stops as soon as they can succeed, because
/// `etcdctl endpoint health` fails on any alarm.
pub async fn alarm(call: Call, request: AlarmRequest) -> Result<AlarmResponse> {
    let action = AlarmAction::try_from(request.action).map_err(malformed)?;
    let kind = AlarmType::try_from(request.alarm).map_err(malformed)?;
    let (v3, named) =
        (call.v3(), AlarmMember { member_id: request.member_id, alarm: request.alarm });
    v3.try_catch_up().await?;
    if action != AlarmAction::Get {
        call.require_role(Role::Admin)?;
        v3.rights(&v3.auth())?.check_root()?;
    }
    let mut alarms = Vec::new();
    match action {
        AlarmAction::Get => {
            alarms = active_alarms(&call).await;
            alarms.retain(|it| [AlarmType::None, it.alarm()].contains(&kind));
        }
        AlarmAction::Activate if kind == AlarmType::None => {}
        AlarmAction::Activate => {
            call.state().upgrader().require(AUTH_LEVEL).await.map_err(api_error)?;
            v3.execute(Command::Alarm(request)).await?;
            alarms.push(named);
        }
        AlarmAction::Deactivate => {
            // NOSPACE cannot be cleared for a member that still lacks room, because it would be
            // listed again immediately. The member ID 0 stands for any member.
            let mut full = members_without_room(&call).await.into_iter();
            let full = full.find(|id| [0, *id].contains(&request.member_id));
            if let Some(id) = full.filter(|_| kind != AlarmType::Corrupt) {
                let id = call.state().api().show_member(id);
                let why = format!(
                    "member {id} is still out of quota, disk space or memory; freeing some clears the alarm"
                );
                return Err(Error::new(Code::FailedPrecondition, why));
            }
            // Below `AUTH_LEVEL` there is no replicated alarm to clear.
            if call.state().upgrader().known_level() >= AUTH_LEVEL
                && v3.execute(Command::Alarm(request)).await?.succeeded()
            {
                alarms.push(named);
            }
        }
    }
    Ok(AlarmResponse { header: Some(call.header()), alarms })
}

/// Returns the members that lack quota, disk space or memory and so block writes through this one.
///
/// A full member does not count while writes succeed without it. So the full members are listed
/// only if this member's health shows that writes fail for lack of room: on its own disk, in its
/// own memory, or at the leader or in every quorum (`OthersFull`). A shortage of quota or memory
/// also lists this member itself, since `full_members` need not include it then.
async fn members_without_room(call: &Call) -> BTreeSet<u64> {
    let (v3, health) = (call.v3(), call.state().observe_health(None).await);
    let is_short = health.has(Cause::Quota) || health.has(Cause::Memory);
    let mut members = BTreeSet::from_iter(is_short.then(|| v3.member_id()));
    if [Cause::Disk, Cause::Memory, Cause::OthersFull].into_iter().any(|it| health.has(it)) {
        members.extend(v3.replica().full_members());
    }
    members
}

async fn active_alarms(call: &Call) -> Vec<AlarmMember> {
    let mut alarms = call.v3().alarms();
    for member_id in members_without_room(call).await {
        let full = AlarmMember { member_id, alarm: AlarmType::Nospace.into() };
        if !alarms.contains(&full) {
            alarms.push(full);
        }
    }
    alarms
}

pub async fn hash(call: Call, _: HashRequest) -> Result<HashResponse> {
    // Revision 0 means the current one.
    let HashKvResponse { header, hash, .. } = call.v3().hash_kv(0).await?;
    Ok(HashResponse { header, hash })
}

pub async fn hash_kv(call: Call, request: HashKvRequest) -> Result<HashKvResponse> {
    call.v3().hash_kv(request.revision).await
}

/// Waits until compacted versions are removed, and briefly for their space to be returned.
pub async fn defragment(call: Call, _: DefragmentRequest) -> Result<DefragmentResponse> {
    /// etcdctl gives up after five seconds.
    const MAX_WAIT: Duration = Duration::from_secs(4);
    let v3 = call.v3();
    if v3.quota_bytes().is_some() {
        v3.try_catch_up().await?;
    }
    // Any stage above `Ample` means that the member is short of memory.
    if call.context().accountant.account().stage > health::capacity::Stage::Ample {
        free_deleted_names(v3).await?;
    }
    v3.reclaimed(v3.status().compacted).await?;
    v3.raft().ask(MAX_WAIT, Task::Defragment).await.map_err(|_| Error::Stopped)?;
    Ok(DefragmentResponse { header: Some(call.header()) })
}

/// Frees the tombstones of the current revision, whose memory is mostly key names. A compaction at
/// that revision keeps those tombstones, so this writes one more revision and compacts there.
async fn free_deleted_names(v3: &V3) -> Result<()> {
    v3.try_catch_up().await?;
    let status = v3.status();
    // Act only if the history is fully compacted and has more than two versions to free, because
    // the write below adds two (a put and a delete).
    if status.compacted < status.revision || status.versions <= status.keys + 2 {
        return Ok(());
    }
    // The write puts a random key and deletes it. Skip it if it would raise NOSPACE. The compaction
    // mode `fit`, which discards old history when room is short, has no such alarm.
    let write = mvcc::passing_write(rand::random());
    let write_bytes = 2 * prost::Message::encoded_len(&write) as u64;
    let quota_bytes = v3.quota_bytes().filter(|_| !v3.fits_history());
    let fits = || quota_bytes.is_none_or(|it| v3.status().size_bytes + write_bytes < it);
    if !fits() {
        v3.reclaimed(status.compacted).await?;
    }
    if !fits() {
        return Ok(());
    }
    // An alarm or a full disk rejects the write, and must not fail the defragmentation.
    let Ok(written) = v3.txn(write).await else { return Ok(()) };
    let revision = written.header.unwrap_or_default().revision;
    // If another client wrote first, do not compact, because that write's history must stay.
    if revision != status.revision + 1 {
        return Ok(());
    }
    match v3.compact(CompactionRequest { revision, physical: false }).await {
        Ok(_) | Err(Error::Compacted) => Ok(()),
        Err(error) => Err(error),
    }
}

pub async fn move_leader(
    call: Call,
    MoveLeaderRequest { target_id }: MoveLeaderRequest,
) -> Result<MoveLeaderResponse> {
    let replica = call.v3().replica();
    if replica.leader() != Some(call.v3().member_id()) {
        return Err(Error::NotLeader);
    }
    // Reject a target that has stopped responding, because the transfer could only time out.
    // `unexplained` ignores a silence that the network's round-trip time can account for.
    let silence = replica
        .contacts()
        .get(&target_id)
        .map(|it| unexplained(it.silence, it.round_trip.min(call.context().distances.farthest())));
    let is_down = silence >= Some(SILENT);
    if !is_voter(&call, target_id) || is_down {
        return Err(Error::BadLeaderTransferee);
    }
    let transfer = |reply| Task::TransferLeadership(target_id, reply);
    if !call.v3().raft().ask(call.context().timeout(), transfer).await.unwrap_or(false) {
        return Err(Error::Timeout);
    }
    Ok(MoveLeaderResponse { header: Some(call.header()) })
}

fn is_voter(call: &Call, id: u64) -> bool {
    call.v3().replica().state().members().membership.voter_ids().any(|voter| voter == id)
}
