//! Plans how a member uses its data directory, at its start and in a repair. No I/O and no clock.
//!
//! The servers and the simulators read the directory into [`Facts`], ask [`plan`], and execute its
//! actions in order. The last action may yield a [`Response`], with which they ask again. A crash
//! after any action loses nothing, because the next start plans the rest.
//!
//! The *store* is the member's replicated data on disk. In a *repair*, the member *sets aside* a
//! bad store (moves it into a subdirectory), and fills a new one from the other members. The
//! `Record` is a file outside the store that tracks this: its stage goes from `Intact` to
//! `SettingAside` and `Replacing`, and back to `Intact`. A store that fails in use is first
//! recorded as `Corrupt` or `Diverged`.
//!
//! 1. **The directory takes precedence over the flags**, which describe only the first start.
//! 2. **A lost store is never replaced silently.** The member may have voted with it. It returns
//!    through a repair, which a quorum of the others admits, or it exits.
//! 3. **A store is set aside only after a quorum has confirmed that it can do without it.** It is
//!    deleted only after the repair, and only if it is corrupt and known to be of the same cluster.
//! 4. **A store that can be read is never deleted.** If the quorum runs on old copies, the store
//!    that looks stale or forked is the only one with the latest writes.

mod choice;
mod directory_status;
mod record;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use self::choice::{Peers, Responses, Start, choose};
pub use self::directory_status::{DirectoryStatus, ListedMember, Listing, Stored, standing};
use self::record::recent;
pub use self::record::{REPAIR_RECORD, Record, Stage};
use crate::{ClusterId, ReplicaId};

/// Prefixes the directory of a corrupt store with a known cluster. It is deleted after the repair.
const DAMAGED: &str = "damaged-";
/// Prefixes the directory of a stale or diverged store with a known cluster. It is never deleted.
const KEPT: &str = "kept-";
/// Prefixes the directory of a store whose cluster is unknown. It is never deleted.
const UNIDENTIFIED: &str = "unidentified-";

/// The contents of a data directory, as far as the plan depends on them.
pub struct Facts {
    pub record: Record,
    /// The store's ID, which may be readable even if the rest of the store is not.
    pub store_id: Option<u64>,
    /// The names of the subdirectories of the store's directory.
    pub set_aside: BTreeSet<String>,
    /// The current time, in seconds since 1970.
    pub now: u64,
}

impl Facts {
    /// The stores that were set aside, and that only an operator deletes.
    pub fn kept(&self) -> impl Iterator<Item = &String> {
        self.set_aside.iter().filter(|it| it.starts_with(KEPT) || it.starts_with(UNIDENTIFIED))
    }
}

/// The operator's settings for the member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Flags {
    /// Whether a corrupt, missing or stale store is replaced without an operator.
    pub self_repair: bool,
    /// Whether the flags list no other member.
    pub is_alone: bool,
    /// Whether the member has a peer listener, on which an existing cluster could call it.
    pub can_be_called: bool,
    /// Whether the member is to be added to a running cluster.
    pub joins: bool,
    /// Whether a restore or a recovery is to replace the existing cluster.
    pub replaces_cluster: bool,
}

/// The input to `plan`: the latest news about the member's store or from its peers.
#[derive(Clone, Debug)]
pub enum Response {
    /// The member has just started.
    Started,
    /// All checksums of the store match.
    Verified,
    /// The store is open, and belongs to a cluster or not.
    Opened { is_member: bool },
    /// The store cannot be verified or opened. Unless `is_damaged` is set, it is locked,
    /// inaccessible, too new or owned by another member.
    Unusable { is_damaged: bool },
    /// The store has failed in use.
    Corrupt,
    /// The store's state differs from the other members' state.
    Diverged,
    /// A store that had failed can be read again.
    Readable,
    /// The others have a quorum without this store. The field is the store's cluster, if readable.
    QuorumConfirmed(Option<ClusterId>),
    /// The member is healthy and counts towards this cluster's quorums. `was_admitted` says that
    /// the cluster has just admitted its new store.
    Whole { cluster: ClusterId, members: BTreeMap<ReplicaId, String>, was_admitted: bool },
}

/// One step. Each is durable before the next begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Saves the repair record. The process exits if that fails.
    Write(Record),
    /// Saves the repair record, but continues if that fails, as on a full disk.
    Note(Record),
    /// Moves the store's files into a subdirectory with this name.
    SetAside(String),
    /// Deletes the subdirectory with this name, which holds a store that was set aside.
    Delete(String),
    /// Checks all of the store's checksums.
    Verify,
    /// Opens the store, or creates one.
    Open,
    Run(Mode),
    /// Executes the program again, because a member cannot change its store while it runs.
    Restart,
}

/// How a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The member continues with its existing store, once a quorum confirms that it is current.
    Resume,
    /// The member asks its peers, and then calls [`choose`].
    AskPeers,
    /// The member asks the cluster to admit its new store in place of the lost one.
    Rejoin,
    /// The member runs without its store, until the others confirm that they can replace it.
    StandIn,
}

/// Why only an operator may decide about a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "it has been damaged again and again within an hour; replace the disk, or delete repair.json to try again"
    )]
    KeepsFailing,
    #[error("the store cannot be used")]
    Unusable,
}

/// Decides what a member does next.
pub fn plan(facts: &Facts, flags: Flags, response: Response) -> Result<Vec<Action>, Error> {
    use Action::{Note, Open, Restart, Run, Verify, Write};
    let Facts { record, now, .. } = facts;
    // The recorded members take precedence over the flags (rule 1). A sole member has nobody to
    // repair it. With `had_store`, a store that belongs to no cluster is not a first start: the
    // member has lost or set aside an earlier store (rule 2).
    let is_alone =
        if record.members.is_empty() { flags.is_alone } else { record.members.len() == 1 };
    let can_be_repaired = flags.self_repair && !is_alone;
    let had_store = record.cluster.is_some() || record.stage == Stage::Replacing;
    // Saves the stage and the time of this failure, and restarts.
    let fail = |stage| {
        let failures = recent(&record.failures, *now).chain([*now]).collect();
        vec![Write(Record { stage, failures, ..record.clone() }), Restart]
    };
    Ok(match response {
        Response::Started if !flags.self_repair => vec![Open],
        Response::Started if record.keeps_failing(*now) => return Err(Error::KeepsFailing),
        Response::Started => match &record.stage {
            Stage::Intact | Stage::Replacing => vec![Open],
            // An operator may have put the right file back.
            Stage::Corrupt => vec![Verify],
            // A diverged store has valid checksums and would pass `Verify`, so it is never retried.
            Stage::Diverged => return plan(facts, flags, Response::Unusable { is_damaged: true }),
            Stage::SettingAside(_) => set_aside(facts, None, Open),
        },
        Response::Verified => vec![Note(Record { stage: Stage::Intact, ..record.clone() }), Open],
        Response::Opened { is_member: true } => vec![Run(Mode::Resume)],
        Response::Opened { .. } if can_be_repaired && had_store => vec![Run(Mode::Rejoin)],
        Response::Opened { .. } => vec![Run(Mode::AskPeers)],
        Response::Unusable { is_damaged: true } if can_be_repaired => vec![Run(Mode::StandIn)],
        Response::Unusable { .. } => return Err(Error::Unusable),
        Response::Corrupt if record.members.len() > 1 => fail(Stage::Corrupt),
        // The record lists no other member from which the data could be fetched.
        Response::Corrupt => Vec::new(),
        Response::Diverged => fail(Stage::Diverged),
        // The restart tries the store again. It counts as a failure, so that a store that passes
        // verification but fails to open is retried less and less often.
        Response::Readable => fail(record.stage.clone()),
        Response::QuorumConfirmed(cluster) => set_aside(facts, cluster, Restart),
        // Record the cluster. If this ends a repair, delete its corrupt stores (rule 3).
        Response::Whole { cluster, members, was_admitted } => {
            let mut next = Record {
                cluster: Some(cluster),
                members,
                store_id: facts.store_id,
                ..record.clone()
            };
            let is_replaced = record.stage == Stage::Replacing;
            if is_replaced {
                (next.stage, next.attempts) = (Stage::Intact, Vec::new());
            }
            let prefix = format!("{DAMAGED}{cluster}-");
            let is_own = |name: &&String| {
                name.strip_prefix(&prefix).is_some_and(|it| it.parse::<u64>().is_ok())
            };
            let obsolete =
                facts.set_aside.iter().filter(is_own).filter(|_| is_replaced || was_admitted);
            obsolete
                .cloned()
                .map(Action::Delete)
                .chain((next != *record).then_some(Note(next)))
                .collect()
        }
    })
}

/// Plans to move the store aside, or to continue doing so after a crash. `reported` is the cluster
/// ID that was read from the store, if any. Such a store is readable and must be kept (rule 4).
///
/// The subdirectory's name decides whether the store is deleted after the repair (rule 3). An
/// unreadable store is attributed to the recorded cluster only if it has the recorded store ID,
/// because it might otherwise be another cluster's. The name is recorded before any file moves, so
/// that a start after a crash continues with the same name.
fn set_aside(
    Facts { record, store_id, set_aside, now }: &Facts,
    reported: Option<ClusterId>,
    then: Action,
) -> Vec<Action> {
    let is_recorded = store_id.is_some() && *store_id == record.store_id;
    let owner = reported.or(record.cluster.filter(|_| is_recorded));
    let kind = if reported.is_some() || record.stage == Stage::Diverged { KEPT } else { DAMAGED };
    let prefix = owner.map_or(UNIDENTIFIED.into(), |it| format!("{kind}{it}-"));
    let mut free = (1..).map(|number: u64| format!("{prefix}{number}"));
    let name = match &record.stage {
        Stage::SettingAside(name) => name.clone(),
        _ => free.find(|name| !set_aside.contains(name)).expect("the numbers do not end"),
    };
    let before = Record {
        cluster: reported.or(record.cluster),
        stage: Stage::SettingAside(name.clone()),
        ..record.clone()
    };
    let attempts = recent(&record.attempts, *now).chain([*now]).collect();
    let after = Record { stage: Stage::Replacing, attempts, ..before.clone() };
    vec![Action::Write(before), Action::SetAside(name), Action::Write(after), then]
}
