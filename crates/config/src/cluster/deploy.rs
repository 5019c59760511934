//! Writes the configuration files of a cluster's nodes, for `gryadkactl deploy`.
//!
//! A CASPaxos acceptor is either *embedded* in a node, and so part of that node's file, or keeps
//! its state in a Redis server, which gets its own `redis.conf`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{Cluster, redis_conf};
use crate::error::listed;

/// Why writing a cluster's files failed. Some files may have been written.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// A name is neither a node nor an acceptor of the cluster.
    #[error("there is no node or acceptor {name:?}; there are {known}")]
    UnknownName {
        /// The name that matched no node or acceptor.
        name: String,
        /// The valid names, separated by commas.
        known: String,
    },
    /// A file could not be written.
    #[error("{}: cannot be written: {error}; check its directory", .path.display())]
    Write {
        /// The file, or the directory it should be in.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
}

/// Writes `out/NODE.json` for each node and `out/ACCEPTOR/redis.conf` for each acceptor in Redis.
/// Unless `names` is empty, it selects among them; an embedded acceptor's name selects its node.
///
/// Returns the paths of the written files. Each is replaced atomically, and nothing is written if a
/// name is unknown.
pub fn write_deployment(
    cluster: &Cluster,
    names: &[String],
    out: &Path,
) -> Result<Vec<PathBuf>, DeployError> {
    let Selection { nodes, redis } = select(cluster, names)?;
    let mut written = Vec::new();
    for node in nodes {
        let path = out.join(format!("{node}.json"));
        let text = serde_json::to_string_pretty(&cluster.deployments()[node]);
        let text =
            text.map_err(|it| DeployError::Write { path: path.clone(), error: it.into() })?;
        replace(&path, &format!("{text}\n"))?;
        written.push(path);
    }
    for acceptor in redis {
        written.push(write_redis_conf(cluster, acceptor, &out.join(acceptor))?);
    }
    Ok(written)
}

struct Selection<'a> {
    nodes: BTreeSet<&'a str>,
    redis: BTreeSet<&'a str>,
}

fn select<'a>(cluster: &'a Cluster, names: &[String]) -> Result<Selection<'a>, DeployError> {
    let all_nodes = cluster.deployments().keys().map(String::as_str);
    let all_redis = cluster.redis_acceptors().keys().map(String::as_str);
    let all = Selection { nodes: all_nodes.collect(), redis: all_redis.collect() };
    if names.is_empty() {
        return Ok(all);
    }
    let embedded: Vec<(String, &str)> = cluster
        .deployments()
        .values()
        .filter_map(|node| Some((node.actors.acceptor.as_ref()?.id.to_string(), &*node.node)))
        .collect();
    let mut chosen = Selection { nodes: BTreeSet::new(), redis: BTreeSet::new() };
    for name in names {
        let nodes = all.nodes.get(name.as_str()).into_iter();
        let homes = embedded.iter().filter(|(id, _)| id == name).map(|(_, node)| node);
        let nodes: Vec<&str> = nodes.chain(homes).copied().collect();
        let redis = all.redis.get(name.as_str());
        if nodes.is_empty() && redis.is_none() {
            let acceptors = embedded.iter().map(|(id, _)| id.as_str());
            let known: BTreeSet<&str> =
                all.nodes.iter().chain(&all.redis).copied().chain(acceptors).collect();
            return Err(DeployError::UnknownName { name: name.clone(), known: listed(known) });
        }
        chosen.nodes.extend(nodes);
        chosen.redis.extend(redis);
    }
    Ok(chosen)
}

fn write_redis_conf(cluster: &Cluster, name: &str, dir: &Path) -> Result<PathBuf, DeployError> {
    let failed = |error| DeployError::Write { path: dir.to_path_buf(), error };
    fs::create_dir_all(dir).map_err(failed)?;
    let absolute = fs::canonicalize(dir).map_err(failed)?;
    let absolute = absolute.to_str().ok_or_else(|| {
        failed(io::Error::new(io::ErrorKind::InvalidInput, "its path is not UTF-8"))
    })?;
    let path = dir.join("redis.conf");
    replace(&path, &redis_conf::render(name, &cluster.redis_acceptors()[name], absolute))?;
    Ok(path)
}

/// Replaces a file atomically, creating its directory if needed.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), DeployError> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| os::files::replace(path, text.as_bytes(), 0o666))
        .map_err(|error| DeployError::Write { path: path.to_path_buf(), error })
}
