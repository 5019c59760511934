//! A client of ZooKeeper.

use std::time::Duration;

use address::Address;
use client::{ClientError, ErrorKind};
use kv::{Command, Key, Verdict};
use zookeeper_client::{Acls, Client, CreateMode, Error, Stat};

use linearizability::{Observation, Seen};

/// A session with one server. It knows the commands of a counter: get, create, and
/// compare-and-swap by index. The index of a change is its zxid.
pub struct ZooKeeper {
    address: String,
    timeout: Duration,
    /// None after an error: what was asked then is not waited for.
    session: Option<Client>,
    /// A swap names the version of what it replaces, not its zxid: those of the last read.
    read: (Option<u64>, i32),
}

impl ZooKeeper {
    /// With the server at `http://HOST:PORT`.
    pub fn new(url: &str, timeout: Duration) -> ZooKeeper {
        let address = Address::parse(url).map_or_else(|| url.to_owned(), |url| url.authority());
        ZooKeeper { address, timeout, session: None, read: (None, 0) }
    }

    /// Does a command, and tells what the answer shows.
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
                // Nothing was asked yet.
                let connecting = tokio::time::timeout(self.timeout / 2, connecting).await;
                let session = connecting.unwrap_or(Err(Error::Timeout));
                none.insert(session.map_err(|error| ErrorKind::Connect(error.to_string()))?)
            }
        };
        // Each is a node of the root, which needs no parents.
        let path = format!("/{}", key.as_str().replace('/', "-"));
        match command {
            Command::Get => {
                // A server answers from its own state, which may be old. With a sync in front
                // it has seen what was done before.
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

/// What was asked may have been done.
fn broken(error: Error) -> ErrorKind {
    ErrorKind::Closed(error.to_string())
}
