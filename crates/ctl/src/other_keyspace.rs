//! Looks for a missing key in the other keyspace. This is only a hint, so every failure counts as
//! "not there".

use std::time::Duration;

use etcd_proto::RangeRequest;
use futures::future::select_ok;

use client::v3::{Client, prefix_range};
use client::{Connection, Endpoint, Operator};

const TIMEOUT: Duration = Duration::from_secs(2);

/// Says where a missing v2 key or directory exists in v3, in which names often start with a slash.
pub async fn hint_at_v3(endpoints: &[Endpoint], key: &str) -> Option<String> {
    let bare = key.trim_matches('/');
    let (names, prefixes) = (
        [key.to_owned(), bare.to_owned(), format!("/{bare}")],
        [format!("{bare}/"), format!("/{bare}/")],
    );
    ask(endpoints, async |url| {
        if Operator::new(url).get("/version", TIMEOUT).await.ok()?["protocol"] == "caspaxos" {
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

/// Says that a missing v3 key exists in v2.
pub async fn hint_at_v2(endpoints: &[Endpoint], key: &str) -> Option<String> {
    let name = Some(key.trim_matches('/')).filter(|name| !name.is_empty())?;
    ask(endpoints, async |url| {
        let found = Connection::new(url, TIMEOUT).entry(name).await.ok()?;
        Some(found.map(|entry| match entry.is_directory {
            true => format!("the v2 directory {name:?} does; see `gryadkactl ls`"),
            false => format!("the v2 key {name:?} does; see `gryadkactl get`"),
        }))
    })
    .await
}

/// The hint of the first node that responds. `look` returns `None` if its node does not.
async fn ask(
    endpoints: &[Endpoint],
    look: impl AsyncFn(&str) -> Option<Option<String>>,
) -> Option<String> {
    let looks = endpoints.iter().map(|node| Box::pin(async { look(node.url()).await.ok_or(()) }));
    tokio::time::timeout(TIMEOUT, select_ok(looks)).await.ok()?.ok()?.0
}
