//! Lists the clients of all members by the load that they cause, and closes a client's connections.
//!
//! Each member reports its own clients as JSON. `merge_clients` adds up the reports by user and
//! address, and sorts the heaviest client first. Its `omitted` counts the clients that the members
//! left out.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use client::Operator;
use health::status::{CLIENT_METRICS, CLIENTS_PATH, client_metric, merge_clients};
use os::terminal::warn;
use serde_json::{Value, json};

use crate::cluster::ClusterHandle;
use crate::cluster::members::Skipped;
use crate::error::ControlError;
use crate::output::format::Format;
use crate::output::say;
use crate::output::table::{aligned, row};

/// How long a member may take to list or disconnect its clients.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(5);
/// Gets the client report of each member, with the connection to it.
async fn ask_all(cluster: &ClusterHandle) -> Vec<(String, Result<(Operator, Value), String>)> {
    let (cluster, Skipped(skipped)) = cluster.with_all_members().await;
    let reports = cluster.ask_all(async |node| node.get(CLIENTS_PATH, CLIENTS_TIMEOUT).await).await;
    let mut all = Vec::from_iter(cluster.nodes().iter().zip(reports).map(|(node, report)| {
        let name = report.as_ref().ok().and_then(|it| it["node"].as_str()).unwrap_or(node.name());
        (name.to_owned(), report.map(|it| (Operator::clone(node), it)).map_err(|it| it.to_string()))
    }));
    all.extend(skipped.into_iter().map(|(name, why)| (name, Err(why))));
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
    let reports = ask_all(cluster).await.into_iter().map(|(name, it)| (name, it.map(|it| it.1)));
    let merged = merge_clients(reports.collect());
    match format {
        Format::Json => say(&format!("{merged:#}")),
        Format::Table if merged["clients"] == json!([]) => {}
        Format::Table => {
            table(&merged, most).iter().chain(&certificates(&merged, most)).for_each(|it| say(it))
        }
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
        let figures =
            CLIENT_METRICS.map(|(name, _)| format!("{:.0}", client_metric(client, name).ceil()));
        let prefixes = client["prefixes"].as_array().into_iter().flatten().flat_map(Value::as_str);
        let prefixes = Vec::from_iter(prefixes).join(" ");
        table.push(names(client).into_iter().chain(figures).chain([prefixes]).collect());
    }
    let more = clients.len().saturating_sub(most) as u64 + merged["omitted"].as_u64().unwrap_or(0);
    let mut lines = aligned(&table);
    lines.extend((more > 0).then(|| format!("lighter clients that are not shown: {more}")));
    lines
}

fn cell(value: &Value) -> String {
    value.as_str().unwrap_or("-").to_owned()
}

fn names(client: &Value) -> [String; 2] {
    let remark = if client["dashboard"] == true { " (dashboard)" } else { "" };
    [cell(&client["user"]), cell(&client["address"]) + remark]
}

/// Lists the `most` certificates of each issuer that expire first, so that no issuer is left out.
fn certificates(merged: &Value, most: usize) -> Vec<String> {
    let mut issuers = BTreeMap::<[String; 2], Vec<Vec<String>>>::new();
    for client in merged["clients"].as_array().into_iter().flatten() {
        for certificate in client["certificates"].as_array().into_iter().flatten() {
            let [expires, subject, issuer, key] =
                ["expires", "subject", "issuer", "issuerKey"].map(|it| cell(&certificate[it]));
            // Four bytes of the key's ID suffice to tell CAs apart.
            let issuer = [issuer, key.chars().take("00:00:00:00".len()).collect()];
            let cells = [&[expires][..], &names(client), &[subject], &issuer].concat();
            issuers.entry(issuer).or_default().push(cells);
        }
    }
    if issuers.is_empty() {
        return Vec::new();
    }
    let mut table =
        vec![row(["EXPIRES", "USER", "ADDRESS", "CERTIFICATE", "ISSUER", "ISSUER KEY"])];
    let mut more = 0;
    for mut rows in issuers.into_values() {
        rows.sort();
        more += rows.len().saturating_sub(most);
        table.extend(rows.into_iter().take(most));
    }
    let mut lines = [vec![String::new()], aligned(&table)].concat();
    lines.extend(
        (more > 0).then(|| format!("certificates of these issuers that expire later: {more}")),
    );
    let unknown = merged["certificatesUnknown"].as_array().into_iter().flatten();
    lines.extend(unknown.map(|node| format!("{node} runs a release that reports no certificates")));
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
    for (name, report) in ask_all(cluster).await {
        let closed = match report {
            Ok((node, _)) => {
                node.post(&path, &body, CLIENTS_TIMEOUT).await.map_err(|error| error.to_string())
            }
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
        assert_eq!(certificates(&merged, 1), [""; 0]);
    }

    #[test]
    fn every_issuer_is_listed_as_text_and_an_older_member_is_named() {
        let issued = |issuer: &str, key: &str, expires: &str| json!({ "issuer": issuer, "issuerKey": key, "subject": "CN=a", "expires": expires });
        let report = |certificates: Value| {
            Ok(
                json!({ "clients": [{ "user": "ann", "address": "::1", "certificates": certificates }] }),
            )
        };
        let (first, later) = (issued("CN=ca", "01", "2030"), issued("CN=ca", "01", "2031"));
        let merged = merge_clients(vec![
            ("old".into(), report(Value::Null)),
            ("a".into(), report(json!([later, issued("CN=\u{1b}\n", "01", "2033")]))),
            ("b".into(), report(json!([later, first, issued("CN=ca", "02:03:04:05:06", "2032")]))),
        ]);
        let lines = certificates(&merged, 1);
        let words = |line: &String| Vec::from_iter(line.split_whitespace()).join(" ");
        let expected = [
            r"2033 ann ::1 CN=a CN=\u001b\n 01",
            "2030 ann ::1 CN=a CN=ca 01",
            "2032 ann ::1 CN=a CN=ca 02:03:04:05",
            "certificates of these issuers that expire later: 1",
            r#""old" runs a release that reports no certificates"#,
        ];
        assert_eq!(Vec::from_iter(lines[2..].iter().map(words)), expected);
    }
}
