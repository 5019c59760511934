//! `gryadkactl du`: the space that each child of a prefix takes, in every keyspace.
//!
//! The keyspaces are etcd's v2 and v3. A member adds up its v3 keys itself, both their current
//! values (*live*) and their earlier versions (*history*). The v2 keys have no history, and are
//! listed and added up here.

use std::cmp::Reverse;

use backup::Item;
use bytes::Bytes;
use client::v3::Code;
use etcd_proto::usage::{Usage, UsageRequest, UsageResponse};
use indicatif::DecimalBytes;
use mvcc::Tally;
use serde_json::{Value, json};

use crate::cluster::ClusterHandle;
use crate::error::KeyError;
use crate::etcd_commands::v3_keys::format::text;
use crate::keyspace::v2::scan::{path_of, rooted, scan_prefix};
use crate::keyspace::v3::nodes::Nodes;
use crate::output::format::Format;
use crate::output::say;
use crate::output::table::{aligned, row};

/// Reads the space of the v3 keys. CASPaxos has none, and no revision.
async fn read_v3(cluster: &ClusterHandle, prefix: &Bytes) -> Result<UsageResponse, KeyError> {
    let mut nodes = Nodes::new(cluster, cluster.timeouts().request).await?;
    let request = UsageRequest { prefix: prefix.clone() };
    let status = match nodes.attempt(async |client| client.call(request.clone()).await).await {
        Ok(response) => return Ok(with_full_names(response, prefix)),
        Err(status) if status.code() == Code::Unimplemented => status,
        Err(status) => return Err(nodes.failure(&status)),
    };
    let version = cluster.ask("/version", None).await?;
    if version["protocol"] == "caspaxos" {
        return Ok(UsageResponse { has_v2_keys: Some(true), ..UsageResponse::default() });
    }
    Err(KeyError::Failed(match version["gryadka"].is_string() {
        true => format!("`du` needs gryadka 0.10.0 or later: {}", nodes.describe(&status)),
        false => format!(
            "{} is etcd, which does not report its space by prefix; `etcdctl endpoint status` \
             shows the total",
            nodes.url()
        ),
    }))
}

/// Adds up the names and values of the v2 keys. `has_keys` is whether the server stores any, if it
/// has reported that.
async fn read_v2(
    cluster: &ClusterHandle,
    prefix: &[u8],
    has_keys: Option<bool>,
) -> Result<UsageResponse, KeyError> {
    let (prefix, mut tally) = (rooted(prefix), Tally::default());
    let mut add = |item: Item| {
        if let Some(value) = &item.value {
            let path = path_of(&item);
            let live_bytes = (path.len() + value.len()) as u64;
            tally.add(&path[prefix.len()..], Usage { keys: 1, live_bytes, ..Usage::default() });
        }
        Ok(())
    };
    let connection = cluster.connect(0, cluster.timeouts().request);
    // The server is gryadka (`true`), because `read_v3` has rejected etcd.
    scan_prefix(connection, true, has_keys, &prefix, &mut add).await.map_err(KeyError::Failed)?;
    Ok(with_full_names(tally.finish(0), &prefix))
}

fn with_full_names(mut response: UsageResponse, prefix: &[u8]) -> UsageResponse {
    for child in &mut response.children {
        child.name = [prefix, &child.name].concat().into();
    }
    response
}

/// Prints the children of a prefix, largest first, and their sum.
pub async fn show(
    cluster: &ClusterHandle,
    prefix: Bytes,
    is_v3_only: bool,
    format: Format,
) -> Result<(), KeyError> {
    let v3 = read_v3(cluster, &prefix).await?;
    let v2 = match is_v3_only {
        true => UsageResponse::default(),
        false => read_v2(cluster, &prefix, v3.has_v2_keys).await?,
    };
    let (revision, omitted, mut total) = (v3.revision, v3.omitted + v2.omitted, v3.total);
    total.add(&v2.total);
    let mut children = Vec::from_iter(v3.children.iter().map(|child| ("v3", child)));
    children.extend(v2.children.iter().map(|child| ("v2", child)));
    children.sort_by_key(|(_, child)| Reverse(child.bytes()));
    if matches!(format, Format::Json) {
        let children = Value::from_iter(children.iter().map(|(keyspace, child)| {
            let mut child = to_json(child);
            child["keyspace"] = json!(keyspace);
            child
        }));
        let total = to_json(&Usage { name: prefix, ..total });
        let all = json!({ "revision": revision, "children": children, "omitted": omitted, "total": total });
        say(&format!("{all:#}"));
        return Ok(());
    }
    let line = |usage: &Usage, keyspace: &str, name: String| {
        let [live, history] = [usage.live_bytes, usage.history_bytes].map(DecimalBytes);
        vec![usage.keys.to_string(), live.to_string(), history.to_string(), keyspace.into(), name]
    };
    let mut table = vec![row(["keys", "live", "history", "keyspace", "prefix"])];
    table.extend(children.iter().map(|(keyspace, child)| line(child, keyspace, text(&child.name))));
    let name = match omitted {
        0 => "(total)".into(),
        _ => format!("(total, with {omitted} smaller prefixes that are not shown)"),
    };
    table.push(line(&total, "", name));
    say(&aligned(&table).join("\n"));
    Ok(())
}

fn to_json(usage: &Usage) -> Value {
    json!({
        "prefix": str::from_utf8(&usage.name).map_or_else(|_| text(&usage.name), str::to_owned),
        "keys": usage.keys,
        "liveBytes": usage.live_bytes,
        "historyBytes": usage.history_bytes,
    })
}

/// Describes the largest v3 prefix, if there is one. A top-level prefix such as `/registry/` says
/// little, so its largest child is chosen instead if that has over half of all the space.
pub(crate) async fn largest(cluster: &ClusterHandle) -> Result<Option<String>, KeyError> {
    let all = read_v3(cluster, &Bytes::new()).await?;
    let Some(mut largest) = all.children.into_iter().next() else { return Ok(None) };
    let dominates = |it: &Usage| it.name.ends_with(b"/") && it.bytes() > all.total.bytes() / 2;
    if dominates(&largest) {
        let below = read_v3(cluster, &largest.name).await?.children.into_iter().next();
        largest = below.filter(dominates).unwrap_or(largest);
    }
    let [live, history] = [largest.live_bytes, largest.history_bytes].map(DecimalBytes);
    let (name, keys) = (text(&largest.name), largest.keys);
    Ok(Some(format!("{name}, with {live} in {keys} keys and {history} of history")))
}
