//! Preloads keys before a measurement.

use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;

use indicatif::ProgressBar;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use super::{BenchError, RunningCluster};

const CONNECTIONS: u64 = 64;

/// How often a preload is tried. A server may stall briefly, as etcd does during a large snapshot.
const ATTEMPTS: u32 = 10;

/// Writes the key `k{n}` for each `n` in `keys`, over etcd's v2 API. Every system under test but
/// etcd v3 serves that API.
pub async fn fill(
    cluster: &RunningCluster,
    keys: Range<u64>,
    value_bytes: usize,
) -> Result<(), BenchError> {
    let progress = ProgressBar::new_spinner();
    progress.set_message(format!("{} keys are written", keys.end - keys.start));
    progress.enable_steady_tick(Duration::from_millis(500));
    let url = &cluster.urls[cluster.leader()];
    let path = cluster.directory.join("fill.lua");
    std::fs::write(&path, script(&keys, value_bytes)).map_err(BenchError::of_file(&path))?;
    let mut why = String::new();
    for _ in 0..ATTEMPTS {
        let mut wrk = Command::new("wrk");
        // wrk is killed once the script reports completion, so its duration is effectively endless.
        wrk.args(["-t1", &format!("-c{CONNECTIONS}"), "-d24h", "--timeout", "10s", "-s"]);
        wrk.arg(&path).arg(url).stdout(Stdio::piped()).kill_on_drop(true);
        let started = wrk.spawn();
        let mut wrk =
            started.map_err(|error| BenchError::Program { program: "wrk".into(), error })?;
        let mut lines = BufReader::new(wrk.stdout.take().expect("a pipe")).lines();
        why = "wrk has ended".into();
        while let Ok(Some(line)) = lines.next_line().await {
            match line.strip_prefix("fill: ") {
                Some("done") => return Ok(()),
                Some(status) => {
                    why = format!("status {status}");
                    break;
                }
                None => {}
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err(BenchError::NotFilled { url: url.clone(), attempts: ATTEMPTS, why })
}

/// Returns a wrk script that writes the keys in turn, and prints `done` after enough responses. It
/// waits for one extra response per connection, because responses may arrive out of order.
fn script(Range { start, end }: &Range<u64>, value_bytes: usize) -> String {
    format!(
        r#"
local key, left = {start}, {end} - {start} + {CONNECTIONS}
local body = "value=" .. string.rep("v", {value_bytes})
local headers = {{ ["Content-Type"] = "application/x-www-form-urlencoded" }}
function say(what)
  print("fill: " .. what)
  io.flush()
end
function request()
  local path = "/v2/keys/k" .. key
  key = key + 1
  if key == {end} then key = {start} end
  return wrk.format("PUT", path, headers, body)
end
function response(status)
  left = left - 1
  if status >= 300 then say(status) elseif left == 0 then say("done") end
end
"#
    )
}
