//! Loads a configuration file as a [`Deployment`] or a cluster.

use std::path::Path;

use super::cluster::Cluster;
use super::deployment::Deployment;
use super::error::{ConfigError, Problem};
use super::{gryadka_js, json};

/// What a configuration file describes.
pub enum ConfigFile {
    /// All nodes of a cluster.
    Cluster(Box<Cluster>),
    /// One node.
    Node(Box<Deployment>),
}

impl ConfigFile {
    /// Reads and checks a file of either kind.
    pub fn load(file: &Path) -> Result<ConfigFile, ConfigError> {
        let read = || {
            let text = json::read(file)?;
            let keys = json::top_level_keys(&text)?;
            Ok(match keys.contains("actors") || keys.contains("quorum") {
                true => ConfigFile::Node(Box::new(Deployment::read(&text)?)),
                false => ConfigFile::Cluster(Box::new(Cluster::read(&text)?)),
            })
        };
        read().map_err(|problem: Problem| problem.in_file(file))
    }
}

impl Deployment {
    /// Reads and checks a deployment file, or a flat proposer file of Gryadka JS.
    pub fn load(file: &Path) -> Result<Deployment, ConfigError> {
        json::read(file).and_then(|text| Self::read(&text)).map_err(|problem| problem.in_file(file))
    }

    pub(super) fn read(text: &[u8]) -> Result<Deployment, Problem> {
        let keys = json::top_level_keys(text)?;
        if keys.contains("quorum") && keys.contains("acceptors") {
            return gryadka_js::read_proposer(text);
        }
        if keys.contains("proposers") || keys.contains("replicas") {
            let message = "is a cluster file; write its nodes' files with `gryadkactl deploy FILE`";
            return Err(Problem::at("", message));
        }
        let mut deployment: Deployment = json::parse(text)?;
        deployment.fill_in();
        deployment.check()?;
        Ok(deployment)
    }
}
