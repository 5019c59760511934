//! A member's health, its `capacity` for more data, and the `status` in which it reports both.
//!
//! [`Facts::assess`] decides whether clients can read and write through a member, for both protocols, without I/O. The probes, the alarm list, the
//! metrics, `gryadkactl status`, the dashboard, systemd and the log only render its result. Another
//! member's trouble counts only as far as it stops requests through this one. How many members may
//! still fail is a separate value, `status::Redundancy`. Read `facts.rs` first.

pub mod capacity;
mod cause;
mod facts;
mod slowness;
mod start;
pub mod status;

use serde::{Deserialize, Serialize};

pub use self::cause::Cause;
pub use self::facts::{DiskSpace, Facts, Quota};
pub use self::slowness::{SyncTimes, Timings, slow_parts};
pub use self::start::{PeerState, Start, Verdict};

/// A fault or a warning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The kind of fault or warning.
    pub cause: Cause,
    /// The explanation for an operator.
    pub message: String,
}

impl From<Cause> for Finding {
    fn from(cause: Cause) -> Finding {
        Finding { cause, message: cause.message().into() }
    }
}

/// The health of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    /// Whether linearizable reads through the member succeed.
    pub serves_reads: bool,
    /// Whether writes that add data succeed.
    pub serves_writes: bool,
    /// The reasons why requests fail. A lost data directory comes first, since it may cause the
    /// others, and then the faults that stop reads.
    pub faults: Vec<Finding>,
    /// Conditions that will need an operator's attention.
    pub warnings: Vec<Finding>,
}

impl FromIterator<Finding> for Health {
    fn from_iter<I: IntoIterator<Item = Finding>>(findings: I) -> Health {
        let (faults, warnings): (Vec<_>, _) =
            findings.into_iter().partition(|it| Cause::FAULTS.contains(&it.cause));
        let serves_reads = !faults.iter().any(|it| it.cause.stops_reads());
        Health { serves_reads, serves_writes: faults.is_empty(), faults, warnings }
    }
}

impl Health {
    /// The faults, and then the warnings.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.faults.iter().chain(&self.warnings)
    }

    /// Whether the member has this fault or warning.
    pub fn has(&self, cause: Cause) -> bool {
        self.findings().any(|it| it.cause == cause)
    }

    /// Fails with the reason why reads fail.
    pub fn check_reads(&self) -> Result<(), String> {
        if self.serves_reads { Ok(()) } else { self.check_writes() }
    }

    /// Fails with the first reason why writes fail.
    pub fn check_writes(&self) -> Result<(), String> {
        self.faults.first().map_or(Ok(()), |fault| Err(fault.message.clone()))
    }

    /// The first fault that etcd reports as its alarm NOSPACE.
    pub fn lack_of_space(&self) -> Option<&Finding> {
        self.faults.iter().find(|it| it.cause.is_lack_of_space())
    }
}
