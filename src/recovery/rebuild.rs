//! Replaces a Raft member whose data is lost or corrupt.
//!
//! The member must not return under its old ID, because it would have forgotten its votes and the
//! entries that it acknowledged (Alagappan et al., *Protocol-Aware Recovery for Consensus-Based
//! Storage*). So it leaves the cluster, and rejoins under an ID that was never used.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use client::{Operator, OperatorError, peer_url};
use identity::ReplicaId;
use os::address::HttpUrl;
use serde_json::Value;

/// How long a membership change may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many further IDs are tried, because the IDs of removed members cannot be reused.
const MAX_IDS: u64 = 64;

/// Why a member was not rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    /// The cluster rejected a request, or its outcome is unknown.
    #[error("{0}; rerunning the command resumes here")]
    Refused(#[from] OperatorError),
    /// The contacted node belongs to another cluster, or lists this member at another address.
    #[error(
        "{asked} does not belong to the cluster of member {id} at {url}: its members are {members}; \
         to move this member to a new address, remove it first (DELETE /{id})"
    )]
    AnotherCluster {
        /// The URL of the contacted node.
        asked: String,
        /// The member to replace.
        id: ReplicaId,
        /// That member's peer URL.
        url: String,
        /// The members that the contacted node lists.
        members: String,
    },
    /// The contacted node's member list has an unexpected format.
    #[error("{url} does not list its members as expected: {answer}")]
    Unusable {
        /// The URL of the contacted node.
        url: String,
        /// The node's response.
        answer: Value,
    },
    /// The member's data could not be removed.
    #[error("{0}; the cluster has removed the member, and rerunning the command resumes here")]
    DataRemains(#[from] io::Error),
}

/// The members of a cluster, with their peer URLs.
type Members = BTreeMap<ReplicaId, String>;

/// Replaces a member with an empty one: removes the member, deletes its data, and adds a member
/// with an unused ID at the same URL. A caller can check the new member before it executes the
/// plan, and a new plan resumes an interrupted one.
pub struct RebuildPlan {
    old_id: ReplicaId,
    url: String,
    /// The members other than `old_id`.
    members: Members,
}

impl RebuildPlan {
    /// Checks that `cluster` has a quorum and is the member's cluster. Changes nothing. `known`
    /// holds the members that the old member's own settings list.
    pub async fn new(
        cluster: &Operator,
        old_id: ReplicaId,
        known: &BTreeMap<ReplicaId, HttpUrl>,
    ) -> Result<RebuildPlan, RebuildError> {
        let url = peer_url(&known[&old_id].to_string());
        let mut members = members(cluster).await?;
        let is_known = |(id, at): (&ReplicaId, &String)| {
            known.get(id).is_some_and(|url| peer_url(&url.to_string()) == *at)
        };
        // The member's data may be lost, so addresses identify its cluster. Either the cluster
        // lists its URL, under the old ID or under the replacement's. Or the member has been
        // removed, as by an interrupted run, and another member matches its entry in `known`.
        let is_listed = members.values().any(|at| *at == url);
        let is_removed = !members.contains_key(&old_id) && members.iter().any(is_known);
        if !is_listed && !is_removed {
            let (asked, members) = (cluster.url().into(), write_members(&members));
            return Err(RebuildError::AnotherCluster { asked, id: old_id, url, members });
        }
        members.remove(&old_id);
        Ok(RebuildPlan { old_id, url, members })
    }

    /// The ID of the replacement member, if an earlier run has already added it.
    pub fn added(&self) -> Option<ReplicaId> {
        self.members.iter().find_map(|(id, at)| (*at == self.url).then_some(*id))
    }

    /// The candidate IDs for the replacement member, which gets the first one that was never used.
    pub fn ids(&self) -> RangeInclusive<ReplicaId> {
        let next = self.members.keys().copied().fold(self.old_id, ReplicaId::max).saturating_add(1);
        self.added().map_or(next..=next.saturating_add(MAX_IDS), |id| id..=id)
    }

    /// The members once the replacement has joined as `id`.
    pub fn members_with(&self, id: ReplicaId) -> Members {
        self.members.clone().into_iter().chain([(id, self.url.clone())]).collect()
    }

    /// Performs the remaining steps. Returns the replacement's ID and all members.
    pub async fn execute(
        &self,
        cluster: &Operator,
        remove_data: impl FnOnce() -> io::Result<()>,
    ) -> Result<(ReplicaId, Members), RebuildError> {
        if let Some(id) = self.added() {
            return Ok((id, self.members.clone()));
        }
        // Send this even if the member is gone, to check permissions before any data is deleted.
        match cluster.delete(&format!("/{}", self.old_id), CHANGE_TIMEOUT).await {
            Ok(_) | Err(OperatorError::Refused { status: 404, .. }) => remove_data()?,
            Err(error) => return Err(error.into()),
        }
        let (mut id, last) = self.ids().into_inner();
        loop {
            match cluster.post_text(&format!("/{id}"), &self.url, CHANGE_TIMEOUT).await {
                Err(OperatorError::Refused { status: 409, .. }) if id < last => id += 1,
                Err(error) => return Err(error.into()),
                Ok(_) => return Ok((id, self.members_with(id))),
            }
        }
    }
}

/// Formats members in the syntax of `--cluster`.
pub fn write_members(members: &Members) -> String {
    let members: Vec<String> = members.iter().map(|(id, url)| format!("{id}={url}")).collect();
    members.join(",")
}

/// Reads the members of a cluster, including all membership changes that have completed.
async fn members(cluster: &Operator) -> Result<Members, RebuildError> {
    // Wait for `/readyz` first, which makes the member catch up: it lists only what it has applied.
    cluster.get("/readyz", CHANGE_TIMEOUT).await?;
    let answer = cluster.get("/v2/members", CHANGE_TIMEOUT).await?;
    let member = |member: &Value| {
        let id = ReplicaId::from_str_radix(member["id"].as_str()?, 16).ok()?;
        Some((id, peer_url(member["peerURLs"][0].as_str()?)))
    };
    let members = answer["members"].as_array().map(|all| all.iter().map(member).collect());
    members.flatten().ok_or_else(|| RebuildError::Unusable { url: cluster.url().into(), answer })
}
