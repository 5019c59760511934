//! `--rebuild`: replaces this member with an empty one under a new ID (its *successor*), after
//! checking that the successor could start.

use std::error::Error;
use std::io;

use client::Operator;
use config::raftkv::CommandLine;
use config::{Deployment, raftkv};
use gryadka::node::{
    check_directories, check_security, is_volume, secure_connections, try_addresses,
};
use gryadka::recovery::lock_own_store;
use gryadka::recovery::rebuild::{RebuildPlan, write_members};
use identity::ReplicaId;
use net::tls::Tls;
use os::address::HttpUrl;
use storage::StoppedStore;

/// Replaces this member, and returns its successor's deployment. `cluster` is the client URL of
/// another member.
pub async fn run(
    mut line: CommandLine,
    old: &Deployment,
    cluster: &HttpUrl,
) -> Result<Deployment, Box<dyn Error>> {
    let tls = secure_connections(old)?;
    // The old member must not be running, on this data directory or another.
    try_addresses(old)?;
    check_directories(old)?;
    let raft = old.actors.raft.as_ref().expect("raftkvd runs a replica");
    let cluster = Operator::new(&cluster.to_string());
    let plan = RebuildPlan::new(&cluster, line.id, &raft.members).await?;
    let name = successor_name(&line, old, &plan, tls.as_ref());
    check_security(old, name.as_ref().unwrap_or(&old.node))?;

    let mut options = name.as_ref().map_or(String::new(), |name| format!(" --name {name}"));
    if line.data_dir.is_none() && is_volume(&old.data_dir) {
        options += &format!(" --data-dir {}", old.data_dir.display());
        line.data_dir = Some(old.data_dir.clone());
    }
    let successor = |id| {
        let cluster = write_members(&plan.members_with(id));
        raftkv::deployment(CommandLine { id, join: true, cluster, ..line.clone() })
    };
    let expected = successor(*plan.ids().start())?;
    check_directories(&expected)?;
    if expected.data_dir != old.data_dir {
        lock_own_store(&expected)?;
    }
    let store = if plan.added().is_some() { None } else { lock_own_store(old)? };

    let remove_data = || store.map_or(Ok(()), StoppedStore::remove).map_err(io::Error::other);
    let (id, members) = plan.execute(&cluster, remove_data).await?;
    log::warn!(
        "member {} is replaced by member {id}: start it with --id {id} --join --cluster {}{options} \
         from now on",
        line.id,
        write_members(&members)
    );
    let mut deployment = successor(id)?;
    deployment.node = name.unwrap_or(deployment.node);
    Ok(deployment)
}

/// Peers know a member by the name in its certificate, so with TLS the successor keeps the old
/// name unless the certificate was issued for a new id. `None` means the new id's default name.
fn successor_name(
    line: &CommandLine,
    old: &Deployment,
    plan: &RebuildPlan,
    tls: Option<&Tls>,
) -> Option<String> {
    let default = |id: ReplicaId| format!("{}-{id}", line.program);
    if old.node != default(line.id) {
        return Some(old.node.clone());
    }
    let tls = tls?;
    [line.id].into_iter().chain(plan.ids()).map(default).find(|name| tls.has_name(name))
}
