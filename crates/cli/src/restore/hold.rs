//! The *hold*: an empty cluster rejects client requests while a backup is restored into it.
//!
//! The hold's ID is derived from the backup's digest. So a repeated restore of the same backup
//! recognizes the hold and resumes, and a restore of any other backup is rejected. `Status` is the
//! cluster's report on its hold and on the kinds of restore that it supports.
//!
//! A *run* is one execution of a restore, merge or import. The cluster's *mark* identifies the
//! current run, and batches with another mark are rejected. So a resumed restore has the same hold
//! IDs as the interrupted one, but a new mark, which keeps out the delayed batches of the old run.

use std::num::NonZeroU32;

use client::OperatorError;
use identity::RestoreMark;
use serde::Deserialize;
use serde_json::Value;

use super::deleted_keys::DeletedKeys;
use super::run::Run;
use super::users::Authentication;
use crate::cluster::ClusterHandle;
use crate::cluster::routes::RESTORE_ROUTE;
use crate::error::ControlError;
use crate::output::say;

/// Whether a restore keeps the cluster's v3 history.
#[derive(Clone, Copy, PartialEq)]
pub enum History {
    /// The v3 keys are ordinary writes, and get new revisions.
    Stays,
    /// The backup's v3 keys, if any, keep their revisions. That compacts the cluster's history, and
    /// ends all watches.
    Goes,
}

/// The two IDs under which the restore of one backup blocks clients: first `checking`, then
/// `writing`. The ID shows a resumed restore how far the interrupted one got.
#[derive(Clone, Copy)]
pub struct Ids {
    /// Used until the cluster is known to be empty. Any key that is found comes from a client.
    pub checking: NonZeroU32,
    /// Used after that check. Any key that is found comes from the backup.
    pub writing: NonZeroU32,
}

impl Ids {
    /// Derives the IDs from a backup's digest. They also encode `history`, because a resumed
    /// restore cannot read the cluster's history to decide again.
    pub fn of(digest: u64, history: History) -> Ids {
        // Both transformations are arbitrary. They only have to give the two modes different IDs,
        // and to stay fixed, so that an interrupted restore recognizes its hold.
        let digest = match history {
            History::Stays => !digest,
            History::Goes => digest ^ 0x5555_5555,
        };
        let checking = NonZeroU32::new((digest as u32).saturating_sub(1));
        let checking = checking.unwrap_or(NonZeroU32::MIN);
        Ids { checking, writing: checking.saturating_add(1) }
    }
}

#[derive(Deserialize)]
pub struct Status {
    /// The ID of the unfinished restore for which the cluster rejects clients, if there is one.
    pub unfinished: Option<NonZeroU32>,
    /// Whether the cluster rejects clients until a restore begins (`--await-restore`).
    pub awaited: bool,
    /// The cluster's authentication mode; `None` if it cannot restore users.
    pub authentication: Option<Authentication>,
    /// The mark of the latest run, from which a new run starts.
    mark: RestoreMark,
    /// The cluster's current and compacted v3 revisions, or `None` if there is no v3 keyspace. The
    /// field is named after merges into existing data, which need these revisions.
    pub merges: Option<Merges>,
    /// Whether the node's search for any key has found none so far. It resumes after `next`.
    pub empty: bool,
    next: Option<String>,
}

/// The target's revisions, which a merge of v3 keys needs.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Merges {
    pub revision: i64,
    /// The compacted revision.
    pub compacted: i64,
    /// Whether the target can raise its revision without a compaction.
    pub can_skip: bool,
}

impl Merges {
    /// The oldest revision that can be read.
    pub(crate) fn oldest(self) -> i64 {
        self.compacted.max(1)
    }
}

impl Status {
    /// Prepares a new restore, merge or import from this status, without starting it.
    pub fn run(&self, target: &ClusterHandle) -> Run {
        Run::new(target, self.mark)
    }

    /// Returns the target's v3 revisions if a revision before the current one is still readable.
    pub(crate) fn history(&self) -> Option<Merges> {
        self.merges.filter(|it| it.revision > it.oldest())
    }

    pub(crate) fn holds_clients(&self) -> bool {
        self.awaited || self.unfinished.is_some()
    }

    /// Whether the cluster has no keys. After a large delete, the search takes many requests.
    pub(crate) async fn finds_no_key(&self, target: &ClusterHandle) -> Result<bool, ControlError> {
        let (mut empty, mut next) = (self.empty, self.next.clone());
        while let Some(key) = &next {
            let after: String = form_urlencoded::byte_serialize(key.as_bytes()).collect();
            let path = format!("{RESTORE_ROUTE}?after={after}");
            Status { empty, next, .. } = Status::parse(target.ask(&path, None).await?)?;
        }
        Ok(empty)
    }

    fn parse(response: Value) -> Result<Status, ControlError> {
        serde_json::from_value(response)
            .map_err(|error| ControlError::NotNow(format!("invalid response: {error}")))
    }
}

/// Reads the target's restore status. The inner error means that this user can neither block
/// clients nor send batches. It has the server's reason, or `None` if the route is unknown.
pub async fn status(
    target: &ClusterHandle,
) -> Result<Result<Status, Option<String>>, ControlError> {
    match target.request(RESTORE_ROUTE, None).await {
        Err(OperatorError::Refused { status: 404, .. }) => Ok(Err(None)),
        Err(OperatorError::Refused { status: 403 | 409, code, message, .. }) if code.is_empty() => {
            Ok(Err(Some(message)))
        }
        Err(error @ OperatorError::Refused { status: 503, .. }) => {
            Err(ControlError::NotNow(format!(
                "{error}. If a new cluster waits for a host that was replaced, list today's \
                 members in the cluster file and deploy it again, then restart all nodes"
            )))
        }
        shown => Ok(serde_json::from_value(shown?).map_err(|_| None)),
    }
}

/// Makes the cluster reject clients, then checks that it is still empty. An interrupted run leaves
/// the ID [`Ids::checking`] in place, so the next run repeats the check.
///
/// `deleted` saves the cluster's deleted v3 keys to a file. The restore discards the history that
/// has their only copy, and they may have been deleted by mistake.
pub async fn begin(
    target: &ClusterHandle,
    mut run: Run,
    ids: Ids,
    deleted: Option<DeletedKeys>,
) -> Result<Run, ControlError> {
    run.start(Some(ids.checking)).await?;
    let status = Status::parse(target.ask(RESTORE_ROUTE, None).await?)?;
    let checked = match (status.finds_no_key(target).await?, deleted.zip(status.merges)) {
        (false, _) => Err(ControlError::Refused("the cluster is no longer empty".into())),
        // A client may have written and deleted a key since the deleted keys were last saved.
        (true, Some((mut deleted, now))) => deleted.save_up_to(now.revision).await,
        (true, None) => Ok(()),
    };
    match checked {
        Ok(()) => run.rename(ids.writing).await.map(|()| run),
        Err(error) => run.finish().await.and(Err(error)),
    }
}

/// Aborts an unfinished restore, merge or import. None of its batches takes effect afterwards, and
/// the cluster serves clients with the keys written so far.
pub async fn abort_restore(target: &ClusterHandle) -> Result<(), ControlError> {
    let status = Status::parse(target.ask(RESTORE_ROUTE, None).await?)?;
    status.run(target).abort().await?;
    say(match status.holds_clients() {
        true => "the restore is aborted; the cluster serves the keys that were written",
        false => "no restore is unfinished; a merge or import that was running has been ended",
    });
    Ok(())
}
