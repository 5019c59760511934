//! `snapshot save` and `snapshot restore`, on the directory of a stopped member. They take a
//! cluster from `gryadka-etcd` back to etcd: one snapshot is saved, and restored on every member.
//!
//! A restore stages etcd's files, sets this server's data aside, and finally puts the database in
//! place of the guard (the directory at `snap/db`). Until then etcd cannot start, and the command
//! can be repeated from any point.
//!
//! A snapshot's `Provenance` records its cluster and that cluster's members. `Quota` is etcd's
//! limit on the size of its database. The *switch* is the earlier move from etcd to this server.

pub mod check;
mod comparison;

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};

use ::identity::Nonce;
use backup::etcd::{Database, Fit, Listed, NewMember, Provenance, Snapshot, verify_hash};
use backup::replace::commit_backup;
use config::etcd::way_back::Quota;
use gryadka::http::provenance;
use kv::DEFAULT_INDEX_BUMP;
use raft::OfflineState;
use raft::bootstrap::etcd::directory::{Identity, Owner, Record};
use storage::Disk;
use xxhash_rust::xxh3::Xxh3;

use crate::data_directory::conversion::Source;
use crate::data_directory::identity::STORE;
use crate::data_directory::inspection::{RECORD, survey};
use crate::data_directory::layout::{
    Layout, create_private, failed, files, free_name, last_numbered, remove, rename,
};
use crate::data_directory::{identity, inspection};
use crate::plan::Member;

const SET_ASIDE: &str = "gryadka-before-restore";
/// The staging directory's name, in both `snap/` and `wal/`.
const STAGED: &str = "restoring";

/// The data of a stopped `gryadka-etcd` member.
struct MemberData {
    id: u64,
    provenance: Provenance,
    offline: OfflineState,
}

impl MemberData {
    /// Reads the data in the member's directory. Returns `None` if the member has no cluster.
    fn current(member: &Member) -> Result<Option<MemberData>, String> {
        let own = member.layout.own();
        match survey(member, false)? {
            // Release 0.3.0 converted this member, and kept its identity in a different file.
            (_, Owner::Converted(identity)) => {
                identity::write(&identity, &own).and_then(|()| MemberData::read(&own))
            }
            (facts, Owner::Member(_)) if facts.has_joined || inspection::has_served(&own)? => {
                MemberData::read(&own)
            }
            _ => Ok(None),
        }
    }

    fn read(own: &Path) -> Result<Option<MemberData>, String> {
        let Identity { id, .. } =
            identity::read(own)?.ok_or_else(|| identity::unusable(own, "missing"))?;
        let disk = Disk::open(&own.join(STORE)).map_err(|error| error.to_string())?;
        let offline = OfflineState::open(disk, Nonce(rand::random()))?;
        let Some(cluster) = offline.cluster else { return Ok(None) };
        Ok(Some(MemberData {
            id,
            provenance: provenance(cluster, offline.last, &offline.members),
            offline,
        }))
    }
}

/// Saves the member's data, including Raft entries that may not have been committed. History that
/// does not fit the quota is dropped here and not in `restore`, so that all members get the same.
pub fn save(member: &Member, quota: Quota, file: &Path) -> Result<String, String> {
    let layout = &member.layout;
    as_owner(layout, || {
        let held = MemberData::current(member)?.filter(|it| !it.provenance.members.is_empty());
        let nothing =
            || format!("{} holds no data of a gryadka-etcd cluster", layout.data_dir.display());
        let MemberData { provenance, offline, .. } = held.ok_or_else(nothing)?;
        let keys = offline.load_v3().map_err(|error| error.to_string())?;
        let mut snapshot = Snapshot::new(&keys, Some(provenance)).map_err(failed(file))?;
        let fit = snapshot.fit(quota.max_snapshot_bytes()).map_err(failed(file))?;
        let left_out = left_out(fit, quota)?.map(|it| format!("\nThe file lacks {it}."));
        let write = || {
            let mut out =
                BufWriter::with_capacity(1 << 20, os::files::Replacement::begin(file, 0o600)?);
            snapshot.write(&mut out)?;
            out.flush()?;
            commit_backup(out.into_parts().0)
        };
        write().map_err(failed(file))?;
        let omitted = if offline.has_other_keys { ", without the v2 keys" } else { "" };
        let (revision, left_out) = (fit.revision, left_out.unwrap_or_default());
        Ok(format!("Saved revision {revision} to {}{omitted}.{left_out}", file.display()))
    })
}

/// Describes the history that a snapshot lacks, if any. Fails if even the live data does not fit.
fn left_out(fit: Fit, quota: Quota) -> Result<Option<String>, String> {
    let Fit { oldest, compacted, revision, whole_bytes, size_bytes } = fit;
    quota.check("the live data alone", size_bytes)?;
    Ok((compacted > oldest).then(|| {
        format!(
            "the history before revision {compacted} ({} of {} revisions, {} MiB), so that it fits \
             etcd's quota of {} bytes",
            compacted - oldest,
            revision - oldest + 1,
            whole_bytes.saturating_sub(size_bytes).div_ceil(1 << 20),
            quota.bytes
        )
    }))
}

/// The setting that etcd needs for this many learners, if it needs one.
fn learners_setting(count: usize) -> Option<String> {
    (count > 1).then(|| format!("From release 3.6 on, etcd needs --max-learners={count}."))
}

/// Leaves a directory from which etcd starts with the snapshot's data and the current members.
/// Unless `drops_later_writes` is set, it fails if the member may have writes that the snapshot
/// lacks.
pub fn restore(
    member: &Member,
    quota: Quota,
    file: &Path,
    drops_later_writes: bool,
) -> Result<String, String> {
    let (layout, opened) = (&member.layout, File::open(file).map_err(failed(file))?);
    let (data, saved) = open_snapshot(file, &opened, quota)?;
    as_owner(layout, || {
        let current = MemberData::current(member)?;
        let is_own = current.is_some();
        let etcd = if is_own { None } else { etcd_that_ran(layout)? };
        // A member that was down during the switch from etcd has no name in the snapshot's list.
        let was_down = |id| {
            saved.iter().flat_map(|it| &it.members).any(|it| it.id == id && it.name.is_empty())
        };
        // `held` is this server's data, which names the member and may have later writes. If a
        // restore is repeated, it is the data that the earlier one set aside, unless etcd has run
        // since. If that data is from another cluster and its member `was_down`, it dates from
        // before the latest switch, and is ignored.
        let held = match (current, last_numbered(&layout.member().join(SET_ASIDE))) {
            (None, Some((_, earlier))) if etcd.is_none() => {
                MemberData::read(&earlier)?.filter(|held| {
                    let is_current =
                        saved.as_ref().is_some_and(|it| it.cluster == held.provenance.cluster);
                    is_current || !was_down(held.id)
                })
            }
            (current, _) => current,
        };
        let members = members(held.as_ref().map(|it| &it.provenance), saved.as_ref());
        let skipped_revisions = match drops_later_writes {
            true => revisions_to_skip(held.as_ref(), &data).map_err(failed(file))?,
            false => 0,
        };
        let cluster = cluster_id(&opened, members, skipped_revisions).map_err(failed(file))?;
        // Find this member by the ID in our data, else by the ID in etcd's data, else by its peer
        // URL. The restore replaces etcd's data, so that data must be older than the snapshot.
        let listed = match (&held, etcd) {
            (Some(held), _) => members.iter().find(|it| it.id == held.id),
            // It is older if the member missed the switch, and etcd has not run here since a
            // rollback. Two signs show such a run: the third field, and etcd's cluster ID (`of`)
            // being the one that this restore derives. The ID remains if set-aside files are
            // deleted.
            (None, Some((id, of, false))) if was_down(id) && of != cluster => {
                members.iter().find(|it| it.id == id)
            }
            (None, Some(_)) => {
                return Err(format!(
                    "etcd has run on {}, and no gryadka-etcd cluster has since; see the table of \
                     failures in docs/etcd/back-to-etcd.md",
                    layout.data_dir.display()
                ));
            }
            (None, None) => {
                members.iter().find(|it| it.peer_urls.contains(&member.peer_url.to_string()))
            }
        };
        let unlisted = match members {
            [] => {
                "neither the snapshot nor the directory comes from a gryadka-etcd cluster. Nothing \
                 was restored; use `etcdutl snapshot restore`, and start either server"
            }
            _ => "neither the snapshot nor the directory lists this member",
        };
        let id = listed.ok_or(unlisted)?.id;
        if let Some(held) = held.as_ref().filter(|_| !drops_later_writes) {
            check_nothing_is_lost(held, &data)?;
        }
        install(layout, &NewMember { id, cluster, members, skipped_revisions }, &data, is_own)?;
        let learners = learners_setting(members.iter().filter(|it| it.is_learner).count());
        let learners = learners.map_or_default(|it| format!(" {it}"));
        let count = members.len();
        Ok(format!(
            "Restored member {id:x} of {count} in cluster {cluster:x}; start etcd.{learners}"
        ))
    })
}

/// Opens a snapshot, and checks that etcd can safely start from it.
fn open_snapshot<'a>(
    file: &Path,
    opened: &'a File,
    quota: Quota,
) -> Result<(Database<'a>, Option<Provenance>), String> {
    let (name, has_hash) = (file.display(), verify_hash(opened).map_err(failed(file))?);
    let data = Database::open(opened).map_err(failed(file))?;
    if !has_hash {
        return Err(format!("{name} has no hash; take it with `snapshot save`"));
    }
    let saved = data.provenance().map_err(failed(file))?;
    if saved.as_ref().is_some_and(|it| it.protected) {
        return Err(format!(
            "{name} comes from a cluster with a users file, which it lacks, so everybody could \
             read its keys; restore it with `gryadkactl restore`"
        ));
    }
    let size_bytes = opened.metadata().map_err(failed(file))?.len();
    quota.check(&name.to_string(), size_bytes).map_err(|why| {
        format!("{why}, or let `gryadka-etcd snapshot save` fit the history to this quota. Nothing was changed")
    })?;
    Ok((data, saved))
}

fn check_nothing_is_lost(held: &MemberData, snapshot: &Database) -> Result<(), String> {
    let lacking = comparison::lacking(&held.offline, &held.provenance, snapshot);
    let (what, remedy) = match lacking.map_err(|error| error.to_string())? {
        Some(what) => (what, "Take a snapshot here with `snapshot save`, or"),
        None if held.offline.has_other_keys => {
            ("v2 keys".into(), "Copy them with `gryadkactl backup`, and")
        }
        None => return Ok(()),
    };
    Err(format!(
        "this member may have writes that the snapshot lacks: {what}. Nothing was changed. {remedy} \
         pass --drop-later-writes; restore alike on every member"
    ))
}

/// Returns how many revisions the restore skips, so that no dropped write's revision is reused.
///
/// `ahead` is how far this member is beyond the snapshot. It differs between members, but they must
/// all skip the same number. So it is rounded to the nearest multiple of `step` (a billion), which
/// is usually 0. One more `step` then puts the result at least half a step above `ahead`.
fn revisions_to_skip(held: Option<&MemberData>, snapshot: &Database) -> io::Result<i64> {
    let (step, revision) = (DEFAULT_INDEX_BUMP as i64, snapshot.live_keys(|_| Ok(()))?);
    let held = held.map(|it| it.offline.load_v3()).transpose().map_err(io::Error::other)?;
    let ahead = held.map_or(0, |it| it.revision().saturating_sub(revision).max(0));
    Ok((ahead + step / 2) / step * step + step)
}

/// Returns three things about etcd's data: the member ID, the cluster ID, and whether etcd may have
/// run on it since a rollback from this server. `None` if there is no such data, or if it comes
/// from a restore that etcd has not used.
fn etcd_that_ran(layout: &Layout) -> Result<Option<(u64, u64, bool)>, String> {
    if layout.snap().join(STAGED).join("db").exists() {
        return Ok(None);
    }
    if layout.has_etcd_files()? {
        let history = Source::open(layout, false)?.history;
        let found = (history.id, history.cluster, layout.has_set_aside());
        return Ok((!history.is_restored).then_some(found));
    }
    let candidate = inspection::read::<Record>(&layout.own().join(RECORD))?.map(|it| it.candidate);
    Ok(candidate.and_then(|it| Some((it.id, it.origin.data?.cluster, false))))
}

/// Returns the newer of the member's and the snapshot's member lists, as the member may lag. Lists
/// from different clusters cannot be compared, so the member's own list wins then.
fn members<'a>(own: Option<&'a Provenance>, saved: Option<&'a Provenance>) -> &'a [Listed] {
    let is_newer = |saved: &&Provenance| {
        own.is_none_or(|own| {
            own.cluster == saved.cluster && own.members_position <= saved.members_position
        })
    };
    saved.filter(is_newer).or(own).map_or(&[], |it| &it.members)
}

/// Derives the cluster ID. Members that were restored differently get different IDs, so etcd keeps
/// them apart.
fn cluster_id(snapshot: &File, members: &[Listed], skipped_revisions: i64) -> io::Result<u64> {
    use backup::etcd::Source as _;
    const HASH_BYTES: usize = 32;
    let mut hash = Xxh3::with_seed(skipped_revisions.unsigned_abs());
    hash.update(&snapshot.read(snapshot.size_bytes()? - HASH_BYTES as u64, HASH_BYTES)?);
    for Listed { id, peer_urls, is_learner, .. } in members {
        hash.update(&storage::encode(&(id, peer_urls, is_learner)));
    }
    Ok(hash.digest().max(1))
}

/// Installs etcd's files from the snapshot. With `is_own`, this server's data belongs to a cluster,
/// so it is set aside instead of deleted.
fn install(layout: &Layout, new: &NewMember, data: &Database, is_own: bool) -> Result<(), String> {
    let [snap, wal] = [layout.snap(), layout.wal()].map(|it| it.join(STAGED));
    layout.guard()?;
    [&snap, &wal].into_iter().try_for_each(|it| remove(it).and_then(|()| create_private(it)))?;
    if let Err(error) = new.write(data, &snap, &wal) {
        // Remove the partial database, which may have filled the disk.
        return remove(&snap).and(Err(error.to_string()));
    }
    give_back(layout)?;
    match is_own {
        true => rename(&layout.own(), &free_name(&layout.member().join(SET_ASIDE)))?,
        false => remove(&layout.staged()).and_then(|()| remove(&layout.own()))?,
    }
    for (staged, place) in [(&wal, layout.wal()), (&snap, layout.snap())] {
        for name in files(staged)?.into_iter().filter(|name| name != "db") {
            rename(&staged.join(&name), &place.join(&name))?;
        }
    }
    remove(&layout.database())?;
    rename(&snap.join("db"), &layout.database())?;
    remove(&snap).and_then(|()| remove(&wal))
}

/// Runs a command with the data directory locked. If the process runs as root, it then gives the
/// root-owned files to the directory's owner.
pub fn as_owner(
    layout: &Layout,
    run: impl FnOnce() -> Result<String, String>,
) -> Result<String, String> {
    let _lock = layout.lock()?;
    let result = run();
    let given = give_back(layout);
    result.and_then(|said| given.map(|()| said))
}

/// When run as root, gives root's files to the directory's owner, so that the server can open them.
/// It skips files with several hard links, which may also exist outside the directory.
fn give_back(layout: &Layout) -> Result<(), String> {
    let owners = [layout.member(), layout.data_dir.clone()].map(|it| fs::metadata(it).ok());
    let owner = owners.into_iter().flatten().find(|it| it.uid() != 0);
    let Some(owner) = owner.filter(|_| rustix::process::geteuid().is_root()) else { return Ok(()) };
    let mut paths: Vec<PathBuf> = [layout.member(), layout.snap(), layout.wal()].into();
    // Each of these may be a symbolic link, which the trailing `.` follows.
    paths.iter_mut().for_each(|path| path.push("."));
    while let Some(path) = paths.pop() {
        let Ok(found) = fs::symlink_metadata(&path) else { continue };
        if found.uid() == 0 && (found.is_dir() || found.nlink() == 1) {
            lchown(&path, Some(owner.uid()), Some(owner.gid())).map_err(failed(&path))?;
        }
        if found.is_dir() {
            paths.extend(fs::read_dir(&path).map_err(failed(&path))?.flatten().map(|it| it.path()));
        }
    }
    Ok(())
}
