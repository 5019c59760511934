//! `gryadkactl check`: runs a node's startup checks on configuration files, without starting it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use acceptor_store::{RedisError, RedisStore};
use cli::say;
use config::{
    AcceptorLocation, ConfigError, ConfigFile, Deployment, EXIT_BAD_CONFIG, RedisAddress,
    check_together,
};
use gryadka::node::{StartError, check_security};
use gryadka::process::{fail, input_path};
use structopt::StructOpt;

use crate::runtime;

/// Validate cluster and deployment files without changing anything
///
/// Also checks the certificates and users files that they name, compares the deployment files
/// of a cluster, and looks for data that needs gryadka-migrate in their data directories and
/// Redis servers.
#[derive(StructOpt)]
#[structopt(after_help = "EXAMPLES:
    gryadkactl check cluster.json
    gryadkactl check deployment/*.json

EXIT CODES:
    0  no problems found
    2  a file is invalid, or data needs migration")]
pub struct Arguments {
    /// Cluster files and deployment files
    #[structopt(name = "FILE", required = true, parse(from_os_str = input_path))]
    files: Vec<PathBuf>,
}

/// Checks the files, and exits.
pub fn run(Arguments { files }: Arguments) -> ! {
    let (mut errors, mut nodes) = (Vec::new(), Vec::new());
    let mut servers = BTreeSet::new();
    for file in files {
        match ConfigFile::load(&file) {
            Ok(ConfigFile::Cluster(cluster)) => {
                let named = cluster.in_order().find_map(|node| named_files(node).err());
                errors.extend(named.map(|why| format!("{}: {why}", file.display())));
                errors.extend(cluster.in_order().flat_map(|node| old_data(node, &mut servers)));
            }
            Ok(ConfigFile::Node(node)) => {
                errors.extend(
                    named_files(&node).err().map(|why| format!("{}: {why}", file.display())),
                );
                errors.extend(old_data(&node, &mut servers));
                nodes.push((file, *node));
            }
            Err(error) => errors.push(error.to_string()),
        }
    }
    errors.extend(check_together(&nodes).err().map(|error: ConfigError| error.to_string()));
    if errors.is_empty() {
        say("all is well");
        runtime::end()
    }
    fail(EXIT_BAD_CONFIG, errors.join("\n"))
}

/// Reports a node's data that needs migration. Each Redis server is asked once per cluster.
fn old_data(node: &Deployment, asked: &mut BTreeSet<(String, RedisAddress)>) -> Vec<String> {
    let mut found = Vec::from_iter(node.old_data().map(|old| format!("{}: {old}", node.node)));
    for acceptor in node.actors.proposer.iter().flat_map(|proposer| &proposer.acceptors) {
        let AcceptorLocation::Redis { storage, is_transient } = &acceptor.place else { continue };
        if !asked.insert((node.cluster.clone(), storage.clone())) {
            continue;
        }
        let id = &acceptor.id;
        match RedisStore::new(storage.clone(), &node.cluster, id, *is_transient).check_format() {
            Ok(()) => {}
            Err(error @ RedisError::NeedsMigration { .. }) => {
                found.push(format!("acceptor {id}: {error}"))
            }
            // Files are often checked before their servers exist.
            Err(error) => eprintln!("warning: the data of acceptor {id} was not checked: {error}"),
        }
    }
    found
}

/// Validates the certificates and users that a deployment names.
fn named_files(node: &Deployment) -> Result<(), StartError> {
    for warning in check_security(node, &node.node)? {
        eprintln!("warning: {}: {warning}", node.node);
    }
    Ok(())
}
