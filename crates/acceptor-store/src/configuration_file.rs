//! The JSON file in which a proposer saves its configuration.

use std::path::Path;
use std::{fs, io};

use caspaxos::Configuration;
use identity::ClusterId;
use serde::{Deserialize, Serialize};
use storage::{create_directory, replace_json};

/// A proposer's saved cluster ID and configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredConfiguration {
    /// The ID of the cluster to which the configuration belongs.
    #[serde(rename = "clusterId")]
    pub cluster: ClusterId,
    /// The newest configuration that was active at the proposer.
    #[serde(flatten)]
    pub configuration: Configuration,
}

/// Why the configuration of a proposer cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ConfigurationFileError {
    /// The file cannot be read.
    #[error("{path}: reading it failed: {error}")]
    Unreadable {
        /// The path of the unreadable file.
        path: String,
        /// The I/O error.
        error: io::Error,
    },
    /// The file's content is invalid.
    #[error(
        "{path} is damaged: {error}; remove it, and the proposer will fetch the current \
         configuration from the acceptors"
    )]
    Damaged {
        /// The path of the corrupt file.
        path: String,
        /// The parse error.
        error: serde_json::Error,
    },
}

/// Reads the configuration, if one was ever written.
pub fn read_configuration(
    path: &Path,
) -> Result<Option<StoredConfiguration>, ConfigurationFileError> {
    let name = || path.display().to_string();
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ConfigurationFileError::Unreadable { path: name(), error }),
    };
    let parsed = serde_json::from_slice(&text);
    parsed.map(Some).map_err(|error| ConfigurationFileError::Damaged { path: name(), error })
}

/// Replaces the file atomically and durably.
pub fn write_configuration(path: &Path, kept: &StoredConfiguration) -> io::Result<()> {
    create_directory(path.parent().unwrap_or(Path::new(".")))?;
    replace_json(path, kept)
}

#[cfg(test)]
mod tests {
    use caspaxos::{AcceptorAddress, Epoch};

    use super::*;

    #[test]
    fn what_was_written_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data/p1/configuration.json");
        assert_eq!(read_configuration(&path).unwrap(), None);
        let mut configuration = Configuration::uniform(Epoch(7), &["a1".into(), "a2".into()], 2, 1);
        let address = AcceptorAddress("redis://[::1]:6379".into());
        configuration.addresses.insert("a2".into(), address);
        let mut kept = StoredConfiguration { cluster: ClusterId::new(9).unwrap(), configuration };
        for epoch in [7, 8] {
            kept.configuration.epoch = Epoch(epoch);
            write_configuration(&path, &kept).unwrap();
            assert_eq!(read_configuration(&path).unwrap().as_ref(), Some(&kept));
        }
        fs::write(&path, "{").unwrap();
        let error = read_configuration(&path).unwrap_err().to_string();
        assert!(error.contains("configuration.json is damaged"), "{error}");
    }
}
