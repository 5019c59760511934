//! The backup file format: all keys of a cluster as JSON lines. Start here, at `Writer` and
//! `Reader`. The module `etcd` reads and writes etcd's own files.
//!
//! ```text
//! {"backup":1,"cluster":"demo","clusterId":"178273c747ff094f","protocol":"raft","index":9}
//! {"key":"color","value":"green","createdIndex":3,"modifiedIndex":7}
//! {"key":"photo","base64":"/9j/4A==","createdIndex":4,"modifiedIndex":4}
//! {"keys":2,"checksum":"c1f5b3e0a9d8674f"}
//! {"keys":2,"checksum":"9a3c…","complete":true,"logIndex":41}
//! ```
//!
//! Key lines without a header or checksums can be read too, for hand-written or filtered input.
//!
//! Binary values are base64-encoded. Each *part* (a run of lines) is followed by a line with the
//! XXH3 checksum of everything before it, which detects and locates corruption. The last such line
//! marks the backup as complete. Keys are sorted.
//!
//! Format 2 adds `"ttl"` (seconds left), `"dir":true` and `"lossy":true`. It has its own number
//! because readers of format 1 ignore unknown fields and would make expiring keys permanent.
//! It also adds the lines of etcd v3's keyspace: its revision, its leases, and then its keys.
//!
//! ```text
//! {"v3Revision":12}
//! {"v3Lease":"694d7f2a1c0b3e05","ttl":60}
//! {"v3Key":"/a","value":"1","createRevision":4,"modRevision":9,"version":2}
//! ```
//!
//! Format 3 is used only if there are users or roles of etcd's Auth service, and adds their lines.
//!
//! ```text
//! {"v3Role":"app","permissions":[{"permType":"READWRITE","key":"L2E="}]}
//! {"v3User":"ann","bcrypt":"$2a$10$…","roles":["app"]}
//! {"v3AuthEnabled":true,"revision":7}
//! ```

mod auth;
mod batch;
mod compression;
mod entry;
pub mod etcd;
mod increment;
mod item;
mod reader;
pub mod replace;
mod segment;
#[cfg(test)]
mod tests;
mod trailer;
mod v3;
mod writer;

use serde::{Deserialize, Serialize};

pub use self::batch::{Batch, Loaded};
pub use self::compression::{ZSTD_MAGIC, decompressed};
pub use self::entry::Entry;
pub use self::etcd::metadata::SnapshotMetadata;
pub use self::increment::{Change, Increment};
pub use self::item::{Format, Item};
pub use self::reader::{BackupError, Origin, Reader};
pub use self::segment::{ARCHIVE_FORMAT, Segment};
pub use self::trailer::Trailer;
pub use self::writer::Writer;

/// The header line, which names the format version and the source cluster.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    backup: u32,
    cluster: String,
    cluster_id: String,
    protocol: String,
    /// The v2 index that the cluster had reached. It can exceed the index of every live key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    /// Whether the source requires logins, of users that the backup does not have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    protected: bool,
}
