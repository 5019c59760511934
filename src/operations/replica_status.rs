//! The status of this node's replica, which is read without a message to its actor.

use std::time::Duration;

use health::status::{Contact, LogStatus, Progress, ReplicaStatus};
use raft::Replica;
use service::node::context::Context;
use service::node::round_trips;

use super::{election_timeout, standby};

pub fn replica_status(replica: &Replica, context: &Context) -> ReplicaStatus {
    let (metrics, leader) =
        (replica.metrics(), replica.leader().filter(|_| replica.hears_leader()));
    // A leader without a quorum has stepped down, whatever state openraft reports.
    let role = match metrics.state.is_leader() && leader != Some(metrics.id) {
        true => "follower".into(),
        false => format!("{:?}", metrics.state).to_lowercase(),
    };
    let index = |id: &Option<raft::LogId>| id.as_ref().map(|id| id.index);
    let milliseconds = |time: Duration| time.as_secs_f64() * 1000.0;
    let lags = replica.replication_lags();
    let replication = metrics.replication.as_ref().map(|replication| {
        let progress = replication.iter().map(|(id, matched)| {
            let (matched, lag) = (index(matched), lags.get(id));
            let progress = Progress {
                match_index: matched,
                next_index: matched.map_or(0, |index| index + 1),
                lag_ms: lag.map(|lag| milliseconds(lag.time)),
                blocks_writes: lag.is_some_and(|lag| lag.blocks_writes),
            };
            (id.to_string(), progress)
        });
        progress.collect()
    });
    let committed = index(&metrics.cluster_committed);
    let uncommitted =
        metrics.last_log_index.map(|last| last.saturating_sub(committed.unwrap_or_default()));
    let summary = replica.state().summary();
    let generations = replica.generations();
    let known = generations.known.iter().map(|(id, known)| (id.to_string(), known.count)).collect();
    let contacts =
        replica.contacts().into_iter().map(|(id, raft::Contact { silence, round_trip, .. })| {
            let silence =
                round_trips::unexplained(silence, round_trip.min(context.distances.farthest()));
            let silent_ms = milliseconds(silence);
            (id.to_string(), Contact { silent_ms, round_trip_ms: milliseconds(round_trip) })
        });
    // Also use the links' measurements: probes fail if the election timeout is far too short.
    let others = replica.other_voters().into_iter();
    let farthest = others
        .map(|(url, probed)| probed.max(context.distances.to(&peer::peer_url(context, &url))))
        .max();
    let suggested =
        farthest.and_then(|it| election_timeout::suggest(replica.election_timeout(), it));
    ReplicaStatus {
        id: Some(metrics.id),
        role: Some(role),
        term: Some(metrics.current_term),
        voted_for: Some(metrics.vote.leader_id.voted_for),
        leader,
        log: LogStatus {
            last_index: metrics.last_log_index,
            commit_index: committed,
            uncommitted,
            applied_index: summary.applied.index(),
            purged_index: index(&metrics.purged),
            snapshot_index: index(&metrics.snapshot),
        },
        changes: summary.applied.changes,
        voters: metrics.membership_config.voter_ids().collect(),
        voter_sets: metrics.membership_config.membership().get_joint_config().clone(),
        is_confirmed: replica.takes_part(),
        full_members: replica.full_members(),
        unfit_members: replica.unfit_members(),
        learners: metrics.membership_config.membership().non_write_voter_ids().collect(),
        retired: summary.members.retired.iter().copied().collect(),
        replication,
        contacts: contacts.collect(),
        suggested_election_ms: suggested.map_or(0.0, milliseconds),
        learner_lag_ms: standby::lag(context, summary.members.is_learner(metrics.id))
            .map(milliseconds),
        leader_changes: replica.leader_changes(),
        generation: generations.own.count,
        known_generations: known,
    }
}
