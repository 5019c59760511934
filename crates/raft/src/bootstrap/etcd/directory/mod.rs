//! Decides who owns the data in a `gryadka-etcd` directory, and how to prepare it for a start.
//!
//! The server reads the directory into [`Facts`], executes the actions of [`plan`], and repeats
//! both until one is [`Action::Run`]. The node then has [its own plan](identity::start) for the
//! store. The member's [`Identity`] is written last, so after a crash the earlier actions are
//! repeated. Nothing here ever chooses between two sets of data.
//!
//! `gryadka-etcd` can start on etcd's data directory, and then *converts* etcd's files into its own
//! *store*. To *guard* a directory is to set etcd's files aside and lock etcd out. A *charter* is
//! the initial state of a new cluster, on which its members agree
//! (`bootstrap/etcd/agreement/mod.rs`). The *repair record* is a file outside the store, in which
//! self-repair keeps the cluster's members.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use identity::ReplicaId;
use os::address::HttpUrl;
use serde::{Deserialize, Serialize};

use crate::bootstrap::etcd::agreement::{BootstrapRecord, Candidate};

/// Where this server keeps its data within etcd's data directory.
pub const OWN_DIRECTORY: &str = "member/gryadka";
/// The file in that directory that holds the [`Identity`].
pub const IDENTITY_FILE: &str = "member.json";

/// This member's identity. The store's membership, once it exists, overrides `members`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub id: ReplicaId,
    pub members: BTreeMap<ReplicaId, HttpUrl>,
    /// Whether the member joins a running cluster, instead of being one of its initial members.
    pub join: bool,
}

/// An initial member's durable state while it bootstraps its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub candidate: Candidate,
    /// The charter, once it is known to be chosen.
    #[serde(rename = "charter")]
    pub bootstrap_record: Option<BootstrapRecord>,
    /// Where this member, while it had no data, has seen members of an existing cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub member_urls: Vec<HttpUrl>,
}

/// The identity file of release 0.3.0, which left etcd's files in place after a conversion.
#[derive(Clone, Deserialize)]
pub struct Converted {
    pub id: ReplicaId,
    pub members: BTreeMap<ReplicaId, HttpUrl>,
    pub etcd_digest: u64,
}

/// The contents of a directory. An unreadable file is an error only if it is needed.
#[derive(Clone)]
pub struct Facts {
    /// Whether etcd is locked out.
    pub is_guarded: bool,
    /// Whether locking etcd out was interrupted.
    pub is_half_guarded: bool,
    /// Whether etcd or a restore has left anything that has not been set aside.
    pub has_etcd_files: bool,
    pub has_unfinished_conversion: bool,
    pub has_own_directory: bool,
    /// Whether the store's directory exists. An empty directory does not count for `has_store`,
    /// because it may be a mount point without its volume.
    pub has_store_directory: bool,
    pub has_store: bool,
    /// Whether a file says that the store has been part of a cluster.
    pub has_joined: bool,
    pub has_repair_record: bool,
    pub identity: Result<Option<Identity>, Error>,
    /// The identity according to the repair record, which lists the members.
    pub recorded_identity: Option<Identity>,
    pub converted: Result<Option<Converted>, Error>,
    pub record: Result<Option<Record>, Error>,
}

/// The operator's settings.
#[derive(Clone)]
pub struct Flags {
    pub self_repair: bool,
    pub forces_new_cluster: bool,
    /// Whether a member without data joins an existing cluster instead of bootstrapping one. The
    /// error says why the `initial-*` settings are invalid.
    pub joins: Result<bool, String>,
}

/// The results of earlier actions during this start.
#[derive(Default)]
pub struct Responses {
    /// Whether the store has been part of a cluster. Until then it holds no vote and no entry.
    pub has_served: Option<bool>,
    /// Whether etcd's files are still those that release 0.3.0 converted.
    pub are_converted: Option<bool>,
    /// This member's identity according to the cluster.
    pub listed: Option<Result<Identity, String>>,
}

/// A check that runs only on demand, because it is costly and may write to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    OpenStore,
    /// Compares etcd's database with this digest, which it had when it was converted.
    CompareEtcdFiles(u64),
}

/// Whose data a directory holds.
#[derive(Debug, PartialEq, Eq)]
pub enum Owner {
    /// A member that belongs to a cluster, or is joining one.
    Member(Identity),
    /// A member that release 0.3.0 converted. Any etcd files predate that conversion.
    Converted(Identity),
    /// A candidate that resumes bootstrapping a cluster.
    Candidate(Box<Record>),
    /// The data belongs to etcd. Nothing has relied on any data that this server left there.
    Etcd,
    Nobody,
    Unknown(Inspection),
}

/// The source of a member's initial state when it bootstraps a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// etcd's files, which the member converts first.
    Etcd,
    Recorded(Box<Candidate>),
    Flags,
}

/// One step. Each is durable before the next begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Inspect(Inspection),
    /// Sets etcd's files aside, and locks etcd out.
    Guard,
    /// Deletes all data of this server.
    Discard,
    DeleteStore,
    /// Asks the peers listed in the flags for this member's identity.
    LookUp,
    /// Runs the agreement and records the charter. A member that turns out to have lost its data
    /// records its identity instead.
    Bootstrap {
        source: Source,
        /// Whether to bootstrap a cluster of only this member, for `--force-new-cluster`.
        is_alone: bool,
        member_urls: Vec<HttpUrl>,
    },
    /// Initializes an initial member's store, with the cluster's first state if `keeps_state`.
    Seed {
        record: Box<Record>,
        keeps_state: bool,
    },
    WriteIdentity(Identity),
    /// Deletes the identity file of release 0.3.0.
    DeleteConverted,
    /// Renames the [`Record`], because a store that has served must never bootstrap again.
    RetireRecord,
    Run {
        identity: Identity,
        has_data: bool,
    },
}

/// A state that only an operator may resolve. The server adds the paths and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// Both this server and etcd may hold writes that the other lacks.
    Conflict,
    /// etcd is locked out, but this server's own directory is missing.
    DirectoryGone,
    StoreGone,
    ConvertedStoreGone,
    /// A conversion is unfinished, and etcd's files are gone.
    Unfinished,
    /// There is a store directory, but neither an identity file nor a bootstrap record.
    IdentityMissing,
    /// An error message from a file, a setting or the cluster.
    Other(String),
}

/// Whether a directory may be given back to etcd as it was before the conversion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Undo {
    Allowed,
    /// The directory has none of this server's data, so there is nothing to undo.
    Needless,
    /// The member may have acknowledged writes that etcd's files lack.
    MayHaveServed,
}

/// Decides whether a conversion may be undone. `has_served` is the result of
/// [`Inspection::OpenStore`], or false without a store.
pub fn undo(facts: &Facts, has_served: bool) -> Undo {
    let has_identity = !matches!((&facts.identity, &facts.converted), (Ok(None), Ok(None)));
    let is_bound = facts.is_guarded || facts.is_half_guarded;
    // If the record holds a chosen charter, other initial members may already be serving under it.
    // An unreadable file counts as such evidence too. So does a guard without a store, because
    // nothing then shows that the missing store has never served.
    let may_be_founded =
        !matches!(facts.record, Ok(None | Some(Record { bootstrap_record: None, .. })));
    if has_served
        || may_be_founded
        || facts.has_joined
        || has_identity
        || is_bound && !facts.has_store
    {
        Undo::MayHaveServed
    } else if facts.has_own_directory || facts.has_unfinished_conversion {
        Undo::Allowed
    } else {
        Undo::Needless
    }
}

/// Decides whose data a directory holds, by the first file that exists: release 0.3.0's identity,
/// the current identity, or a bootstrap record. etcd's files make etcd the owner only if this
/// server has neither served nor promised. Otherwise they are a conflict, unless 0.3.0 left them.
pub fn owner(facts: &Facts, responses: &Responses) -> Result<Owner, Error> {
    let has_served = facts.has_joined.then_some(true).or(responses.has_served);
    let has_etcd_files = facts.has_etcd_files;
    if let Some(Converted { id, members, etcd_digest }) = facts.converted.clone()? {
        return match (has_served, has_etcd_files, responses.are_converted) {
            _ if !facts.has_store => Err(Error::StoreGone),
            (None, ..) => Ok(Owner::Unknown(Inspection::OpenStore)),
            (Some(false), true, _) => Ok(Owner::Etcd),
            (Some(false), false, _) => Err(Error::Unfinished),
            (_, true, None) => Ok(Owner::Unknown(Inspection::CompareEtcdFiles(etcd_digest))),
            (_, true, Some(false)) => Err(Error::Conflict),
            _ => Ok(Owner::Converted(Identity { id, members, join: false })),
        };
    }
    if let Some(identity) = facts.identity.clone()? {
        return match (has_served, has_etcd_files) {
            // Do not check the store: the cluster itself rejects a member that has lost its data.
            (_, false) if identity.join => Ok(Owner::Member(identity)),
            _ if !facts.has_store && !identity.join => Err(Error::StoreGone),
            (None, _) => Ok(Owner::Unknown(Inspection::OpenStore)),
            (Some(true), true) => Err(Error::Conflict),
            (Some(true), false) => Ok(Owner::Member(identity)),
            (Some(false), true) => Ok(Owner::Etcd),
            (Some(false), false) => Ok(Owner::Nobody),
        };
    }
    // Other members may rely on a record that holds a charter or a promise.
    let is_binding = |it: &Record| it.bootstrap_record.is_some() || it.candidate.promise != (0, 0);
    match facts.record.clone()? {
        None if facts.has_store_directory => Err(Error::IdentityMissing),
        Some(record) if has_etcd_files && is_binding(&record) => Err(Error::Conflict),
        _ if has_etcd_files => Ok(Owner::Etcd),
        Some(record) if is_binding(&record) || record.candidate.origin.data.is_some() => {
            Ok(Owner::Candidate(record.into()))
        }
        _ if facts.has_unfinished_conversion => Err(Error::Unfinished),
        _ => Ok(Owner::Nobody),
    }
}

/// Returns the next actions of a start.
pub fn plan(facts: &Facts, flags: &Flags, responses: &Responses) -> Result<Vec<Action>, Error> {
    use Action::{DeleteStore, Guard, Inspect, LookUp, WriteIdentity};
    let stored = facts.identity.clone().ok().flatten();
    // A repair record shows that the directory belongs to a member, whatever the store's state.
    // But no repair brings a sole member's store back, and it must not begin again without it.
    let known = facts.recorded_identity.as_ref().or(stored.as_ref());
    let can_be_repaired = flags.self_repair
        && (facts.has_store || known.is_some_and(|it| it.members.len() > 1))
        && !flags.forces_new_cluster
        && facts.has_repair_record
        && !facts.has_etcd_files;
    let owner = match stored.clone().or(facts.recorded_identity.clone()).filter(|_| can_be_repaired)
    {
        Some(identity) => Owner::Member(identity),
        None => owner(facts, responses)?,
    };
    let bootstrap = |source: Source| {
        let record = facts.record.clone().ok().flatten();
        // `--force-new-cluster` applies only to a member that has data to continue from.
        let is_alone = flags.forces_new_cluster
            && source != Source::Flags
            && (facts.has_etcd_files || facts.has_store_directory);
        vec![Action::Bootstrap {
            source,
            is_alone,
            member_urls: record.map_or_default(|it| it.member_urls),
        }]
    };
    let run = |mut actions: Vec<Action>, identity: Identity, has_data| {
        actions.extend((facts.record != Ok(None)).then_some(Action::RetireRecord));
        [actions, vec![Guard, Action::Run { identity, has_data }]].concat()
    };
    let has_data = facts.has_store_directory;
    let actions = match owner {
        Owner::Unknown(inspection) => return Ok(vec![Inspect(inspection)]),
        Owner::Member(identity) if stored.is_none() => vec![WriteIdentity(identity)],
        Owner::Member(identity) if facts.has_joined || flags.joins != Ok(true) => {
            run(vec![], identity, has_data)
        }
        // If the store has never served, ask the peers for the member's ID again. The saved ID may
        // come from a rejected start after the member's reset but before `member add`.
        Owner::Member(identity) => match (responses.has_served, &responses.listed) {
            (None, None) => vec![Inspect(Inspection::OpenStore)],
            (Some(false), None) => vec![LookUp],
            (_, Some(Ok(new))) if new.id != identity.id => {
                run(vec![DeleteStore, WriteIdentity(new.clone())], new.clone(), false)
            }
            _ => run(vec![], identity, has_data),
        },
        Owner::Converted(identity) => run(
            vec![WriteIdentity(identity.clone()), Guard, Action::DeleteConverted],
            identity,
            true,
        ),
        Owner::Candidate(record) => match &record.bootstrap_record {
            None => bootstrap(Source::Recorded(record.candidate.into())),
            Some(bootstrap_record) => {
                let Candidate { id, origin, .. } = &record.candidate;
                let is_initial = bootstrap_record.founders.contains_key(id);
                // The initial members must start equal, so each keeps its store only if that has
                // exactly the charter's state. Any other member joins with a new store.
                let keeps_state = is_initial && origin.has_state_of(&bootstrap_record.origin);
                if keeps_state && origin.data.is_some() && !facts.has_store {
                    return Err(Error::ConvertedStoreGone);
                }
                let identity =
                    Identity { id: *id, members: bootstrap_record.urls.clone(), join: !is_initial };
                let seed = is_initial.then(|| Action::Seed { record: record.clone(), keeps_state });
                let actions = [
                    (!keeps_state).then_some(DeleteStore),
                    seed,
                    Some(WriteIdentity(identity.clone())),
                ];
                run(actions.into_iter().flatten().collect(), identity, has_data)
            }
        },
        Owner::Etcd => bootstrap(Source::Etcd),
        Owner::Nobody => {
            let next = match (check_empty(facts, flags)?, responses.listed.clone()) {
                (false, _) => bootstrap(Source::Flags),
                (true, None) => vec![LookUp],
                (true, Some(listed)) => vec![WriteIdentity(listed.map_err(Error::Other)?)],
            };
            facts.has_store_directory.then_some(Action::Discard).into_iter().chain(next).collect()
        }
    };
    Ok(facts.is_half_guarded.then_some(Guard).into_iter().chain(actions).collect())
}

/// Fails unless a member without data may start with these flags. Returns whether it joins.
/// A guard without this server's directory shows that data is missing, so it rules out a bootstrap.
pub fn check_empty(facts: &Facts, flags: &Flags) -> Result<bool, Error> {
    match flags.joins.clone().map_err(Error::Other)? {
        false if (facts.is_guarded || facts.is_half_guarded) && !facts.has_own_directory => {
            Err(Error::DirectoryGone)
        }
        joins => Ok(joins),
    }
}
