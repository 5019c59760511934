//! `gryadkactl du`: the space that each child of a prefix takes.

use bytes::Bytes;
use client::v3::Code;
use etcd_proto::usage::{Usage, UsageRequest, UsageResponse};
use indicatif::DecimalBytes;
use serde_json::{Value, json};

use super::format::text;
use crate::acceptors::dump::{aligned, row};
use crate::cluster::ClusterHandle;
use crate::output::say;
use crate::v3_data::nodes::Nodes;
use crate::{Format, KeyError};

async fn read(cluster: &ClusterHandle, prefix: &Bytes) -> Result<UsageResponse, KeyError> {
    let mut nodes = Nodes::new(cluster, cluster.timeouts().request).await?;
    let request = UsageRequest { prefix: prefix.clone() };
    let response = nodes.attempt(async |client| client.call(request.clone()).await).await;
    let mut response = response.map_err(|status| match status.code() {
        Code::Unimplemented => KeyError::Failed(format!(
            "`du` needs a Raft member of gryadka that is newer than 0.9.0: {}",
            nodes.describe(&status)
        )),
        _ => nodes.failure(&status),
    })?;
    for child in &mut response.children {
        child.name = [&prefix[..], &child.name].concat().into();
    }
    Ok(response)
}

/// Prints the children of a prefix, largest first, and their sum.
pub async fn show(cluster: &ClusterHandle, prefix: Bytes, format: Format) -> Result<(), KeyError> {
    let UsageResponse { revision, children, omitted, total } = read(cluster, &prefix).await?;
    if matches!(format, Format::Json) {
        let children = Value::from_iter(children.iter().map(to_json));
        let total = to_json(&Usage { name: prefix, ..total });
        let all = json!({ "revision": revision, "children": children, "omitted": omitted, "total": total });
        say(&format!("{all:#}"));
        return Ok(());
    }
    let line = |usage: &Usage, name: String| {
        let [live, history] = [usage.live_bytes, usage.history_bytes].map(DecimalBytes);
        vec![usage.keys.to_string(), live.to_string(), history.to_string(), name]
    };
    let mut table = vec![row(["keys", "live", "history", "prefix"])];
    table.extend(children.iter().map(|child| line(child, text(&child.name))));
    let name = match omitted {
        0 => "(total)".into(),
        _ => format!("(total, with {omitted} smaller prefixes that are not shown)"),
    };
    table.push(line(&total, name));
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

/// Describes the largest prefix, if there is any data. One such as `/registry/` says little, so
/// this goes down another level if a prefix there has most of all space.
pub(crate) async fn largest(cluster: &ClusterHandle) -> Result<Option<String>, KeyError> {
    let all = read(cluster, &Bytes::new()).await?;
    let Some(mut largest) = all.children.into_iter().next() else { return Ok(None) };
    let dominates = |it: &Usage| it.name.ends_with(b"/") && it.bytes() > all.total.bytes() / 2;
    if dominates(&largest) {
        let below = read(cluster, &largest.name).await?.children.into_iter().next();
        largest = below.filter(dominates).unwrap_or(largest);
    }
    let [live, history] = [largest.live_bytes, largest.history_bytes].map(DecimalBytes);
    let (name, keys) = (text(&largest.name), largest.keys);
    Ok(Some(format!("{name}, with {live} in {keys} keys and {history} of history")))
}
