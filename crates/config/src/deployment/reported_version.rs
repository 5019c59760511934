//! The etcd version that a server reports to its clients.

use std::str::FromStr;

/// The minor releases that can be reported, oldest first, each with its default patch release. Each
/// must be a release in which Kubernetes relies on the progress notifications of watches.
const RELEASES: [ReportedVersion; 4] = [
    ReportedVersion { minor: 4, patch: 37 },
    ReportedVersion { minor: 5, patch: 30 },
    ReportedVersion { minor: 6, patch: 17 },
    ReportedVersion { minor: 7, patch: 4 },
];

/// The etcd version to report (default: the newest). It does not change the server's behaviour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("3.{minor}.{patch}")]
pub struct ReportedVersion {
    minor: u16,
    patch: u16,
}

impl ReportedVersion {
    /// The environment variable that overrides the reported version, in every server binary.
    pub const VARIABLE: &str = "GRYADKA_REPORTED_VERSION";

    /// The corresponding cluster version, which has the patch number 0.
    pub fn cluster(self) -> ReportedVersion {
        ReportedVersion { patch: 0, ..self }
    }
}

impl Default for ReportedVersion {
    fn default() -> Self {
        RELEASES[RELEASES.len() - 1]
    }
}

impl FromStr for ReportedVersion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.strip_prefix('v').unwrap_or(text).split('.');
        let numbers: Option<Vec<u16>> = parts.map(|part| part.parse().ok()).collect();
        let known = |minor| RELEASES.into_iter().find(|release| release.minor == minor);
        let version = match numbers.as_deref() {
            Some(&[3, minor]) => known(minor),
            Some(&[3, minor, patch]) => known(minor).and(Some(ReportedVersion { minor, patch })),
            _ => None,
        };
        version.ok_or_else(|| {
            format!("{text:?} is not a release of etcd 3.4 to 3.7, such as 3.5 or 3.5.30")
        })
    }
}
