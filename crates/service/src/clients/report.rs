//! Reports each client's usage and certificates to the operator.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Instant, SystemTime};

use os::lock;
use serde_json::{Value, json};

use super::limit::Limit;
use super::registry::{Certificate, ClientEntry, Registry, Session};

/// Returns the metrics of each client that is connected, or has been active recently. A client's
/// use of the dashboard has an entry of its own.
pub fn describe(clients: &Registry, watchers: &Limit) -> Vec<Value> {
    let (now, sessions) = (Instant::now(), clients.sessions());
    let mut open = HashMap::<(u64, bool), Vec<&Session>>::new();
    for session in &sessions {
        open.entry((session.client(), session.is_dashboard.load(Relaxed)))
            .or_default()
            .push(session);
    }
    let describe = |account: &ClientEntry, is_dashboard: bool| {
        let (mut shown, watchers) = match is_dashboard {
            true => (lock(&account.dashboard_usage).describe(now), 0),
            false => (lock(&account.usage).describe(now), watchers.held_by(account.id)),
        };
        let sessions = open.get(&(account.id, is_dashboard)).map_or(&[][..], Vec::as_slice);
        let is_active = shown["requestsPerSecond"] != 0.0 || shown["rejections"] != 0;
        let certificates = BTreeSet::from_iter(sessions.iter().flat_map(|it| it.certificate.get()));
        (shown["user"], shown["address"]) = (json!(account.user), json!(account.address));
        (shown["connections"], shown["watchers"]) = (sessions.len().into(), watchers.into());
        shown["dashboard"] = is_dashboard.into();
        shown["certificates"] = certificates.into_iter().map(describe_certificate).collect();
        (is_active || sessions.len() + watchers > 0).then_some(shown)
    };
    let accounts = clients.accounts(now);
    accounts.iter().flat_map(|it| [describe(it, false), describe(it, true)]).flatten().collect()
}

fn describe_certificate(
    Certificate { expires, subject, issuer, issuer_key, .. }: &Certificate,
) -> Value {
    let expires = humantime::format_rfc3339_seconds(*expires).to_string();
    json!({ "expires": expires, "subject": subject, "issuer": issuer, "issuerKey": issuer_key })
}

/// For each issuer, the earliest `time` among the certificates of the open connections.
pub fn earliest_by_issuer(
    clients: &Registry,
    time: fn(&Certificate) -> SystemTime,
) -> BTreeMap<String, SystemTime> {
    let (sessions, mut earliest) = (clients.sessions(), BTreeMap::<&str, SystemTime>::new());
    for certificate in sessions.iter().flat_map(|it| it.certificate.get()) {
        let known = earliest.entry(&certificate.issuer).or_insert(time(certificate));
        *known = time(certificate).min(*known);
    }
    earliest.into_iter().map(|(issuer, time)| (issuer.to_owned(), time)).collect()
}
