//! A stopped cluster from `tests/releases/`, and the comparison with its expected keys.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;
use ureq::Agent;

use crate::support::hosts::with_hosts;
use crate::support::{
    Answer, Process, TIMEOUT, program, request, require, start, wait_for_log, wait_until,
};

/// The release whose data needs `gryadka-migrate`.
pub const OLDEST: &str = "900dea8";
const REDIS: &str = "redis-server";

/// `None` for a deleted key.
pub type Expected = BTreeMap<String, Option<Record>>;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    sha256: String,
    modified_index: u64,
    #[serde(default)]
    has_ttl: bool,
}

#[derive(Deserialize)]
struct Start {
    clients: Vec<u16>,
    commands: Vec<Vec<String>>,
}

pub struct Fixture {
    processes: Vec<Process>,
    directory: TempDir,
    start: Start,
    pub expected: Expected,
}

pub fn releases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases")
}

/// Runs the calling test in its own network namespace: the ports are part of the stored data.
pub fn isolated(body: impl FnOnce()) {
    with_hosts(std::thread::current().name().expect("the test's name"), |_| body());
}

/// Runs a command, checks its exit code and returns all of its output.
pub fn run(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{command:?}: {text}");
    crate::support::without_cluster_name(&text)
}

impl Fixture {
    pub fn unpack(release: &Path, kind: &str) -> Fixture {
        let (directory, archive) =
            (crate::support::directory(), release.join(format!("{kind}.tar.xz")));
        require("xz");
        if kind == "redis" {
            require(REDIS);
        }
        run(Command::new("tar").arg("-xJf").arg(archive).current_dir(&directory), 0);
        let read = |name| fs::read(directory.path().join(name)).unwrap();
        let start = serde_json::from_slice(&read("start.json")).unwrap();
        let expected = serde_json::from_slice(&read("expected.json")).unwrap();
        Fixture { processes: Vec::new(), directory, start, expected }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs one of our programs in the fixture's directory, as [`run`] does.
    pub fn run(&self, line: &str, code: i32) -> String {
        let (name, arguments) = line.split_once(' ').unwrap();
        let mut command = Command::new(built(name));
        run(command.args(arguments.split(' ')).current_dir(&self.directory), code)
    }

    pub fn migrate(&self, kind: &str) -> String {
        let mut script = Command::new(releases().join("migrate.sh"));
        script.env("GRYADKA_BIN", built("gryadka-migrate").parent().unwrap());
        run(script.arg(kind).current_dir(&self.directory), 0)
    }

    fn spawn(&mut self, is_wanted: impl Fn(&str) -> bool) {
        for words in self.start.commands.iter().filter(|words| is_wanted(&words[0])) {
            let path = if words[0] == REDIS { require(REDIS) } else { built(&words[0]) };
            let mut command = Command::new(path);
            command.args(&words[1..]).current_dir(&self.directory);
            let log = self.path(&format!("{}.log", self.processes.len()));
            self.processes.push(start(command, &log));
        }
    }

    pub fn start_redis(&mut self) {
        self.spawn(|name| name == REDIS);
        for server in &self.processes {
            wait_for_log(server, "Ready to accept");
        }
    }

    pub fn start_nodes(&mut self) {
        self.spawn(|name| name != REDIS);
        for url in self.urls() {
            wait_until(&format!("{url} is ready"), || {
                for process in &mut self.processes {
                    assert!(process.is_running(), "{}", process.log());
                }
                request("GET", &format!("{url}/readyz"), None).is_ok_and(|it| it.status == 200)
            });
        }
    }

    /// Kills every process.
    pub fn kill(&mut self) {
        self.processes.drain(..).rev().for_each(|mut process| process.kill());
    }

    pub fn urls(&self) -> Vec<String> {
        self.start.clients.iter().map(|port| format!("http://127.0.0.1:{port}")).collect()
    }

    /// Every node serves exactly the expected keys, values and indices, and accepts a
    /// compare-and-swap on a stored index.
    pub fn check(&self) {
        let live = || self.expected.iter().filter_map(|(key, it)| Some((key, it.as_ref()?)));
        for url in self.urls() {
            let indices = check_values(&url, &self.expected);
            for (key, record) in live() {
                assert_eq!(indices[key], record.modified_index, "{url}: {key}");
            }
        }
        for (url, (key, Record { modified_index, .. })) in self.urls().iter().zip(live()) {
            let query = format!("?prevIndex={modified_index}&value=next");
            assert!(index("PUT", url, key, &query) > *modified_index, "{url}: {key}");
        }
        // The key was written and deleted, which took two indices at least.
        let (deleted, _) = self.expected.iter().find(|(_, record)| record.is_none()).unwrap();
        assert!(index("PUT", &self.urls()[0], deleted, "?value=again") > 2);
    }
}

fn built(name: &str) -> PathBuf {
    let path = program(name);
    assert!(path.exists(), "{name} is not built; run cargo test with --workspace");
    path
}

/// Retries while the node is unavailable. The idempotency key makes that safe for writes.
fn send(method: &str, url: &str) -> Answer {
    static AGENT: LazyLock<Agent> = LazyLock::new(|| {
        let config = Agent::config_builder().http_status_as_error(false);
        config.timeout_global(Some(TIMEOUT)).build().into()
    });
    let mut result = None;
    wait_until(&format!("{url} responds"), || {
        let sent = match method {
            "GET" => AGENT.get(url).call(),
            "PUT" => AGENT.put(url).header("Idempotency-Key", "fixture").send_empty(),
            other => panic!("unsupported method {other}"),
        };
        let Ok(mut response) = sent else { return false };
        let (status, body) =
            (response.status().as_u16(), response.body_mut().read_to_vec().unwrap());
        result = Some(Answer { status, headers: Vec::new(), body });
        ![408, 503, 504].contains(&status)
    });
    result.unwrap()
}

pub fn escape(key: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');
    utf8_percent_encode(key, RESERVED).to_string()
}

/// The `modifiedIndex` that a successful v2 request returns.
pub fn index(method: &str, url: &str, key: &str, query: &str) -> u64 {
    let body = send(method, &format!("{url}/v2/keys/{}{query}", escape(key))).json();
    body["node"]["modifiedIndex"].as_u64().unwrap_or_else(|| panic!("{url}: {key}: {body}"))
}

/// The node serves the expected values and lists no other key. Returns each key's index.
pub fn check_values(url: &str, expected: &Expected) -> BTreeMap<String, u64> {
    let listing = send("GET", &format!("{url}/v2/keys/?recursive=true")).json();
    let (mut listed, mut indices) = (leaves(&listing["node"]), BTreeMap::new());
    let (values, mut checksums) = (crate::support::directory(), String::new());
    let read = |key: &str, status| {
        let response = send("GET", &format!("{url}/{}", escape(key)));
        assert_eq!(response.status, status, "{url}: {key}");
        response.body
    };
    for (key, record) in expected {
        let Some(record) = record else {
            read(key, 404);
            continue;
        };
        let path = format!("/{key}");
        // Only hidden keys and binary values need requests of their own.
        let node = listed.remove(&*path).cloned().unwrap_or_else(|| {
            assert!(path.contains("/_"), "{url}: {key} is not listed");
            send("GET", &format!("{url}/v2/keys/{}", escape(key))).json()["node"].take()
        });
        assert_eq!(node["ttl"].is_u64(), record.has_ttl, "{url}: {key}");
        let text = node["value"].as_str().filter(|text| text.is_ascii());
        let value = text.map_or_else(|| read(key, 200), Vec::from);
        let modified = node["modifiedIndex"].as_u64();
        indices.insert(key.clone(), modified.unwrap_or_else(|| panic!("{url}: {key}: {node}")));
        let file = utf8_percent_encode(key, NON_ALPHANUMERIC).to_string();
        fs::write(values.path().join(&file), value).unwrap();
        checksums += &format!("{}  {file}\n", record.sha256);
    }
    assert!(listed.is_empty(), "{url}: unexpected keys {:?}", listed.keys());
    fs::write(values.path().join("all.sha256"), checksums).unwrap();
    run(Command::new("sha256sum").args(["--quiet", "-c", "all.sha256"]).current_dir(&values), 0);
    indices
}

fn leaves(node: &Value) -> BTreeMap<&str, &Value> {
    if node["dir"] == true {
        return node["nodes"].as_array().into_iter().flatten().flat_map(leaves).collect();
    }
    BTreeMap::from([(node["key"].as_str().unwrap(), node)])
}
