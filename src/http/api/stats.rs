//! etcd's `GET /v2/stats/{self,leader,store}`. Fields that are not measured are omitted.

use std::time::SystemTime;

use actix_web::{HttpRequest, HttpResponse};
use health::status::ReplicaStatus;
use serde_json::{Map, Value, json};

use super::members::{answer, check_read, leaderless};
use super::v2::json::timestamp;
use crate::http::{ApiResult, ClientState, State};

/// `GET /v2/stats/self`: this member's name, ID, Raft role, start time and leader.
pub async fn own(request: HttpRequest, state: State) -> HttpResponse {
    let stats = replica(&request, &state).map(|replica| {
        let role = match replica.role.as_deref() {
            Some("leader") => "StateLeader",
            Some("candidate") => "StateCandidate",
            _ => "StateFollower",
        };
        json!({
            "name": state.node,
            "id": hexadecimal(replica.id),
            "state": role,
            "startTime": timestamp(SystemTime::now() - state.metrics.age()),
            "leaderInfo": { "leader": hexadecimal(replica.leader) },
        })
    });
    answer(&state, stats)
}

/// `GET /v2/stats/leader`, which only the leader serves.
pub async fn leader(request: HttpRequest, state: State) -> HttpResponse {
    let replica = replica(&request, &state);
    if replica.as_ref().is_ok_and(|replica| replica.leader != replica.id) {
        return HttpResponse::Forbidden().json(json!({ "message": "not current leader" }));
    }
    let stats = replica.map(|replica| {
        let members = state.members().into_iter().flatten();
        let followers = members.filter(|member| replica.id != Some(member.id)).map(|member| {
            let round_trip_ms =
                replica.contacts.get(&member.id.to_string()).map(|it| it.round_trip_ms);
            (hexadecimal(Some(member.id)), json!({ "latency": { "current": round_trip_ms } }))
        });
        let followers: Map<String, Value> = followers.collect();
        json!({ "leader": hexadecimal(replica.id), "followers": followers })
    });
    answer(&state, stats)
}

/// `GET /v2/stats/store`: the v2 requests that this node has served since it started.
pub async fn store(request: HttpRequest, state: State) -> HttpResponse {
    let counts = state.metrics.operations().counts();
    let mut stats: Map<String, Value> = counts.map(|(name, count)| (name, count.into())).collect();
    stats.insert("expireCount".into(), state.service.ttl_counts().expired.into());
    stats.insert("watchers".into(), state.service.watch_counts().watchers.into());
    answer(&state, check_read(&request).map(|()| stats))
}

fn replica(request: &HttpRequest, state: &ClientState) -> ApiResult<ReplicaStatus> {
    check_read(request)?;
    state.replica_status().ok_or_else(leaderless)
}

fn hexadecimal(id: Option<u64>) -> String {
    id.map_or_default(|id| format!("{id:x}"))
}
