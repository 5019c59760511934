//! A Raft member that takes etcd's flags, variables and configuration file.
//!
//! | file | job |
//! |---|---|
//! | `settings`, `values` | the table of etcd's settings, and Go's notation for values |
//! | `sources`, `yaml`, `given` | what the operator gave |
//! | `plan`, `addresses`, `certificates`, `bootstrap`, `logging` | its translation |
//! | `identity` | the member's ID, which the first start records |
//! | `help` | `--help` and `--version` |

mod addresses;
mod bootstrap;
mod certificates;
mod given;
mod help;
mod identity;
mod logging;
mod plan;
mod settings;
mod sources;
#[cfg(test)]
mod tests;
mod values;
mod yaml;

use std::env;
use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use gryadka::config::{Deployment, EXIT_BAD_CONFIG, HttpUrl};
use gryadka::identity::ReplicaId;
use gryadka::node::{self, EtcdFront, StartError};
use gryadka::{client, ctl, kv, process, rpc};

use self::certificates::Certificates;
use self::identity::Identity;
use self::plan::Plan;
use self::sources::Request;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const MAX_FILE_BYTES: u64 = 1 << 20;

fn main() {
    let request = sources::read(env::args_os().skip(1), env::vars_os(), read_file);
    let plan = request.and_then(|request| match request {
        Request::Help => process::show(&help::help()),
        Request::Version => process::show(&help::version()),
        Request::Serve(given) => Plan::new(&given),
    });
    let plan = plan.and_then(|plan| plan.logging.start().map(|()| plan));
    let plan = plan.unwrap_or_else(|why| process::fail(EXIT_BAD_CONFIG, format!("error: {why}")));
    let logs_elsewhere = plan.logging.outputs != ["stderr"];
    if let Err(error) = serve(plan) {
        if logs_elsewhere {
            log::error!("{error}");
        }
        process::fail(1, format!("error: {error}"));
    }
}

fn read_file(path: &Path) -> Result<String, String> {
    let mut text = String::new();
    let read =
        File::open(path).and_then(|it| it.take(MAX_FILE_BYTES + 1).read_to_string(&mut text));
    match read.map_err(|error| format!("cannot be read: {error}"))? as u64 > MAX_FILE_BYTES {
        true => Err("is larger than the limit of 1 MiB".into()),
        false => Ok(text),
    }
}

fn serve(plan: Plan) -> Result<(), Box<dyn Error>> {
    let member = plan.member;
    for (level, line) in &plan.notes {
        log::log!(*level, "{line}");
    }
    // This also fails while etcd still runs, before its files are read.
    actix::System::new().block_on(async { node::try_endpoints(&plan.listeners.endpoints) })?;
    identity::create_private(&member.data_dir)
        .map_err(|error| format!("{}: cannot be created: {error}", member.data_dir.display()))?;

    let mut front = EtcdFront::default();
    front.options = Arc::new(plan.api);
    front.listeners = plan.listeners;
    front.client_tls = plan.client_tls.map(Certificates::load).transpose()?;
    front.peer_tls = plan.peer_tls.map(Certificates::load).transpose()?;
    let tls = front.peer_tls.clone().filter(|_| plan.calls_peers_with_tls);
    client::secure(client::Security { tls, token: None });
    rpc::wait_at_least(member.election_timeout());

    let wal_dir = plan.wal_dir.as_deref();
    let identity = match node::convert_etcd_data(&member.data_dir, wal_dir, plan::CLUSTER)? {
        Some(converted) => Identity::of_converted(converted)?,
        None => Identity::establish(&member.directory(), plan.bootstrap)?,
    };
    let id = identity.id;
    let mut deployment = member.deployment(identity);
    if plan.forces_new_cluster {
        force_new_cluster(&mut deployment, &member.peer_url)?;
    }
    process::run_as_etcd(deployment, plan.node, front).map_err(|error| with_etcds_remedy(error, id))
}

/// A replica explains how to replace it with raftkvd's routes, which this server lacks.
fn with_etcds_remedy(error: StartError, id: ReplicaId) -> Box<dyn Error> {
    match &error {
        StartError::Stranger(why) if why.contains("an id that was never used") => {
            let cause = why.split("; re").next().and_then(|it| it.split(": to add it").next());
            let remedy = format!(
                "restore its data directory, or replace it: `etcdctl member remove {id:x}` if it \
                 is listed, delete member/, `etcdctl member add`, and start it with the settings \
                 that this prints"
            );
            format!("member {id:x} cannot take part: {}; {remedy}", cause.unwrap_or(why)).into()
        }
        _ => error.into(),
    }
}

/// As in etcd, it has no effect on a member without data, and the member then serves.
fn force_new_cluster(deployment: &mut Deployment, url: &HttpUrl) -> Result<(), Box<dyn Error>> {
    if !deployment.data_dir.join("store").exists() {
        log::warn!("--force-new-cluster has no effect: this member has no data");
        return Ok(());
    }
    let raft = deployment.actors.raft.as_mut().expect("it runs a replica");
    (raft.members, raft.join) = ([(raft.id, url.clone())].into(), false);
    let recover = async { ctl::recover(deployment, kv::DEFAULT_INDEX_BUMP) };
    let (cluster, removed) = actix::System::new().block_on(recover)?;
    log::warn!(
        "this is now the only member of the new cluster {cluster}; {} members were removed; take \
         --force-new-cluster out of the settings before you add members",
        removed.len()
    );
    Ok(())
}
