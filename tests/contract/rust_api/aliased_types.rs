//! What a program can do with openraft's types without naming openraft. Our public items have
//! exposed them since f643916, and cargo-semver-checks does not look into other crates.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};

use gryadka::raft::{
    Call, Entry, Job, LogId, Member, Replica, Reply, Runtime, SnapshotMeta, StoredMembership, Vote,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

fn is_value(_: &(impl Clone + Debug + Display + Serialize + DeserializeOwned + Send + Sync)) {}

fn is_comparable(_: &impl Eq) {}

const _: fn() = || {
    let id = LogId::new_term_index(1, 2);
    let LogId { leader_id, index } = id;
    let _: (u64, u64, u64, u64) = (leader_id.term, **id.committed_leader_id(), index, id.index());
    let _: [LogId; 2] = [LogId::new(leader_id, index), LogId { leader_id, index }];
    is_value(&id);

    let [Vote { leader_id, committed }, _] = [Vote::new(1, 2), Vote::new_committed(1, 2)];
    let vote = Vote { leader_id, committed };
    let _: (u64, u64, bool) = (leader_id.term, vote.leader_id().voted_for, vote.is_committed());
    is_value(&vote);

    let SnapshotMeta { last_log_id, last_membership } = SnapshotMeta::default();
    let stored = StoredMembership::new(last_log_id, last_membership.membership().clone());
    let _: &Option<LogId> = stored.log_id();
    let _: (Vec<u64>, Option<&Member>) = (stored.voter_ids().collect(), stored.get_node(&1));
    let _: Vec<(&u64, &Member)> = stored.nodes().collect();
    let membership = stored.membership();
    let _: &Vec<BTreeSet<u64>> = membership.get_joint_config();
    #[allow(deprecated, reason = "a deprecated method still compiles")]
    let _: Vec<u64> = membership.voter_ids().chain(membership.learner_ids()).collect();
    let _: Option<(&u64, &Member)> = membership.nodes().next();
    let _: Option<&Member> = membership.get_node(&1);
    let _ = StoredMembership::new(None, BTreeMap::<u64, Member>::new().into());
    is_value(&stored);
    is_value(&SnapshotMeta { last_log_id, last_membership });

    drop(Runtime::scope(1, async {}));
};

const _: fn(Entry) = |Entry { log_id, payload }| {
    is_value(&payload);
    is_value(&Entry { log_id, payload });
};

const _: fn(Call) = |call| match call {
    Call::Append(request) => {
        let _: (Vote, Option<LogId>) = (request.vote, request.prev_log_id);
        let _: (&Vec<Entry>, Option<LogId>) = (&request.entries, request.leader_commit);
        is_value(&request);
    }
    Call::Vote(mut request) | Call::PreVote(mut request) => {
        let _: (Vote, Option<LogId>) = (request.vote, request.last_log_id);
        request.leadership_transfer = !request.leadership_transfer;
        is_value(&request);
        is_comparable(&request);
    }
    Call::TransferLeader(request) => {
        let _: (&Vote, &u64) = (request.from_leader(), request.to_node_id());
        let _: Option<&LogId> = request.last_log_id();
        is_value(&request);
        is_comparable(&request);
    }
    _ => {}
};

const _: fn(Reply) = |reply| match reply {
    Reply::Appended(response) => {
        let _: [bool; 2] = [response.is_success(), response.is_conflict()];
        is_value(&response);
        is_comparable(&response);
        let result = response.into_stream_result(None, None);
        let _: Option<&Option<LogId>> = result.as_ref().ok();
        let _ = Reply::Appended(result.into());
    }
    Reply::Voted(response) | Reply::PreVoted(response) => {
        let _: (Vote, Option<LogId>) = (response.vote, response.last_log_id);
        let _: [bool; 2] = [response.vote_granted, response.is_granted_to(&response.vote)];
        is_value(&response);
        is_comparable(&response);
    }
    Reply::Transferred(Ok(())) => {}
    Reply::Transferred(Err(error)) => is_value(&error),
    _ => {}
};

const _: fn(Job) = |job| {
    if let Job::Append(_, flushed) = job {
        flushed.io_completed(Ok(()));
    }
};

const _: fn(Replica) = |replica| {
    let metrics = replica.metrics();
    let _: (u64, u64, Vote) = (metrics.id, metrics.current_term, metrics.vote);
    let _: [Option<u64>; 2] = [metrics.last_log_index, metrics.current_leader];
    let _: [Option<LogId>; 2] = [metrics.local_committed, metrics.cluster_committed];
    let _: [Option<LogId>; 3] = [metrics.last_applied, metrics.snapshot, metrics.purged];
    #[allow(deprecated, reason = "a deprecated field still compiles")]
    let _: (Option<LogId>, Option<u64>) = (metrics.committed, metrics.millis_since_quorum_ack);
    let _: [bool; 2] = [metrics.running_state.is_ok(), metrics.last_quorum_acked.is_some()];
    let role = metrics.state;
    let _: [bool; 4] =
        [role.is_leader(), role.is_candidate(), role.is_follower(), role.is_learner()];
    let _: [&StoredMembership; 2] =
        [&metrics.membership_config, &metrics.committed_membership_config];
    let _: &Option<BTreeMap<u64, Option<LogId>>> = &metrics.replication;
    let _: Option<Vec<&u64>> = metrics.heartbeat.as_ref().map(|all| all.keys().collect());
    is_value(&metrics);
};
