//! The systems that a benchmark measures.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A system under test. Those that are not deserialized cannot be selected by name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    /// gryadka with CASPaxos and embedded stores.
    #[display("CASPaxos")]
    Caspaxos,
    /// gryadka with Raft.
    Raft,
    /// gryadka with CASPaxos and acceptors in Redis.
    #[display("CASPaxos on Redis")]
    CaspaxosOnRedis,
    /// A real etcd, over its v2 API.
    #[display("etcd v2")]
    EtcdV2,
    /// A real etcd, over its v3 API.
    #[display("etcd v3")]
    EtcdV3,
    /// A no-op server on the same HTTP library, as an upper bound.
    #[display("bare HTTP")]
    Limits,
    /// One Redis that syncs every write.
    #[serde(skip_deserializing)]
    Redis,
    /// `gryadka-etcd` with client certificates.
    #[serde(skip_deserializing)]
    GryadkaEtcd,
    /// `raftkvd`.
    #[serde(skip_deserializing)]
    Raftkvd,
    /// `Caspaxos` with client certificates.
    #[serde(skip_deserializing)]
    CaspaxosWithTls,
}

impl Subject {
    pub(super) fn is_ours(self) -> bool {
        !matches!(self, Self::EtcdV2 | Self::EtcdV3 | Self::Limits | Self::Redis)
    }

    pub(super) fn has_tls(self) -> bool {
        matches!(self, Self::GryadkaEtcd | Self::CaspaxosWithTls)
    }
}

impl FromStr for Subject {
    type Err = serde_json::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_value(text.into())
    }
}

/// One variant of a subject.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Server {
    pub subject: Subject,
    /// The number of connection threads, unless it is the default.
    pub threads: Option<usize>,
    /// Whether it runs the earlier build that `--before` names.
    pub is_earlier: bool,
}

impl Server {
    pub const fn of(subject: Subject) -> Server {
        Server { subject, threads: None, is_earlier: false }
    }

    pub fn earlier(self) -> Server {
        Server { is_earlier: true, ..Server::of(self.subject) }
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.subject, if self.is_earlier { " before" } else { "" })?;
        match self.threads {
            None => Ok(()),
            Some(1) => write!(f, ", 1 thread"),
            Some(threads) => write!(f, ", {threads} threads"),
        }
    }
}
