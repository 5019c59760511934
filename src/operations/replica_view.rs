//! The data and status that clients and operators read from a replica without an actor message.

use std::time::Duration;

use health::status::{Contact, LogStatus, Progress, ReplicaStatus};
use identity::FeatureLevel;
use kv::v2::Node;
use kv::{Key, KeyListing, KeyResponse, RequestError, Scope};
use serde_json::{Value, json};
use service::node::context::context;
use service::node::round_trips;
use service::{LocalView, MemberView};

use super::{election_timeout, standby};
use crate::actors::Replica;

impl LocalView for Replica {
    fn get(&self, key: &Key) -> Result<KeyResponse, RequestError> {
        self.0.state().get(key)
    }

    fn list(&self, prefix: &str, scope: Scope) -> Result<KeyListing, RequestError> {
        self.0.state().list(prefix, scope)
    }

    fn export_nodes(&self, take: &mut dyn FnMut(Vec<Node>) -> bool) -> Result<u64, RequestError> {
        self.0.state().export_nodes(take)
    }

    fn members(&self) -> Vec<MemberView> {
        let leader = self.0.leader().filter(|_| self.0.hears_leader());
        let members = self.0.state().members();
        let voters: Vec<u64> = members.membership.voter_ids().collect();
        let view = |(id, member): (&u64, &raft::Member)| {
            let profile = members.profiles.get(id);
            MemberView {
                id: *id,
                name: profile.map(|profile| profile.name.clone()).unwrap_or_default(),
                peer_url: member.peer_url.clone(),
                client_url: profile.and_then(|it| it.client_urls().next()).map(str::to_owned),
                is_voter: voters.contains(id),
                is_leader: leader == Some(*id),
            }
        };
        members.membership.nodes().map(view).collect()
    }

    fn show_this_node(&self) -> bool {
        self.0.is_published()
    }

    fn serves_stale_reads(&self) -> bool {
        self.0.has_caught_up()
    }

    fn level_due(&self) -> Option<FeatureLevel> {
        self.0.level_due()
    }

    fn feature_level(&self) -> FeatureLevel {
        self.0.state().feature_level()
    }

    fn describe(&self) -> Value {
        let (metrics, leader) =
            (self.0.metrics(), self.0.leader().filter(|_| self.0.hears_leader()));
        // A leader without a quorum has stepped down, whatever state openraft reports.
        let role = match metrics.state.is_leader() && leader != Some(metrics.id) {
            true => "follower".into(),
            false => format!("{:?}", metrics.state).to_lowercase(),
        };
        let index = |id: &Option<raft::LogId>| id.as_ref().map(|id| id.index);
        let milliseconds = |time: Duration| time.as_secs_f64() * 1000.0;
        let lags = self.0.replication_lags();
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
        let summary = self.0.state().summary();
        let generations = self.0.generations();
        let known =
            generations.known.iter().map(|(id, known)| (id.to_string(), known.count)).collect();
        let contacts =
            self.0.contacts().into_iter().map(|(id, raft::Contact { silence, round_trip })| {
                let silence = round_trips::unexplained(
                    silence,
                    round_trip.min(context().distances.farthest()),
                );
                let silent_ms = milliseconds(silence);
                (id.to_string(), Contact { silent_ms, round_trip_ms: milliseconds(round_trip) })
            });
        // Also use the links' measurements: probes fail if the election timeout is far too short.
        let others = self.0.other_voters().into_iter();
        let farthest = others
            .map(|(url, probed)| probed.max(context().distances.to(&client::peer_url(&url))))
            .max();
        let suggested =
            farthest.and_then(|it| election_timeout::suggest(self.0.election_timeout(), it));
        let status = ReplicaStatus {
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
            is_confirmed: self.0.takes_part(),
            full_members: self.0.full_members(),
            unfit_members: self.0.unfit_members(),
            learners: metrics.membership_config.membership().non_write_voter_ids().collect(),
            retired: summary.members.retired.iter().copied().collect(),
            replication,
            contacts: contacts.collect(),
            suggested_election_ms: suggested.map_or(0.0, milliseconds),
            learner_lag_ms: standby::lag(summary.members.is_learner(metrics.id)).map(milliseconds),
            leader_changes: self.0.leader_changes(),
            generation: generations.own.count,
            known_generations: known,
        };
        json!(status)
    }

    fn hash(&self) -> Result<Value, RequestError> {
        let hash =
            self.0.state().hash().map_err(|error| RequestError::Failed(error.to_string()))?;
        Ok(json!({
            "appliedIndex": hash.applied.index(),
            "changes": hash.applied.changes,
            "keys": hash.keys,
            "hash": format!("{:016x}", hash.hash),
        }))
    }
}
