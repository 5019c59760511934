//! A client of etcd's v3 API, over its JSON gateway: the only API that newer versions have.
//!
//! The load generator and the fault experiments use it to increment counters. An `Observation` is
//! what a response revealed, for the linearizability checker: whether the command succeeded, and
//! the key's state (`Seen`) before and after it. A `Seen` value of `Some(None)` means an absent
//! key. An *index* is an etcd revision.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::{Bounds, ClientError, ErrorKind, MAX_ANSWER_BYTES, http_client};
use kv::{Command, Key, Verdict};
use linearizability::{Observation, Seen};
use serde::Deserialize;
use serde_json::{Value, json};

/// A connection to one member. It supports only the commands that a counter needs: get, create,
/// and compare-and-swap by index.
pub struct Etcd3 {
    url: String,
    timeout: Duration,
    /// Whether reads are serializable, which skips the quorum.
    reads_are_stale: bool,
    client: awc::Client,
}

/// A key in a response. Protobuf's JSON mapping encodes 64-bit integers as strings.
#[derive(Deserialize)]
struct KeyValue {
    #[serde(default)]
    value: String,
    create_revision: String,
    mod_revision: String,
}

impl Etcd3 {
    /// Creates a client for the member at `http://HOST:PORT`.
    pub fn new(url: &str, timeout: Duration) -> Etcd3 {
        let (connect, handshake, idle) = (timeout, timeout, Duration::from_secs(15));
        let client = http_client(Bounds { connections: 1, connect, handshake, idle });
        Etcd3 { url: url.to_owned(), timeout, reads_are_stale: false, client }
    }

    /// Makes reads return the member's local state, which may be stale.
    pub(crate) fn with_stale_reads(self) -> Etcd3 {
        Etcd3 { reads_are_stale: true, ..self }
    }

    /// Runs a command, and returns what the response reveals about its outcome.
    pub async fn perform(
        &mut self,
        key: &Key,
        command: &Command,
    ) -> Result<Observation, ClientError> {
        let name = STANDARD.encode(key.as_str());
        let (mut compare, value) = match command {
            Command::Get => {
                let read = json!({ "key": name, "serializable": self.reads_are_stale });
                let answer = self.ask("/v3/kv/range", &read, false).await?;
                let seen = self.seen(&answer["kvs"][0])?;
                let is_there = seen.modified_index.is_some();
                let verdict = Some(if is_there { Verdict::Done } else { Verdict::NotFound });
                return Ok(Observation { verdict, before: seen.clone(), after: seen });
            }
            Command::Create(value) => {
                (json!({ "target": "CREATE", "create_revision": "0" }), value)
            }
            Command::CompareAndSwap(compare, value) => {
                let index = compare.index.unwrap_or(0).to_string();
                (json!({ "target": "MOD", "mod_revision": index }), value)
            }
            other => panic!("{other:?} is no command of a counter"),
        };
        (compare["key"], compare["result"]) = (name.clone().into(), "EQUAL".into());
        let put = json!({ "request_put": { "key": name, "value": STANDARD.encode(value) } });
        let transaction = json!({ "compare": [compare], "success": [put] });
        let answer = self.ask("/v3/kv/txn", &transaction, true).await?;
        if answer["succeeded"] != true {
            let refused = match command {
                Command::Create(_) => Verdict::AlreadyExists,
                _ => Verdict::CompareFailed,
            };
            return Ok(Observation { verdict: Some(refused), ..Observation::default() });
        }
        let revision = answer["header"]["revision"].as_str().and_then(|text| text.parse().ok());
        let after = Seen {
            value: Some(Some(value.clone())),
            modified_index: Some(revision.ok_or_else(|| self.unusable(&answer, true))?),
            ..Seen::default()
        };
        Ok(Observation { verdict: Some(Verdict::Done), after, ..Observation::default() })
    }

    fn seen(&self, shown: &Value) -> Result<Seen, ClientError> {
        if shown.is_null() {
            return Ok(Seen { value: Some(None), ..Seen::default() });
        }
        let unusable = || self.unusable(shown, false);
        let there = KeyValue::deserialize(shown).map_err(|_| unusable())?;
        let value: Bytes = STANDARD.decode(there.value).map_err(|_| unusable())?.into();
        Ok(Seen {
            value: Some(Some(value)),
            created_index: Some(there.create_revision.parse().map_err(|_| unusable())?),
            modified_index: Some(there.mod_revision.parse().map_err(|_| unusable())?),
        })
    }

    /// Posts a request. `is_change` marks an error as a write's, which may still have taken effect.
    async fn ask(&self, path: &str, body: &Value, is_change: bool) -> Result<Value, ClientError> {
        let failed = |kind| ClientError { endpoint: self.url.clone(), kind, mutation: is_change };
        let sending = self.client.post(format!("{}{path}", self.url)).send_json(body);
        let answer = async {
            let mut answer = sending.await?;
            let body = answer.body().limit(MAX_ANSWER_BYTES).await;
            let body = body.map_err(|error| ErrorKind::Closed(error.to_string()))?;
            let status = answer.status().as_u16();
            let parsed: Value = serde_json::from_slice(&body).unwrap_or_default();
            match status {
                200 => Ok(parsed),
                _ => {
                    let message = parsed["error"].as_str().unwrap_or_default().to_owned();
                    Err(ErrorKind::Status { status, outcome: None, error_code: None, message })
                }
            }
        };
        let answer = tokio::time::timeout(self.timeout, answer).await;
        answer.unwrap_or(Err(ErrorKind::Timeout(self.timeout))).map_err(failed)
    }

    fn unusable(&self, answer: &Value, mutation: bool) -> ClientError {
        let kind = ErrorKind::BadBody(answer.to_string());
        ClientError { endpoint: self.url.clone(), kind, mutation }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    #[actix::test]
    async fn a_member_that_dies_over_a_change_may_have_made_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 4096]);
            // Dropping the socket closes the connection without a response.
        });
        let mut client = Etcd3::new(&url, Duration::from_secs(10));
        let key = Key::try_from("k").unwrap();
        let error = client.perform(&key, &Command::Create("0".into())).await.unwrap_err();
        assert!(error.is_unknown(), "{error}");
    }
}
