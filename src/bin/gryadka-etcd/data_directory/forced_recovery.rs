//! `--force-new-cluster`: gathers the facts for [the
//! decision](raft::bootstrap::etcd::forced_recovery), carries out the recovery, and records that a
//! start has used the flag up.
//!
//! The flag makes this member the only member of a new cluster, after a majority is lost. etcd
//! obeys it at every start, so a forgotten flag splits the cluster. Here it acts at most once
//! until a start omits it, and not while the other members are a quorum that lists this one. A
//! start calls `why_ignored`, then `recover` unless the flag is ignored, and then `record`.

use std::collections::BTreeSet;
use std::error::Error;
use std::fs::Metadata;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use actix_web::http::StatusCode;
use config::Deployment;
use futures::future::join_all;
use identity::{Nonce, ReplicaId};
use kv::floor::Bump;
use os::address::HttpUrl;
use peer::{DiscoveryClient, FOUNDING_PATH};
use raft::Store;
use raft::bootstrap::etcd::agreement::PeerStatus;
use raft::bootstrap::etcd::directory::Owner;
use raft::bootstrap::etcd::forced_recovery::{Facts, Ignored, check};
use raft::bootstrap::etcd::origin::Origin;
use serde::Deserialize;
use service::node::context::Context;

use crate::data_directory::conversion::{Source, open_store};
use crate::data_directory::identity::STORE;
use crate::data_directory::inspection::survey;
use crate::data_directory::layout::{Layout, failed};
use crate::initial_cluster::is_among;
use crate::plan::Member;

/// The path at which etcd's peer listener lists the members.
const ETCD_MEMBERS_PATH: &str = "/members";

/// How long the flag stays usable after a start that ignored it because the other members had a
/// quorum. That is enough to stop them and start again. A flag that is left over must not act after
/// a later power cut.
const SECOND_TRY: Duration = Duration::from_mins(10);

/// A file that exists from the first start with the flag until one without it. It has three states:
///
/// - Missing: the flag may act.
/// - Not empty: a start ignored the flag because the others had a quorum. The flag may still act
///   until the file is `SECOND_TRY` old. Further such starts leave the file alone, so that repeated
///   restarts do not extend that time.
/// - Empty: the flag is used up.
fn marker(layout: &Layout) -> PathBuf {
    layout.own().join("force-new-cluster")
}

/// Returns why the flag must be ignored at this start, if it must.
pub fn why_ignored(context: &Arc<Context>, member: &Member) -> Result<Option<Ignored>, String> {
    let may_try_again = |it: &Metadata| {
        let age = it.modified().ok().and_then(|time| time.elapsed().ok());
        it.len() > 0 && age.is_some_and(|age| age < SECOND_TRY)
    };
    if marker(&member.layout).metadata().is_ok_and(|it| !may_try_again(&it)) {
        return Ok(check(&Facts::WasGiven).err());
    }
    let facts = match stored_members(member)? {
        None => Facts::Empty,
        Some((id, origin)) => {
            let listed_by = actix::System::new().block_on(listed_by(context, member, id, &origin));
            Facts::Member { voters: origin.voters, listed_by }
        }
    };
    Ok(check(&facts).err())
}

/// Durably records whether this start has the flag (`is_given`), and whether it uses the flag up
/// (`is_used`). Call it after the recovery, if there is one.
pub fn record(layout: &Layout, is_given: bool, is_used: bool) -> Result<(), String> {
    let path = marker(layout);
    let recorded: io::Result<()> = match (is_given, path.exists()) {
        (true, _) if is_used && path.metadata().is_ok_and(|it| it.len() == 0) => Ok(()),
        (true, _) if is_used => os::files::replace(&path, b"", 0o600),
        (true, false) => os::files::replace(&path, b"ignored\n", 0o600),
        (false, true) => {
            fs::remove_file(&path).and_then(|()| storage::sync_directory(&layout.own()))
        }
        (true, true) | (false, false) => Ok(()),
    };
    recorded.map_err(failed(&path))
}

/// Says how to recover although the flag is ignored, for a member that has no quorum.
pub fn advice(layout: &Layout) -> String {
    format!(
        "--force-new-cluster acts only once. If a majority is permanently lost, stop all members, \
         delete {}, and start this one again with that flag",
        marker(layout).display()
    )
}

/// Makes this stopped member the only member of a new cluster. `bump` is how many revisions to
/// skip, since clients may have seen some that were lost.
pub fn recover(
    deployment: &mut Deployment,
    url: &HttpUrl,
    bump: Bump,
) -> Result<(), Box<dyn Error>> {
    let raft = deployment.actors.raft.as_mut().expect("it runs a replica");
    (raft.members, raft.join) = ([(raft.id, url.clone())].into(), false);
    let recover = async { gryadka::recovery::recover(deployment, bump, |it| log::warn!("{it}")) };
    let (cluster, removed) = actix::System::new().block_on(recover)?;
    log::warn!(
        "this is now the only member of the new cluster {cluster}; {} members were removed",
        removed.len()
    );
    gryadka::recovery::describe_loss(deployment).iter().for_each(|loss| log::warn!("{loss}"));
    Ok(())
}

/// This member's ID and the members in its data, or `None` if it has no data of a cluster.
fn stored_members(member: &Member) -> Result<Option<(ReplicaId, Origin)>, String> {
    // Find out whose data the directory holds. `false`: this is not a dry run.
    let id = match survey(member, false)? {
        (facts, Owner::Member(it) | Owner::Converted(it)) if facts.has_store => it.id,
        (_, Owner::Etcd) => {
            // `false`: fail if etcd is running.
            let source = Source::open(&member.layout, false)?;
            return Ok(Some((source.history.id, source.members())));
        }
        (_, Owner::Candidate(record)) if record.candidate.origin.data.is_some() => {
            return Ok(Some((record.candidate.id, record.candidate.origin)));
        }
        _ => return Ok(None),
    };
    let disk = open_store(&member.layout.own().join(STORE), id)?;
    let store = Store::open(disk, Nonce(rand::random()));
    let members = store.and_then(|it| it.latest_members()).map_err(|error| error.to_string())?;
    let urls = members.nodes().map(|(id, it)| (*id, Vec::from_iter(it.peer_url.parse().ok())));
    let origin = Origin { voters: members.voter_ids().collect(), ..Origin::empty(urls.collect()) };
    Ok((!origin.members.is_empty()).then_some((id, origin)))
}

/// Asks the other members whether they list the member `own` under its peer URL.
async fn listed_by(
    context: &Arc<Context>,
    member: &Member,
    own: ReplicaId,
    origin: &Origin,
) -> BTreeSet<ReplicaId> {
    let inquirer = &DiscoveryClient::new(context);
    let others = origin.members.iter().filter(|(id, _)| **id != own);
    let asked = others.flat_map(|(id, urls)| urls.iter().map(move |url| (*id, url)));
    let asked = asked.map(async |(id, url)| {
        let urls = listed_urls(inquirer, url, own, origin).await?;
        is_among(&member.peer_url, &urls).then_some(id)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The peer URLs that the server at `peer`, which may be etcd, lists for the member `own`.
async fn listed_urls(
    inquirer: &DiscoveryClient,
    peer: &HttpUrl,
    own: ReplicaId,
    origin: &Origin,
) -> Option<Vec<HttpUrl>> {
    #[derive(Deserialize)]
    struct EtcdMember {
        id: ReplicaId,
        #[serde(rename = "peerURLs")]
        urls: Vec<String>,
    }
    let (status, body) = inquirer.get(peer, FOUNDING_PATH, "").await.ok()?;
    // Only this server has `FOUNDING_PATH`, so the peer may still be etcd.
    if status == StatusCode::NOT_FOUND {
        let (_, body) = inquirer.get(peer, ETCD_MEMBERS_PATH, "").await.ok()?;
        let members: Vec<EtcdMember> = serde_json::from_slice(&body).ok()?;
        let urls = members.into_iter().find(|it| it.id == own)?.urls;
        return Some(urls.iter().filter_map(|url| url.parse().ok()).collect());
    }
    match serde_json::from_slice(&body).ok()? {
        PeerStatus::Running { member_list, .. } => {
            Some(vec![member_list.members.get(&own)?.1.parse().ok()?])
        }
        PeerStatus::Candidate(mut other) if other.origin.data.is_some() => {
            other.origin.members.remove(&own)
        }
        // It is reading the files of the same etcd cluster, which list the same members.
        PeerStatus::Converting => origin.members.get(&own).cloned(),
        PeerStatus::Candidate(_) | PeerStatus::Foreign => None,
    }
}
