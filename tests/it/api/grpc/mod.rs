//! The v3 API's transports, access control and administration, on real nodes.

mod access;
mod auth;
mod bursts;
mod coordination;
mod identity;
mod leases;
mod members;
mod settings;
mod transports;

use std::fmt::Debug;
use std::process::Command;

use client::v3::{Client, Duplex, Status};
use etcd_proto::{Error, WatchCreateRequest, WatchRequest};

use crate::support::{Cluster, require};

/// What etcd's own client prints, to either stream.
fn etcdctl(cluster: &Cluster, node: usize, arguments: &str) -> String {
    let mut command = Command::new(require("etcdctl"));
    command.env("ETCDCTL_API", "3").args(["--dial-timeout=60s", "--command-timeout=60s"]);
    command.args(["--endpoints", &cluster.url(node)]).args(arguments.split(' '));
    let output = command.current_dir(cluster.dir.path()).output().expect("etcdctl is installed");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[track_caller]
fn error<T: Debug>(result: Result<T, Status>) -> Error {
    let status = result.unwrap_err();
    Error::new((status.code() as i32).into(), status.message())
}

async fn watch(client: &Client, key: &'static str) -> Result<Duplex<WatchRequest>, Status> {
    let create = WatchCreateRequest { key: key.into(), ..Default::default() };
    let mut watch = client.watch(create).await?;
    let response = watch.next().await?;
    if response.canceled { Err(Status::cancelled(response.cancel_reason)) } else { Ok(watch) }
}

async fn ending(mut watch: Duplex<WatchRequest>) -> Error {
    let next = tokio::time::timeout(std::time::Duration::from_secs(60), watch.next());
    error(next.await.expect("the stream ends"))
}
