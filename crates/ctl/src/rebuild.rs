//! A member of a Raft cluster that has lost its data, or cannot trust it, begins anew.
//!
//! It must not come back as who it was: it would have forgotten votes that it gave and
//! entries that it acknowledged (Alagappan et al., *Protocol-Aware Recovery for
//! Consensus-Based Storage*). So it leaves the cluster, and joins it under an id that was
//! never used.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::Value;

use client::{Operator, OperatorError, peer_url};
use config::HttpUrl;
use identity::ReplicaId;

/// How long a change of members may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many ids are tried: those of members that were removed are taken.
const MAX_IDS: u64 = 64;

/// Why a member was not rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    /// The cluster refuses, or nobody can tell what came of it.
    #[error("{0}; rerunning the command resumes here")]
    Refused(#[from] OperatorError),
    /// It was another one that was asked, or this member is elsewhere.
    #[error(
        "{asked} does not belong to the cluster of member {id} at {url}: its members are {members}; \
         to move this member to a new address, remove it first (DELETE /{id})"
    )]
    AnotherCluster {
        /// Who was asked.
        asked: String,
        /// Who is to be replaced.
        id: ReplicaId,
        /// Where its peers reach it.
        url: String,
        /// Who is there instead.
        members: String,
    },
    /// The other member answers in another way than this version.
    #[error("{url} does not list its members as expected: {answer}")]
    Unusable {
        /// Who was asked.
        url: String,
        /// What it said.
        answer: Value,
    },
    /// What it had stored is still there.
    #[error("{0}; the cluster has removed the member, and rerunning the command resumes here")]
    DataRemains(#[from] io::Error),
}

/// Who belongs to a cluster, with the URLs that their peers reach them at.
type Members = BTreeMap<ReplicaId, String>;

/// Replaces a member of a cluster by one that has nothing stored: removes it, then its
/// data, and adds a member with an id that was never used at the same URL. `known` are the
/// members that its command line names, and `cluster` is another one of them.
///
/// Gives the new member's id and all members. A run that was interrupted is gone on with
/// where it was.
pub async fn replace_member(
    cluster: &Operator,
    former: ReplicaId,
    known: &BTreeMap<ReplicaId, HttpUrl>,
    remove_data: impl FnOnce() -> io::Result<()>,
) -> Result<(ReplicaId, Members), RebuildError> {
    RebuildPlan::new(cluster, former, known).await?.execute(cluster, remove_data).await
}

/// [`replace_member`] in two steps, so that a caller can check the successor in between.
#[doc(hidden)]
pub struct RebuildPlan {
    former: ReplicaId,
    url: String,
    /// Without `former`.
    members: Members,
}

impl RebuildPlan {
    /// Checks that `cluster` has a quorum and is the member's cluster. Changes nothing.
    pub async fn new(
        cluster: &Operator,
        former: ReplicaId,
        known: &BTreeMap<ReplicaId, HttpUrl>,
    ) -> Result<RebuildPlan, RebuildError> {
        let url = peer_url(&known[&former].to_string());
        let mut members = members(cluster).await?;
        let is_known = |(id, at): (&ReplicaId, &String)| {
            known.get(id).is_some_and(|url| peer_url(&url.to_string()) == *at)
        };
        let is_listed = members.values().any(|at| *at == url);
        let is_removed = !members.contains_key(&former) && members.iter().any(is_known);
        if !is_listed && !is_removed {
            let (asked, members) = (cluster.url().into(), write_members(&members));
            return Err(RebuildError::AnotherCluster { asked, id: former, url, members });
        }
        members.remove(&former);
        Ok(RebuildPlan { former, url, members })
    }

    /// The successor, if an earlier run has added it.
    pub fn added(&self) -> Option<ReplicaId> {
        self.members.iter().find_map(|(id, at)| (*at == self.url).then_some(*id))
    }

    /// The successor gets the first of these ids that was never used.
    pub fn ids(&self) -> RangeInclusive<ReplicaId> {
        let next = self.members.keys().copied().fold(self.former, ReplicaId::max).saturating_add(1);
        self.added().map_or(next..=next.saturating_add(MAX_IDS), |id| id..=id)
    }

    /// The members once the successor has joined as `id`.
    pub fn members_with(&self, id: ReplicaId) -> Members {
        self.members.clone().into_iter().chain([(id, self.url.clone())]).collect()
    }

    /// Performs the remaining steps. Returns the successor's id and all members.
    pub async fn execute(
        &self,
        cluster: &Operator,
        remove_data: impl FnOnce() -> io::Result<()>,
    ) -> Result<(ReplicaId, Members), RebuildError> {
        if let Some(id) = self.added() {
            return Ok((id, self.members.clone()));
        }
        // Even if the member is gone, this proves the right to add one before data is deleted.
        match cluster.delete(&format!("/{}", self.former), TIMEOUT).await {
            Ok(_) | Err(OperatorError::Refused { status: 404, .. }) => remove_data()?,
            Err(error) => return Err(error.into()),
        }
        let (mut id, last) = self.ids().into_inner();
        loop {
            match cluster.post_text(&format!("/{id}"), &self.url, TIMEOUT).await {
                Err(OperatorError::Refused { status: 409, .. }) if id < last => id += 1,
                Err(error) => return Err(error.into()),
                Ok(_) => return Ok((id, self.members_with(id))),
            }
        }
    }
}

/// Members as `--cluster` takes them.
pub fn write_members(members: &Members) -> String {
    let members: Vec<String> = members.iter().map(|(id, url)| format!("{id}={url}")).collect();
    members.join(",")
}

/// The members of a cluster: all changes that were made before count.
async fn members(cluster: &Operator) -> Result<Members, RebuildError> {
    // A member lists what it has applied, and has applied all before it answers this.
    cluster.get("/readyz", TIMEOUT).await?;
    let answer = cluster.get("/v2/members", TIMEOUT).await?;
    let member = |member: &Value| {
        let id = ReplicaId::from_str_radix(member["id"].as_str()?, 16).ok()?;
        Some((id, peer_url(member["peerURLs"][0].as_str()?)))
    };
    let members = answer["members"].as_array().map(|all| all.iter().map(member).collect());
    members.flatten().ok_or_else(|| RebuildError::Unusable { url: cluster.url().into(), answer })
}
