//! Executes the [plans](raft::bootstrap::etcd::directory) that make a data directory ready for a
//! replica. `prepare` alternates between reading the directory and executing the actions planned
//! for it, such as converting etcd's data, bootstrapping a cluster or joining a running one.
//!
//! It runs at every start of `gryadka-etcd`, before the node starts. To bootstrap, the initial
//! members choose the cluster's initial state, a `BootstrapRecord`, by single-decree Paxos. A
//! `Candidate` is one member's state in that agreement, and a `Record` stores both in a file. A
//! `Nonce` is the random ID of a member's store.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::identity::Nonce;
use ::identity::start::Flags;
use gryadka::node::{OpenedEarly, ReservedPorts};
use os::address::HttpUrl;
use raft::bootstrap::etcd::agreement::{BootstrapRecord, Candidate};
use raft::bootstrap::etcd::directory;
use raft::bootstrap::etcd::directory::{Action, Identity, Record, Responses};
use raft::bootstrap::etcd::origin::Origin;
use raft::{Admission, Member, StoreBuilder};
use service::node::context::Context;
use storage::{Directory, Disk, RealDirectory, replace_json};

use crate::bootstrap::{Bootstrapping, Outcome};
use crate::data_directory::conversion::{Source, open_store};
use crate::data_directory::identity::STORE;
use crate::data_directory::inspection::{CONVERTED, RECORD, explain, inspect, read_facts};
use crate::data_directory::layout::{Layout, create_private, failed, remove, rename};
use crate::data_directory::{identity, inspection};
use crate::initial_cluster::Bootstrap;
use crate::plan::Plan;

/// The file to which the [`Record`] is renamed once the member has its identity.
const FOUNDED: &str = "founded.json";
/// How long a new member looks for itself in the member list before it exits.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the member's identity and whether it has data. Afterwards etcd cannot use the directory.
/// `forces_new_cluster` says that `--force-new-cluster` takes effect at this start. `early` holds
/// the client ports and the store that are already open, for the node to take over.
pub fn prepare(
    plan: &Plan,
    context: &Arc<Context>,
    forces_new_cluster: bool,
    early: &mut OpenedEarly,
) -> Result<(Identity, bool), String> {
    let (layout, own) = (&plan.member.layout, plan.member.layout.own());
    let flags = directory::Flags { forces_new_cluster, ..plan.directory_flags() };
    let mut responses = Responses::default();
    loop {
        let actions = directory::plan(&read_facts(&plan.member)?, &flags, &responses);
        for action in actions.map_err(|error| explain(layout, error))? {
            match action {
                // `false`: this is not a dry run.
                Action::Inspect(inspection) => inspect(layout, inspection, false, &mut responses)?,
                Action::Guard => layout.guard()?,
                Action::Discard => discard(layout)?,
                Action::DeleteStore => {
                    log::info!("this member gets the cluster's data from the leader");
                    remove(&own.join(STORE))?;
                }
                Action::LookUp => responses.listed = Some(look_up(plan, context)),
                Action::Bootstrap { source, is_alone, member_urls } => {
                    let ports = Cell::from_mut(&mut early.ports);
                    bootstrap(plan, context, source, is_alone, member_urls, ports)?;
                }
                Action::Seed { record, keeps_state } => {
                    let store = seed(&own, *record, keeps_state)?;
                    // A forced recovery opens the store itself.
                    early.store = (!forces_new_cluster).then_some(store);
                }
                Action::WriteIdentity(identity) => identity::write(&identity, &own)?,
                Action::DeleteConverted => {
                    let removed = fs::remove_file(own.join(CONVERTED));
                    removed.and_then(|()| storage::sync_directory(&own)).map_err(failed(&own))?;
                }
                Action::RetireRecord => rename(&own.join(RECORD), &own.join(FOUNDED))?,
                Action::Run { identity, has_data } => return Ok((identity, has_data)),
            }
        }
    }
}

/// Asks the running cluster for the ID under which this member was added.
fn look_up(plan: &Plan, context: &Arc<Context>) -> Result<Identity, String> {
    let Ok(Bootstrap::Existing { own, others }) = &plan.bootstrap else { unreachable!("it joins") };
    let (id, members) =
        actix::System::new().block_on(peer::discover(context, own, others, JOIN_TIMEOUT))?;
    Ok(Identity { id, members, join: true })
}

/// Returns the agreed initial state of the cluster, for initial members that start late. `None` on
/// a member that was added later.
pub fn bootstrap_record(layout: &Layout) -> Option<BootstrapRecord> {
    let record = inspection::read::<Record>(&layout.own().join(FOUNDED)).ok().flatten();
    record?.bootstrap_record
}

/// Deletes this server's data. It is renamed first, so a partly deleted store never looks complete.
fn discard(layout: &Layout) -> Result<(), String> {
    let (own, staged) = (layout.own(), layout.staged());
    remove(&staged)?;
    if own.exists() { rename(&own, &staged).and_then(|()| remove(&staged)) } else { Ok(()) }
}

/// Builds this server's store from etcd's files. It appears under its final name only when
/// complete.
fn convert(layout: &Layout, bcrypt_cost: u32, skips_v2_keys: bool) -> Result<Candidate, String> {
    let (source, began) = (Source::open(layout, false)?, Instant::now());
    let (own, staged) = (layout.own(), layout.staged());
    log::info!("converting etcd's data in {}", layout.member().display());
    discard(layout)?;
    // A rehearsal that was killed has left its files, whose space the conversion may need.
    if let Err(why) = remove(&layout.rehearsal()) {
        log::warn!("delete the files that a rehearsal has left: {why}");
    }
    let converted = source
        .convert(&staged.join(STORE), bcrypt_cost, skips_v2_keys, &|| Ok(()))
        .and_then(|origin| {
            let candidate = Candidate::new(source.history.id, Nonce(rand::random()), origin);
            let record = Record { candidate, bootstrap_record: None, member_urls: Vec::new() };
            write_record(&staged, &record)?;
            rename(&staged, &own).map(|()| record.candidate)
        });
    match &converted {
        Ok(_) => log::info!("converted etcd's data in {:.1?}", began.elapsed()),
        // Remove the partial store, as etcd may need the disk. The next start removes any rest.
        Err(_) => drop(remove(&staged)),
    }
    converted
}

/// Agrees with the other initial members on a new cluster, and records the result. With `is_alone`,
/// this member is the only one. `member_urls` are the URLs at which it has seen members of an
/// existing cluster. If it turns out to have lost its data, it records its identity to rejoin.
fn bootstrap(
    plan: &Plan,
    context: &Arc<Context>,
    source: directory::Source,
    is_alone: bool,
    member_urls: Vec<HttpUrl>,
    ports: &Cell<ReservedPorts>,
) -> Result<(), String> {
    let (layout, cost) = (&plan.member.layout, plan.node.api.bcrypt_cost);
    let initial = match &plan.bootstrap {
        Ok(Bootstrap::New(initial)) => initial.clone(),
        Ok(Bootstrap::Existing { .. }) | Err(_) => Default::default(),
    };
    let (id, origin, files) = (initial.own, Origin::empty(initial.urls.clone()), layout.clone());
    // The wait for the other members may be long, and a disk may be mounted meanwhile.
    let opened = RealDirectory::at(&layout.data_dir).map_err(failed(&layout.data_dir))?;
    let (same, skips_v2_keys) = (opened.clone(), plan.skips_v2_keys);
    let prepare = move || match source {
        directory::Source::Etcd => {
            check_in_place(&same).and_then(|()| convert(&files, cost, skips_v2_keys))
        }
        directory::Source::Recorded(candidate) => Ok(*candidate),
        directory::Source::Flags => Ok(Candidate::new(id, Nonce(rand::random()), origin)),
    };
    let bootstrapping = Bootstrapping {
        context,
        election_timeout: plan.member.election_timeout(),
        initial,
        initial_urls: plan.bootstrap.as_ref().map_or_default(Bootstrap::urls),
        flags: Flags {
            self_repair: plan.member.self_repair,
            // With `--await-restore`, the new cluster is meant to replace any earlier one.
            replaces_cluster: plan.member.await_restore,
            // The member has a peer listener, on which an existing cluster could reach it.
            can_be_called: true,
            ..Flags::default()
        },
        // Empty members with self-repair need all initial members to bootstrap, as an absent one
        // may have an earlier cluster's data. An operator's `--await-restore` can lower that to a
        // majority. The Helm chart passes the flag automatically, so it sets `restore_needs_all`.
        awaits_restore: plan.member.await_restore && !plan.restore_needs_all,
        member_urls,
        ports,
        save: &|me, urls| {
            check_in_place(&opened)?;
            bind(
                layout,
                &Record { candidate: me.clone(), bootstrap_record: None, member_urls: urls.into() },
            )
        },
    };
    let (candidate, bootstrap_record) = if is_alone {
        let mut candidate = prepare()?;
        candidate.origin.members.insert(candidate.id, vec![plan.member.peer_url.clone()]);
        let bootstrap_record = candidate.alone();
        (candidate, bootstrap_record)
    } else {
        let outcome = bootstrapping.run(prepare)?;
        check_in_place(&opened)?;
        match outcome {
            (candidate, Outcome::Bootstrap(bootstrap_record)) => (candidate, *bootstrap_record),
            (_, Outcome::Rejoin(identity)) => return identity::write(&identity, &layout.own()),
        }
    };
    let (cluster, founders, all) =
        (bootstrap_record.cluster, bootstrap_record.founders.len(), bootstrap_record.urls.len());
    log::info!("cluster {cluster} has been founded by {founders} of {all} members");
    bind(
        layout,
        &Record { candidate, bootstrap_record: Some(bootstrap_record), member_urls: Vec::new() },
    )
}

/// Fails if the data directory's path no longer leads to the directory that the start inspected.
fn check_in_place(opened: &RealDirectory) -> Result<(), String> {
    let path = opened.location();
    opened.is_at_its_path().map_err(failed(path))?.then_some(()).ok_or_else(|| {
        format!(
            "{} is no longer the directory that this member opened: it was deleted, moved or \
             mounted over; start the member again",
            path.display()
        )
    })
}

/// Persists the bootstrap state. Once this member has promised a ballot or knows the cluster's
/// initial state, others may rely on its data, so etcd is first locked out of the directory.
fn bind(layout: &Layout, record: &Record) -> Result<(), String> {
    create_private(&layout.own())?;
    if record.bootstrap_record.is_some() || record.candidate.promise != (0, 0) {
        layout.guard()?;
    }
    write_record(&layout.own(), record)
}

fn write_record(own: &Path, record: &Record) -> Result<(), String> {
    replace_json(&own.join(RECORD), record).map_err(failed(own))
}

/// Prepares an initial member's store for the initial cluster state that the members agreed on.
/// `keeps_state` says that the member already has that state. Otherwise its store stays empty until
/// the first leader sends a snapshot.
fn seed(own: &Path, record: Record, keeps_state: bool) -> Result<Disk, String> {
    let Record { candidate, bootstrap_record, .. } = record;
    let BootstrapRecord { cluster, origin, urls, founders } =
        bootstrap_record.expect("it is chosen");
    let disk = open_store(&own.join(STORE), candidate.id)?;
    if keeps_state {
        let member = |(id, url): (&u64, &HttpUrl)| match origin.voters.contains(id) {
            true => (*id, Member { peer_url: url.to_string(), nonce: founders.get(id).copied() }),
            false => (*id, Member::new(url.to_string(), Admission::Learner)),
        };
        let members = BTreeMap::from_iter(urls.iter().map(member));
        StoreBuilder::new(disk.clone())
            .and_then(|it| it.finish(members, origin.voters, origin.removed))
            .map_err(|error| error.to_string())?;
    }
    StoreBuilder::belong(&disk, cluster, candidate.nonce).map_err(|error| error.to_string())?;
    identity::note_joined(own);
    Ok(disk)
}
