//! The applied state of a replica, as readers see it.
//!
//! These reads are local, so they may be stale. [`Replica`](crate::Replica) decides when the state
//! is recent enough for a linearizable read.
//!
//! The state has two parts. Its *rows* are the key-value pairs on the disk, and a *record* is the
//! row of a v2 key. Its `Summary` is the rest, such as the last applied entry and the members. The
//! storage thread writes the rows, and then calls `advance` with the summary that matches them. A
//! *capture* is a view of both at one entry, which the members hash to compare their data.

mod memory;
pub mod replacing;
mod ttls;

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use identity::{FeatureLevel, RestoreMark};
use kv::tree::{Kind, Timers};
use kv::v2::Ttl;
use kv::{Command, Key, KeyListing, KeyResponse, Record, RequestError, Scope, apply};
use os::lock;
use storage::{Disk, DiskView, Pairs, Space, StoreError, decode};

pub use super::applied::{Applied, Members, position};
use super::catch_up_limits::CatchUpLimits;
use super::forwarded_writes::ForwardedWrites;
use super::hash::{Capture, StateHash};
use super::rows::{AFTER_RECORDS, broken_state, decode_row, end_of};
use super::v3_rows::SnapshotView;
use crate::feature_levels::hash_order;
use crate::support::clock::Clock;
use crate::support::watch;
use crate::types::SnapshotMeta;

/// The metadata of the applied state: all that is not read from its rows on the disk.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The last applied entry, and the v2 index after it.
    pub applied: Applied,
    /// The membership as of the last applied entry.
    pub members: Arc<Members>,
    /// Selects the disk `Space` that holds the rows. Each installed snapshot gets a new number.
    pub state_number: u32,
    /// The feature level of the cluster.
    pub level: FeatureLevel,
    /// The in-memory part of the v3 keyspace as of the last applied entry.
    pub(crate) v3: mvcc::ReadView,
    pub(crate) restore: RestoreMark,
}

impl Summary {
    /// The metadata for a snapshot of this state.
    pub(crate) fn snapshot_meta(&self) -> SnapshotMeta {
        let last_membership = self.members.membership.clone();
        SnapshotMeta { last_log_id: self.applied.last, last_membership }
    }
}

/// This replica's view of the TTLs.
#[derive(Default)]
pub struct Expiry {
    /// The deadline of each TTL.
    pub timers: Timers,
    /// The number of expiries applied since the process started.
    pub expired: u64,
    /// How many times all countdowns have been restarted.
    pub restarts: u64,
}

/// The data that changes atomically when a commit becomes visible.
struct Visible {
    summary: Summary,
    expiry: Expiry,
    /// A view of the disk that matches `summary`. Readers use it during a commit that does more
    /// than put records (the rows of v2 keys). Other commits need no view: a reader that sees a
    /// record newer than the summary reports that record's index instead of the summary's.
    isolated: Option<Arc<DiskView>>,
    /// Whether the old rows have been dropped for a snapshot that is not yet installed.
    is_being_replaced: bool,
    catch_up_limits: CatchUpLimits,
}

/// The applied state of a replica, readable from any thread.
#[derive(Clone)]
pub struct State {
    disk: Disk,
    visible: Arc<RwLock<Visible>>,
    /// The level of the summary, readable without the lock.
    level: Arc<AtomicU8>,
    clock: Clock,
    /// Publishes the last applied index to waiting tasks.
    progress: watch::Sender<Option<u64>>,
    /// The term of the last applied entry. It has its own channel because it seldom changes.
    applied_term: watch::Sender<u64>,
    forwarded_writes: Arc<Mutex<ForwardedWrites>>,
    /// The state at the latest entry where members compare hashes, until `next_capture` takes it.
    captured: Arc<Mutex<Option<Capture>>>,
    capture_index: watch::Sender<Option<u64>>,
}

impl State {
    /// Wraps the state that is stored on `disk`.
    pub fn new(disk: Disk, summary: Summary) -> Self {
        let progress = watch::Sender::new(summary.applied.index());
        let level = Arc::new(AtomicU8::new(summary.level.number()));
        let visible = Visible {
            summary,
            expiry: Expiry::default(),
            isolated: None,
            is_being_replaced: false,
            catch_up_limits: CatchUpLimits::UNLIMITED,
        };
        let (visible, clock) = (Arc::new(visible.into()), Clock::default());
        let (captured, capture_index) = (Arc::default(), watch::Sender::new(None));
        let (applied_term, forwarded_writes) = (watch::Sender::new(0), Arc::default());
        State {
            disk,
            visible,
            level,
            clock,
            progress,
            applied_term,
            forwarded_writes,
            captured,
            capture_index,
        }
    }

    pub(crate) fn with_clock(self, clock: Clock) -> Self {
        State { clock, ..self }
    }

    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    fn read(&self) -> RwLockReadGuard<'_, Visible> {
        self.visible.read().expect("nothing panics while it holds the lock")
    }

    fn write(&self) -> RwLockWriteGuard<'_, Visible> {
        self.visible.write().expect("nothing panics while it holds the lock")
    }

    /// The error that has made the disk unusable, if any.
    pub fn disk_error(&self) -> Option<StoreError> {
        self.disk.view().last(Space::Meta).err()
    }

    /// The size of the state and the Raft log on disk, in bytes.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.disk.size_bytes()
    }

    /// Whether the disk has hardly any space left.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.disk.is_full()
    }

    /// Whether this many bytes can be written, even if the disk is too full for clients' writes.
    pub(crate) fn has_space_for(&self, bytes: u64) -> bool {
        self.disk.has_space_for(bytes)
    }

    /// The metadata of the applied state, such as the last applied entry and the membership.
    pub fn summary(&self) -> Summary {
        self.read().summary.clone()
    }

    /// The cluster's members as of the last applied entry.
    pub fn members(&self) -> Arc<Members> {
        self.read().summary.members.clone()
    }

    /// Changes the summary. The corresponding rows must already be written.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Summary)) {
        let mut visible = self.write();
        change(&mut visible.summary);
        self.level.store(visible.summary.level.number(), Ordering::Relaxed);
        let index = visible.summary.applied.index();
        drop(visible);
        self.wake(index);
    }

    /// Hides commits from readers until the next [`State::advance`].
    pub(crate) fn isolate(&self) {
        let view = Arc::new(self.disk.view());
        self.write().isolated = Some(view);
    }

    /// Makes the written rows visible, together with their summary. `change` updates the TTL timers
    /// under the same lock, and is passed the current time.
    pub(crate) fn advance(&self, summary: Summary, change: impl FnOnce(&mut Expiry, Duration)) {
        let mut visible = self.write();
        self.level.store(summary.level.number(), Ordering::Relaxed);
        let previous = std::mem::replace(&mut visible.summary, summary);
        change(&mut visible.expiry, self.clock.now());
        visible.isolated = None;
        visible.is_being_replaced = false;
        drop(visible);
        // Frees the old summary outside the lock: after a snapshot, it may own a whole v3 index.
        drop(previous);
    }

    /// Wakes the tasks that wait for entries up to this one.
    pub(crate) fn wake(&self, applied: Option<u64>) {
        self.progress.send_if_different(applied);
    }

    pub(crate) fn forwarded_writes(&self) -> MutexGuard<'_, ForwardedWrites> {
        lock(&self.forwarded_writes)
    }

    /// Wakes the tasks that wait for an earlier term to end. Update `forwarded_writes` first.
    pub(crate) fn wake_in_term(&self, term: u64) {
        self.applied_term.send_if_different(term);
    }

    /// Waits until an entry of a later term is applied.
    pub(crate) async fn term_ended(&self, term: u64) {
        // This cannot fail, because `self` owns the sender.
        self.applied_term.subscribe().wait_until(|applied| *applied > term).await;
    }

    /// Waits until a condition holds, which is checked whenever entries have been applied.
    pub(crate) async fn applied_until(&self, holds: impl Fn() -> bool) {
        let mut progress = self.progress.subscribe();
        while !holds() && progress.changed().await {}
    }

    /// The applied feature level.
    pub fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::new(self.level.load(Ordering::Relaxed))
    }

    /// The status of the latest restore as of the last applied entry. A restore may block clients.
    pub fn restore_mark(&self) -> RestoreMark {
        self.read().summary.restore
    }

    /// Waits until the entry at an index is applied.
    pub(crate) async fn applied(&self, index: u64) {
        let mut progress = self.progress.subscribe();
        // This cannot fail, because `self` owns the sender.
        progress.wait_until(|applied| *applied >= Some(index)).await;
    }

    /// The record of a key, its TTL, and what was applied when it was read.
    pub(super) fn record(&self, key: &Key) -> Result<(Record, Option<Ttl>, Applied), RequestError> {
        let visible = self.read_rows()?;
        let (view, space) = (self.rows_of(&visible), Space::State(visible.summary.state_number));
        let ttl = visible.expiry.timers.get(Kind::Key, key, || self.clock.now());
        let applied = visible.summary.applied.clone();
        // Unlocks before the disk read, which would block the storage thread, and so all readers.
        drop(visible);
        let row = key.as_str().as_bytes();
        let value = view.get(space, row).map_err(unreadable)?;
        let record = value.map(|value| decode_row(row, &value)).transpose().map_err(unreadable)?;
        Ok((record.unwrap_or_default(), ttl.map(|(_, ttl)| ttl), applied))
    }

    /// Reads a key.
    pub fn get(&self, key: &Key) -> Result<KeyResponse, RequestError> {
        let (record, _, applied) = self.record(key)?;
        // A record may become visible before the summary includes its entry.
        let index = applied.changes.max(record.modified_index);
        let position = applied.position();
        Ok(KeyResponse { outcome: apply(&record, &Command::Get, 0), index, position })
    }

    /// Lists the records under a prefix, from a point-in-time view.
    pub fn list(&self, prefix: &str, scope: Scope) -> Result<KeyListing, RequestError> {
        let (view, summary) = self.isolated_view()?;
        let mut records = Vec::new();
        let mut bytes = 0;
        let max_bytes = self.disk.shared_account().largest_listing_bytes();
        for entry in self::records(&view, summary.state_number, prefix) {
            let (key, record) = entry.map_err(unreadable)?;
            bytes += KeyListing::entry_bytes(&key, &record);
            if bytes > max_bytes {
                return Err(listing_too_large(max_bytes));
            }
            records.push((key, record));
            if scope == Scope::Any {
                break;
            }
        }
        let newest = records.iter().map(|(_, record)| record.modified_index).max();
        let index = summary.applied.changes.max(newest.unwrap_or(0));
        Ok(KeyListing { records, index, position: summary.applied.position() })
    }

    /// Returns a view of the records, and the summary. The records may be newer than the summary,
    /// unless this is called on the storage thread.
    pub fn view(&self) -> (DiskView, Summary) {
        let visible = self.read();
        (self.disk.view(), visible.summary.clone())
    }

    /// Returns a view and the summary. Only plain puts can make the view newer than the summary.
    pub(super) fn isolated_view(&self) -> Result<(Arc<DiskView>, Summary), RequestError> {
        let visible = self.read_rows()?;
        Ok((self.rows_of(&visible), visible.summary.clone()))
    }

    /// The view for a reader. The caller holds the lock on `visible`, so meanwhile `isolate` cannot
    /// run, and a snapshot cannot drop the rows.
    fn rows_of(&self, visible: &Visible) -> Arc<DiskView> {
        visible.isolated.clone().unwrap_or_else(|| Arc::new(self.disk.view()))
    }

    /// [`State::isolated_view`], with a reader of the v3 keyspace on the same view.
    pub(crate) fn full_view(&self) -> Result<(Arc<DiskView>, Summary, mvcc::Reader), RequestError> {
        let (view, summary) = self.isolated_view()?;
        let v3 =
            mvcc::Reader::new(summary.v3.clone(), SnapshotView(view.clone(), summary.state_number));
        Ok((view, summary, v3))
    }

    /// Keeps the currently readable v3 history on the disk for as long as the result is held.
    pub fn pin_v3(&self) -> mvcc::ReadView {
        self.read().summary.v3.clone()
    }

    /// Whether etcd's Auth service is enabled.
    pub(crate) fn is_auth_enabled(&self) -> bool {
        self.read().summary.v3.auth().is_enabled()
    }

    /// The revisions and counts of the v3 keyspace.
    pub fn v3_status(&self) -> mvcc::Status {
        self.read().summary.v3.status()
    }

    /// Hashes all rows. Replicas with the same records and request tables get the same hash.
    pub fn hash(&self) -> Result<StateHash, StoreError> {
        // The closures say that the hashing is never canceled and never pauses.
        self.capture().map_err(broken_state)?.hash(&|| true, |_| ())
    }

    pub(crate) fn capture(&self) -> Result<Capture, RequestError> {
        let (view, summary, v3) = self.full_view()?;
        let Summary { state_number, applied, level, .. } = summary;
        Ok(Capture { view, state_number, applied, v3, v3_order: hash_order(level) })
    }

    /// Captures the current state for [`State::next_capture`], replacing any earlier capture.
    pub(crate) fn capture_for_comparison(&self) {
        let capture = self.capture();
        *lock(&self.captured) = capture.ok();
        self.capture_index.send_if_different(self.summary().applied.index());
    }

    /// Waits for the state at an entry where members compare theirs.
    pub(crate) async fn next_capture(&self) -> Capture {
        let mut index = self.capture_index.subscribe();
        loop {
            if let Some(capture) = lock(&self.captured).take() {
                return capture;
            }
            // This cannot fail, because `self` owns the sender.
            let _ = index.changed().await;
        }
    }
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
        prefix => end_of(prefix.as_bytes()),
    };
    let rows = Pairs::new(view, Space::State(state_number), prefix.into(), Some(to));
    rows.map(|row| row.and_then(|(key, value)| to_record(&key, &value)))
}

/// Decodes the row of a record.
pub fn to_record(key: &[u8], value: &[u8]) -> Result<(Key, Record), StoreError> {
    let shown = String::from_utf8_lossy(key);
    let damaged =
        |why: &str| broken_state(format!("the record of key {shown:?} is damaged: {why}"));
    let key = Key::try_from(&*shown).map_err(|why| damaged(&why.to_string()))?;
    let record = decode(value).map_err(|why| damaged(&why))?;
    Ok((key, record))
}

/// Converts a read error into a client's error. An unreadable disk is fatal, but readers need not
/// act on that, because the storage thread notices it and exits.
pub fn unreadable(error: StoreError) -> RequestError {
    RequestError::Failed(format!("this replica cannot read its state: {error}"))
}

/// The error for a listing above its limit.
pub fn listing_too_large(max_bytes: usize) -> RequestError {
    RequestError::TooLarge(format!(
        "the directory holds more than {max_bytes} bytes; list a narrower one"
    ))
}
