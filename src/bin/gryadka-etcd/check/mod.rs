//! `--check`: reports what would block a switch from etcd, or behave differently, without changing
//! anything. Start at `check`, which fills in a `Report`. `--rehearse` adds a `rehearsal` to it.
//!
//! The *switch* replaces etcd with `gryadka-etcd` on the same flags and data directory. Its first
//! start *converts* etcd's files into this server's store. `given` holds etcd's settings as they
//! were passed, and the `Plan` is their validated translation. A report's *problems* would block
//! the switch, and its *notes* only describe differences.

mod behaviour;
mod peers;
mod rehearsal;
pub mod report;

use std::io::ErrorKind;
use std::path::Path;
use std::time::SystemTime;

use config::etcd::certificates::{Authorities, Certificates};
use config::etcd::raw_settings::RawSettings;
use config::{Endpoint, Listeners};
use gryadka::node::{self, StartError};
use kv::floor::{revision_floor, width_warning};
use net::tls::Tls;
use raft::bootstrap::etcd::directory::{Owner, check_empty};
use rustix::fs::{Access, access};

use self::report::{LiveData, MAX_LISTED_KEYS, Report};
use crate::data_directory::conversion::{Source, discard};
use crate::data_directory::inspection::{explain, survey};
use crate::data_directory::layout::free_bytes;
use crate::plan::Plan;

/// The store's overhead per version of a key, including the space reserved for deleting it.
const RECORD_BYTES: u64 = 100;
/// The space for the store's open segment, its next segment and its reserve.
const FIXED_BYTES: u64 = 160 << 20;
/// The memory that a conversion needs for each version, apart from its key.
const VERSION_MEMORY_BYTES: u64 = 300;
/// The most attempts to read etcd's files. A running etcd may compact or rotate its WAL during one.
const ATTEMPTS: usize = 3;

/// Returns the text to print, and whether the switch will work.
pub fn check(mut given: RawSettings, rehearses: bool) -> (String, bool) {
    let mut report = Report::default();
    if let Some((plan, peer_tls)) = report.settings(&mut given) {
        report.directory(&plan, peer_tls);
        if rehearses && report.problems.is_empty() {
            rehearsal::rehearse(&mut report, &plan, &given);
        }
    }
    report.render("ready for the switch")
}

impl Report {
    /// Checks the settings, for both `--check` and `--check-return` (the way back to etcd). Returns
    /// the plan, and the TLS settings for peers.
    pub fn settings(&mut self, given: &mut RawSettings) -> Option<(Plan, Option<Tls>)> {
        let plan = self.plan(given)?;
        self.listeners(&plan);
        self.problems.extend(plan.logging.unwritable_files());
        let peer_tls = self.certificates(&plan);
        Some((plan, peer_tls))
    }

    /// Builds the plan. Each rejected setting is reported and dropped, to find further problems.
    fn plan(&mut self, given: &mut RawSettings) -> Option<Plan> {
        self.problems.append(&mut given.hazards);
        let plan = loop {
            match Plan::new(given) {
                Ok(plan) => break plan,
                Err(why) => {
                    // An error about one setting begins with `--NAME:`.
                    let name = why.strip_prefix("--").and_then(|it| it.split_once(':'));
                    let can_go_on = name.is_some_and(|(name, _)| given.unset(name));
                    self.problems.extend((!self.problems.contains(&why)).then_some(why));
                    can_go_on.then_some(())?;
                }
            }
        };
        self.notes.extend(plan.notes.iter().map(|(_, line)| line.clone()));
        if plan.node.api.quota_bytes.is_none() {
            self.notes.push("there is no quota unless --quota-backend-bytes is set".into());
        }
        if !given.has("auto-compaction-mode") && !given.has("auto-compaction-retention") {
            let line = "unlike in etcd, the oldest history is compacted when the quota, memory or \
                        disk runs short; to keep all of it, set --auto-compaction-retention=0";
            self.notes.push(line.into());
        }
        Some(plan)
    }

    /// Tries to bind the listeners. An address in use is fine, as etcd may be listening there.
    fn listeners(&mut self, plan: &Plan) {
        let Listeners { endpoints, hosts, .. } = &plan.node.listeners;
        if hosts.whitelist.is_empty() && endpoints.iter().any(Endpoint::is_plain_loopback) {
            let line = "unlike in etcd, plain HTTP on loopback gets 421 under a foreign Host; if a \
                        local proxy passes a name with dots, set --host-whitelist=local,NAME";
            self.notes.push(line.into());
        }
        for endpoint in endpoints {
            match actix::System::new()
                .block_on(async { node::try_endpoints(std::slice::from_ref(endpoint)) })
            {
                Err(StartError::Listen { error, .. }) if error.kind() == ErrorKind::AddrInUse => {}
                result => self.problems.extend(result.err().map(|error| error.to_string())),
            }
        }
    }

    /// Checks that the client and peer certificates load. Returns the TLS settings for peers.
    fn certificates(&mut self, plan: &Plan) -> Option<Tls> {
        let mut load = |certificates: &Option<Certificates>, is_needed: bool| {
            let mut certificates = certificates.clone()?;
            let scratch = certificates.generated.as_ref().map(|_| tempfile::tempdir());
            if let Some(Ok(scratch)) = &scratch {
                self.notes.push("auto-tls generates new certificates".into());
                certificates.own =
                    (scratch.path().join("cert.pem"), scratch.path().join("key.pem"));
            } else if let Some(Err(error)) = scratch {
                self.problems.push(format!("cannot create a temporary directory: {error}"));
                return None;
            }
            if let Authorities::File(file) = &certificates.authorities
                && let Ok((unusable @ 1.., all)) = net::tls::unusable_authorities(file)
            {
                let lines = if unusable == all { &mut self.problems } else { &mut self.notes };
                lines.push(format!(
                    "{}: the certificates that {unusable} of {all} CAs have signed will be \
                     rejected; keys must be RSA of at least 2,048 bits, P-256, P-384, P-521 or \
                     Ed25519",
                    file.display()
                ));
            }
            let lines = if is_needed { &mut self.problems } else { &mut self.notes };
            certificates.load().map_err(|why| lines.push(why)).ok()
        };
        let (client, peer) =
            (load(&plan.client_tls, true), load(&plan.peer_tls, plan.peers_need_tls()));
        if client.is_some() {
            let line = "clients' certificates cannot be checked from here; \
                        docs/reference/security.md lists the kinds that are rejected";
            self.notes.push(line.into());
        }
        peer
    }

    fn directory(&mut self, plan: &Plan, peer_tls: Option<Tls>) {
        let layout = &plan.member.layout;
        for path in [layout.member(), layout.snap(), layout.wal()] {
            let existing = existing(&path);
            if let Err(error) = access(existing, Access::WRITE_OK) {
                self.problems.push(format!("{} cannot be written: {error}", existing.display()));
            }
        }
        // Find out whose data the directory holds. `true` makes it a dry run, which writes nothing.
        match survey(&plan.member, true) {
            Err(why) => self.problems.push(why),
            Ok((facts, Owner::Nobody)) => {
                let error = check_empty(&facts, &plan.directory_flags()).err();
                self.problems.push(error.map(|it| explain(layout, it)).unwrap_or_else(|| {
                    let directory = layout.data_dir.display();
                    format!("{directory} holds no data of etcd; pass the member's own --data-dir")
                }))
            }
            Ok((_, Owner::Etcd)) => {
                let mut attempts = (1..ATTEMPTS).map(|_| Report::of_data(plan));
                let read = attempts.find(|(_, source)| source.is_some());
                let (report, source) = read.unwrap_or_else(|| Report::of_data(plan));
                self.problems.extend(report.problems);
                self.notes.extend(report.notes);
                self.data = report.data;
                if let Some((source, revision)) = source {
                    peers::check(self, plan, (&source, revision), peer_tls);
                }
            }
            Ok(_) => self.notes.push("this directory already belongs to gryadka-etcd".into()),
        }
    }

    /// Checks all of etcd's files. Also returns the opened files and their revision, if readable.
    fn of_data(plan: &Plan) -> (Report, Option<(Source, i64)>) {
        let mut report = Report::default();
        let source = report.read(plan).map_err(|why| report.problems.push(why)).ok();
        (report, source)
    }

    fn read(&mut self, plan: &Plan) -> Result<(Source, i64), String> {
        // `true`: etcd may be running.
        let source = Source::open(&plan.member.layout, true)?;
        self.problems.extend(source.obstacles(plan.skips_v2_keys));
        self.notes.extend(source.omissions(plan.skips_v2_keys)?);
        if plan.forces_new_cluster {
            let has_peers = source.directory.is_live() && source.history.members.current.len() > 1;
            let lines = if has_peers { &mut self.problems } else { &mut self.notes };
            lines.push(
                "--force-new-cluster would make this the only member of a new cluster".into(),
            );
        }
        let (mut bytes, mut versions, mut key_bytes, mut too_large) = (0, 0, 0, 0);
        let inspect = |record: &mut mvcc::Record| {
            bytes += RECORD_BYTES + (2 * record.kv.key.len() + record.kv.value.len()) as u64;
            (versions, key_bytes) = (versions + 1, key_bytes + record.kv.key.len() as u64);
            if let Err(error) = mvcc::check_size(&record.kv.key, &record.kv.value) {
                too_large += 1;
                self.problems.extend((too_large <= MAX_LISTED_KEYS).then(|| error.to_string()));
                record.kv.value.clear();
            }
        };
        let contents = source.read_database(inspect, discard)?;
        if plan.forces_new_cluster {
            let floor = revision_floor(contents.revision, plan.bump, SystemTime::now());
            let floor = floor.map_err(|error| error.to_string())? as u64;
            self.notes.extend(width_warning(contents.revision as u64, floor).map(String::from));
        }
        if too_large > MAX_LISTED_KEYS {
            self.problems.push(format!("{} more are too large", too_large - MAX_LISTED_KEYS));
        }
        if source.history.is_restored {
            let digest = contents.digest();
            self.notes
                .push(format!("this is a restore; all members must show digest {digest:016x}"));
        }
        if plan.node.api.quota_bytes.is_some_and(|quota| bytes > quota) {
            self.notes.push(format!("about {} MiB of data may exceed the quota", bytes >> 20));
        }
        // Double the space in a cluster: a snapshot is a file on both its sender and its receiver.
        let copies = if source.history.members.current.len() > 1 { 2 } else { 1 };
        self.space(&plan.member.layout.member(), copies * bytes + FIXED_BYTES);
        self.data = source.directory.is_live().then(|| LiveData {
            member: source.history.id,
            is_learner: !source.members().voters.contains(&source.history.id),
            versions,
            store_bytes: bytes + FIXED_BYTES,
            memory_bytes: versions * VERSION_MEMORY_BYTES + 2 * key_bytes + FIXED_BYTES,
        });
        Ok((source, contents.revision))
    }

    fn space(&mut self, directory: &Path, needed: u64) {
        let Some(free) = free_bytes(directory) else { return };
        let line =
            format!("the switch needs up to {} MiB, and {} MiB are free", needed >> 20, free >> 20);
        if free < needed { self.problems.push(line) } else { self.notes.push(line) }
    }
}

/// Returns the path if it exists, and otherwise its nearest ancestor that does.
fn existing(path: &Path) -> &Path {
    path.ancestors().find(|it| it.exists()).unwrap_or(Path::new("."))
}
