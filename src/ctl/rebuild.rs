//! A member of a Raft cluster that has lost its data, or cannot trust it, begins anew.
//!
//! It must not come back as who it was: it would have forgotten votes that it gave and
//! entries that it acknowledged (Alagappan et al., *Protocol-Aware Recovery for
//! Consensus-Based Storage*). So it leaves the cluster, and joins it under an id that was
//! never used.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use serde_json::Value;

use crate::client::{Operator, OperatorError, peer_url};
use crate::config::HttpUrl;
use crate::identity::ReplicaId;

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
        "{asked} does not belong to the cluster of member {id} at {url}: its members are {members}"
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
    let url = peer_url(&known[&former].to_string());
    let mut members = members(cluster).await?;
    if let Some(id) = members.iter().find_map(|(id, at)| (*at == url).then_some(*id))
        && id != former
    {
        return Ok((id, members));
    }
    let is_known = |(id, at): (&ReplicaId, &String)| {
        known.get(id).is_some_and(|url| peer_url(&url.to_string()) == *at)
    };
    match members.remove(&former) {
        Some(at) if at == url => {
            cluster.delete(&format!("/{former}"), TIMEOUT).await?;
        }
        None if members.iter().any(is_known) => {}
        at => {
            members.extend(at.map(|at| (former, at)));
            let (asked, members) = (cluster.url().into(), write_members(&members));
            return Err(RebuildError::AnotherCluster { asked, id: former, url, members });
        }
    }
    remove_data()?;
    let mut id = members.keys().copied().fold(former, ReplicaId::max) + 1;
    let last = id + MAX_IDS;
    loop {
        match cluster.post_text(&format!("/{id}"), &url, TIMEOUT).await {
            Err(OperatorError::Refused { status: 409, .. }) if id < last => id += 1,
            Err(error) => return Err(error.into()),
            Ok(_) => break,
        }
    }
    members.insert(id, url);
    Ok((id, members))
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
