//! Seeded requests get the same responses and watch events from Raft as from a real etcd.
//!
//! The generator avoids the documented differences: it puts nothing below a key and writes no
//! key over a directory that only its children created.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::watcher::{Watcher, done, index, send};
use crate::support::campaign::rounds;
use crate::support::{Answer, Cluster, Protocol, get, wait_until};

const DIRECTORIES: [&str; 5] = ["d", "e", "d/s", "d/s/t", "d/_h"];
const KEYS: [&str; 8] = ["a", "_x", "d/a", "d/_x", "d/s/a", "d/s/t/a", "d/_h/a", "e/a"];
const WATCHES: [&str; 5] = ["?recursive=true", "d?recursive=true", "e?", "a?", "_x?"];
const REQUESTS_PER_SEED: usize = 200;
/// TTLs are multiples of this, and are compared at this granularity.
const TTL_UNIT_SECONDS: u64 = 10_000;
const MALFORMED: [&str; 10] = [
    "ttl=soon",
    "ttl=-1",
    "refresh=maybe",
    "refresh=true",
    "refresh=true&ttl=9&value=v",
    "dir=maybe",
    "wait=true",
    "waitIndex=x",
    "prevValue=",
    "prevExist=maybe",
];

#[test]
fn raft_responds_like_etcd() {
    let mut pair = Pair::start();
    for seed in 0..rounds(4, 200) {
        pair.run(seed);
    }
    pair.expire("key", "value=v");
    pair.expire("directory", "dir=true");
    while pair.index < 1100 {
        pair.compare("PUT filler?value=v");
    }
    let cleared = pair.compare(&format!("GET ?wait=true&waitIndex={}", pair.index - 1000));
    assert_eq!(cleared["errorCode"], 401);
    pair.compare("PUT filler?value=v");
    let oldest = pair.compare(&format!("GET filler?wait=true&waitIndex={}", pair.index - 999));
    assert_eq!(oldest["action"], "set");
}

struct Pair {
    ours: Cluster,
    etcd: Cluster,
    /// The index that both have reached.
    index: u64,
}

impl Pair {
    fn start() -> Self {
        let (ours, etcd) = (Cluster::start(Protocol::Raft, 1), Cluster::etcd(1));
        // etcd spends indices on its own metadata, the last one on its version.
        let version = format!("{}/version", etcd.url(0));
        wait_until("etcd has a version", || get(&version).json()["etcdcluster"] != "not_decided");
        let first = index(&send(&etcd, "PUT _start?value=v"));
        while index(&send(&ours, "PUT _start?value=v")) < first {}
        Pair { ours, etcd, index: first }
    }

    fn compare(&mut self, request: &str) -> Value {
        let (ours, etcd) = (send(&self.ours, request), send(&self.etcd, request));
        let summary = |response: &Answer| {
            json!([response.status, index(response), normalize(response.json())]).to_string()
        };
        assert_eq!(summary(&ours), summary(&etcd), "{request}");
        self.index = self.index.max(index(&etcd));
        etcd.json()
    }

    /// Runs one seed in a directory of that name.
    fn run(&mut self, seed: u64) {
        let (mut random, first) = (SmallRng::seed_from_u64(seed), self.index + 1);
        let streams = WATCHES.map(|watch| {
            let target = format!("{seed}/{watch}&stream=true");
            ([&self.ours, &self.etcd].map(|store| Watcher::open(store, &target)), target)
        });
        for _ in 0..REQUESTS_PER_SEED {
            let (method, target) = generate(&mut random, self.index);
            self.compare(&format!("{method} {seed}/{target}"));
        }
        // etcd reports the removal of a parent only for nodes that exist.
        for name in ["d", "e", "a", "_x"] {
            self.compare(&format!("PUT {seed}/{name}?dir=true&prevExist=false"));
        }
        self.compare(&format!("GET {seed}?recursive=true&sorted=true"));
        self.compare(&format!("DELETE {seed}?recursive=true"));
        for (watchers, target) in streams {
            let is_earlier = |event: &Value| event["node"]["modifiedIndex"] != self.index;
            let [ours, mut etcd] =
                watchers.map(|events| Vec::from_iter(events.take_while(is_earlier).map(normalize)));
            // etcd sends a removal twice to a stream on the removed node.
            etcd.dedup();
            ours.iter().zip(&etcd).for_each(|(ours, etcd)| assert_eq!(ours, etcd, "{target}"));
            assert_eq!(ours.len(), etcd.len(), "{target}");
        }
        // Nothing below these is hidden; etcd's history would show it.
        for name in KEYS.iter().chain(&["e", "d/s"]) {
            let since = random.random_range(first..=self.index);
            self.compare(&format!("GET {seed}/{name}?wait=true&recursive=true&waitIndex={since}"));
        }
    }

    fn expire(&mut self, name: &str, content: &str) {
        let [ours, etcd] = [&self.ours, &self.etcd].map(|store| {
            done(store, &format!("PUT {name}?{content}&ttl=1"));
            let target = format!("{name}?waitIndex={}", self.index + 2);
            let mut event = Watcher::open(store, &target).next().unwrap();
            // Negative if etcd is late.
            event["prevNode"].as_object_mut().unwrap().remove("ttl");
            normalize(event)
        });
        assert_eq!(ours, etcd);
        assert_eq!(self.compare(&format!("GET {name}"))["errorCode"], 100);
    }
}

/// A method, and a name with its query.
fn generate(random: &mut SmallRng, index: u64) -> (&'static str, String) {
    let recent = format!("prevIndex={}", index.saturating_sub(random.random_range(0..4)));
    let lasting = format!("ttl={}", TTL_UNIT_SECONDS * random.random_range(1..4));
    let kind = random.random_range(0..20);
    let mut pick = |options: &[&str]| options.choose(random).unwrap().to_string();
    let (key, directory) = (pick(&KEYS), pick(&DIRECTORIES));
    let any = pick(&[&key, &directory]);
    let value = pick(&["value=1", "value=1", "value=%C3%A9%22%3C", "value="]);
    let ttl = pick(&["", "ttl=", &lasting, &lasting]);
    let compare = pick(&["prevValue=1", &recent, &format!("prevValue=1&{recent}")]);
    let exists = pick(&["", "prevExist=true", "prevExist=false"]);
    let quiet = pick(&["", "", "", "noValueOnSuccess=true"]);
    let (method, name, query) = match kind {
        0..=4 => ("PUT", key, format!("{value}&{ttl}&{exists}")),
        5..=6 => ("PUT", any, format!("{value}&{ttl}&{compare}")),
        7..=8 => (
            "PUT",
            key,
            format!("refresh=true&{lasting}&{}", pick(&["", "prevExist=true", &compare])),
        ),
        9 => ("PUT", directory, format!("dir=true&{ttl}&{exists}")),
        10 => (
            "PUT",
            any,
            format!("dir=true&{lasting}&{}", pick(&[&exists, "prevExist=true&refresh=true"])),
        ),
        11 => ("POST", directory, format!("{}&{ttl}", pick(&[&value, "dir=true"]))),
        12..=15 => ("DELETE", any, pick(&["", "dir=true", "recursive=true", &compare])),
        16..=18 => ("GET", any, format!("sorted=true&{}", pick(&["", "recursive=true"]))),
        _ => ("PUT", key, pick(&MALFORMED)),
    };
    (method, format!("{name}?{query}&{quiet}"))
}

/// Removes what depends on the clock.
fn normalize(value: Value) -> Value {
    let field = |(name, value): (String, Value)| {
        let value = match name.as_str() {
            "expiration" => value.as_str().unwrap().parse::<jiff::Timestamp>().is_ok().into(),
            "ttl" => value.as_u64().unwrap().div_ceil(TTL_UNIT_SECONDS).into(),
            _ => normalize(value),
        };
        (name, value)
    };
    match value {
        Value::Object(fields) => fields.into_iter().map(field).collect(),
        Value::Array(items) => items.into_iter().map(normalize).collect(),
        other => other,
    }
}
