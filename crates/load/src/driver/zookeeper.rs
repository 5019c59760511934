//! A client of ZooKeeper.
//!
//! The load generator and the fault experiments use it to increment counters. An `Observation` is
//! what a response revealed, for the linearizability checker: whether the command succeeded, and
//! the key's state (`Seen`) before and after it. A `Seen` value of `Some(None)` means an absent
//! key.

use std::time::Duration;

use client::{ClientError, ErrorKind};
use kv::{Command, Key, Verdict};
use linearizability::{Observation, Seen};
use os::address::Address;
use zookeeper_client::{Acls, Client, CreateMode, Error, Stat};

/// A session with one server. It supports only the commands that a counter needs: get, create,
/// and compare-and-swap by index. The index of a change is its zxid.
pub struct ZooKeeper {
    address: String,
    timeout: Duration,
    /// The open session. An error drops it, so that no request queues behind the failed one.
    session: Option<Client>,
    /// The zxid and version from the last read, because ZooKeeper swaps by version, not by zxid.
    read: (Option<u64>, i32),
}

impl ZooKeeper {
    /// Creates a client for the server at `http://HOST:PORT`.
    pub fn new(url: &str, timeout: Duration) -> ZooKeeper {
        let address = Address::parse(url).map_or_else(|| url.to_owned(), |url| url.authority());
        ZooKeeper { address, timeout, session: None, read: (None, 0) }
    }

    /// Runs a command, and returns what the response reveals about its outcome.
    pub async fn perform(
        &mut self,
        key: &Key,
        command: &Command,
    ) -> Result<Observation, ClientError> {
        let (timeout, mutation) = (self.timeout, !command.is_read());
        let answer = tokio::time::timeout(timeout, self.ask(key, command)).await;
        let answer = answer.unwrap_or(Err(ErrorKind::Timeout(timeout)));
        answer.map_err(|kind| {
            self.session = None;
            ClientError { endpoint: self.address.clone(), kind, mutation }
        })
    }

    async fn ask(&mut self, key: &Key, command: &Command) -> Result<Observation, ErrorKind> {
        let session = match &mut self.session {
            Some(session) => session,
            none => {
                let connecting = Client::connector().with_fail_eagerly().connect(&self.address);
                // Time out before the request does, so that the error shows that nothing was sent.
                let connecting = tokio::time::timeout(self.timeout / 2, connecting).await;
                let session = connecting.unwrap_or(Err(Error::Timeout));
                none.insert(session.map_err(|error| ErrorKind::Connect(error.to_string()))?)
            }
        };
        // Every key is a direct child of the root, so no parent znodes are needed.
        let path = format!("/{}", key.as_str().replace('/', "-"));
        match command {
            Command::Get => {
                // A server responds from its local state, which may be stale. A preceding sync
                // makes it catch up with earlier writes.
                let (synced, read) = tokio::join!(session.sync(&path), session.get_data(&path));
                synced.map_err(broken)?;
                let seen = match read {
                    Ok((value, stat)) => {
                        self.read = (Some(zxid(stat.mzxid)), stat.version);
                        seen(value.into(), &stat)
                    }
                    Err(Error::NoNode) => Seen { value: Some(None), ..Seen::default() },
                    Err(error) => return Err(broken(error)),
                };
                let is_there = seen.modified_index.is_some();
                let verdict = Some(if is_there { Verdict::Done } else { Verdict::NotFound });
                Ok(Observation { verdict, before: seen.clone(), after: seen })
            }
            Command::Create(value) => {
                let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
                match session.create(&path, value, &options).await {
                    Ok((stat, _)) => Ok(done(seen(value.clone(), &stat))),
                    Err(Error::NodeExists) => Ok(refused(Verdict::AlreadyExists)),
                    Err(error) => Err(broken(error)),
                }
            }
            Command::CompareAndSwap(compare, value) => {
                let (index, version) = self.read;
                assert_eq!(compare.index, index, "a counter swaps what it has just read");
                match session.set_data(&path, value, Some(version)).await {
                    Ok(stat) => Ok(done(seen(value.clone(), &stat))),
                    Err(Error::BadVersion) => Ok(refused(Verdict::CompareFailed)),
                    Err(error) => Err(broken(error)),
                }
            }
            other => panic!("{other:?} is no command of a counter"),
        }
    }
}

fn seen(value: bytes::Bytes, stat: &Stat) -> Seen {
    Seen {
        value: Some(Some(value)),
        created_index: Some(zxid(stat.czxid)),
        modified_index: Some(zxid(stat.mzxid)),
    }
}

fn zxid(zxid: i64) -> u64 {
    zxid.unsigned_abs()
}

fn done(after: Seen) -> Observation {
    Observation { verdict: Some(Verdict::Done), after, ..Observation::default() }
}

fn refused(verdict: Verdict) -> Observation {
    Observation { verdict: Some(verdict), ..Observation::default() }
}

/// Converts an error after which the request may still have taken effect.
fn broken(error: Error) -> ErrorKind {
    ErrorKind::Closed(error.to_string())
}
