//! `gryadkactl deploy`: generates each node's deployment file from a cluster file.

use std::path::{Path, PathBuf};

use cli::{FileKind, say};
use config::{Cluster, DeployError, Deployment, EXIT_BAD_CONFIG, write_deployment};
use gryadka::process::fail;

use crate::runtime::end;

/// Finds the files in `out` that are named after this cluster's nodes but belong to another
/// cluster. Returns each path with that cluster's name.
fn files_of_others(cluster: &Cluster, out: &Path) -> Vec<(PathBuf, String)> {
    let paths = cluster.deployments().keys().map(|node| out.join(format!("{node}.json")));
    let others = paths.filter_map(|path| {
        let other = Deployment::load(&path).ok()?.cluster;
        (other != cluster.name()).then_some((path, other))
    });
    others.collect()
}

/// Writes the files, then exits.
pub fn run(file: PathBuf, names: &[String], out: PathBuf) -> ! {
    let cluster = Cluster::load(&file).unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
    for node in cluster.in_order() {
        let acceptor = node.actors.acceptor.as_ref().map(|acceptor| acceptor.id.to_string());
        let is_named = |name: &String| *name == node.node || Some(name) == acceptor.as_ref();
        if names.is_empty() || names.iter().any(is_named) {
            let checked = FileKind::Deployment.check(&out.join(format!("{}.json", node.node)));
            checked.unwrap_or_else(|error| fail(EXIT_BAD_CONFIG, error));
        }
    }
    let replaced = files_of_others(&cluster, &out);
    match write_deployment(&cluster, names, &out) {
        Ok(written) => {
            for (path, other) in replaced.iter().filter(|(path, _)| written.contains(path)) {
                eprintln!(
                    "{} belonged to cluster {other:?} and was overwritten; see gryadkactl deploy --out",
                    path.display()
                );
            }
            written.iter().for_each(|path| say(&path.display().to_string()));
            end()
        }
        Err(error @ DeployError::UnknownName { .. }) => {
            fail(EXIT_BAD_CONFIG, format!("{}: {error}", file.display()))
        }
        Err(error @ DeployError::Write { .. }) => fail(1, error),
    }
}
