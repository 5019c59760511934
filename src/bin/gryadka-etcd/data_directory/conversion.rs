//! Builds a replica's store from etcd's database and WAL, without changing them. `Source` opens
//! them, and `Source::convert` copies the database, checks the copy, and then replays the WAL's later
//! requests.
//!
//! This *conversion* runs when `gryadka-etcd` first starts on etcd's data directory, and as a trial
//! under `--rehearse`. A *record* is one version of a key in etcd's database, and a *row* is a
//! key-value pair in the new store. The members compare *digests* (hashes) of their data before
//! they form a cluster.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;

use backup::etcd::{Change, DataDirectory, Database, History, Members};
use bcrypt::Version;
use etcd_proto::{Code, Error};
use identity::ReplicaId;
use mvcc::{
    AuthChange, AuthCommand, AuthData, Command, Digests, Inventory, Logged, Record, Replay,
    RowWrite, Seed,
};
use os::address::HttpUrl;
use prost::Message;
use raft::StoreBuilder;
use raft::bootstrap::etcd::origin::{Data, Origin};
use storage::{Disk, ReplicaIdentity, StoreError, claim};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::data_directory::layout::Layout;
use crate::plan::{CLUSTER, SKIP_V2};

/// The free space required after the conversion. `Disk::has_space_for` adds a margin, and the two
/// together are a little more than the space that the store keeps in reserve.
const HEADROOM_BYTES: u64 = 20 << 20;

/// A summary of etcd's database.
pub struct Contents {
    pub revision: i64,
    /// The digests of the keys and leases.
    digests: Digests,
    auth: AuthData,
}

impl Contents {
    /// A digest that shows whether two members' etcd databases contradict each other. It omits the
    /// password hashes, because each member of etcd 3.4 salts them itself.
    pub fn digest(&self) -> u64 {
        let mut auth = self.auth.clone();
        auth.users.iter_mut().for_each(|user| user.password.clear());
        xxh3_64_with_seed(&auth.encode_to_vec(), self.digests.all)
    }

    /// A digest that shows whether two members' converted stores are interchangeable. It includes
    /// the password hashes, because replicas whose rows differ in any way count as corrupt.
    fn digest_of_store(&self) -> u64 {
        xxh3_64_with_seed(&self.auth.encode_to_vec(), self.digests.all)
    }
}

/// etcd's files, with the log already read.
pub struct Source {
    pub directory: DataDirectory,
    pub history: History,
}

impl Source {
    /// Opens etcd's files. Fails while etcd is running, unless `may_run` is set.
    pub fn open(layout: &Layout, may_run: bool) -> Result<Source, String> {
        // The *guard* is a directory that this server puts at the database's path, to lock etcd
        // out.
        if layout.is_guarded() {
            let member = layout.member();
            let why = "holds only a part of a restore; restore into an empty directory";
            return Err(format!("{} {why}", member.display()));
        }
        let opened = DataDirectory::open_live(&layout.data_dir, layout.wal_dir.as_deref());
        let opened = opened.and_then(|it| it.ok_or(ErrorKind::NotFound.into()));
        let mut directory = opened.map_err(unreadable)?;
        if directory.is_live() && !may_run {
            return Err(format!("{} is in use; stop etcd first", layout.database().display()));
        }
        let history = directory.history().map_err(unreadable)?;
        Ok(Source { directory, history })
    }

    /// The problems that block a conversion, as far as they show without reading the keys.
    pub fn obstacles(&self, skips_v2_keys: bool) -> Vec<String> {
        let History { id, members, committed_members, v2_keys, changes, .. } = &self.history;
        let mut found = Vec::new();
        if committed_members.removed.contains(id) {
            found.push(format!(
                "member {id:x} was removed from etcd's cluster; to use this host, add a new member \
                 and delete member/ in the data directory"
            ));
        }
        let usable = urls(members);
        for (id, _) in usable.iter().filter(|(_, urls)| urls.is_empty()) {
            found.push(format!(
                "member {id:x} has the peer URLs {:?}; change them to http(s)://HOST:PORT with \
                 `etcdctl member update`",
                members.current[id].peer_urls
            ));
        }
        if *v2_keys > 0 && !skips_v2_keys {
            found.push(format!(
                "etcd's v2 store holds up to {v2_keys} keys and users, which are not converted. \
                 If you need the keys, run etcd with --enable-v2 and save them with `gryadkactl \
                 backup --etcd URL FILE`, for `gryadkactl restore --merge keep`. Then start this \
                 server with {SKIP_V2}=true"
            ));
        }
        let check =
            |(index, it): &(u64, Change)| Some(unappliable(*index, it.request.check().err()?));
        found.extend(changes.iter().filter_map(check));
        found
    }

    /// Describes what a conversion leaves out.
    pub fn omissions(&self, skips_v2_keys: bool) -> Result<Vec<String>, String> {
        let alarms = self.directory.inspect(|it| it.alarms()).map_err(unreadable)?;
        let mut found = Vec::from_iter(alarms.iter().map(|it| {
            let (alarm, id) = (it.alarm().as_str_name(), it.member_id);
            format!("the alarm {alarm} of member {id:x} is not carried over")
        }));
        if let count @ 1.. = self.history.v2_keys
            && skips_v2_keys
        {
            found.push(format!("{SKIP_V2} is set: up to {count} v2 keys and users are left out"));
        }
        Ok(found)
    }

    /// Converts etcd's database to store rows for `write`, and returns its summary.
    /// `inspect` sees each record first. The leases of a running etcd are left out.
    pub fn read_database(
        &self,
        mut inspect: impl FnMut(&mut Record),
        mut write: impl FnMut(&mut Vec<RowWrite>) -> Result<(), String>,
    ) -> Result<Contents, String> {
        let directory = &self.directory;
        let mut write = |rows: &mut _| write(rows).map_err(io::Error::other);
        let mut read = || {
            let (mut seed, mut rows) =
                (Seed::new(directory.inspect(|it| it.compacted())?), Vec::new());
            directory.records(|mut record| {
                inspect(&mut record);
                seed.add(record, &mut rows).map_err(rejected)?;
                write(&mut rows)
            })?;
            let (revision, auth) = (seed.revision(), directory.inspect(|it| it.auth())?);
            rows.extend(auth.clone().rows().map_err(rejected)?);
            let leases = if directory.is_live() {
                BTreeMap::new()
            } else {
                directory.read(|it| it.leases())?
            };
            let digests = seed.finish(&leases, &mut rows).map_err(rejected)?;
            write(&mut rows)?;
            Ok(Contents { revision, digests, auth })
        };
        read().map_err(unreadable)
    }

    /// Creates the store with the state at the end of etcd's log. Returns the membership and a
    /// summary of the data, which the members compare when they bootstrap. `progress` is called for
    /// each record, and stops the conversion with an error.
    pub fn convert(
        &self,
        store: &Path,
        bcrypt_cost: u32,
        skips_v2_keys: bool,
        progress: &dyn Fn() -> Result<(), String>,
    ) -> Result<Origin, String> {
        if let Some(obstacle) = self.obstacles(skips_v2_keys).into_iter().next() {
            return Err(obstacle);
        }
        self.omissions(skips_v2_keys)?.iter().for_each(|line| log::warn!("{line}"));
        let history = &self.history;
        let disk = open_store(store, history.id)?;
        let mut seeding = StoreBuilder::new(disk.clone()).map_err(unwritable)?;
        let mut contents = self.copy_database(&mut seeding, progress)?;
        // Take the database's digest now: `replay` advances `digests` to the end of etcd's log.
        let (revision, database) = (contents.revision, contents.digest());
        self.replay(&mut seeding, &mut contents.digests, bcrypt_cost)?;
        seeding.sync().map_err(unwritable)?;
        if !disk.has_space_for(HEADROOM_BYTES + disk.cleaning_bytes() + disk.deletion_bytes()) {
            return Err("the converted store would have no room for writes; --check shows the space that it needs".into());
        }
        log::info!(
            "etcd's member {:x} is one of {}, with revision {revision} in its database and {} later \
             requests in its log",
            history.id,
            history.members.current.len(),
            history.changes.len()
        );
        let data = Data {
            cluster: history.cluster,
            is_restored: history.is_restored,
            last: history.last,
            commit_index: history.commit_index,
            applied_index: history.applied_index,
            revision,
            database,
            state: contents.digest_of_store(),
            recent: contents.digests.recent,
        };
        Ok(Origin { data: Some(data), ..self.members() })
    }

    /// Copies the database into the store, and checks that the store returns what was read.
    fn copy_database(
        &self,
        seeding: &mut StoreBuilder,
        progress: &dyn Fn() -> Result<(), String>,
    ) -> Result<Contents, String> {
        let begin = |it: &Database| Ok(Inventory::new(it.compacted()?, it.leases()?, it.auth()?));
        let mut source = self.directory.read(begin).map_err(unreadable)?;
        let write = |rows: &mut _| progress().and_then(|()| seeding.add(rows).map_err(unwritable));
        let copied = self.read_database(|record| source.add(record), write)?;
        let stored = Inventory::of_rows(&seeding.rows().map_err(unwritable)?);
        let stored =
            stored.map_err(|error| format!("the converted store cannot be read: {error}"))?;
        if let Some(part) = stored.difference(&source) {
            return Err(format!(
                "the converted {part} differ from etcd's. Nothing was changed. Check this host's \
                 memory and disk, and start the member again"
            ));
        }
        let Inventory { revision, changes, leases, auth, .. } = stored;
        log::info!(
            "verified the converted data against etcd's database at revision {revision}: {changes} \
             versions of keys, {} leases, {} users and {} roles are the same",
            leases.len(),
            auth.users.len(),
            auth.roles.len()
        );
        Ok(copied)
    }

    /// Returns etcd's membership in the form used for bootstrapping, without a data summary.
    pub fn members(&self) -> Origin {
        let History { id, members, committed_members, .. } = &self.history;
        // If an uncommitted entry removes this member, use the committed member list. The other
        // members may lack that entry, in which case they need this member's longer log.
        let members = if members.removed.contains(id) { committed_members } else { members };
        let all = urls(committed_members).into_iter().chain(urls(members)).collect();
        let voters = |members: &Members| {
            members.current.iter().filter(|(_, it)| !it.is_learner).map(|(id, _)| *id).collect()
        };
        Origin {
            voters: voters(members),
            committed_voters: voters(committed_members),
            removed: members.removed.clone(),
            ..Origin::empty(all)
        }
    }

    /// Applies the requests in etcd's log to the store, and to its `digests`.
    fn replay(
        &self,
        seeding: &mut StoreBuilder,
        digests: &mut Digests,
        bcrypt_cost: u32,
    ) -> Result<(), String> {
        if self.history.changes.is_empty() {
            return Ok(());
        }
        let alarms = self.directory.read(|it| it.alarms()).map_err(unreadable)?;
        let replay = Replay::new(&seeding.rows().map_err(unwritable)?, alarms);
        let mut replay = replay.map_err(|error| error.to_string())?;
        for (index, change) in &self.history.changes {
            let request = with_hashed_password(change, bcrypt_cost)?;
            let rows = replay.apply(seeding.rows().map_err(unwritable)?, &request);
            let mut rows = rows.map_err(|error| unappliable(*index, error))?;
            let followed = digests.follow(&seeding.rows().map_err(unwritable)?, &rows);
            followed.map_err(|error| error.to_string())?;
            seeding.add(&mut rows).map_err(unwritable)?;
        }
        Ok(())
    }
}

/// A `write` callback for [`Source::read_database`] that drops the rows.
pub fn discard(rows: &mut Vec<RowWrite>) -> Result<(), String> {
    rows.clear();
    Ok(())
}

/// Opens or creates the store of a member.
pub fn open_store(store: &Path, id: ReplicaId) -> Result<Disk, String> {
    let disk = Disk::open(store).map_err(|error| error.to_string())?;
    let owner = ReplicaIdentity { cluster: CLUSTER.into(), id };
    claim(&disk, store, owner.into()).map_err(|error| error.to_string())?;
    Ok(disk)
}

/// The peer URLs that this server can use, sorted as text.
fn urls(members: &Members) -> BTreeMap<ReplicaId, Vec<HttpUrl>> {
    let usable = |texts: &[String]| {
        let mut urls = Vec::from_iter(texts.iter().filter_map(|it| it.parse::<HttpUrl>().ok()));
        urls.sort_by_key(HttpUrl::to_string);
        urls
    };
    members.current.iter().map(|(id, member)| (*id, usable(&member.peer_urls))).collect()
}

/// Returns the change's request. If etcd has logged a plain password, it is hashed first.
fn with_hashed_password(change: &Change, cost: u32) -> Result<Logged, String> {
    let mut request = change.request.clone();
    if let Some(password) = change.password.as_ref().filter(|it| !it.is_empty())
        && let Command::Auth(AuthCommand { change: Some(change) }) = &mut request.command
        && let AuthChange::AddUser(user) | AuthChange::SetPassword(user) = change
    {
        let hash = bcrypt::hash_with_salt(password, cost, rand::random());
        user.password = hash.map_err(|it| it.to_string())?.format_for_version(Version::TwoA).into();
    }
    Ok(request)
}

fn unappliable(index: u64, error: Error) -> String {
    format!(
        "entry {index} of etcd's WAL cannot be applied: {error}; run etcd until it is healthy, and \
         stop it when nobody writes"
    )
}

/// Wraps an error about etcd's data. `InvalidData` makes `unreadable` advise replacing the member,
/// which does not help if a record is merely too large (`OutOfRange`).
fn rejected(error: Error) -> io::Error {
    let kind =
        if error.code() == Code::OutOfRange { ErrorKind::Other } else { ErrorKind::InvalidData };
    io::Error::new(kind, error)
}

fn unwritable(error: StoreError) -> String {
    format!("the converted store cannot be written: {error}; --check shows the space that it needs")
}

/// Explains a failure to read etcd's files.
pub fn unreadable(error: io::Error) -> String {
    let remedy = match error.kind() {
        ErrorKind::InvalidData | ErrorKind::NotFound => {
            ". Nothing was changed. Replace this member, or restore a snapshot on all members"
        }
        _ => "",
    };
    format!("etcd's data cannot be converted: {error}{remedy}")
}
