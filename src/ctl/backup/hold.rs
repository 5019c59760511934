//! Holds clients off while an empty cluster is restored.

use std::num::NonZeroU32;

use serde::Deserialize;
use serde_json::{Value, json};

use super::writes::Target;
use crate::client::{Endpoint, OperatorError};
use crate::ctl::output::{say, warn};
use crate::ctl::upgrade::{ask, retry};
use crate::ctl::{ControlError, require_one_cluster};

const ROUTE: &str = "/v2/admin/restore";

/// The IDs under which the restore of one backup holds clients off.
#[derive(Clone, Copy)]
pub struct Ids {
    /// Until the cluster is known to be empty: any key is a client's.
    pub checking: NonZeroU32,
    /// From then on: any key is the backup's.
    pub writing: NonZeroU32,
}

impl Ids {
    pub fn of(digest: u64) -> Ids {
        let checking = NonZeroU32::new((digest as u32).saturating_sub(1));
        let checking = checking.unwrap_or(NonZeroU32::MIN);
        Ids { checking, writing: checking.saturating_add(1) }
    }
}

#[derive(Deserialize)]
pub struct Status {
    /// The backup that is being restored.
    pub unfinished: Option<NonZeroU32>,
    /// Whether no key was found before `next`.
    empty: bool,
    next: Option<String>,
}

impl Status {
    /// Finishes the search for a key, which takes many requests after a large delete.
    pub async fn finds_no_key(mut self, target: &Target<'_>) -> Result<bool, ControlError> {
        while let Some(next) = &self.next {
            let after: String = form_urlencoded::byte_serialize(next.as_bytes()).collect();
            let path = format!("{ROUTE}?after={after}");
            self = Status::parse(ask(target.endpoints, &target.pin, &path, None).await?)?;
        }
        Ok(self.empty)
    }

    fn parse(response: Value) -> Result<Status, ControlError> {
        serde_json::from_value(response)
            .map_err(|error| ControlError::NotNow(format!("invalid response: {error}")))
    }
}

/// `None` if the target offers this user neither a hold nor batches.
pub async fn status(target: &Target<'_>) -> Result<Option<Status>, ControlError> {
    match retry(target.endpoints, &target.pin, ROUTE, None).await {
        Err(OperatorError::Refused { status: 404, .. }) => Ok(None),
        Err(OperatorError::Refused { status: 403 | 409, code, message, .. }) if code.is_empty() => {
            warn(format!("warning: clients are not held off during this restore: {message}"));
            Ok(None)
        }
        shown => Ok(serde_json::from_value(shown?).ok()),
    }
}

/// Holds clients off, then checks that none wrote before that. An interrupted run leaves
/// [`Ids::checking`], so the next one repeats the check.
pub async fn begin(target: &Target<'_>, ids: Ids) -> Result<(), ControlError> {
    post(target, json!({ "begin": ids.checking })).await?;
    let status = Status::parse(ask(target.endpoints, &target.pin, ROUTE, None).await?)?;
    if status.finds_no_key(target).await? {
        return post(target, json!({ "replace": [ids.checking, ids.writing] })).await;
    }
    end(target, ids.checking).await?;
    Err(ControlError::Refused("the cluster is no longer empty".into()))
}

pub async fn end(target: &Target<'_>, backup: NonZeroU32) -> Result<(), ControlError> {
    post(target, json!({ "end": backup })).await
}

async fn post(target: &Target<'_>, step: Value) -> Result<(), ControlError> {
    ask(target.endpoints, &target.pin, ROUTE, Some(step)).await.map(drop)
}

/// Gives up an unfinished restore: the cluster serves clients with the keys written so far.
pub async fn abort_restore(endpoints: &[Endpoint]) -> Result<(), ControlError> {
    let pin = require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    match Status::parse(ask(endpoints, &pin, ROUTE, None).await?)?.unfinished {
        None => say("no restore is unfinished"),
        Some(backup) => {
            end(&Target { endpoints, pin }, backup).await?;
            say("the restore is aborted; the cluster serves the keys that were written");
        }
    }
    Ok(())
}
