//! Interprets the `initial-*` settings, which apply to a member that has no data yet.

use std::collections::BTreeMap;

use config::etcd::addresses::peer_url;
use config::etcd::raw_settings::{RawSettings, invalid};
use config::etcd::table::{NO_DISCOVERY, Treatment};
use identity::ReplicaId;
use os::address::HttpUrl;
use raft::cluster_match::InitialCluster;
use sha1::{Digest, Sha1};

const CLUSTER: &str = "initial-cluster";
/// The most URLs in `--initial-cluster`. A deployment file has the same limit on members.
const MAX_MEMBERS: usize = 100;

#[derive(Debug, PartialEq, Eq)]
pub enum Bootstrap {
    /// The member bootstraps a new cluster with these members.
    New(InitialCluster),
    /// The member joins a running cluster. It asks the peers at `others` for the member ID that is
    /// registered under one of its `own` peer URLs.
    Existing { own: Vec<HttpUrl>, others: Vec<HttpUrl> },
}

impl Bootstrap {
    /// The peer URLs to contact.
    pub fn urls(&self) -> Vec<HttpUrl> {
        match self {
            Bootstrap::New(initial) => initial.urls.values().flatten().cloned().collect(),
            Bootstrap::Existing { others, .. } => others.clone(),
        }
    }

    /// Whether the list of initial members names any member other than this one.
    pub fn lists_others(&self) -> bool {
        match self {
            Bootstrap::New(initial) => initial.urls.len() > 1,
            Bootstrap::Existing { others, .. } => !others.is_empty(),
        }
    }
}

/// Decides whether the member bootstraps or joins. `advertised` is this member's peer URLs.
pub fn plan(given: &RawSettings, name: &str, advertised: &[HttpUrl]) -> Result<Bootstrap, String> {
    let joins = given.choice("initial-cluster-state", &[("new", false), ("existing", true)])?;
    let token = given.text("initial-cluster-token");
    let mut members = members(given)?;
    if members.is_empty() {
        let discovers = |treatment| matches!(treatment, Treatment::Discovery);
        if let Some((it, _)) =
            given.iter().find(|(it, _)| discovers(it.treatment) && given.has(it.name))
        {
            return Err(invalid(it.name, NO_DISCOVERY));
        }
        members.insert(name.to_owned(), advertised.to_vec());
    }
    if joins {
        let mut own = advertised.to_vec();
        // Also use the URLs in `--initial-cluster`, as the member list may spell the host that way.
        let listed = members.get(name).into_iter().flatten();
        own.extend(
            listed.filter(|url| is_among(url, advertised) && !advertised.contains(url)).cloned(),
        );
        let others: Vec<_> =
            members.into_values().flatten().filter(|it| !own.contains(it)).collect();
        if others.is_empty() {
            let why =
                "lists no other member to join; use the value that `etcdctl member add` printed";
            return Err(invalid(CLUSTER, why));
        }
        return Ok(Bootstrap::Existing { own, others });
    }
    let own =
        members.get(name).ok_or_else(|| invalid(CLUSTER, format!("lacks --name {name:?}")))?;
    if let Some(url) = own.iter().find(|url| !is_among(url, advertised)) {
        let why = format!("has {url} for {name:?}, which --initial-advertise-peer-urls lacks");
        return Err(invalid(CLUSTER, why));
    }
    let by_id = members.iter().map(|(name, urls)| (member_id(urls, token), name, urls));
    Ok(Bootstrap::New(InitialCluster {
        own: member_id(own, token),
        urls: by_id.clone().map(|(id, _, urls)| (id, urls.clone())).collect(),
        names: by_id.map(|(id, name, _)| (id, name.clone())).collect(),
        // `etcd-cluster` is etcd's default token.
        has_token: !["", "etcd-cluster"].contains(&token),
    }))
}

/// Parses `--initial-cluster` into each member name's peer URLs, sorted as text.
fn members(given: &RawSettings) -> Result<BTreeMap<String, Vec<HttpUrl>>, String> {
    let (pairs, mut members) = (given.list(CLUSTER), BTreeMap::<_, Vec<_>>::new());
    if pairs.len() > MAX_MEMBERS {
        return Err(invalid(CLUSTER, format!("lists more than {MAX_MEMBERS} URLs")));
    }
    for pair in &pairs {
        let malformed = || invalid(CLUSTER, format!("{pair:?} is not NAME=URL"));
        let (name, text) = pair.split_once('=').ok_or_else(malformed)?;
        let url = peer_url(CLUSTER, text.trim())?;
        if members.values().flatten().any(|other| *other == url) {
            return Err(invalid(CLUSTER, format!("lists {url} twice")));
        }
        members.entry(name.to_owned()).or_default().push(url);
    }
    members.values_mut().for_each(|urls| urls.sort_by_key(HttpUrl::to_string));
    Ok(members)
}

/// Whether `url` matches one of `others`. etcd resolves host names to compare URLs; here a host
/// name matches any IP address with the same port.
pub fn is_among(url: &HttpUrl, others: &[HttpUrl]) -> bool {
    let has_name = |url: &HttpUrl| url.host().parse::<std::net::IpAddr>().is_err();
    others.iter().any(|it| it == url || it.port() == url.port() && has_name(it) != has_name(url))
}

/// The ID that etcd gives the same member. Members with different tokens disagree on all IDs, and
/// so never form a cluster.
fn member_id(urls: &[HttpUrl], token: &str) -> ReplicaId {
    let text: String = urls.iter().map(HttpUrl::to_string).chain([token.to_owned()]).collect();
    let digest = Sha1::digest(text);
    u64::from_be_bytes(digest[..8].try_into().expect("a digest has 20 bytes")).max(1)
}
