//! The process's part in self-repair: which store it starts on, and when that changes.
//!
//! A member cannot change its store while it runs, so the process executes itself again. While its
//! store is damaged it runs on a stand-in in memory, until the others have confirmed a quorum.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{env, io};

use super::error::DISK_STATUS;
use super::repair_record::{Record, Stage, store_id};
use crate::actors::damage;
use crate::identity::{ClusterId, OwnCluster, ReplicaId};
use crate::raft::{Remedy, Replica};
use crate::store::{Disk, OpenError, StoppedStore};

const POLL: Duration = Duration::from_millis(250);
/// The shortest and the longest pause before a store that failed is verified again.
const RETRY_PAUSES: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(300));
/// `EX_UNAVAILABLE` of sysexits. The systemd unit restarts a node after other disk errors.
const CONDEMNED_STATUS: i32 = 69;
/// Set to 1, it selects that status. Units and scripts of earlier releases expect `DISK_STATUS`.
const STAY_DOWN: &str = "GRYADKA_STAY_DOWN";

/// The self-repair of a node's store.
#[derive(Clone)]
pub struct Repair {
    /// Whose store it is, for the log.
    name: String,
    data_dir: PathBuf,
    record: Arc<Mutex<Record>>,
}

impl Repair {
    pub fn new(name: String, data_dir: &Path) -> Repair {
        Repair {
            name,
            data_dir: data_dir.into(),
            record: Mutex::new(Record::read(data_dir)).into(),
        }
    }

    pub fn record(&self) -> Record {
        self.record.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Fails if an earlier process has found the store damaged, and it still is.
    pub fn check(&self) -> Result<(), OpenError> {
        let (mut record, store) = (self.record(), self.data_dir.join("store"));
        let failed =
            |why: String| OpenError::Failed { directory: store.display().to_string(), why };
        if record.keeps_failing() {
            log::error!(
                "the store cannot be repaired: it has been damaged again and again within an hour; \
                 replace the disk, or delete repair.json to try again"
            );
            let stays_down = env::var_os(STAY_DOWN).is_some_and(|it| it == "1");
            crate::output::exit(if stays_down { CONDEMNED_STATUS } else { DISK_STATUS });
        }
        let checked = match record.stage {
            Stage::Intact | Stage::Replacing => return Ok(()),
            // An operator may have put the right file back.
            Stage::Corrupt => StoppedStore::open(&store)
                .and_then(|it| it.verify())
                .map(|_| record.stage = Stage::Intact),
            Stage::Diverged => Err(failed("its state differs from that of the others".into())),
            Stage::SettingAside(_) => {
                or_give_up(record.set_aside(&self.data_dir, None));
                Ok(())
            }
        };
        self.change(|it| *it = record);
        checked
    }

    /// While the member runs on a stand-in, verifies its store again and again, and returns to it
    /// if it is intact. The reads may have failed only for a while.
    pub fn retry_store(&self) {
        // Checksums say nothing about a state that differs from the others'.
        if self.record().stage == Stage::Diverged {
            return;
        }
        let (repair, store) = (self.clone(), self.data_dir.join("store"));
        let retry = move || {
            let began = Instant::now();
            // A store may pass the verification, and fail again when it is opened.
            let mut pause = RETRY_PAUSES.0 * (1 << repair.record().recent_failures().min(7));
            loop {
                std::thread::sleep(pause);
                let attempt = Instant::now();
                let verified = StoppedStore::open(&store).and_then(|stopped| stopped.verify());
                if matches!(verified, Ok(Some(_))) {
                    log::warn!("{}: the store can be read again", repair.name);
                    repair.restart(|record| record.note_failure(record.stage.clone()));
                }
                // A large store must not keep its disk busy.
                pause = (began.elapsed() / 4)
                    .max(2 * attempt.elapsed())
                    .clamp(RETRY_PAUSES.0, RETRY_PAUSES.1);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("verify".into()).spawn(retry) {
            log::warn!("{}: the store will not be tried again: {error}", self.name);
        }
    }

    /// Whether the directory has held a store of a cluster.
    pub fn had_earlier_store(&self) -> bool {
        let record = self.record();
        record.cluster.is_some() || record.stage == Stage::Replacing
    }

    /// Has damage that is found from now on start a repair, if there are others to repair from.
    pub fn guard(&self, disk: Disk) {
        let repair = self.clone();
        damage::on_damage(move |is_certain| {
            if (is_certain || disk.log().is_damaged()) && repair.record().members.len() > 1 {
                repair.restart(|record| record.note_failure(Stage::Corrupt));
            }
        });
    }

    /// Keeps the record current, and deletes what was set aside once the replica is whole.
    pub async fn follow(self, id: ReplicaId, replica: Replica, cluster: OwnCluster) {
        let mut is_repaired = self.record().stage == Stage::Replacing;
        loop {
            let (members, record) = (replica.state().members(), self.record());
            let is_whole = replica.doubt().is_none() && replica.takes_part();
            is_repaired |= replica.take_admission();
            let urls =
                members.membership.nodes().map(|(id, it)| (*id, it.peer_url.clone())).collect();
            let current = (cluster.get(), urls);
            if is_whole
                && members.url(id).is_some()
                && (is_repaired || current != (record.cluster, record.members))
            {
                let repair = self.clone();
                let _ =
                    tokio::task::spawn_blocking(move || repair.settle(current, is_repaired)).await;
                is_repaired = false;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Records the cluster and its members. After a repair, deletes what was set aside.
    pub fn settle(&self, (cluster, members): (Option<ClusterId>, Members), is_repaired: bool) {
        if is_repaired
            && let Some(cluster) = cluster
            && let Err(error) = Record::remove_set_aside(&self.data_dir, cluster)
        {
            log::warn!("the store that was set aside cannot be deleted: {error}");
        }
        self.change(|record| {
            (record.cluster, record.members) = (cluster, members);
            record.store_id = store_id(&self.data_dir);
            if record.stage == Stage::Replacing {
                record.stage = Stage::Intact;
                record.attempts.clear();
            }
        });
        if is_repaired {
            log::info!("{}: the store is repaired, and this member votes again", self.name);
        }
    }

    /// Does what a member has ended for.
    pub fn apply(&self, remedy: Remedy, cluster: Option<ClusterId>) -> ! {
        self.restart(|record| match remedy {
            Remedy::SetAside => {
                let target = or_give_up(record.set_aside(&self.data_dir, cluster));
                log::warn!(
                    "a quorum of the others is intact; the store is now in {}",
                    target.display()
                );
            }
            _ => record.note_failure(Stage::Diverged),
        })
    }

    /// A record that cannot be written, as on a full disk, is written with the next change.
    fn change(&self, change: impl FnOnce(&mut Record)) {
        let mut record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut record);
        if let Err(error) = record.write(&self.data_dir) {
            log::warn!("{}: the repair record cannot be written: {error}", self.data_dir.display());
        }
    }

    /// Changes the record and executes this program again. Other threads that try wait for that.
    fn restart(&self, change: impl FnOnce(&mut Record)) -> ! {
        let mut record = self.record.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut record);
        or_give_up(record.write(&self.data_dir));
        log::warn!("{}: starting again, to repair the store", self.name);
        let mut arguments = env::args_os();
        // The link would rename the process, but outlasts an upgrade that replaces the file.
        let path = env::current_exe().ok().filter(|path| path.exists());
        let mut program = Command::new(path.unwrap_or_else(|| "/proc/self/exe".into()));
        crate::output::flush();
        give_up(program.arg0(arguments.next().unwrap_or_default()).args(arguments).exec())
    }
}

type Members = std::collections::BTreeMap<ReplicaId, String>;

fn or_give_up<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|error| give_up(error))
}

fn give_up(why: impl std::fmt::Display) -> ! {
    log::error!("the store cannot be repaired: {why}");
    crate::output::exit(DISK_STATUS)
}
