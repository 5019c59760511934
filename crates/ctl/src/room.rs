//! Checks that the members can store a set of v3 writes, before the first one is sent.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{Endpoint, Operator};
use etcd_proto::KeyValue;
use futures::future::join_all;
use indicatif::HumanBytes;

use crate::metrics;
use crate::output::warn;

const TIMEOUT: Duration = Duration::from_secs(5);
/// What a version takes besides its key and value, in the quota and in memory.
const STORED_OVERHEAD_BYTES: u64 = 64;
const MEMORY_OVERHEAD_BYTES: u64 = 128;

/// What writes add. The versions that they replace stay in the history.
#[derive(Clone, Copy, Default)]
pub struct Growth {
    stored_bytes: u64,
    memory_bytes: u64,
}

impl Growth {
    pub fn add(&mut self, pair: &KeyValue) {
        self.stored_bytes += STORED_OVERHEAD_BYTES + (pair.key.len() + pair.value.len()) as u64;
        self.memory_bytes += MEMORY_OVERHEAD_BYTES + pair.key.len() as u64;
    }

    /// Says which member lacks what, if any does.
    pub async fn find_shortage(self, endpoints: &[Endpoint]) -> Option<String> {
        if self.stored_bytes == 0 {
            return None;
        }
        let urls = member_urls(endpoints).await;
        let reads = urls.iter().map(async |url| metrics::read(&Operator::new(url), TIMEOUT).await);
        for (url, metrics) in urls.iter().zip(join_all(reads).await) {
            match metrics.map(|text| self.shortage_in(&text)) {
                Ok(None) => {}
                Ok(Some(shortage)) => return Some(format!("{url} {shortage}")),
                Err(error) => warn(format!("note: a node's free space was not checked: {error}")),
            }
        }
        None
    }

    /// etcd reports only its quota, and earlier releases do not report their memory.
    fn shortage_in(self, metrics: &str) -> Option<String> {
        let get = |name: &str| {
            let value = metrics.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' '))?;
            Some(value.parse::<f64>().ok()? as u64)
        };
        if get("gryadka_alarm_active{alarm=\"NOSPACE\"}") == Some(1) {
            return Some("has the alarm NOSPACE".into());
        }
        let quota = get("etcd_server_quota_backend_bytes")
            .filter(|quota| *quota > 0 && get("gryadka_has_quota") != Some(0))
            .zip(get("etcd_mvcc_db_total_size_in_use_in_bytes"))
            .map(|(quota, used)| quota.saturating_sub(used));
        let free = get("gryadka_disk_free_bytes").map(|it| it.saturating_sub(disk::RESERVE_BYTES));
        let limits = [
            ("in its quota", quota, self.stored_bytes),
            ("in memory", get("gryadka_memory_room_bytes"), self.memory_bytes),
            // For a while, each value is in the Raft log too.
            ("on its disk", get("gryadka_disk_room_bytes").or(free), 2 * self.stored_bytes),
        ];
        limits.into_iter().find_map(|(place, left, needed)| {
            let left = HumanBytes(left.filter(|left| *left < needed)?);
            Some(format!("has {left} left {place}, but the keys need about {}", HumanBytes(needed)))
        })
    }
}

/// The endpoints, and the other members as far as their advertised URLs lead to the same cluster.
async fn member_urls(endpoints: &[Endpoint]) -> BTreeSet<String> {
    let mut urls = BTreeSet::from_iter(endpoints.iter().map(|it| it.url().to_owned()));
    let id_at = async |url: &str| Operator::new(url).cluster_id(TIMEOUT).await.ok().flatten();
    let lists = urls.iter().map(async |url| {
        let list = Operator::new(url).get("/v2/members", TIMEOUT).await.ok()?;
        Some((id_at(url).await?, list["members"].as_array()?.clone()))
    });
    let list = join_all(lists).await.into_iter().flatten().next();
    if let Some((id, members)) = list.filter(|(_, members)| members.len() > urls.len()) {
        let advertised = members.iter().filter_map(|member| member["clientURLs"][0].as_str());
        let checked = advertised.map(async |url| (id_at(url).await? == id).then(|| url.to_owned()));
        urls.extend(join_all(checked).await.into_iter().flatten());
    }
    urls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reported_limit_is_checked() {
        let growth = Growth { stored_bytes: 1000, memory_bytes: 100 };
        let etcd =
            "etcd_server_quota_backend_bytes 2e+03\netcd_mvcc_db_total_size_in_use_in_bytes 1001";
        for (metrics, place) in [
            (etcd, "quota"),
            ("gryadka_memory_room_bytes 99", "memory"),
            ("gryadka_disk_room_bytes 1999", "disk"),
            ("gryadka_disk_free_bytes 1000000", "disk"),
        ] {
            assert!(growth.shortage_in(metrics).unwrap().contains(place), "{metrics}");
        }
        assert_eq!(growth.shortage_in("gryadka_memory_room_bytes 100"), None);
    }
}
