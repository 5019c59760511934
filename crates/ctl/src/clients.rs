//! Lists the clients of all members by the load that they cause, and closes a client's connections.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::join_all;
use serde_json::{Value, json};

use super::ControlError;
use super::dump::{Format, aligned, row};
use super::handle::ClusterHandle;
use super::output::{say, warn};
use client::{Operator, OperatorError};

/// Where a node reports its own clients.
pub const CLIENTS_PATH: &str = "/v2/admin/clients";
const TIMEOUT: Duration = Duration::from_secs(5);
const SHOWN_PREFIXES: usize = 3;
/// The metrics that rank clients, each with a divisor. A client's load is the sum of the quotients.
const FIGURES: [(&str, f64); 7] = [
    ("connections", 1.0),
    ("requestsPerSecond", 1.0),
    ("inFlight", 0.01),
    ("bytesPerSecond", 10_000.0),
    ("watchers", 10.0),
    ("leases", 10.0),
    ("rejections", 10.0),
];

fn figure(client: &Value, name: &str) -> f64 {
    client[name].as_f64().unwrap_or(0.0)
}

/// Sorts clients by the load that they cause, highest first.
pub fn sort_clients(clients: &mut [Value]) {
    let weight =
        |it: &Value| FIGURES.iter().map(|(name, unit)| figure(it, name) / unit).sum::<f64>();
    clients.sort_by_cached_key(|client| std::cmp::Reverse((weight(client) * 1000.0) as u64));
}

/// Merges the nodes' client reports into one, and lists the nodes that failed with their errors.
pub fn merge_clients(reports: Vec<(String, Result<Value, String>)>) -> Value {
    let (mut each, mut failures, mut omitted) = (Vec::new(), Vec::new(), 0);
    for (node, report) in reports {
        match report {
            Ok(mut report) => {
                omitted += report["omitted"].as_u64().unwrap_or(0);
                let clients = report["clients"].as_array_mut().into_iter().flatten();
                each.extend(clients.filter(|it| it.is_object()).map(Value::take));
            }
            Err(error) => failures.push(json!({ "node": node, "error": error })),
        }
    }
    // Sort before merging, so that the key prefixes from a client's busiest node come first.
    sort_clients(&mut each);
    let mut merged = BTreeMap::<[String; 2], Value>::new();
    for client in each {
        let name = ["user", "address"].map(|field| client[field].to_string());
        merged.entry(name).and_modify(|sum| add(sum, &client)).or_insert(client);
    }
    let mut clients = Vec::from_iter(merged.into_values());
    sort_clients(&mut clients);
    json!({ "clients": clients, "omitted": omitted, "failures": failures })
}

fn add(sum: &mut Value, client: &Value) {
    for (name, _) in FIGURES {
        let total = figure(sum, name) + figure(client, name);
        sum[name] = match sum[name].is_u64() {
            true => json!(total as u64),
            false => json!((total * 10.0).round() / 10.0),
        };
    }
    let Some(prefixes) = sum["prefixes"].as_array_mut() else { return };
    for prefix in client["prefixes"].as_array().into_iter().flatten() {
        if prefixes.len() < SHOWN_PREFIXES && !prefixes.contains(prefix) {
            prefixes.push(prefix.clone());
        }
    }
}

/// Gets the client report of each given node, and of the other members that they list.
async fn ask_all(cluster: &ClusterHandle) -> Vec<(String, Operator, Result<Value, String>)> {
    let named = |name: &str, node: &Operator, report: Result<Value, OperatorError>| {
        let name = report.as_ref().ok().and_then(|it| it["node"].as_str()).unwrap_or(name);
        (name.to_owned(), node.clone(), report.map_err(|error| error.to_string()))
    };
    let ask = async |name: &str, url: &str| {
        let node = Operator::new(url);
        named(name, &node, node.get(CLIENTS_PATH, TIMEOUT).await)
    };
    let reports = cluster.ask_all(async |node| node.get(CLIENTS_PATH, TIMEOUT).await).await;
    let given = cluster.nodes().iter().zip(reports);
    let mut all = Vec::from_iter(given.map(|(node, report)| named(node.name(), node, report)));
    let members = match all.iter().find(|(.., report)| report.is_ok()) {
        Some((_, node, _)) => node.get("/v2/members", TIMEOUT).await.unwrap_or_default(),
        None => Value::Null,
    };
    let others = members["members"].as_array().into_iter().flatten().filter_map(|member| {
        let (name, url) = (member["name"].as_str()?, member["clientURLs"][0].as_str()?);
        let is_asked = all.iter().any(|it| it.0 == name) || cluster.urls().contains(&url);
        (!is_asked).then(|| ask(name, url))
    });
    let others = join_all(others).await;
    all.extend(others);
    // Two addresses may lead to one node.
    all.sort_by(|one, other| one.0.cmp(&other.0));
    all.dedup_by(|one, other| one.0 == other.0);
    all
}

/// Prints up to `most` clients of all members. Fails if a member does not report its own.
pub async fn show_clients(
    cluster: &ClusterHandle,
    most: usize,
    format: Format,
) -> Result<(), ControlError> {
    let reports = ask_all(cluster).await.into_iter().map(|(name, _, report)| (name, report));
    let merged = merge_clients(reports.collect());
    match format {
        Format::Json => say(&format!("{merged:#}")),
        Format::Table if merged["clients"] == json!([]) => {}
        Format::Table => table(&merged, most).iter().for_each(|line| say(line)),
    }
    let failures = merged["failures"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    check(failures.map(|it| (text(&it["node"]), text(&it["error"]))).collect())
}

fn table(merged: &Value, most: usize) -> Vec<String> {
    let clients = merged["clients"].as_array().map_or(&[][..], |all| all);
    let mut table = vec![row([
        "USER",
        "ADDRESS",
        "CONNECTIONS",
        "REQUESTS/S",
        "IN FLIGHT",
        "BYTES/S",
        "WATCHERS",
        "LEASES",
        "REJECTIONS",
        "PREFIXES",
    ])];
    for client in clients.iter().take(most) {
        let names =
            ["user", "address"].map(|field| client[field].as_str().unwrap_or("-").to_owned());
        let figures = FIGURES.map(|(name, _)| format!("{:.0}", figure(client, name).ceil()));
        let prefixes = client["prefixes"].as_array().into_iter().flatten().flat_map(Value::as_str);
        let prefixes = Vec::from_iter(prefixes).join(" ");
        table.push(names.into_iter().chain(figures).chain([prefixes]).collect());
    }
    let more = clients.len().saturating_sub(most) as u64 + merged["omitted"].as_u64().unwrap_or(0);
    let mut lines = aligned(&table);
    lines.extend((more > 0).then(|| format!("lighter clients that are not shown: {more}")));
    lines
}

/// Closes the connections of a user, of an address, or of a user at an address, on all members.
pub async fn disconnect_clients(
    cluster: &ClusterHandle,
    user: Option<&str>,
    address: Option<IpAddr>,
) -> Result<(), ControlError> {
    let (path, body) =
        (format!("{CLIENTS_PATH}/disconnect"), json!({ "user": user, "address": address }));
    let mut failures = Vec::new();
    for (name, node, report) in ask_all(cluster).await {
        let closed = match report {
            Ok(_) => node.post(&path, &body, TIMEOUT).await.map_err(|error| error.to_string()),
            Err(error) => Err(error),
        };
        match closed {
            Ok(closed) => say(&format!("{name}: connections closed: {}", closed["closed"])),
            Err(error) => failures.push((name, error)),
        }
    }
    check(failures)
}

fn check(failures: Vec<(String, String)>) -> Result<(), ControlError> {
    failures.iter().for_each(|(node, error)| warn(format_args!("{node}: {error}")));
    match &Vec::from_iter(failures.into_iter().map(|(node, _)| node))[..] {
        [] => Ok(()),
        nodes => Err(ControlError::NotNow(format!("not included: {}", nodes.join(", ")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_added_up_over_the_nodes_and_their_names_stay_text() {
        let client = |user: Value, rate: f64, prefix: &str| json!({ "user": user, "address": "::1", "connections": 1, "requestsPerSecond": rate, "prefixes": [prefix] });
        let (ann, nobody) = (json!("a\u{1b}nn"), Value::Null);
        let merged = merge_clients(vec![
            (
                "a".into(),
                Ok(
                    json!({ "clients": [client(nobody, 5.0, "x"), client(ann.clone(), 2.0, "/b/")] }),
                ),
            ),
            ("b".into(), Ok(json!({ "clients": [client(ann, 4.5, "/a/")], "omitted": 2 }))),
            ("c".into(), Err("down".into())),
        ]);
        let lines = table(&merged, 1);
        let cells = Vec::from_iter(lines[1].split_whitespace());
        assert_eq!(cells[1..], ["::1", "2", "7", "0", "0", "0", "0", "0", "/a/", "/b/"]);
        assert!(!cells[0].contains('\u{1b}') && lines[2].ends_with(": 3"), "{lines:?}");
        assert_eq!(merged["failures"], json!([{ "node": "c", "error": "down" }]));
    }
}
