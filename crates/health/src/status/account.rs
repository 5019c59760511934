//! The status of a member's limits, from which a tool can tell whether its writes will fit.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::capacity::{Limit, Resource, ResourceAccount, Usage};

/// What a member's data takes of a resource that has a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LimitUsage {
    pub live_bytes: u64,
    pub history_bytes: u64,
    /// The limit on the sum of both, if the member discards history to stay within it.
    pub limit: Option<Limit>,
}

impl LimitUsage {
    /// Describes each resource of the account that has a limit.
    pub fn of(account: &ResourceAccount) -> BTreeMap<String, LimitUsage> {
        let describe = |resource: Resource| {
            let limit = account.fits_history.then_some(account.present_limit(resource)?);
            let Usage { live_bytes, history_bytes, .. } = account.usage(resource);
            Some((resource.name().into(), LimitUsage { live_bytes, history_bytes, limit }))
        };
        Resource::ALL.into_iter().filter_map(describe).collect()
    }
}
