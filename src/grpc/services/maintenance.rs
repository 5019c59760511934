//! The Maintenance service, except for snapshots.

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, Code, DefragmentRequest,
    DefragmentResponse, Error, HashKvRequest, HashKvResponse, HashRequest, HashResponse,
    MoveLeaderRequest, MoveLeaderResponse, StatusRequest, StatusResponse,
};
use tokio::time::Instant;

use crate::actors::Service;
use crate::config::Role;
use crate::grpc::call::Call;
use crate::grpc::codec::malformed;
use crate::kv::SILENT;

pub async fn status(call: Call, _: StatusRequest) -> Result<StatusResponse, Error> {
    let replica = call.v3().replica();
    let (metrics, leader) =
        (replica.metrics(), replica.leader().filter(|_| replica.hears_leader()));
    let alarms =
        replica.full_members().into_iter().map(|id| format!("memberID:{id} alarm:NOSPACE"));
    let applied = replica.state().summary().applied.index().unwrap_or_default();
    Ok(StatusResponse {
        header: Some(call.header()),
        version: etcd_proto::SERVER_VERSION.into(),
        db_size: replica.state().disk_bytes() as i64,
        db_size_in_use: call.state().disk.as_ref().map_or(0, |disk| disk.usage().live_bytes as i64),
        leader: leader.unwrap_or_default(),
        raft_index: metrics.cluster_committed.map_or(0, |id| id.index).max(applied),
        raft_term: metrics.current_term,
        raft_applied_index: applied,
        errors: alarms.chain(leader.is_none().then(|| Error::NoLeader.to_string())).collect(),
        is_learner: replica.state().members().is_learner(metrics.id),
    })
}

/// Alarms are not stored: NOSPACE is reported for exactly as long as a member's disk is full.
pub async fn alarm(call: Call, request: AlarmRequest) -> Result<AlarmResponse, Error> {
    let action = AlarmAction::try_from(request.action).map_err(malformed)?;
    let mut full = match AlarmType::try_from(request.alarm).map_err(malformed)? {
        AlarmType::None | AlarmType::Nospace => call.v3().replica().full_members(),
        AlarmType::Corrupt => Default::default(),
    };
    match action {
        AlarmAction::Get => {}
        AlarmAction::Activate => {
            let why = "alarms cannot be raised by hand; to stop writes, give users the read role";
            return Err(Error::new(Code::Unimplemented, why));
        }
        AlarmAction::Deactivate => {
            call.require_role(Role::Admin)?;
            full.retain(|id| [0, *id].contains(&request.member_id));
            if let Some(id) = full.first() {
                let why = format!(
                    "member {id} is still out of disk space; freeing some clears the alarm"
                );
                return Err(Error::new(Code::FailedPrecondition, why));
            }
        }
    }
    let alarm = |member_id| AlarmMember { member_id, alarm: AlarmType::Nospace.into() };
    Ok(AlarmResponse { header: Some(call.header()), alarms: full.into_iter().map(alarm).collect() })
}

pub async fn hash(call: Call, _: HashRequest) -> Result<HashResponse, Error> {
    let HashKvResponse { header, hash, .. } = call.v3().hash_kv(0).await?;
    Ok(HashResponse { header, hash })
}

pub async fn hash_kv(call: Call, request: HashKvRequest) -> Result<HashKvResponse, Error> {
    call.v3().hash_kv(request.revision).await
}

/// The store returns free space to the file system continuously, so there is nothing to do.
pub async fn defragment(call: Call, _: DefragmentRequest) -> Result<DefragmentResponse, Error> {
    Ok(DefragmentResponse { header: Some(call.header()) })
}

pub async fn move_leader(
    call: Call,
    MoveLeaderRequest { target_id }: MoveLeaderRequest,
) -> Result<MoveLeaderResponse, Error> {
    let replica = call.v3().replica();
    if replica.leader() != Some(replica.metrics().id) {
        return Err(Error::NotLeader);
    }
    // A transfer to a member that is down would stop writes until the next election.
    let is_down = replica.contacts().get(&target_id).is_some_and(|it| it.silence >= SILENT);
    if !is_voter(&call, target_id) || is_down {
        return Err(Error::BadLeaderTransferee);
    }
    if !replica.transfer_leadership(target_id, Instant::now() + Service::TIMEOUT).await {
        return Err(Error::Timeout);
    }
    Ok(MoveLeaderResponse { header: Some(call.header()) })
}

fn is_voter(call: &Call, id: u64) -> bool {
    call.v3().replica().state().members().membership.voter_ids().any(|voter| voter == id)
}
