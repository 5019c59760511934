//! Adds a hint to the error for a missing key if another keyspace has that key. The v2 and v3
//! keyspaces are separate, and Redis keys are stored as v2 keys. This is only a hint, so every
//! failure counts as "not there".
//!
//! A hint continues the message "key ... does not exist", which is why it reads "the v3 key ...
//! does".

use std::time::Duration;

use bytes::Bytes;
use client::v3::{Client, prefix_range};
use client::{Connection, Operator, Pages};
use etcd_proto::RangeRequest;
use futures::future::select_ok;
use kv::Key;

use crate::cluster::ClusterHandle;

/// How long the search for a hint may delay an error message.
const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a hint if a missing v2 key or directory exists in v3, with or without a leading slash.
pub async fn hint_at_v3(cluster: &ClusterHandle, key: &str) -> Option<String> {
    let bare = key.trim_matches('/');
    let (names, prefixes) = (
        [key.to_owned(), bare.to_owned(), format!("/{bare}")],
        [format!("{bare}/"), format!("/{bare}/")],
    );
    ask(cluster, async |url| {
        if Operator::new(url).get("/version", HINT_TIMEOUT).await.ok()?["protocol"] == "caspaxos" {
            return Some(None);
        }
        let client = Client::connect(url).await.ok()?;
        let exists = async |(key, range_end)| {
            let range =
                RangeRequest { key, range_end, limit: 1, keys_only: true, ..Default::default() };
            client.call(range).await.is_ok_and(|found| !found.kvs.is_empty())
        };
        for name in &names {
            if exists((name.clone().into(), Default::default())).await {
                return Some(Some(format!("the v3 key {name:?} does; see `gryadkactl v3 get`")));
            }
        }
        for prefix in &prefixes {
            if exists(prefix_range(prefix)).await {
                return Some(Some(format!(
                    "v3 keys start with {prefix:?}; see `gryadkactl v3 ls`"
                )));
            }
        }
        Some(None)
    })
    .await
}

/// Returns a hint if a missing v3 key exists in v2.
pub async fn hint_at_v2(cluster: &ClusterHandle, key: &str) -> Option<String> {
    let name = Some(key.trim_matches('/')).filter(|name| !name.is_empty())?;
    ask(cluster, async |url| {
        let found = Connection::new(url, HINT_TIMEOUT).entry(name).await.ok()?;
        Some(found.map(|entry| match entry.is_directory {
            true => format!("the v2 directory {name:?} does; see `gryadkactl ls`"),
            false => format!("the v2 key {name:?} does; see `gryadkactl get`"),
        }))
    })
    .await
}

/// Returns the message that no v3 key matches these names or prefixes. If a v2 or Redis key does,
/// the message explains how to restore it.
pub(crate) async fn explain_no_match(
    cluster: &ClusterHandle,
    names: &[Bytes],
    is_prefix: bool,
) -> String {
    let found = ask(cluster, async |url| {
        let mut connection = Connection::new(url, HINT_TIMEOUT);
        for name in names {
            let v2 = str::from_utf8(name).ok().map(|it| it.trim_start_matches('/'));
            let redis = redis_commands::escape_key(name).ok();
            for (kind, name) in [("v2", v2), ("Redis", redis.as_ref().map(Key::as_str))] {
                let Some(name) = name else { continue };
                if has_v2_key(&mut connection, name, is_prefix).await? {
                    return Some(Some(format!(
                        ", but a {kind} key does. Those have no history; take it from a backup \
                         with `gryadkactl restore FILE --merge replace --prefix {name:?} --dry-run`"
                    )));
                }
            }
        }
        Some(None)
    });
    format!("no v3 key matches{}", found.await.unwrap_or_default())
}

/// Whether a v2 key has this name, or with `is_prefix` starts with it. `None` on failure.
async fn has_v2_key(connection: &mut Connection, name: &str, is_prefix: bool) -> Option<bool> {
    if !name.is_empty() && connection.entry(name).await.ok()?.is_some() {
        return Some(true);
    }
    let parent = name.rsplit_once('/').map_or("", |(parent, _)| parent);
    let mut pages = Pages::of(parent).with_values(false).with_hidden(true);
    while is_prefix && let Ok(Some(page)) = connection.next_page(&mut pages).await {
        if page.iter().any(|entry| entry.key.starts_with(name)) {
            return Some(true);
        }
    }
    Some(false)
}

/// The hint of the first node that responds. `look` returns `None` for no response, and
/// `Some(None)` for no hint.
async fn ask(
    cluster: &ClusterHandle,
    look: impl AsyncFn(&str) -> Option<Option<String>>,
) -> Option<String> {
    let looks = cluster.nodes().iter().map(|it| Box::pin(async { look(it.url()).await.ok_or(()) }));
    tokio::time::timeout(HINT_TIMEOUT, select_ok(looks)).await.ok()?.ok()?.0
}
