//! Runs a restore: reads the backup into a `Plan`, chooses a `Method`, checks that the keys fit,
//! and writes them. Every check comes before the first write. Start at `restore_input`.
//!
//! A restore into an empty cluster normally takes a *hold*: the cluster rejects client requests
//! until the restore ends. A *merge* into a cluster that has keys takes no hold.
//!
//! An empty cluster may still have a v3 *history*, the earlier versions of its deleted keys. That
//! either stays, and the restored keys get new revisions, or it goes, and they keep their own
//! (`History`). The `Extent` says how much of it fits alongside them. A `revision` of 0 in the plan
//! means that the backup has no v3 data.
//!
//! A restore also raises the v2 index and the v3 revision to *floors*, which by default come from
//! the clock (`kv::floor`), so that no fencing token is issued twice. The `Bump` is how many
//! numbers the operator wants skipped.

use std::path::Path;

use kv::floor::Bump;
use os::terminal::warn;

use super::batched::Loader;
use super::capacity_check::{CapacityCheck, Extent};
use super::current_keys::Lookup;
use super::deleted_keys::{self, DeletedKeys};
use super::floors::{FloorChoice, Floors, merge_floor};
use super::hold::{self, History, Ids, Status};
use super::method::Method;
use super::plan::Plan;
use super::preview::Preview;
use super::run::Preserve;
use super::users::Authentication;
use super::writes::{Merge, Progress, connect, unread_id};
use super::{access, directories, lineage, one_by_one};
use crate::archive::Archive;
use crate::backup::input::{HighWaterMark, Input};
use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::keyspace::v2::index::raise_index_floor;
use crate::keyspace::v3::when::When;

/// What a restore writes, and how.
#[derive(Default)]
pub struct RestoreOptions {
    pub merge: Option<Merge>,
    pub bump: Option<Bump>,
    /// A merge takes only the keys that start with one of these prefixes. Empty selects all keys.
    pub prefixes: Vec<String>,
    /// Whether a merge also replaces existing keys that have a TTL or a lease.
    pub replaces_expiring: bool,
    pub ignores_limits: bool,
    pub is_dry_run: bool,
    /// Whether keys from a store that requires logins may go into one that does not.
    pub allows_open: bool,
}

/// Restores all keys of a backup file, or of an archive directory as of `at` (default: its end).
/// Returns the number written. The cluster must be empty unless the options ask for a merge.
/// Nothing is written if the backup is corrupt. With `are_lines`, the file has only key lines,
/// without checksums. If the cluster rejects some keys, they are printed and the result is an
/// error.
pub async fn restore(
    path: &Path,
    are_lines: bool,
    at: Option<When>,
    target: &ClusterHandle,
    options: RestoreOptions,
) -> Result<u64, ControlError> {
    let (path, needs_users) = (path.to_owned(), options.merge.is_none());
    // Open on another thread, so that a blocking pipe does not delay Ctrl-C.
    let opened = tokio::task::spawn_blocking(move || match at {
        _ if path.is_dir() && !are_lines => {
            let archive = Archive::open(&path)?;
            Ok((archive.to_backup(at.unwrap_or(When::Current), needs_users)?, archive.ceiling()))
        }
        None => Ok((Input::open(&path, are_lines)?, HighWaterMark::default())),
        Some(_) => Err(ControlError::Arguments(format!(
            "{}: --at needs the directory of an archive; see `gryadkactl backup --follow`",
            path.display()
        ))),
    });
    let (input, ceiling) = opened.await.expect("opening does not panic")?;
    restore_input(input, target, options, ceiling).await
}

/// Restores an open backup. Clients may have seen the index and the revision in `ceiling`, which in
/// an archive can be above those of the restored state.
pub async fn restore_input(
    mut input: Input,
    target: &ClusterHandle,
    options: RestoreOptions,
    ceiling: HighWaterMark,
) -> Result<u64, ControlError> {
    let mut plan = Plan::read(&mut input, &options.prefixes)?;
    plan.origin.highest_index = plan.origin.highest_index.max(ceiling.index);
    if plan.revision > 0 {
        plan.revision = plan.revision.max(ceiling.revision);
    }
    if options.merge.is_some() || input.are_lines {
        plan.users.leave_out("only a whole restore changes the cluster's own");
    }
    target.check().await.map_err(ControlError::Refused)?;
    let status = hold::status(target).await?;
    if let Err(Some(why)) = &status {
        warn(format!("warning: clients are not held off during this restore: {why}"));
    }
    let (status, bump) = (status.ok(), options.bump.map(Bump::count));
    let (method, history) =
        Method::choose(target, status.as_ref(), &mut input, &plan, options.merge, bump).await?;
    let mut restore = Restore { target, status, method, history, plan, options };
    restore.adapt_plan().await?;
    restore.check_access().await?;
    let extent = restore.check_capacity(&mut input).await?;
    restore.announce_history(extent);
    restore.run(&mut input, extent).await
}

/// A restore whose method is chosen.
struct Restore<'a> {
    target: &'a ClusterHandle,
    /// The target's restore status; `None` if the target takes no batches.
    status: Option<Status>,
    method: Method,
    history: History,
    plan: Plan,
    options: RestoreOptions,
}

impl Restore<'_> {
    /// Whether existing keys with a TTL or a lease, which may be locks, are left as they are. That
    /// is the default wherever a restore overwrites keys while clients are served. It does not
    /// apply to a hold, whose cluster was empty, nor to `--merge keep` or a key-by-key restore
    /// without a merge, which overwrite nothing.
    fn keeps_expiring(&self) -> bool {
        !self.method.holds_clients()
            && self.options.merge != Some(Merge::Keep)
            && (self.options.merge.is_some() || self.method == Method::Online)
            && !self.options.replaces_expiring
    }

    /// Reports whether the restore keeps or discards the history of an empty cluster.
    fn announce_history(&self, extent: Extent) {
        let Some(history) = self.status.as_ref().and_then(Status::history) else { return };
        if self.plan.revision == 0 {
            return;
        }
        if self.history == History::Goes {
            let seen = lineage::highest_seen(&self.plan, self.options.bump.map(Bump::count));
            // In this range, the bump is enough to keep the backup from counting as the cluster's
            // own (`lineage::is_own`).
            let why = if (self.plan.revision..seen).contains(&history.revision) {
                let is_exact = matches!(self.options.bump, Some(Bump::Exactly(_)));
                let flag = if is_exact { "--exact-bump" } else { "--bump-index" };
                format!("{flag} says that clients may have seen revisions up to {seen}")
            } else {
                "the backup is not known to come from that history".into()
            };
            warn(format!(
                "warning: this restore discards the cluster's v3 history, revisions {} to {}, and \
                 ends all watches, because {why}",
                history.oldest(),
                history.revision
            ));
        } else if self.options.merge.is_none() || self.method.holds_clients() {
            let extent = if extent == Extent::Whole { "" } else { " as far as it fits" };
            warn(format!(
                "note: the cluster's v3 history stays{extent}, so the v3 keys get new revisions"
            ));
        }
    }

    /// Adapts the plan to what the target and the method can take, or fails if it cannot.
    async fn adapt_plan(&mut self) -> Result<(), ControlError> {
        let Restore { target, status, method, history, plan, options } = self;
        match method {
            Method::OneByOne => plan.without_v3()?,
            _ if *history == History::Goes => {}
            Method::ResumeCheck | Method::Resume => plan.without_leases(false),
            Method::Hold | Method::Online => {
                let is_empty =
                    *method == Method::Hold || status.as_ref().is_some_and(|it| it.empty);
                // Advise a compaction only where it still helps: before a whole restore into an
                // empty cluster, which then has no history to keep.
                plan.without_leases(options.is_dry_run && is_empty && !plan.is_partial());
            }
        }
        let authentication = status.as_ref().and_then(|status| status.authentication);
        plan.users.fit(authentication, options.allows_open)?;
        plan.fit(target).await?;
        // Skip the check if the cluster blocks clients: it then serves no reads, and was empty.
        if !status.as_ref().is_some_and(Status::holds_clients) {
            directories::check(&mut connect(target, 0), plan).await?;
        }
        Ok(())
    }

    /// Fails if no client could read some keys, or if everybody could read keys that needed a
    /// login.
    async fn check_access(&self) -> Result<(), ControlError> {
        let Restore { target, status, plan, options, .. } = self;
        let v2_keys = plan.v2_keys;
        if v2_keys > 0 && status.is_some() && access::lacks_v2(target).await? {
            return Err(ControlError::Refused(format!(
                "{v2_keys} keys are v2 or Redis keys, which no client could read, because the \
                 cluster's v2 API is off. No key was written. Start every member with --enable-v2, \
                 or give --lines only v3 keys, which `gryadkactl restore --help` shows"
            )));
        }
        // The backup's own cluster is no exception, because a wiped etcd keeps its cluster ID.
        if !plan.origin.is_protected
            || plan.users.is_enabled()
            || options.allows_open
            || access::is_protected(target).await?
        {
            return Ok(());
        }
        Err(ControlError::Refused(
            "the keys come from a store that may have required logins, but this cluster does not, and the \
             command brings no users. No key was written. Turn its authentication on first, or \
             restore a whole backup or etcd snapshot that has the users. To let everybody read the \
             keys, add --allow-open"
                .into(),
        ))
    }

    /// Fails if the keys do not fit into the target, and returns how much of its history can stay
    /// alongside them. A resumed or key-by-key restore skips the check.
    async fn check_capacity(&self, input: &mut Input) -> Result<Extent, ControlError> {
        let is_checked = matches!(self.method, Method::Hold | Method::Online);
        let Some(status) = self.status.as_ref().filter(|_| is_checked) else {
            return Ok(Extent::AsFarAsItFits);
        };
        let is_empty = self.method == Method::Hold || status.empty;
        let growth = if is_empty { self.plan.growth } else { self.plan.growth.of_v3() };
        if growth.is_zero() {
            return Ok(Extent::Whole);
        }
        let mut capacity = CapacityCheck::new(self.target, &self.plan, growth).await;
        let keeps_history = self.history == History::Stays || self.plan.revision == 0;
        if !self.options.ignores_limits {
            if !is_empty {
                capacity.count_existing(input, self.options.merge).await?;
            }
            capacity.check(!keeps_history)?;
        }
        Ok(capacity.extent())
    }

    /// Saves the last values of deleted v3 keys to a file, because only the history has them.
    ///
    /// - If the history is at risk, because the restore compacts it or it may not fit, all deleted
    ///   keys are saved, and a failure ends the restore.
    /// - If a hold restores the cluster's own backup and the whole history stays, only the keys
    ///   that were deleted after the backup are saved, and a failure is only a note.
    /// - Otherwise nothing is saved. A resumed restore mostly relies on the earlier run's files.
    ///
    /// If the restore compacts the history, returns the `DeletedKeys`, with which `hold::begin`
    /// saves any later deletions.
    async fn save_deleted(&self, extent: Extent) -> Result<Option<DeletedKeys>, ControlError> {
        let digest = self.plan.origin.digest;
        let compacts = self.history == History::Goes && self.plan.revision > 0;
        if matches!(self.method, Method::ResumeCheck | Method::Resume) {
            deleted_keys::announce_earlier(self.target, digest).await;
            // After `ResumeCheck`, save again: the killed run may have missed the latest deletions.
            if self.method == Method::Resume || !compacts {
                return Ok(None);
            }
        }
        let is_at_risk = compacts || extent != Extent::Whole;
        let is_own_backup = self.method == Method::Hold && self.history == History::Stays;
        let status = self.status.as_ref().filter(|_| is_at_risk || is_own_backup);
        let Some(history) = status.and_then(Status::history) else { return Ok(None) };
        if self.options.is_dry_run {
            warn("note: the deleted v3 keys would first be saved in a file");
            return Ok(None);
        }
        let first = history.oldest().max(if is_at_risk { 0 } else { self.plan.saved_revision });
        let saved = DeletedKeys::save(self.target, digest, first, history.revision).await;
        if is_at_risk {
            // Later deletions need saving too only if the restore compacts the history.
            return Ok(compacts.then_some(saved?));
        } else if saved.is_err() {
            warn(
                "note: the deleted v3 keys could not be saved; `gryadkactl revert` still finds them",
            );
        }
        Ok(None)
    }

    /// Raises the v2 index and the v3 revision above the backup's, writes the keys, and reports
    /// those that were not written. A dry run only prints a preview.
    async fn run(mut self, input: &mut Input, extent: Extent) -> Result<u64, ControlError> {
        let RestoreOptions { merge, bump, .. } = self.options;
        // In a merge of v3 keys, they get new revisions.
        let merges_v3 = self.history == History::Stays && self.plan.revision > 0;
        // For the cluster's own backup, the revision may need no raise, and a rejected raise of the
        // index is only a warning. Plain key lines have no cluster ID, so a merge assumes that they
        // are from this cluster. A hold keeps the history only after `Method::choose` has checked
        // the backup's origin.
        let is_same_cluster = (input.are_lines && merge.is_some())
            || (self.method.holds_clients() && self.history == History::Stays)
            || match lineage::has_same_id(&self.plan, self.target).await {
                None if merges_v3 && self.status.is_some() => return Err(unread_id()),
                is_same_cluster => is_same_cluster == Some(true),
            };
        if merges_v3 && !is_same_cluster && !self.plan.is_partial() {
            warn(
                "warning: the backup is not known to come from this cluster, and a merge ends no \
                 watches; if this cluster replaces the backup's, restart the clients of that one",
            );
        }
        if let Some(merges) = self.status.as_ref().and_then(|it| it.merges).filter(|_| merges_v3) {
            // From here on, a revision of 0 also means that the cluster's revision needs no raise.
            self.plan.revision = merge_floor(self.plan.revision, merges, is_same_cluster, bump)?;
        }
        let floors = self.choose_floors().await?;
        let deleted = self.save_deleted(extent).await?;
        if self.options.is_dry_run {
            let lookup = match self.method.holds_clients() {
                true => None,
                false => Some(Lookup::new(self.target).await?),
            };
            Preview::new(lookup, merge, self.keeps_expiring()).print(input, &self.plan).await?;
            return Ok(0);
        }
        self.plan.revision = floors.revision;
        if let Some(floor) = floors.index {
            raise_index_floor(self.target, floor, is_same_cluster).await?;
        }
        let written = self.write(input, deleted).await?.finish()?;
        match self.plan.keys.saturating_sub(written) {
            0 => {}
            kept if merge == Some(Merge::Keep) => {
                warn(format!("note: {kept} existing keys were kept"))
            }
            kept if self.keeps_expiring() => warn(format!(
                "note: {kept} keys were left alone, because they have a TTL or a lease now and may \
                 be locks; `restore --replace-expiring` overwrites them"
            )),
            lost => warn(format!("warning: the leases of {lost} keys expired during the restore")),
        }
        Ok(written)
    }

    async fn choose_floors(&self) -> Result<Floors, ControlError> {
        let is_new = |it: &Status| it.merges.is_some() && it.history().is_none();
        let choice = FloorChoice {
            target: self.target,
            plan: &self.plan,
            merges: self.status.as_ref().and_then(|it| it.merges),
            is_merge: self.options.merge.is_some(),
            starts_v3_history: self.method.holds_clients()
                && self.history == History::Goes
                && self.status.as_ref().is_some_and(is_new),
        };
        choice.choose(self.options.bump.unwrap_or(Bump::DEFAULT)).await
    }

    async fn write(
        &self,
        input: &mut Input,
        deleted: Option<DeletedKeys>,
    ) -> Result<Progress, ControlError> {
        let Restore { target, plan, options, .. } = self;
        let Some(status) = &self.status else {
            return one_by_one::write(target, input, plan, options.merge, self.keeps_expiring())
                .await;
        };
        let ids = Ids::of(plan.origin.digest, self.history);
        let mut run = status.run(target);
        run.preserve = match self.method.holds_clients() {
            true => (self.history == History::Stays).then_some(Preserve::History),
            false => self.keeps_expiring().then_some(Preserve::Expiring),
        };
        match self.method {
            Method::Hold | Method::ResumeCheck => {
                run = hold::begin(target, run, ids, deleted).await?
            }
            Method::Resume => run.start(Some(ids.writing)).await?,
            Method::Online | Method::OneByOne => run.start(None).await?,
        }
        let progress = Loader::new(&mut run, plan.keys, options.merge).write(input, plan).await?;
        run.ends_own_access =
            plan.users.is_enabled() && status.authentication == Some(Authentication::Disabled);
        run.finish().await?;
        Ok(progress)
    }
}
