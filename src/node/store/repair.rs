//! Opens and self-repairs a node's store. Given the latest event (a `Response`) and the repair
//! record (`repair.json`), the [planner](identity::start) returns actions such as opening
//! the store, moving it aside or restarting the process. `Repair` executes them.
//!
//! A member cannot replace its store while it runs, so a repair spans restarts, and the record
//! tracks its progress. A member with a corrupt store first runs on an in-memory placeholder
//! (`Mode::StandIn`). Once the others confirm that they have a quorum without it, it *sets* the
//! store *aside* in a subdirectory, and rejoins with an empty one. It is *whole* again when it
//! counts towards quorums.

use std::collections::BTreeMap;
use std::env;
use std::fs::{File, TryLockError};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use identity::start::{Action, Error, Facts, Flags, Mode, Record, Response, Stage, plan};
use identity::{ClusterId, OwnCluster, ReplicaId};
use os::lock;
use raft::Replica;
use storage::{DataDirectory, Directory, Disk, OpenError, StoppedStore};

use super::data_directory::{delete_set_aside, own_facts, set_aside, write_record};
use super::disk::NodeDisk;
use crate::actors::CorruptionHandler;
use crate::node::error::{DISK_STATUS, StartError};

const POLL: Duration = Duration::from_millis(250);
/// The shortest and the longest pause before a store that failed is verified again.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(300));
/// The exit code that keeps systemd from restarting the node (`EX_UNAVAILABLE` of sysexits). Other
/// disk errors exit with `DISK_STATUS`, after which systemd does restart the node.
const CONDEMNED_STATUS: i32 = 69;

/// Runs the startup and the self-repair of a node's store.
#[derive(Clone)]
pub struct Repair {
    /// The acceptor or replica that owns the store, for log messages.
    name: String,
    data: DataDirectory,
    flags: Flags,
    /// The repair record, locked while a plan runs. It is newer than the file if a write failed.
    record: Arc<Mutex<Record>>,
    /// The unusable store, which stays locked while the member runs on a placeholder.
    unusable: Arc<OnceLock<StoppedStore>>,
}

impl Repair {
    pub fn new(name: String, data: &DataDirectory, flags: Flags) -> Repair {
        let record = Mutex::new(own_facts(data).record).into();
        Repair { name, data: data.clone(), flags, record, unusable: Arc::default() }
    }

    pub fn record(&self) -> Record {
        lock(&self.record).clone()
    }

    /// Opens the store with `open`, which also returns whether it belongs to a cluster. The store
    /// in the result is `None` if the node must run on an in-memory placeholder until it is
    /// repaired. `unopened` converts an `OpenError` into the caller's kind of `StartError`.
    pub fn start<Store>(
        &self,
        disk: &mut NodeDisk,
        open: impl Fn(&mut NodeDisk) -> Result<(Store, bool), StartError>,
        unopened: impl Fn(OpenError) -> StartError,
    ) -> Result<(Option<Store>, Mode), StartError> {
        // `store` holds the opened store, or else the latest reason why it is unusable. The initial
        // reason applies if the record says that the store has diverged, because the plan then
        // neither verifies nor opens it.
        let (directory, why) = (
            disk.directory().display().to_string(),
            "its state differs from that of the others".into(),
        );
        let mut store = Err(unopened(OpenError::Failed { directory, why }));
        let mut response = Response::Started;
        loop {
            let result = match self.execute(response) {
                Ok(Some(Action::Verify)) => {
                    self.verify().map(|()| Response::Verified).map_err(&unopened)
                }
                Ok(Some(Action::Open)) => open(disk).map(|(opened, is_member)| {
                    store = Ok(opened);
                    Response::Opened { is_member }
                }),
                Ok(Some(Action::Run(Mode::StandIn))) => {
                    store.err().inspect(|error| log::error!("{}: {}", self.name, error.cause()));
                    disk.use_substitute();
                    if let Err(error @ OpenError::InUse { .. }) = self.lock_unusable() {
                        return Err(unopened(error));
                    }
                    self.retry_store();
                    return Ok((None, Mode::StandIn));
                }
                Ok(Some(Action::Run(mode))) => {
                    self.warn_of_kept_stores();
                    disk.opened()
                        .into_iter()
                        .filter(|_| self.flags.self_repair)
                        .for_each(|it| self.guard(it, &disk.corruption));
                    return Ok((Some(store?), mode));
                }
                Ok(other) => unreachable!("a start does not end with {other:?}"),
                Err(Error::Unusable) => return Err(store.err().expect("it has failed")),
                Err(error @ Error::KeepsFailing) => {
                    log::error!("the store cannot be repaired: {error}");
                    crate::log_output::exit(CONDEMNED_STATUS);
                }
            };
            if result.is_err() {
                check_locks(disk.directory()).map_err(&unopened)?;
            }
            response = result.unwrap_or_else(|error| {
                let is_damaged = disk.is_damage(&error);
                store = Err(error);
                Response::Unusable { is_damaged }
            });
        }
    }

    fn warn_of_kept_stores(&self) {
        for name in own_facts(&self.data).kept() {
            log::warn!(
                "{}: an earlier store is kept in {}. Delete it if the cluster has the right data; \
                 otherwise see docs/etcd/disasters.md#members-started-from-old-data",
                self.name,
                self.data.store_path().join(name).display()
            );
        }
    }

    /// Plans and executes a running member's reaction to an event. This may restart the process.
    pub fn handle(&self, response: Response) {
        assert_eq!(self.execute(response), Ok(None), "only a start asks for more");
    }

    /// Like `handle`, for a response that always restarts the process.
    pub fn restart_after(&self, response: Response) -> ! {
        self.handle(response);
        unreachable!("the process has restarted")
    }

    /// Plans the reaction to `response` and executes its actions. Stops at the first action that
    /// verifies, opens or runs the store, and returns that action for the caller to perform.
    fn execute(&self, response: Response) -> Result<Option<Action>, Error> {
        let (mut current, store) = (lock(&self.record), self.data.store_path());
        let facts = Facts { record: current.clone(), ..own_facts(&self.data) };
        for action in plan(&facts, self.flags, response)? {
            match action {
                Action::Write(record) => {
                    write_record(&self.data, &record).unwrap_or_else(|error| give_up(error));
                    *current = record;
                }
                Action::Note(record) => {
                    if let Err(error) = write_record(&self.data, &record) {
                        log::warn!(
                            "{}: the repair record cannot be written: {error}",
                            self.data.path().display()
                        );
                    }
                    *current = record;
                }
                Action::SetAside(name) => {
                    let target = store.join(&name);
                    set_aside(&self.data, &name).unwrap_or_else(|error| give_up(error));
                    log::warn!(
                        "a quorum of the others is intact; the store is now in {}",
                        target.display()
                    );
                }
                Action::Delete(name) => {
                    if let Err(error) = delete_set_aside(&self.data, &name) {
                        log::warn!("the store that was set aside cannot be deleted: {error}");
                    }
                }
                Action::Restart => self.restart(),
                Action::Verify | Action::Open | Action::Run(_) => return Ok(Some(action)),
            }
        }
        Ok(None)
    }

    /// Fails if a store exists and is not intact.
    fn verify(&self) -> Result<(), OpenError> {
        StoppedStore::open_in(self.data.store()?)?.verify().map(drop)
    }

    /// Locks the store until the process ends or restarts, so that no other process changes it.
    fn lock_unusable(&self) -> Result<&StoppedStore, OpenError> {
        if let Some(store) = self.unusable.get() {
            return Ok(store);
        }
        let store = StoppedStore::open_in(self.data.store()?)?;
        Ok(self.unusable.get_or_init(|| store))
    }

    /// While the member runs on a placeholder, verifies its store periodically, and restarts on
    /// that store if it is intact. The read errors may have been transient.
    fn retry_store(&self) {
        // Do not retry a store that has diverged from the other members: its checksums are valid,
        // so it would pass as intact.
        if self.record().stage == Stage::Diverged {
            return;
        }
        let repair = self.clone();
        let retry = move || {
            let began = Instant::now();
            // Back off after recent failures: a store may pass verification and still fail to open.
            let failures = repair.record().recent_failures(own_facts(&repair.data).now);
            let mut pause = RETRY_PAUSES.0 * (1 << failures.min(7));
            loop {
                std::thread::sleep(pause);
                let attempt = Instant::now();
                if matches!(repair.lock_unusable().and_then(StoppedStore::verify), Ok(Some(_))) {
                    log::warn!("{}: the store can be read again", repair.name);
                    repair.restart_after(Response::Readable);
                }
                // Pause for longer after a slow check, so that a large store does not hog the disk.
                pause = (began.elapsed() / 4)
                    .max(2 * attempt.elapsed())
                    .clamp(RETRY_PAUSES.0, RETRY_PAUSES.1);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("verify".into()).spawn(retry) {
            log::warn!("{}: the store will not be tried again: {error}", self.name);
        }
    }

    /// Registers a handler that starts a repair when corruption is found. A scrub calls it with
    /// `is_certain`. Any other storage error counts only if the store itself reports corruption.
    fn guard(&self, disk: Disk, corruption: &CorruptionHandler) {
        let repair = self.clone();
        corruption.set_repair(move |is_certain| {
            // Do not repair a store whose files were deleted or moved, which a scrub (a check of
            // all files) also reports as corruption. A restart would close the open files, which
            // may be the only copy.
            let is_displaced = matches!(disk.log().is_in_place(), Ok(false));
            if !is_displaced && (is_certain || disk.log().is_damaged()) {
                repair.handle(Response::Corrupt);
            }
        });
    }

    /// Keeps the repair record current, and deletes a corrupt store once the replica has recovered.
    pub async fn follow(self, id: ReplicaId, replica: Replica, cluster: OwnCluster) {
        let (mut was_admitted, mut recorded) = (false, BTreeMap::new());
        loop {
            let members = replica.state().members();
            was_admitted |= replica.take_admission();
            let urls = members.membership.nodes().map(|(id, it)| (*id, it.peer_url.clone()));
            let urls = BTreeMap::from_iter(urls);
            // `note_whole` ends a repair and may delete the store that was set aside. So call it
            // only while this replica is a member, has no reason to distrust its store (`doubt`),
            // and a quorum has confirmed that the store is current (`takes_part`). There is news to
            // record only after a change of members, or after a leader has admitted the new store.
            if let Some(cluster) = cluster.get().filter(|_| was_admitted || urls != recorded)
                && replica.doubt().is_none()
                && replica.takes_part()
                && urls.contains_key(&id)
            {
                let (repair, was_admitted) = (self.clone(), std::mem::take(&mut was_admitted));
                recorded = urls.clone();
                let _ = tokio::task::spawn_blocking(move || {
                    repair.note_whole(cluster, urls, was_admitted)
                })
                .await;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Records that this member is healthy and counts towards the cluster's quorums. `was_admitted`
    /// says that a Raft leader has just admitted its new store.
    pub fn note_whole(
        &self,
        cluster: ClusterId,
        members: BTreeMap<ReplicaId, String>,
        was_admitted: bool,
    ) {
        let is_repaired = was_admitted || self.record().stage == Stage::Replacing;
        self.handle(Response::Whole { cluster, members, was_admitted });
        if is_repaired {
            log::info!("{}: the store is repaired, and this member votes again", self.name);
        }
    }

    fn restart(&self) -> ! {
        if self.data.store().is_ok_and(|store| matches!(store.is_at_its_path(), Ok(false))) {
            give_up(format_args!(
                "{} is no longer the directory that this member opened; check it before a restart",
                self.data.store_path().display()
            ));
        }
        log::warn!("{}: starting again, to repair the store", self.name);
        let mut arguments = env::args_os();
        // Prefer the binary's path, because running `/proc/self/exe` would rename the process. That
        // link is the fallback, since it still works after an upgrade has removed the binary.
        let path = env::current_exe().ok().filter(|path| path.exists());
        let mut program = Command::new(path.unwrap_or_else(|| "/proc/self/exe".into()));
        crate::log_output::flush();
        give_up(program.arg0(arguments.next().unwrap_or_default()).args(arguments).exec())
    }
}

/// Fails if the file system has no locks, so that this is not mistaken for a corrupt store.
fn check_locks(directory: &Path) -> Result<(), OpenError> {
    match File::open(directory).map(|file| file.try_lock()) {
        Ok(Err(TryLockError::Error(error))) => Err(OpenError::Unusable {
            directory: directory.display().to_string(),
            what: "locking it".into(),
            error: error.to_string(),
            remedy: "use a file system that supports locks",
        }),
        _ => Ok(()),
    }
}

fn give_up(why: impl std::fmt::Display) -> ! {
    log::error!("the store cannot be repaired: {why}");
    crate::log_output::exit(DISK_STATUS)
}
