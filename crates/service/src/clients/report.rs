//! Reports each client's usage to the operator, as JSON.

use std::collections::HashMap;
use std::time::Instant;

use os::lock;
use serde_json::{Value, json};

use super::limit::Limit;
use super::registry::Registry;

/// Returns the metrics of each client that is connected, or has been active recently.
pub fn describe(clients: &Registry, watchers: &Limit) -> Vec<Value> {
    let (now, mut connections) = (Instant::now(), HashMap::<u64, usize>::new());
    clients.sessions().iter().for_each(|it| *connections.entry(it.account().id).or_default() += 1);
    let described = clients.accounts(now).into_iter().filter_map(|account| {
        let (mut shown, watchers) =
            (lock(&account.usage).describe(now), watchers.held_by(account.id));
        let connections = connections.get(&account.id).copied().unwrap_or(0);
        let is_active = shown["requestsPerSecond"] != 0.0 || shown["rejections"] != 0;
        (shown["user"], shown["address"]) = (json!(account.user), json!(account.address));
        (shown["connections"], shown["watchers"]) = (connections.into(), watchers.into());
        (is_active || connections + watchers > 0).then_some(shown)
    });
    described.collect()
}
