//! Reads and changes the members of a Helm release's cluster, for the chart's hooks and pods.
//!
//! An `Ordinal` is a pod's number in the StatefulSet. On Raft, the members are managed through
//! etcd's API. On CASPaxos, pod N runs the acceptor `aN`, and the members are the acceptors in the
//! configuration's prepare and accept lists. An *unsettled* member is still being added or removed.

use std::collections::{BTreeMap, BTreeSet};

use cli::helm_rollout::{Members, Ordinal};
use client::Operator;
use futures::future::select_ok;
use identity::start::{ListedMember, Listing};
use identity::{ClusterId, ReplicaId};
use serde_json::{Value, json};

use super::attempts::Result;
use super::caspaxos_files;
use super::kubernetes::items;
use super::release::{MAX_REPLICAS, REQUEST_TIMEOUT, Release, is_ready};

/// The cluster's membership according to one node.
pub struct View {
    /// The client URL of the node that reported this membership.
    pub url: String,
    pub cluster: ClusterId,
    pub members: Members,
    /// All members of a Raft cluster, including those that are not pods of this release.
    pub replicas: BTreeMap<ReplicaId, Replica>,
}

pub struct Replica {
    /// The member's name, which is empty until it has caught up for the first time.
    pub name: String,
    pub peer_url: String,
    pub ordinal: Option<Ordinal>,
}

impl View {
    /// Summarizes the membership for pod `own`: the member IDs, and whether `own` is listed and has
    /// started. On CASPaxos, an acceptor's ID is its pod's ordinal.
    pub fn listing(&self, own: Ordinal) -> Listing {
        let Members { all, unsettled, needs_rescan, .. } = &self.members;
        let is_raft = !self.replicas.is_empty();
        // List a removed acceptor until the keys are re-replicated, so that its pod keeps its data.
        let acceptors = all.iter().chain(needs_rescan.then_some(&own)).map(|n| u64::from(*n));
        let ids =
            if is_raft { self.replicas.keys().copied().collect() } else { acceptors.collect() };
        let place = match all.contains(&own) {
            true if is_raft && unsettled.contains(&own) => ListedMember::Added,
            true => ListedMember::Started,
            false => ListedMember::Nothing,
        };
        Listing { cluster: self.cluster, ids, place }
    }
}

/// Reads the membership as a quorum confirms it. Every possible pod is asked, because pods beyond
/// the wanted number of replicas may still be members.
pub async fn confirmed(release: &Release) -> Result<View> {
    let ask = async |n| match is_ready(&release.url(n)).await {
        true => read(release, n, true).await,
        false => Err("no pod is ready".into()),
    };
    Ok(select_ok((0..MAX_REPLICAS).map(|n| Box::pin(ask(n)))).await?.0)
}

/// Reads the membership from the first pod that reports one. No quorum confirms it.
pub async fn unconfirmed(release: &Release) -> Result<View> {
    Ok(select_ok((0..MAX_REPLICAS).map(|n| Box::pin(read(release, n, false)))).await?.0)
}

/// Reads the membership from pod `n`. With `are_confirmed`, a Raft read is linearizable. On
/// CASPaxos, the caller must then have just seen `/readyz` pass, which shows that `n` is up to
/// date.
pub async fn read(release: &Release, n: Ordinal, are_confirmed: bool) -> Result<View> {
    let (url, mut members) = (release.url(n), Members { are_confirmed, ..Members::default() });
    let mut replicas = BTreeMap::new();
    if release.is_raft() {
        let request = json!({ "linearizable": are_confirmed });
        let list = call(&Operator::new(&url), "cluster/member/list", request).await?;
        for member in items(&list["members"]) {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let (name, peer_url) = (text(&member["name"]), text(&member["peerURLs"][0]));
            // A member that has never run has no name yet, so take the pod's name from its URL.
            // In `http://POD.REST`, the fourth part is `POD`.
            let host = peer_url.split(['/', '.', ':']).nth(3).unwrap_or_default();
            let ordinal = release.ordinal(if name.is_empty() { host } else { &name });
            members.all.extend(ordinal);
            members.unsettled.extend(ordinal.filter(|_| name.is_empty()));
            let id =
                text(&member["ID"]).parse().map_err(|_| format!("{url}: invalid member ID"))?;
            replicas.insert(id, Replica { name, peer_url, ordinal });
        }
    }
    let node = if release.is_raft() { Operator::new(&url) } else { release.as_root(&url).await? };
    let get = async |path| node.get(path, REQUEST_TIMEOUT).await.map_err(|error| error.to_string());
    if !release.is_raft() {
        let configuration = get("/configuration").await?;
        let ordinal = |node: &Value| node["id"].as_str()?.strip_prefix('a')?.parse().ok();
        let [accept, prepare]: [BTreeSet<Ordinal>; 2] = ["accept", "prepare"]
            .map(|list| items(&configuration[list]["nodes"]).filter_map(ordinal).collect());
        (members.all, members.unsettled) = (&accept | &prepare, &accept ^ &prepare);
        members.needs_rescan = configuration["rescanNeeded"] == true;
    }
    let cluster = get("/version").await?["clusterId"].as_str().and_then(|id| id.parse().ok());
    let cluster = cluster.ok_or(format!("{url} has no cluster yet"))?;
    Ok(View { cluster, url, members, replicas })
}

/// Calls etcd's JSON gateway.
pub async fn call(node: &Operator, method: &str, request: Value) -> Result<Value> {
    let response = node.post(&format!("/v3/{method}"), &request, 4 * REQUEST_TIMEOUT).await;
    response.map_err(|error| format!("{method}: {error}"))
}

pub async fn add(release: &Release, view: &View, n: Ordinal) -> Result {
    if !release.is_raft() {
        return change_acceptors(release, view, "grow", Some(n)).await;
    }
    let request = json!({ "peerURLs": [release.peer_url(n)] });
    call(&release.as_root(&view.url).await?, "cluster/member/add", request).await.map(drop)
}

pub async fn remove(release: &Release, view: &View, n: Ordinal) -> Result {
    // `replicas` is empty on CASPaxos.
    let Some((id, _)) = view.replicas.iter().find(|(_, it)| it.ordinal == Some(n)) else {
        return change_acceptors(release, view, "shrink", Some(n)).await;
    };
    let request = json!({ "ID": id.to_string() });
    call(&release.as_root(&view.url).await?, "cluster/member/remove", request).await.map(drop)
}

/// Runs `gryadkactl acceptors VERB` for pod `changing`, through the other members' proposers.
pub async fn change_acceptors(
    release: &Release,
    view: &View,
    verb: &str,
    changing: Option<Ordinal>,
) -> Result {
    let (members, changed) = (&view.members.all, BTreeSet::from_iter(changing));
    let file = caspaxos_files::write_cluster(release, &changed, &(members - &changed), members)?;
    let (file, acceptor) = (file.display().to_string(), changing.map(|n| format!("a{n}")));
    let words = ["acceptors", verb, "--cluster", &file].into_iter().chain(acceptor.as_deref());
    release.run([], &Vec::from_iter(words)).await
}
