//! The storage thread's work, and the order in which writes become durable.
//!
//! All writes of a replica pass through here, in order, on one thread. They are grouped: each group
//! has the jobs that were queued while the previous group was written.
//!
//! 1. Entries, votes and truncations of the log are staged, and the [`Syncer`] makes them durable.
//!    Only then is openraft notified: "before responding to RPCs" (§5, figure 2).
//! 2. Committed entries are applied. The changed records and the applied index go to the disk in
//!    one write without a sync, because the log replays them after a crash. Then the clients get
//!    their responses. Earlier log writes of the same group are written first, so that the log is
//!    never behind the state.
//!
//! Writes become durable in the order in which they were made. So the effects of an entry are
//! durable before its purge is.
//!
//! Start at `Store::stage_jobs`. To *stage* a write is to pass it to the disk without a sync. A
//! *fact* is a named value of metadata, such as the vote or the last purged entry.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

mod apply;
mod install;
mod offline;
mod opening;
mod records;
mod recovery;
mod repair_facts;
mod seeding;
mod syncer;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tree_tests;
mod unpacking;
#[cfg(test)]
mod unpacking_tests;
mod v3;
#[cfg(test)]
mod v3_tests;

use std::ops::Range;
use std::sync::Arc;

use identity::{ClusterId, is_planted};
use kv::{Cache, Record};
use os::lock;
use storage::{Disk, Durability, Space, StoreError, Writes};
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::records::{decode_entry, fact, index_of, key_of, put_fact, read_fact};
use self::syncer::Staged;
use super::job::Job;
use super::log::{CHUNK_BYTES, SharedLog};
use crate::format::Formatted;
use crate::state_machine::observer::Observer;
use crate::state_machine::resident::CachedRows;
use crate::state_machine::state::State;
use crate::state_machine::sweep::Sweep;
use crate::types::{Entry, LogId, Vote, level_of};

pub use self::offline::OfflineState;
pub use self::repair_facts::{first_condition, write_doubt, write_superseded};
pub use self::seeding::StoreBuilder;
pub use self::syncer::Syncer;

/// The writer of a replica's disk.
pub struct Store {
    disk: Disk,
    state: State,
    log: SharedLog,
    syncer: Arc<Syncer>,
    resident: CachedRows,
    observer: Option<Box<dyn Observer>>,
    v3: mvcc::Machine,
    v3_observer: Option<Box<dyn mvcc::Observer>>,
}

impl Store {
    /// Reports all later changes to `observer`, in place of any previous one.
    pub fn observe(&mut self, observer: impl Observer + 'static) {
        self.observer = Some(Box::new(observer));
    }

    /// The applied state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The cluster, if it is known.
    pub fn cluster(&self) -> Option<ClusterId> {
        lock(&self.log).cluster_record.as_ref().map(|cluster_record| cluster_record.cluster)
    }

    /// The in-memory part of the Raft log.
    pub fn log(&self) -> &SharedLog {
        &self.log
    }

    /// Runs the jobs, in order where that matters. An error must stop the replica, because the
    /// contents of the disk are then unknown.
    pub fn run(&mut self, jobs: Vec<Job>) -> Result<(), StoreError> {
        self.stage_jobs(jobs)?;
        self.syncer.sync()
    }

    /// The syncer, which may be used on another thread.
    pub fn syncer(&self) -> Arc<Syncer> {
        self.syncer.clone()
    }

    /// Whether the staged writes are better synced on another thread.
    pub fn should_overlap_sync(&self) -> bool {
        self.syncer.should_overlap(self.state.summary().applied.index())
    }

    /// As [`Store::run`], but leaves the last sync to the caller. Returns whether one is needed.
    /// Jobs that write add to a `Group`, and get their responses after its sync. `Read` and
    /// `Install` sync the group first, whereas `Apply` only passes its writes to the disk.
    pub fn stage_jobs(&mut self, jobs: Vec<Job>) -> Result<bool, StoreError> {
        let mut group = Group::default();
        for job in jobs {
            match job {
                Job::Append(entries, done) => {
                    for entry in &entries {
                        self.put_entry(&mut group.writes, entry)?;
                        group.staged.first_appended.get_or_insert(entry.log_id.index);
                        group.staged.last_appended = Some(entry.log_id.index);
                        if group.writes.size_bytes() > CHUNK_BYTES {
                            self.stage_writes(std::mem::take(&mut group.writes))?;
                        }
                    }
                    // Other members learn of entries and votes, so the sync may advance the store's
                    // generation, the counter by which they detect a stale copy of it.
                    group.staged.takes_part = true;
                    group.then(move || done.io_completed(Ok(())));
                }
                // Records which cluster this replica belongs to.
                Job::Belong(cluster_record, done) => {
                    put_fact(&mut group.writes, fact::CLUSTER, &cluster_record);
                    let log = self.log.clone();
                    group.then(move || {
                        lock(&log).cluster_record = Some(cluster_record);
                        tell(done, ());
                    });
                }
                // Records the generations (store versions) that other members have announced.
                Job::Note(announced, done) => {
                    let generations = &mut lock(&self.log).generations;
                    if generations.note_all(&announced) {
                        put_fact(&mut group.writes, fact::KNOWN, &generations.known);
                    }
                    let known = generations.known.clone();
                    group.then(move || tell(done, known));
                }
                Job::SaveVote(vote, done) => self.save_vote(vote, done, &mut group)?,
                Job::Truncate(after, done) => {
                    self.truncate(after, &mut group)?;
                    group.then(move || tell(done, ()));
                }
                Job::Purge(upto, done) => {
                    put_fact(&mut group.writes, fact::PURGED, &Formatted(&upto));
                    group.staged.purged = Some(upto.index);
                    group.then(move || tell(done, ()));
                }
                Job::Read(range, max_bytes, answer) => {
                    self.finish(&mut group)?;
                    let max_bytes = self.disk.shared_account().chunk_bytes(max_bytes);
                    tell(answer, self.read_log(range, max_bytes)?);
                }
                Job::Apply(entries, done) => {
                    // Write the log first, so that a crash cannot leave an applied entry out of it.
                    self.stage_writes(std::mem::take(&mut group.writes))?;
                    self.apply(entries)?;
                    tell(done, ());
                }
                Job::Look(look) => look(),
                // Frees some of the v3 versions that have been compacted.
                Job::Reclaim(done) => self.reclaim(done, &mut group)?,
                Job::Install(meta, snapshot, done) => {
                    self.finish(&mut group)?;
                    self.install(meta, &snapshot)?;
                    tell(done, ());
                }
            }
        }
        self.stage_group(group)
    }

    /// Adds an entry to the writes, and raises the store's recorded feature level if it needs that.
    fn put_entry(&self, writes: &mut Writes, entry: &Entry) -> Result<(), StoreError> {
        let level = level_of(entry);
        writes.put_shared(Space::Log, key_of(entry.log_id.index), level, &Formatted(entry));
        // `stamp` records the level, so that an older release rejects the store. It costs a read,
        // and the applied level is already recorded.
        if level <= self.state.feature_level() { Ok(()) } else { self.disk.stamp(level, writes) }
    }

    fn save_vote(
        &self,
        vote: Vote,
        done: oneshot::Sender<()>,
        group: &mut Group,
    ) -> Result<(), StoreError> {
        assert!(lock(&self.log).vote <= Some(vote), "rule 1: {vote} is older");
        put_fact(&mut group.writes, fact::VOTE, &Formatted(&vote));
        group.staged.takes_part = true;
        let log = self.log.clone();
        let answer = move || {
            lock(&log).vote = Some(vote);
            tell(done, ());
        };
        if is_planted!(VoteNotDurable) {
            self.stage_writes(std::mem::take(&mut group.writes))?;
            answer();
        } else {
            group.then(answer);
        }
        Ok(())
    }

    /// Makes all writes durable, and then responds to their jobs.
    fn finish(&self, group: &mut Group) -> Result<(), StoreError> {
        self.stage_group(std::mem::take(group))?;
        self.syncer.sync()
    }

    /// Passes a group to the syncer. Returns whether it has anything to sync.
    fn stage_group(&self, Group { writes, staged }: Group) -> Result<bool, StoreError> {
        if staged.answers.is_empty() && writes.is_empty() {
            return Ok(false);
        }
        self.stage_writes(writes)?;
        self.syncer.stage(staged);
        Ok(true)
    }

    /// Passes writes to the disk without a sync. That may still wait for space, and so may hang.
    fn stage_writes(&self, writes: Writes) -> Result<(), StoreError> {
        if writes.is_empty() {
            return Ok(());
        }
        lock(&self.log).staging_since = Some(Instant::now());
        self.disk.commit(writes, Durability::Later)?;
        lock(&self.log).staging_since = None;
        Ok(())
    }

    fn truncate(&mut self, after: Option<LogId>, group: &mut Group) -> Result<(), StoreError> {
        let first = after.map_or(0, |id| id.index + 1);
        // Entries appended in this group may have to be removed too.
        let on_disk = self.disk.view().last(Space::Log)?.map(|(key, _)| index_of(&key));
        let last = on_disk.max(group.staged.last_appended);
        for index in first..last.map_or(0, |last| last + 1) {
            group.writes.remove(Space::Log, key_of(index));
        }
        group.staged.last_appended = group.staged.last_appended.filter(|last| *last < first);
        Ok(())
    }

    fn read_log(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<Entry>, StoreError> {
        let (from, to) = (key_of(range.start), key_of(range.end));
        let found = self.disk.view().scan(Space::Log, &from, Some(&to), max_bytes)?;
        found.iter().map(|(_, bytes)| decode_entry(bytes)).collect()
    }
}

/// Writes that become durable together, and the responses that are sent then.
#[derive(Default)]
struct Group {
    writes: Writes,
    staged: Staged,
}

impl Group {
    fn then(&mut self, answer: impl FnOnce() + Send + 'static) {
        self.staged.answers.push(Box::new(answer));
    }
}

/// Finishes deleting the key ranges that `fact::SWEEP` lists, if any, and then removes that fact.
fn finish_sweep(disk: &Disk, state: u32, cache: &mut Cache<Record>) -> Result<(), StoreError> {
    let Some(sweep) = read_fact::<Sweep>(&disk.view(), fact::SWEEP)? else { return Ok(()) };
    sweep.run(disk, state, cache)?;
    let mut writes = Writes::default();
    writes.remove(Space::Meta, fact::SWEEP);
    disk.commit(writes, Durability::Later)
}

fn tell<T>(who: oneshot::Sender<T>, what: T) {
    // Ignore the error, which only means that the requesting task has stopped.
    let _ = who.send(what);
}
