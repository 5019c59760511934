//! Benchmarks the cluster under test (the `Testbed`) with HTTP load from `wrk`. A generated Lua
//! script builds the requests, and prints the results on one line. The *subject* is the kind of
//! server.

use std::time::Duration;

use load::cluster::written_to_disk_of;
use tokio::process::Command;

use crate::bench::error::{Result, file_error, missing};
use crate::bench::meter::{Outcome, Usage};
use crate::bench::options::{CLIENTS, KEYS, VALUE};
use crate::bench::results::{Metric, Sample};
use crate::bench::server::Subject;
use crate::bench::testbed::{Nodes, Testbed};

/// The kind of request, each for a random key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Request {
    /// A write through the subject's native API: etcd's v2 or v3 API, or gryadka's `PUT /KEY`.
    Put,
    /// A linearizable read through the subject's native API.
    Get,
    StaleGet,
    V2Put,
    V2Get,
}

/// The parameters of one `wrk` run.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub request: Request,
    /// Each of these nodes gets its own `wrk` thread.
    pub nodes: Nodes,
    /// The total number of connections, over all nodes.
    pub connections: usize,
    pub keys: u64,
    pub value_bytes: usize,
}

/// The default load, from which workloads derive their variants.
pub const PUTS: Load = Load {
    request: Request::Put,
    nodes: Nodes::Leader,
    connections: CLIENTS,
    keys: KEYS,
    value_bytes: VALUE.len(),
};

/// The maximum attempts for a load in which no request succeeds.
const TRIES: usize = 10;

/// The prefix of the result line in the output of `wrk`.
const MARK: &str = "figures: ";

impl Load {
    pub async fn measure(self, testbed: &Testbed) -> Result<Sample> {
        let written = || written_to_disk_of(&testbed.launch.directory);
        // On a busy machine, a short run may complete no request at all.
        for _ in 0..TRIES {
            let (usage, written_before) = (Usage::read(testbed), written());
            let outcome = self.run(testbed, testbed.duration()).await?;
            let mut sample = Usage::read(testbed).sample(&usage, &outcome);
            if let (Request::Put, Some(before), Some(after)) =
                (self.request, written_before, written())
            {
                let stored = outcome.succeeded * (self.value_bytes * testbed.urls.len()) as u64;
                sample.push((Metric::Written, (after - before) as f64 / stored as f64));
            }
            if outcome.succeeded > 0 {
                return Ok(sample);
            }
        }
        Err("not one request succeeded".into())
    }

    pub async fn run(self, testbed: &Testbed, duration: Duration) -> Result<Outcome> {
        let (urls, path) =
            (testbed.urls_of(self.nodes).await, testbed.launch.directory.join("wrk.lua"));
        let script = self.script(testbed.launch.server.subject, &urls);
        std::fs::write(&path, script).map_err(file_error(&path))?;
        let mut wrk = Command::new("wrk");
        wrk.arg(format!("-t{}", urls.len())).arg(format!("-c{}", self.connections));
        wrk.arg(format!("-d{}s", duration.as_secs().max(1))).args(["--timeout", "10s", "-s"]);
        let output = wrk.arg(path).arg(&urls[0]).kill_on_drop(true).output().await;
        let output = output.map_err(missing("wrk"))?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let line = text.lines().find_map(|line| line.strip_prefix(MARK));
        let figures: Option<[u64; 6]> = line.and_then(|line| serde_json::from_str(line).ok());
        let [succeeded, failed, elapsed_us, latencies_us @ ..] =
            figures.ok_or_else(|| format!("wrk printed no figures but:\n{text}"))?;
        let latencies = latencies_us.map(|us| Some(Duration::from_micros(us)));
        Ok(Outcome { succeeded, failed, elapsed: Duration::from_micros(elapsed_us), latencies })
    }

    fn script(&self, subject: Subject, urls: &[String]) -> String {
        let pair = |url: &String| {
            let address = os::address::Address::parse(url).expect("a cluster's URLs are valid");
            format!("{{\"{}\", \"{}\"}}", address.host, address.port)
        };
        format!(
            r#"
local addresses = {{ {addresses} }}
local threads = 0
function setup(thread)
  threads = threads + 1
  local address = addresses[threads]
  thread.addr = wrk.lookup(address[1], address[2])[1]
  thread:set("number", threads)
end
local value = string.rep("v", {value_bytes})
local base64_value = string.rep("dnZ2", math.ceil(#value / 3))
function init(args) math.randomseed({seed} + number) end
local function message(method, path, kind, body)
  return method .. " " .. path .. " HTTP/1.1\r\nHost: localhost\r\n" .. kind ..
    "Content-Length: " .. #body .. "\r\n\r\n" .. body
end
local form = "Content-Type: application/x-www-form-urlencoded\r\n"
local json = "Content-Type: application/json\r\n"
function request()
  local n = math.random(0, {keys} - 1)
  return message({arguments})
end
function done(summary, latency, requests)
  local e = summary.errors
  io.write(string.format('{MARK}[%d,%d,%d,%d,%d,%d]\n',
    summary.requests - e.status, e.connect + e.read + e.write + e.status + e.timeout,
    summary.duration, latency:percentile(50), latency:percentile(99), latency:percentile(99.9)))
end
"#,
            addresses = Vec::from_iter(urls.iter().map(pair)).join(", "),
            value_bytes = self.value_bytes,
            keys = self.keys,
            // Without a random seed, every run would request the same keys, and find them cached.
            seed = rand::random::<u32>(),
            arguments = self.arguments(subject),
        )
    }

    /// The Lua arguments of the request for key number `n`. etcd's v3 gateway takes keys in base64,
    /// and eight digits are valid base64.
    fn arguments(&self, subject: Subject) -> &'static str {
        match (subject, self.request) {
            (Subject::EtcdV2, Request::Put) | (_, Request::V2Put) => {
                r#""PUT", "/v2/keys/k" .. n, form, "value=" .. value"#
            }
            (Subject::EtcdV2, Request::Get) | (_, Request::V2Get) => {
                r#""GET", "/v2/keys/k" .. n .. "?quorum=true", "", """#
            }
            (Subject::EtcdV3, Request::Put) => {
                r#""POST", "/v3/kv/put", json, ('{"key":"%08d","value":"%s"}'):format(n, base64_value)"#
            }
            (Subject::EtcdV3, Request::Get) => {
                r#""POST", "/v3/kv/range", json, ('{"key":"%08d"}'):format(n)"#
            }
            (_, Request::Put) => r#""PUT", "/k" .. n, "", value"#,
            (_, Request::Get) => r#""GET", "/k" .. n, "", """#,
            (_, Request::StaleGet) => r#""GET", "/k" .. n .. "?consistency=stale", "", """#,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_names_each_server_and_asks_it_in_its_own_way() {
        let urls = ["http://127.0.0.1:1".to_owned(), "http://127.0.0.1:2".to_owned()];
        let script = PUTS.script(Subject::Raft, &urls);
        assert!(script.contains(r#"{ {"127.0.0.1", "1"}, {"127.0.0.1", "2"} }"#), "{script}");
        assert!(script.contains(r#"message("PUT", "/k" .. n, "", value)"#), "{script}");
        assert!(PUTS.script(Subject::EtcdV2, &urls).contains("/v2/keys/"));
        assert!(PUTS.script(Subject::EtcdV3, &urls).contains("/v3/kv/put"));
    }
}
