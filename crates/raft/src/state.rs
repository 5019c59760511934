//! What a replica has applied, for its readers.
//!
//! Reads here are of this replica alone: they show what it has applied, which
//! may be old. [`Replica`](super::Replica) says when that is new enough.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, RwLock, RwLockReadGuard};

use openraft::Membership;
use openraft::async_runtime::watch::{WatchReceiver, WatchSender};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::rows::{AFTER_RECORDS, Row};
use super::types::{
    LogId, Member, Profile, Publication, Published, SnapshotMeta, StoredMembership,
};
use super::watch;
use ::store::{Disk, DiskView, Pairs, Space, StoreError, decode, encode};
use identity::{FeatureLevel, Nonce, ReplicaId};
use kv::{
    Answer, Command, Key, Listed, LogPosition, MAX_LISTING_BYTES, Record, Refusal, Scope, Weighed,
    apply,
};

/// Where a replica stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The last entry that was applied.
    pub last: Option<LogId>,
    /// The modified index of the newest change, or the index floor if that is higher.
    pub changes: u64,
}

impl Applied {
    /// The same for clients.
    pub fn position(&self) -> Option<LogPosition> {
        self.last.as_ref().map(position)
    }

    /// The index of the last entry that was applied; `None` before the first.
    pub fn index(&self) -> Option<u64> {
        self.last.as_ref().map(|id| id.index)
    }
}

/// A log id for clients.
pub fn position(id: &LogId) -> LogPosition {
    LogPosition { index: id.index, term: **id.committed_leader_id() }
}

/// Who belongs to the cluster, as far as it was applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The members, and who of them votes.
    pub membership: StoredMembership,
    /// What members have told about themselves.
    pub profiles: BTreeMap<ReplicaId, Profile>,
    /// The nonces of the members that have begun.
    pub nonces: BTreeMap<ReplicaId, Nonce>,
    /// Ids of former members, which are never used again.
    pub retired: BTreeSet<ReplicaId>,
}

impl Members {
    /// Takes note of an entry that changes the members.
    pub fn change(&mut self, log_id: LogId, membership: Membership<ReplicaId, Member>) {
        let now = StoredMembership::new(Some(log_id), membership);
        let before = std::mem::replace(&mut self.membership, now);
        let founders = self.membership.nodes();
        self.nonces.extend(founders.filter_map(|(id, member)| Some((*id, member.nonce?))));
        for (id, _) in before.nodes() {
            if self.url(*id).is_none() {
                self.profiles.remove(id);
                self.nonces.remove(id);
                self.retired.insert(*id);
            }
        }
    }

    /// Notes a member that begins. One that had another nonce before has lost its
    /// data, and with it what it promised and acknowledged.
    pub fn publish(&mut self, publication: &Publication) -> Published {
        if let Some(refusal) = self.refusal_of(publication) {
            return refusal;
        }
        let Publication { id, nonce, profile } = publication;
        self.nonces.insert(*id, *nonce);
        self.profiles.insert(*id, profile.clone());
        Published::Noted
    }

    /// Why a member is not noted, if it is not.
    pub fn refusal_of(&self, Publication { id, nonce, .. }: &Publication) -> Option<Published> {
        if self.url(*id).is_none() {
            return Some(Published::NotMember);
        }
        let is_other = self.nonces.get(id).is_some_and(|known| known != nonce);
        is_other.then_some(Published::OtherNonce)
    }

    /// The base URL of a member's peer listener.
    pub fn url(&self, id: ReplicaId) -> Option<&str> {
        self.membership.membership().get_node(&id).map(|member| member.peer_url.as_str())
    }
}

/// All that is applied besides the records.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// How far.
    pub applied: Applied,
    /// Who belongs to the cluster.
    pub members: Arc<Members>,
    /// The number of the state on the disk: each installed snapshot begins a new one.
    pub state_number: u32,
    /// The feature level of the cluster.
    pub level: FeatureLevel,
}

impl Summary {
    /// What a snapshot of it covers.
    pub fn snapshot_meta(&self) -> SnapshotMeta {
        let last_membership = self.members.membership.clone();
        SnapshotMeta { last_log_id: self.applied.last, last_membership }
    }
}

/// The applied state of a replica, readable from any thread.
#[derive(Clone)]
pub struct State {
    disk: Disk,
    summary: Arc<RwLock<Summary>>,
    /// The index that was applied last, for those who wait for it.
    progress: watch::Sender<Option<u64>>,
}

impl State {
    /// The state that a disk holds.
    pub fn new(disk: Disk, summary: Summary) -> Self {
        let progress = watch::Sender::new(summary.applied.index());
        State { disk, summary: Arc::new(RwLock::new(summary)), progress }
    }

    fn read(&self) -> RwLockReadGuard<'_, Summary> {
        self.summary.read().expect("nothing panics while it holds the lock")
    }

    /// Why the disk is of no more use, if it is not.
    pub fn disk_error(&self) -> Option<StoreError> {
        self.disk.view().last(Space::Meta).err()
    }

    /// What the disk holds, in bytes: the state, and the log.
    pub fn disk_bytes(&self) -> u64 {
        self.disk.size_bytes()
    }

    /// Whether the disk has hardly any space left.
    pub fn is_disk_full(&self) -> bool {
        self.disk.is_full()
    }

    /// Whether the disk takes so many bytes, though it may be full for what can be refused.
    pub fn has_space_for(&self, bytes: u64) -> bool {
        self.disk.has_space_for(bytes)
    }

    /// Whether files in another directory take the same space.
    pub fn shares_disk_with(&self, other: &Path) -> bool {
        self.disk.shares_disk_with(other)
    }

    /// What the log keeps free beside its reserve.
    pub fn cleaning_bytes(&self) -> u64 {
        self.disk.cleaning_bytes()
    }

    /// All but the records.
    pub fn summary(&self) -> Summary {
        self.read().clone()
    }

    /// Who belongs to the cluster.
    pub fn members(&self) -> Arc<Members> {
        self.read().members.clone()
    }

    /// Changes the summary, after what it tells is on the disk.
    pub fn update(&self, change: impl FnOnce(&mut Summary)) {
        let mut summary = self.summary.write().expect("nothing panics while it holds the lock");
        change(&mut summary);
        let index = summary.applied.index();
        drop(summary);
        self.progress.send_if_different(index);
    }

    /// Waits until the entry at an index is applied.
    pub async fn applied(&self, index: u64) {
        let mut progress = self.progress.subscribe();
        // The sender lives as long as this state.
        let _ = progress.wait_until_ge(&Some(index)).await;
    }

    /// The record of a key, and what was applied when it was read.
    fn record(&self, key: &Key) -> Result<(Record, Applied), StoreError> {
        // A new state is not begun while the lock is held, so that the
        // old one is still there.
        let summary = self.read();
        let record = record(&self.disk, summary.state_number, key)?;
        Ok((record, summary.applied.clone()))
    }

    /// Reads a key.
    pub fn get(&self, key: &Key) -> Result<Answer, Refusal> {
        let (record, applied) = self.record(key).map_err(unreadable)?;
        // An entry that is being applied may show before the summary tells.
        let index = applied.changes.max(record.modified_index);
        let position = applied.position();
        Ok(Answer { outcome: apply(&record, &Command::Get, 0), index, position })
    }

    /// Lists the records under a prefix, all of one moment.
    pub fn list(&self, prefix: &str, scope: Scope) -> Result<Listed, Refusal> {
        let (view, summary) = self.view();
        let mut records = Vec::new();
        let mut bytes = 0;
        for entry in self::records(&view, summary.state_number, prefix) {
            let (key, record) = entry.map_err(unreadable)?;
            bytes += Listed::entry_bytes(&key, &record);
            if bytes > MAX_LISTING_BYTES {
                return Err(Refusal::TooLarge(format!(
                    "the directory holds more than {MAX_LISTING_BYTES} bytes; list a narrower one"
                )));
            }
            records.push((key, record));
            if scope == Scope::Any {
                break;
            }
        }
        let newest = records.iter().map(|(_, record)| record.modified_index).max();
        let index = summary.applied.changes.max(newest.unwrap_or(0));
        Ok(Listed { records, index, position: summary.applied.position() })
    }

    /// Gives all live records of one moment to `take`, part by part, until that says false.
    /// Tells the entry up to which they are applied.
    pub fn export(&self, take: &mut dyn FnMut(Vec<(Key, Record)>) -> bool) -> Result<u64, Refusal> {
        const PART_BYTES: usize = 128 << 10;
        let (view, summary) = self.view();
        let applied = summary.applied.index().unwrap_or(0);
        let (mut part, mut bytes) = (Vec::new(), 0);
        for entry in self::records(&view, summary.state_number, "") {
            let (key, record) = entry.map_err(unreadable)?;
            bytes += key.as_str().len() + record.size_bytes();
            part.push((key, record));
            if bytes >= PART_BYTES {
                bytes = 0;
                if !take(std::mem::take(&mut part)) {
                    return Ok(applied);
                }
            }
        }
        take(part);
        Ok(applied)
    }

    /// The records and the summary. The records may be newer than the summary
    /// tells, unless this is called where entries are applied.
    pub fn view(&self) -> (DiskView, Summary) {
        let summary = self.read();
        (self.disk.view(), summary.clone())
    }

    /// A number that is the same on all replicas that hold the same records and
    /// remember the same requests. Reads all of them.
    pub fn hash(&self) -> Result<StateHash, StoreError> {
        let (view, summary) = self.view();
        let mut hash = Xxh3::new();
        let mut keys = 0;
        for row in rows(&view, summary.state_number) {
            let (key, value) = row?;
            keys += u64::from(&key[..] < AFTER_RECORDS);
            hash.update(&encode(&(key, value)));
        }
        Ok(StateHash { applied: summary.applied, keys, hash: hash.digest() })
    }
}

/// What [`State::hash`] finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateHash {
    /// Where the replica stood.
    pub applied: Applied,
    /// How many records it holds.
    pub keys: u64,
    /// XXH3 of all rows in the order of their keys.
    pub hash: u64,
}

/// The record of a key; the default one where there is none.
pub fn record(disk: &Disk, state_number: u32, key: &Key) -> Result<Record, StoreError> {
    match disk.get(Space::State(state_number), key.as_str().as_bytes())? {
        None => Ok(Record::default()),
        Some(bytes) => decode(&bytes).map_err(|why| Row::Record(key.clone()).damaged(&why)),
    }
}

/// All rows in the order of their keys: the records, and what keys remember.
pub fn rows(view: &DiskView, state_number: u32) -> Pairs<'_> {
    Pairs::new(view, Space::State(state_number), Vec::new(), None)
}

/// The records whose keys begin with a prefix, in key order.
pub fn records<'a>(
    view: &'a DiskView,
    state_number: u32,
    prefix: &str,
) -> impl Iterator<Item = Result<(Key, Record), StoreError>> + use<'a> {
    // No byte of a key is 0xff.
    let to = match prefix {
        "" => AFTER_RECORDS.to_vec(),
        prefix => [prefix.as_bytes(), b"\xff"].concat(),
    };
    let rows = Pairs::new(view, Space::State(state_number), prefix.into(), Some(to));
    rows.map(|row| row.and_then(|(key, value)| to_record(&key, &value)))
}

fn to_record(key: &[u8], value: &[u8]) -> Result<(Key, Record), StoreError> {
    let shown = String::from_utf8_lossy(key);
    let damaged = |why: &str| {
        let why = format!("the record of key {shown:?} is damaged: {why}");
        StoreError::Broken { path: "the state".into(), why }
    };
    let key = Key::try_from(&*shown).map_err(|why| damaged(&why.to_string()))?;
    let record = decode(value).map_err(|why| damaged(&why))?;
    Ok((key, record))
}

/// A disk that cannot be read is the end of the process, but not here: the
/// thread that writes finds out too.
fn unreadable(error: StoreError) -> Refusal {
    Refusal::Failed(format!("this replica cannot read its state: {error}"))
}
