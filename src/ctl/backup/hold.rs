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

pub async fn begin(target: &Target<'_>, backup: NonZeroU32) -> Result<(), ControlError> {
    let begun = ask(target.endpoints, &target.pin, ROUTE, Some(json!({ "begin": backup }))).await?;
    // A client may have written just before the hold, beyond the page that the node checked.
    if begun.is_null() || Status::parse(begun)?.finds_no_key(target).await? {
        return Ok(());
    }
    end(target, backup).await?;
    Err(ControlError::Refused("the cluster is no longer empty".into()))
}

pub async fn end(target: &Target<'_>, backup: NonZeroU32) -> Result<(), ControlError> {
    ask(target.endpoints, &target.pin, ROUTE, Some(json!({ "end": backup }))).await.map(drop)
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
