//! Converts the command line of `raftkvd`, a Raft server that is configured by flags, into a
//! `Deployment`: the node configuration that `gryadka` reads from a JSON file.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use identity::ReplicaId;
use os::address::{BadUrl, HttpUrl};

use super::deployment::actors::Actors;
use super::deployment::listen::Listen;
use super::deployment::raft::{RaftActor, RaftSettings, parse_replica_id};
use super::deployment::{Deployment, RAFTKV_CLUSTER, TlsFiles};
use super::error::{ConfigError, Problem, listed};

/// Parses `--id`. As with the other parsers here, the error says what is wrong.
pub fn parse_id(text: &str) -> Result<ReplicaId, String> {
    parse_replica_id(text)
}

/// Parses `--name`, which may have letters, digits, `.`, `_`, `-` and `:`.
pub fn parse_name(text: &str) -> Result<String, String> {
    super::deployment::names::check(text).map(|()| text.to_owned())
}

/// Parses `--host`, which must be an IP address.
pub fn parse_host(text: &str) -> Result<IpAddr, String> {
    text.parse().map_err(|_| {
        format!("\"{text}\" is not an IP address; write 127.0.0.1, or 0.0.0.0 for every interface")
    })
}

/// Parses `--port`, which must be 1 to 65535.
pub fn parse_port(text: &str) -> Result<NonZeroU16, String> {
    text.parse().map_err(|_| format!("\"{text}\" is not a port; use 1 to 65535"))
}

/// The parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine {
    /// The binary's name, which prefixes the names of the node and its directories.
    pub program: &'static str,
    /// `--id`: which member this is.
    pub id: ReplicaId,
    /// `--cluster`: the peer URLs of the members, separated by commas. A member's ID is its
    /// position in the list, from 1, unless the item has the form `ID=URL`.
    pub cluster: String,
    /// `--host`: the address that clients are served at.
    pub host: IpAddr,
    /// `--port`: the port that clients are served at.
    pub port: u16,
    /// `--join`: wait for a running cluster to add this member.
    pub join: bool,
    /// `--cert-file`, `--key-file` and `--trusted-ca-file`.
    pub tls: Option<TlsFiles>,
    /// `--users`: the file of the users who may send requests.
    pub users: Option<PathBuf>,
    /// `--insecure`: whether listeners that other machines can reach may lack authentication.
    pub insecure: bool,
    /// `--data-dir`: the data directory (default: `PROGRAM-ID`).
    pub data_dir: Option<PathBuf>,
}

/// Builds the member's deployment. The peer listener binds the address in the member's own URL. If
/// that URL has a host name, it binds every interface, or only loopback for `localhost`.
///
/// Fails like a deployment file, except that errors name flags instead of JSON paths.
pub fn deployment(line: CommandLine) -> Result<Deployment, ConfigError> {
    let program = Path::new(line.program);
    of(line).map_err(|problem| problem.in_file(program))
}

fn of(line: CommandLine) -> Result<Deployment, Problem> {
    let CommandLine { program, id, cluster, host, port, join, data_dir, .. } = line;
    let members = members(&cluster)?;
    let Some(own) = members.get(&id) else {
        let known = listed(members.keys());
        return Err(Problem::at(
            "--id",
            format!("{id} is not among the members of --cluster, {known}; add its URL there"),
        ));
    };
    let client = SocketAddr::new(host, port);
    let peer = listener(own);
    if peer == client {
        let message = format!("{client} is this member's address in --cluster; use another port");
        return Err(Problem::at("--port", message));
    }
    let node = format!("{program}-{id}");
    let settings = RaftSettings::default();
    let raft = RaftActor { id, members, join, snapshot_dir: None, settings };
    let mut deployment = Deployment {
        data_dir: data_dir.unwrap_or_else(|| PathBuf::from(&node)),
        listen: Listen { client: Some(client), peer: Some(peer), ..Listen::default() },
        tls: line.tls,
        users: line.users,
        insecure: line.insecure,
        actors: Actors { raft: Some(raft), ..Actors::default() },
        ..Deployment::new(RAFTKV_CLUSTER, &node)
    };
    deployment.fill_in();
    deployment.check().map_err(|problem| problem.map_path(option_of))?;
    Ok(deployment)
}

fn members(cluster: &str) -> Result<BTreeMap<ReplicaId, HttpUrl>, Problem> {
    let bad = |message| Problem::at("--cluster", message);
    let mut members = BTreeMap::new();
    for (position, text) in (1..).zip(cluster.split(',')) {
        let (id, url) = match text.split_once('=') {
            Some((id, url)) => (parse_replica_id(id).map_err(bad)?, url),
            None => (position, text),
        };
        let url = url
            .parse()
            .and_then(HttpUrl::over_tcp)
            .map_err(|error: BadUrl| bad(error.to_string()))?;
        if members.insert(id, url).is_some() {
            return Err(bad(format!("member {id} is there twice; give each member its own id")));
        }
    }
    Ok(members)
}

fn listener(own: &HttpUrl) -> SocketAddr {
    let by_name = match own.is_localhost() {
        true => Ipv4Addr::LOCALHOST,
        false => Ipv4Addr::UNSPECIFIED,
    };
    SocketAddr::new(own.ip().unwrap_or(by_name.into()), own.port())
}

/// The flag that corresponds to a JSON path of the deployment.
fn option_of(path: &str) -> String {
    let option = match path {
        "listen.client" => "--host",
        "listen.peer" => "--cluster",
        path if path.starts_with("actors.raft.members") => "--cluster",
        path => path,
    };
    option.to_owned()
}
