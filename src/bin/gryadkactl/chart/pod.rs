//! The commands that run inside a server pod of the Helm chart.
//!
//! [`start`] is the container's entry point. It compares the pod's volume with the cluster's
//! members to decide whether the server resumes, joins or bootstraps, and then execs the server.
//! [`attend`] runs alongside the server. An operator runs [`recover`] after the quorum is lost.
//!
//! A `Release` has the Helm release's settings, and `own` is this pod's number in the StatefulSet.
//! A `View` is the membership as a running pod reports it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, SystemTime};
use std::{env, fs, io};

use acceptor_store::{StoredConfiguration, read_configuration};
use cli::helm_rollout::Ordinal;
use gryadka::node::read_facts;
use identity::ClusterId;
use identity::start::{DirectoryStatus, ListedMember, Stage, Stored, standing};
use os::terminal::warn;
use raft::bootstrap::etcd::directory::{IDENTITY_FILE, Identity, OWN_DIRECTORY};
use rustix::process::{Pid, Signal, getppid, kill_process};
use storage::sync_directory;
use tokio::time::sleep;
use xxhash_rust::xxh3::xxh3_64;

use super::attempts::{POLL, Result, within};
use super::members::{self, View};
use super::release::{MAX_REPLICAS, Release, failed, is_ready};
use super::{caspaxos_files, caspaxos_users};

/// A marker file: the next start makes this pod's data a new cluster with one member.
const RECOVERS: &str = "recover";
/// A marker file: this pod has bootstrapped a cluster that is to be filled from a backup.
const AWAITS_RESTORE: &str = "awaits-restore";
/// A marker file: a CASPaxos server has served this volume's data with authentication.
const HAD_USERS: &str = "had-users";

/// A pod's persistent volume, which holds the server's data and the chart's marker files.
struct Volume<'a>(&'a Release);

impl Volume<'_> {
    fn data(&self, is_raft: bool) -> PathBuf {
        if is_raft { self.0.volume.join("etcd") } else { caspaxos_files::data_dir(self.0) }
    }

    /// The directory that contains this server's store. On Raft it is below etcd's data directory.
    fn node(&self) -> PathBuf {
        let data = self.data(self.0.is_raft());
        if self.0.is_raft() { data.join(OWN_DIRECTORY) } else { data }
    }

    fn has(&self, marker: &str) -> bool {
        self.0.volume.join(marker).exists()
    }

    fn mark(&self, marker: &str, is_set: bool) -> Result {
        let path = self.0.volume.join(marker);
        let changed = match (self.has(marker), is_set) {
            (false, true) => fs::write(&path, ""),
            (true, false) => fs::remove_file(&path),
            _ => return Ok(()),
        };
        changed.and_then(|()| sync_directory(&self.0.volume)).map_err(failed(&path))
    }

    fn configuration(&self) -> Option<StoredConfiguration> {
        read_configuration(&self.node().join("configuration.json")).ok()?
    }

    /// Returns the pods that the stored CASPaxos configuration lists. Pod 2 has the acceptor `a2`.
    fn acceptors(&self) -> Option<BTreeSet<Ordinal>> {
        let stored = self.configuration()?;
        let names = stored.configuration.acceptors().map(|id| id.to_string());
        Some(names.filter_map(|name| name.get(1..)?.parse().ok()).collect())
    }

    /// Whether the volume still has a former member's data, which `settle` has moved aside.
    fn has_former_data(&self) -> bool {
        !self.directories(&former(None)).is_empty()
    }

    /// Describes the data on this volume, or returns `None` if there is none.
    fn stored(&self, own: Ordinal) -> Option<Stored> {
        let (node, is_raft) = (self.node(), self.0.is_raft());
        let cluster =
            read_facts(&node).record.cluster.or_else(|| Some(self.configuration()?.cluster));
        let identity = || serde_json::from_slice(&fs::read(node.join(IDENTITY_FILE)).ok()?).ok();
        let id = if is_raft { identity().map(|it: Identity| it.id) } else { Some(own.into()) };
        // Without `node`, the directory holds etcd's unconverted files, which count as a store.
        let has_store = node.join("store").exists() || !node.exists();
        self.data(is_raft).exists().then_some(Stored { cluster, id, has_store })
    }

    fn set_aside(&self, prefix: &str) -> Result<PathBuf> {
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        let target = self.0.volume.join(format!("{prefix}{}", time.replace(['-', ':'], "")));
        let moved = fs::rename(self.data(self.0.is_raft()), &target);
        moved.and_then(|()| sync_directory(&self.0.volume)).map_err(failed(&target))?;
        Ok(target)
    }

    fn directories(&self, prefix: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.0.volume).into_iter().flatten().flatten();
        let named = entries.filter(|it| it.file_name().to_string_lossy().starts_with(prefix));
        named.map(|it| it.path()).collect()
    }

    /// Fails if the settings would drop the data's authentication, or start an empty store although
    /// the volume has the other protocol's data.
    async fn check_settings(&self, own: Ordinal) -> Result {
        let (kind, other) = (self.0.kind(), self.data(!self.0.is_raft()));
        if other.exists() && !self.data(kind.is_raft).exists() {
            return Err(format!(
                "{} holds the data of the other protocol; set protocol back, or delete this \
                 volume's claim",
                other.display()
            ));
        }
        // Allow a start without users if the cluster serves this pod without a login. That happens
        // when an upgrade that adds users is rolled back before all pods have them.
        let is_open = async || {
            let cluster = self.stored(own).and_then(|it| it.cluster);
            members::confirmed(self.0).await.is_ok_and(|it| Some(it.cluster) == cluster)
        };
        if self.has(HAD_USERS) && !kind.has_users && !self.0.forgets_users && !is_open().await {
            return Err(
                "this volume's data was protected by users; set auth.existingSecret, or set \
                        auth.forgetUsers=true to serve the data to everybody"
                    .into(),
            );
        }
        // Only CASPaxos needs the marker, because Raft keeps its users in the store. A failure is
        // only a warning, so that a full disk does not keep a protected server down.
        self.mark(HAD_USERS, kind.has_users && !kind.is_raft).unwrap_or_else(warn);
        Ok(())
    }
}

/// The name prefix of the directories that hold the data of a cluster's former members.
fn former(cluster: Option<ClusterId>) -> String {
    format!("former-member-{}", cluster.map_or(String::new(), |id| format!("{id}-")))
}

/// Replaces this process with the server.
pub async fn start(release: &Release, own: Ordinal, server: &[OsString]) -> Result {
    let volume = Volume(release);
    let (program, flags) = server.split_first().ok_or("no command")?;
    volume.check_settings(own).await?;
    let command = || {
        let mut command = Command::new(program);
        command.args(flags);
        if release.is_raft() && release.kind().has_users {
            command.env("ETCD_ROOT_PASSWORD_FILE", release.passwords().join("root"));
        }
        command
    };
    let recovers = volume.has(RECOVERS);
    let view = if recovers { None } else { settle(&volume, own).await? };
    let credentials = digest_of_credentials(release);
    let mut server = command();
    if release.restores && volume.has(AWAITS_RESTORE) {
        server.arg("--await-restore");
    }
    // Let a cluster that awaits a restore bootstrap only with all pods. `restore.from` may be left
    // over, and an empty majority could otherwise bootstrap while an absent pod has newer data.
    server.env("GRYADKA_RESTORE_NEEDS_ALL", "1");
    let mut wanted: BTreeSet<_> = (0..release.replicas).chain([own]).collect();
    // After an unfinished shrink, a new cluster must include the members due to leave.
    if view.is_none()
        && volume.stored(own).is_none()
        && let Ok(unconfirmed) = members::unconfirmed(release).await
    {
        wanted.extend(unconfirmed.members.all);
    }
    if release.is_raft() {
        if recovers {
            recover_replica(&volume, command(), own).await?;
        }
        server.args(initial_cluster(release, own, view.as_ref(), wanted));
    } else {
        // Until the acceptors first change, every node must list the initial ones.
        let initial = volume.acceptors().or(view.map(|it| it.members.all)).unwrap_or(wanted);
        let file = caspaxos_files::write_all(release, own, &initial)?;
        if recovers {
            volume.mark(RECOVERS, false)?;
            release.run([], &["recover", &file.display().to_string(), "--yes-i-lose"]).await?;
        }
        server.arg(file);
    }
    if reloads(release) || volume.has_former_data() {
        spawn_attendant(own, credentials).map_err(|error| error.to_string())?;
    }
    Err(failed(Path::new(program))(server.exec()))
}

/// Runs [`attend`] in a child process, with this process's options.
fn spawn_attendant(own: Ordinal, credentials: u64) -> io::Result<Child> {
    let options = env::args_os().skip(1).take_while(|word| word != "start");
    let arguments = ["attend", &own.to_string(), &credentials.to_string()];
    Command::new(env::current_exe()?).args(options).args(arguments).spawn()
}

/// Moves aside data of a former member or another cluster, and on Raft waits until this pod is a
/// member. Returns the membership if a quorum has confirmed it.
///
/// `standing` compares the volume's cluster and member IDs with that membership. Without a quorum,
/// it never moves data: a volume with data resumes, and an empty one may bootstrap. With a quorum,
/// an empty volume joins if the cluster lists this pod, and otherwise gets `Wait`. After data has
/// been moved aside, the loop judges the volume again as an empty one.
async fn settle(volume: &Volume<'_>, own: Ordinal) -> Result<Option<View>> {
    let release = volume.0;
    let ask = async || members::confirmed(release).await;
    let (mut view, mut has_warned) = (within(POLL, &ask).await.ok(), false);
    loop {
        let cluster = view.as_ref().map(|it| it.cluster);
        match standing(volume.stored(own), view.as_ref().map(|it| it.listing(own)).as_ref()) {
            DirectoryStatus::Former => warn(format!(
                "this volume has the data of a former member; moved it to {} until this pod is a \
                 healthy member again",
                volume.set_aside(&former(cluster))?.display()
            )),
            DirectoryStatus::Foreign => warn(format!(
                "this volume's data may be another cluster's; moved it to {}",
                volume.set_aside("other-cluster-")?.display()
            )),
            // Only Raft waits. A CASPaxos acceptor must be running before it can be added.
            DirectoryStatus::Wait if release.is_raft() => {
                if !std::mem::replace(&mut has_warned, true) {
                    warn("waiting until the chart's hook adds this pod to the members");
                }
                sleep(POLL).await;
                view = ask().await.ok().or(view);
            }
            DirectoryStatus::Bootstrap if release.restores => {
                return volume.mark(AWAITS_RESTORE, true).map(|()| None);
            }
            DirectoryStatus::Resume
            | DirectoryStatus::Bootstrap
            | DirectoryStatus::Join
            | DirectoryStatus::Wait => {
                return Ok(view);
            }
        }
    }
}

/// Returns the `--initial-cluster` flags, which a member with data ignores. `view` is the running
/// cluster's membership, as confirmed by a quorum. Without it, the flags describe a new cluster of
/// the `wanted` pods, which an empty member can start only if all the others are empty too.
fn initial_cluster(
    release: &Release,
    own: Ordinal,
    view: Option<&View>,
    wanted: BTreeSet<Ordinal>,
) -> Vec<String> {
    let of_pod = |n| format!("{}={}", release.pod(n), release.peer_url(n));
    let members = match view.filter(|it| it.members.all.contains(&own)) {
        None => Vec::from_iter(wanted.into_iter().map(of_pod)),
        Some(view) => Vec::from_iter(view.replicas.iter().map(|(id, it)| match it.ordinal {
            Some(n) if n == own => of_pod(n),
            Some(n) => format!("{}={}", release.pod(n), it.peer_url),
            None if it.name.is_empty() => format!("{id:x}={}", it.peer_url),
            None => format!("{}={}", it.name, it.peer_url),
        })),
    };
    let mut flags = vec![format!("--initial-cluster={}", members.join(","))];
    // `existing` is invalid unless the list has another member to join.
    if view.is_some() && members.len() > 1 {
        flags.push("--initial-cluster-state=existing".into());
    }
    flags
}

/// Runs the server once with `--force-new-cluster`.
async fn recover_replica(volume: &Volume<'_>, mut server: Command, own: Ordinal) -> Result {
    server.args(initial_cluster(volume.0, own, None, [own].into())).arg("--force-new-cluster");
    let mut child = server.spawn().map_err(|error| error.to_string())?;
    // 2381 is the chart's metrics port, which has no TLS.
    while !is_ready("http://127.0.0.1:2381").await {
        if !matches!(child.try_wait(), Ok(None)) {
            return volume.mark(RECOVERS, false).and(Err("the recovery has failed".into()));
        }
        sleep(POLL).await;
    }
    volume.mark(RECOVERS, false)?;
    kill_process(Pid::from_child(&child), Signal::TERM).map_err(|error| error.to_string())?;
    child.wait().map(drop).map_err(|error| error.to_string())
}

/// Whether the server needs SIGHUP to reload its users. gryadka-etcd has no users file.
fn reloads(release: &Release) -> bool {
    !release.is_raft() && (release.kind().has_tls || release.kind().has_users)
}

fn digest_of_credentials(release: &Release) -> u64 {
    let secrets = [release.tls(), release.passwords()].into_iter().flat_map(fs::read_dir).flatten();
    let files = secrets.flatten().map(|it| it.path()).chain([release.files.join("users")]);
    let contents = BTreeSet::from_iter(files).into_iter().flat_map(fs::read);
    xxh3_64(&Vec::from_iter(contents).join(&0))
}

/// Runs alongside the server. Sends it SIGHUP when the credentials' digest differs from `loaded`.
/// Once the member is healthy, deletes the former member's data that `settle` has moved aside.
pub async fn attend(release: &Release, own: Ordinal, mut loaded: u64) -> Result {
    let (volume, server) = (Volume(release), getppid().ok_or("the server has ended")?);
    while getppid() == Some(server) && (reloads(release) || volume.has_former_data()) {
        let digest = digest_of_credentials(release);
        // The server handles the signal only once it is listening.
        if reloads(release) && digest != loaded && TcpStream::connect("127.0.0.1:2379").is_ok() {
            let reload = |()| kill_process(server, Signal::HUP).map_err(|error| error.to_string());
            caspaxos_users::write(release).and_then(reload).unwrap_or_else(warn);
            loaded = digest;
        }
        // Keep the data that was moved aside until this pod is a ready member, and no member is
        // still being added or removed. Delete only the data that came from the current cluster.
        if volume.has_former_data()
            && is_ready(&release.url(own)).await
            // `true` asks for a membership that a quorum confirms.
            && let Ok(view) = members::read(release, own, true).await
            && view.listing(own).place == ListedMember::Started
            && view.members.unsettled.is_empty()
        {
            for path in volume.directories(&former(Some(view.cluster))) {
                warn(format!(
                    "deleting {}, because this member is healthy without it",
                    path.display()
                ));
                fs::remove_dir_all(&path).map_err(failed(&path)).unwrap_or_else(warn);
            }
        }
        sleep(5 * POLL).await;
    }
    Ok(())
}

/// Marks this pod's data to become a new cluster at the next start, and stops the container.
pub async fn recover(release: &Release, is_confirmed: bool) -> Result {
    if !is_confirmed {
        let why = "writes that this member has not stored would be lost; to accept that, add --yes-i-lose";
        return Err(why.into());
    }
    let find_ready = async || {
        let probe =
            |n| Box::pin(async move { is_ready(&release.url(n)).await.then_some(n).ok_or("") });
        Ok(futures::future::select_ok((0..MAX_REPLICAS).map(probe)).await?.0)
    };
    if let Ok(n) = within(Duration::from_secs(10), find_ready).await {
        return Err(format!(
            "the cluster has a quorum, and repairs itself: {} is ready",
            release.pod(n)
        ));
    }
    let volume = Volume(release);
    let record = read_facts(&volume.node()).record;
    if record.cluster.is_none() || record.stage != Stage::Intact {
        return Err("this pod has no intact data; choose another one, or restore a backup".into());
    }
    volume.mark(RECOVERS, true)?;
    warn(
        "this pod restarts as a new cluster; run `helm upgrade --reuse-values` to add the other pods",
    );
    kill_process(Pid::INIT, Signal::TERM).map_err(|error| error.to_string())
}
