//! Takes a data directory from whatever it holds to the point where a replica can start on it.
//!
//! A first start converts etcd's files if there are any, agrees on a cluster, and prepares the
//! store for it. It writes the member's [`Identity`] last, and repeats the rest after a crash.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Instant;

use disk::replace_json;
use etcd_bootstrap::agreement::{Candidate, Charter};
use etcd_bootstrap::origin::Origin;
use gryadka::config::HttpUrl;
use gryadka::identity::Nonce;
use gryadka::identity::start::Flags;
use gryadka::node::EtcdFront;
use gryadka::raft::{Admission, Member, Seeding};

use crate::bootstrap::Bootstrap;
use crate::bootstrapping::{Bootstrapping, Outcome};
use crate::conversion::{Source, open_store};
use crate::identity::{self, Identity, STORE};
use crate::layout::{Layout, create_private, failed, remove, rename};
use crate::plan::Plan;
use crate::survey::{self, CONVERTED, Found, RECORD, Record};

/// The [`Record`], once the member has its identity.
const FOUNDED: &str = "founded.json";

/// Returns who this member is. etcd cannot use the directory afterwards.
pub fn prepare(plan: &Plan, found: Found, front: &EtcdFront) -> Result<Identity, String> {
    let (layout, own) = (&plan.member.layout, plan.member.layout.own());
    if layout.is_half_guarded() {
        layout.guard()?;
    }
    let identity = match found {
        Found::Member => Identity::establish(&own, &plan.bootstrap)?,
        Found::Converted(identity) => {
            identity.write(&own)?;
            layout.guard()?;
            fs::remove_file(own.join(CONVERTED)).map_err(failed(&own))?;
            disk::sync_directory(&own).map_err(failed(&own))?;
            identity
        }
        Found::Candidate(record) => match *record {
            Record { candidate, charter: Some(charter), .. } => enter(layout, candidate, charter)?,
            Record { candidate, .. } => bootstrap_cluster(plan, front, move || Ok(candidate))?,
        },
        Found::Etcd => {
            let (layout, cost) = (layout.clone(), front.options.bcrypt_cost);
            bootstrap_cluster(plan, front, move || convert(&layout, cost))?
        }
        Found::Nothing => {
            check_empty(plan)?;
            if own.join(STORE).exists() {
                discard(layout)?;
            }
            match plan.bootstrap.as_ref()? {
                Bootstrap::Existing { .. } => Identity::establish(&own, &plan.bootstrap)?,
                Bootstrap::New { id, members } => {
                    let origin = Origin::empty(members.clone());
                    let candidate = Candidate::new(*id, Nonce(rand::random()), origin);
                    bootstrap_cluster(plan, front, move || Ok(candidate))?
                }
            }
        }
    };
    if own.join(RECORD).exists() {
        // Founding must never be repeated on a store that has served.
        rename(&own.join(RECORD), &own.join(FOUNDED))?;
    }
    layout.guard().map(|()| identity)
}

/// Fails unless a member without data may start with these settings.
pub fn check_empty(plan: &Plan) -> Result<(), String> {
    let layout = &plan.member.layout;
    let is_new = matches!(plan.bootstrap.as_ref()?, Bootstrap::New { .. });
    match is_new && layout.is_guarded() && !layout.own().exists() {
        true => Err(format!(
            "{} is gone, although this server has used the directory; put it back, finish \
             `snapshot restore`, or delete {} to start empty",
            layout.own().display(),
            layout.member().display()
        )),
        false => Ok(()),
    }
}

/// The charter for initial members that start later; none on a member that was added.
pub fn charter(layout: &Layout) -> Option<Charter> {
    let record = survey::read::<Record>(&layout.own().join(FOUNDED)).ok().flatten();
    record?.charter
}

/// Deletes data that nobody relies on. A partly deleted store must not look like a complete one.
fn discard(layout: &Layout) -> Result<(), String> {
    let (own, staged) = (layout.own(), layout.staged());
    remove(&staged)?;
    if own.exists() { rename(&own, &staged).and_then(|()| remove(&staged)) } else { Ok(()) }
}

fn convert(layout: &Layout, bcrypt_cost: u32) -> Result<Candidate, String> {
    let (source, began) = (Source::open(layout, false)?, Instant::now());
    let (own, staged) = (layout.own(), layout.staged());
    log::info!("converting etcd's data in {}", layout.member().display());
    discard(layout)?;
    let converted = source.convert(&staged.join(STORE), bcrypt_cost).and_then(|origin| {
        let candidate = Candidate::new(source.history.id, Nonce(rand::random()), origin);
        write_record(&staged, &candidate, None, &[])?;
        rename(&staged, &own).map(|()| candidate)
    });
    match &converted {
        Ok(_) => log::info!("converted etcd's data in {:.1?}", began.elapsed()),
        // It may have filled the disk that etcd needs. The next start removes what is left.
        Err(_) => drop(remove(&staged)),
    }
    converted
}

fn bootstrap_cluster(
    plan: &Plan,
    front: &EtcdFront,
    prepare: impl FnOnce() -> Result<Candidate, String> + Send + 'static,
) -> Result<Identity, String> {
    let layout = &plan.member.layout;
    if plan.forces_new_cluster && (layout.has_etcd_files()? || layout.own().join(STORE).exists()) {
        let mut candidate = prepare()?;
        candidate.origin.members.insert(candidate.id, vec![plan.member.peer_url.clone()]);
        let charter = candidate.alone();
        return enter(layout, candidate, charter);
    }
    let record = survey::read::<Record>(&layout.own().join(RECORD)).ok().flatten();
    let bootstrapping = Bootstrapping {
        front,
        election_timeout: plan.member.election_timeout(),
        initial_urls: plan.bootstrap.as_ref().map(Bootstrap::urls).unwrap_or_default(),
        flags: Flags {
            self_repair: plan.node.self_repair,
            replaces_cluster: plan.forces_new_cluster || plan.node.await_restore,
            can_be_called: true,
            ..Flags::default()
        },
        member_urls: record.map(|record| record.member_urls).unwrap_or_default(),
        save: &|candidate, member_urls| bind(layout, candidate, None, member_urls),
    };
    match bootstrapping.run(prepare)? {
        (candidate, Outcome::Bootstrap(charter)) => enter(layout, candidate, *charter),
        (_, Outcome::Rejoin(identity)) => identity.write(&layout.own()).map(|()| identity),
    }
}

/// Records what others may rely on. etcd must not accept another write after that.
fn bind(
    layout: &Layout,
    candidate: &Candidate,
    charter: Option<&Charter>,
    member_urls: &[HttpUrl],
) -> Result<(), String> {
    create_private(&layout.own())?;
    if charter.is_some() || candidate.promise != (0, 0) {
        layout.guard()?;
    }
    write_record(&layout.own(), candidate, charter, member_urls)
}

fn write_record(
    own: &Path,
    candidate: &Candidate,
    charter: Option<&Charter>,
    member_urls: &[HttpUrl],
) -> Result<(), String> {
    let record = Record {
        candidate: candidate.clone(),
        charter: charter.cloned(),
        member_urls: member_urls.into(),
    };
    replace_json(&own.join(RECORD), &record).map_err(failed(own))
}

/// Prepares the store for a chosen charter.
fn enter(layout: &Layout, candidate: Candidate, charter: Charter) -> Result<Identity, String> {
    bind(layout, &candidate, Some(&charter), &[])?;
    let (Candidate { id, nonce, origin: own, .. }, store) = (candidate, layout.own().join(STORE));
    let Charter { cluster, origin, urls, founders } = charter;
    let is_founder = founders.contains_key(&id);
    let keeps_state = is_founder && own.has_state_of(&origin);
    log::info!(
        "cluster {cluster} has been founded by {} of {} members",
        founders.len(),
        urls.len()
    );
    if !keeps_state {
        log::info!("this member gets the cluster's data from the leader");
        remove(&store)?;
    } else if own.data.is_some() && !identity::has_store(&layout.own()) {
        return Err(format!("{} is gone; restore a snapshot on all members", store.display()));
    }
    if is_founder {
        let disk = open_store(&store, id)?;
        if keeps_state {
            let member = |(id, url): (&u64, &HttpUrl)| match origin.voters.contains(id) {
                true => {
                    (*id, Member { peer_url: url.to_string(), nonce: founders.get(id).copied() })
                }
                false => (*id, Member::new(url.to_string(), Admission::Learner)),
            };
            let members = BTreeMap::from_iter(urls.iter().map(member));
            Seeding::new(disk.clone())
                .and_then(|it| it.finish(members, origin.voters, origin.removed))
                .map_err(|error| error.to_string())?;
        }
        Seeding::belong(&disk, cluster, nonce).map_err(|error| error.to_string())?;
        identity::note_joined(&layout.own());
    }
    let identity = Identity { id, members: urls, join: !is_founder };
    identity.write(&layout.own()).map(|()| identity)
}
