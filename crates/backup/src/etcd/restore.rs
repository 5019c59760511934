//! Writes the files from which etcd starts as a member of a new cluster: its bbolt database, a
//! `.snap` file and a write-ahead log (WAL). `gryadka-etcd snapshot restore` uses this.
//!
//! The data becomes a Raft snapshot at index 1, as with `etcdutl snapshot restore`. Unlike that
//! command, this module keeps member IDs and learners.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use prost::Message;
use serde_json::{Value, json};

use crate::etcd::bolt::{Builder, Layout};
use crate::etcd::database::{Database, parse_revision_key, revision_key};
use crate::etcd::provenance::Listed;
use crate::etcd::source::in_file;
use crate::etcd::v2_store::{Position, RaftSnapshot, SnapFile};
use crate::etcd::wal::{HardState, Marker, Metadata};
use crate::etcd::{database as schema, wal};

const INDEX: u64 = 1;
const TERM: u64 = 1;

#[derive(Message)]
struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    learners: Vec<u64>,
}

/// A member of the cluster that a restore creates.
pub struct NewMember<'a> {
    /// The member's ID.
    pub id: u64,
    /// The ID of the cluster.
    pub cluster: u64,
    /// All members, including this one.
    pub members: &'a [Listed],
    /// How many revisions to skip. If it is not 0, the history is also compacted.
    pub skipped_revisions: i64,
}

impl NewMember<'_> {
    /// Writes and syncs the files of the directories `snap` and `wal`, which must be empty.
    pub fn write(&self, data: &Database, snap: &Path, wal: &Path) -> io::Result<()> {
        create(&snap.join("db"), |out| {
            let layout = self.build(data, out)?;
            // Write the meta pages again, now that the layout is known.
            out.rewind()?;
            Builder::new(out, layout).map(drop)
        })?;
        let name = format!("{TERM:016x}-{INDEX:016x}.snap");
        create(&snap.join(name), |out| out.write_all(&self.snap_file()))?;
        let name = format!("{0:016x}-{0:016x}.wal", 0);
        create(&wal.join(name), |out| out.write_all(&self.wal_file()))
    }

    fn conf_state(&self) -> ConfState {
        let ids = |is_learner| {
            self.members.iter().filter(|it| it.is_learner == is_learner).map(|it| it.id).collect()
        };
        ConfState { voters: ids(false), learners: ids(true) }
    }

    /// Writes a copy of `data` with the new members and Raft position. Its meta pages are
    /// placeholders until the caller rewrites them with the returned layout.
    fn build(&self, data: &Database, out: &mut dyn Write) -> io::Result<Layout> {
        let mut builder = Builder::new(out, Layout::default())?;
        let mut revision = data.compacted()?.max(1);
        let mut meta =
            BTreeMap::from_iter(data.meta.iter().map(|(key, it)| (key.to_vec(), it.to_vec())));
        data.bolt.for_each(schema::KEY, &mut |key, value| {
            revision = revision.max(parse_revision_key(&key)?.0);
            builder.put(&key, &value)
        })?;
        if self.skipped_revisions > 0 {
            let marker = revision_key(revision.saturating_add(self.skipped_revisions), 0);
            builder.put(&marker, &[])?;
            // Mark the compaction as only scheduled, so that etcd performs it when it starts.
            meta.insert(schema::COMPACTIONS[1].into(), marker.into());
        }
        builder.end_bucket(schema::KEY)?;
        for name in [schema::LEASE, schema::AUTH, schema::USERS, schema::ROLES] {
            data.bolt.for_each(name, &mut |key, value| builder.put(&key, &value))?;
            builder.end_bucket(name)?;
        }
        let ConfState { voters, learners } = self.conf_state();
        let conf_state = json!({ "voters": voters, "learners": learners, "auto_leave": false });
        meta.remove(schema::PROVENANCE.as_bytes());
        meta.insert(schema::APPLIED_INDEX.into(), INDEX.to_be_bytes().into());
        meta.insert("term".into(), TERM.to_be_bytes().into());
        meta.insert("confState".into(), conf_state.to_string().into());
        let member = |it: &Listed| (format!("{:x}", it.id).into(), json!(it).to_string().into());
        let members = self.members.iter().map(member).collect();
        let empty =
            [schema::ALARM, schema::CLUSTER, schema::REMOVED].map(|it| (it, BTreeMap::new()));
        for (name, pairs) in
            [(schema::META, meta), (schema::MEMBERS, members)].into_iter().chain(empty)
        {
            pairs.into_iter().try_for_each(|(key, value)| builder.put(&key, &value))?;
            builder.end_bucket(name)?;
        }
        builder.finish()
    }

    /// Builds the `.snap` file, a copy of the v2 store. Before 3.6, etcd reads the members from it.
    fn snap_file(&self) -> Vec<u8> {
        let member = |it: &Listed| {
            let path = format!("/0/members/{:x}", it.id);
            let key = |name, value: Value| json!({ "Path": format!("{path}/{name}"), "Value": value.to_string() });
            let raft = json!({ "peerURLs": it.peer_urls, "isLearner": it.is_learner });
            let other = json!({ "name": it.name, "clientURLs": it.client_urls });
            directory(&path, [key("raftAttributes", raft), key("attributes", other)])
        };
        let members = directory("/0/members", self.members.iter().map(member));
        let root = directory("/", [directory("/0", [members]), directory("/1", [])]);
        let members = self.conf_state().encode_to_vec();
        let position = Some(Position { members, index: INDEX, term: TERM });
        let json = json!({ "Root": root }).to_string().into();
        let snapshot = RaftSnapshot { json, position }.encode_to_vec();
        SnapFile { checksum: crc32c::crc32c(&snapshot), snapshot: snapshot.into() }.encode_to_vec()
    }

    /// Builds the WAL: the three records with which etcd begins a new log, and then the records
    /// that mark the snapshot as saved and committed.
    fn wal_file(&self) -> Vec<u8> {
        let members = self.conf_state().encode_to_vec();
        wal::encode(&[
            (wal::CHECKSUM, Vec::new()),
            (wal::METADATA, Metadata { member: self.id, cluster: self.cluster }.encode_to_vec()),
            (wal::SNAPSHOT, Marker::default().encode_to_vec()),
            (wal::SNAPSHOT, Marker { index: INDEX, term: TERM, members }.encode_to_vec()),
            (wal::STATE, HardState { term: TERM, commit: INDEX }.encode_to_vec()),
        ])
    }
}

fn directory(path: &str, children: impl IntoIterator<Item = Value>) -> Value {
    let named = |child: Value| {
        let name = child["Path"].as_str().and_then(|path| path.rsplit('/').next());
        (name.expect("every node has a path").to_owned(), child)
    };
    let children = BTreeMap::from_iter(children.into_iter().map(named));
    json!({ "Path": path, "Value": "", "Children": children })
}

fn create(
    path: &Path,
    write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
) -> io::Result<()> {
    let written =
        File::options().write(true).create_new(true).mode(0o600).open(path).and_then(|file| {
            let mut out = BufWriter::with_capacity(1 << 20, file);
            write(&mut out)?;
            out.into_inner()?.sync_all()
        });
    written.map_err(in_file(path))
}
