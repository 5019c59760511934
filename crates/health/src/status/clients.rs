//! Ranks clients by their load, and merges the nodes' reports on them.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Where a node reports its own clients.
pub const CLIENTS_PATH: &str = "/v2/admin/clients";

const SHOWN_PREFIXES: usize = 3;

/// The metrics that rank clients, each with a divisor. A client's load is the sum of the quotients.
pub const CLIENT_METRICS: [(&str, f64); 7] = [
    ("connections", 1.0),
    ("requestsPerSecond", 1.0),
    ("inFlight", 0.01),
    ("bytesPerSecond", 10_000.0),
    ("watchers", 10.0),
    ("leases", 10.0),
    ("rejections", 10.0),
];

pub fn client_metric(client: &Value, name: &str) -> f64 {
    client[name].as_f64().unwrap_or(0.0)
}

/// Sorts clients by the load that they cause, highest first.
pub fn sort_clients(clients: &mut [Value]) {
    let weight = |it: &Value| {
        CLIENT_METRICS.iter().map(|(name, unit)| client_metric(it, name) / unit).sum::<f64>()
    };
    clients.sort_by_cached_key(|client| std::cmp::Reverse((weight(client) * 1000.0) as u64));
}

/// Merges the nodes' client reports into one, and lists the nodes that failed with their errors.
/// `certificatesUnknown` lists the nodes whose release does not report certificates.
pub fn merge_clients(reports: Vec<(String, Result<Value, String>)>) -> Value {
    let (mut each, mut failures, mut omitted) = (Vec::new(), Vec::new(), 0);
    let mut unknown = Vec::new();
    for (node, report) in reports {
        match report {
            Ok(mut report) => {
                omitted += report["omitted"].as_u64().unwrap_or(0);
                if report["clients"].get(0).is_some_and(|it| it["certificates"].is_null()) {
                    unknown.push(node);
                }
                let clients = report["clients"].as_array_mut().into_iter().flatten();
                each.extend(clients.filter(|it| it.is_object()).map(Value::take));
            }
            Err(error) => failures.push(json!({ "node": node, "error": error })),
        }
    }
    // Sort before merging, so that the key prefixes from a client's busiest node come first.
    sort_clients(&mut each);
    let mut merged = BTreeMap::<([String; 2], bool), Value>::new();
    for client in each {
        let name = ["user", "address"].map(|field| client[field].to_string());
        let entry = merged.entry((name, client["dashboard"] == true));
        entry.and_modify(|sum| add(sum, &client)).or_insert(client);
    }
    let mut clients = Vec::from_iter(merged.into_values());
    sort_clients(&mut clients);
    json!({ "clients": clients, "omitted": omitted, "failures": failures, "certificatesUnknown": unknown })
}

fn add(sum: &mut Value, client: &Value) {
    for (name, _) in CLIENT_METRICS {
        let total = client_metric(sum, name) + client_metric(client, name);
        sum[name] = match sum[name].is_u64() {
            true => json!(total as u64),
            false => json!((total * 10.0).round() / 10.0),
        };
    }
    for (name, most) in [("prefixes", SHOWN_PREFIXES), ("certificates", usize::MAX)] {
        let mut all = sum[name].as_array().cloned().unwrap_or_default();
        for item in client[name].as_array().into_iter().flatten() {
            if all.len() < most && !all.contains(item) {
                all.push(item.clone());
            }
        }
        sum[name] = all.into();
    }
}
