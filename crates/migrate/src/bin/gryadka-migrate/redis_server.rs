//! Migrates a CASPaxos acceptor in a running Redis server from the first release (commit 900dea8).
//! Each *register* (a key's promise and accepted value) is the hash `r:KEY`, and the acceptor's
//! metadata is the hash `standing`.
//!
//! Both releases use the same key names, so the old data is copied to the names of a cluster
//! called `NAME-900dea8` and converted in place, in three steps:
//!
//! 1. Copy the metadata, mark it as `migrating` and lock out old proposers.
//! 2. Copy and convert the registers. A value's version byte shows whether that is done.
//! 3. Replace the metadata. Until then, new nodes reject the server.
//!
//! Each write is a transaction that watches the metadata, so a run on another host cannot
//! overwrite anything after this one has finished.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use acceptor_store::{RedisError, RedisStore};
use caspaxos::{AcceptorId, Age, Ballot, CollectedKeys, Epoch, Membership, TombstoneFloor};
use redis::{Connection, Pipeline, cmd, pipe};

use crate::acceptor::{AcceptorMetadata, convert_value, summary};
use crate::configuration::{KnownCluster, RedisAcceptor};
use crate::directory::check_id;
use crate::encoding::{NEW_VERSION, decode_register, encode};
use crate::error::{Context, Result};

/// Registers per transaction; each may hold about 1 MiB.
const PAGE_KEYS: usize = 64;
const SERVER_TIMEOUT: Duration = Duration::from_secs(60);
/// The name of the Redis hash with the acceptor's metadata, such as its epoch and configuration.
const STANDING: &str = "standing";
/// The field of the metadata that marks an unfinished migration.
const MIGRATING: &str = "migrating";
const CONCURRENT_CHANGE: &str =
    "another process changed the server; stop all nodes and run this again";

type Hash = BTreeMap<String, Vec<u8>>;

/// Reads each known Redis acceptor's configuration, to find acceptors that no file lists yet.
pub fn discover(name: &str, cluster: &mut KnownCluster) {
    let mut asked = BTreeSet::new();
    while let Some(next) = cluster.redis_acceptors().into_iter().find(|it| !asked.contains(it)) {
        let standing = Server::connect(name, &next).and_then(|mut server| server.old_standing());
        // Ignore a failure here. It is reported when that server is migrated.
        if let Ok(AcceptorMetadata { configuration: Some(configuration), .. }) = standing {
            cluster.learn(configuration);
        }
        asked.insert(next);
    }
}

pub fn migrate(name: &str, acceptor: &RedisAcceptor, cluster: &KnownCluster) -> Result<()> {
    let url = format!("redis://{}", acceptor.address);
    let outcome = Server::connect(name, acceptor)?.migrate(&acceptor.id, cluster).context(&url)?;
    println!("{url}: {outcome}");
    Ok(())
}

struct Server {
    store: RedisStore,
    connection: Connection,
    /// The prefix of the keys that nodes use.
    live: String,
    /// The prefix of the keys that keep a copy of the old data.
    kept: String,
}

impl Server {
    fn connect(name: &str, acceptor: &RedisAcceptor) -> Result<Server> {
        // `false` is `is_transient`, which would permit a server that may lose writes.
        let store = RedisStore::new(acceptor.address.clone(), name, &acceptor.id, false);
        let connection = store.raw_connection()?;
        let (live, kept) = (format!("gryadka:{{{name}}}:"), format!("gryadka:{{{name}-900dea8}}:"));
        connection.set_read_timeout(Some(SERVER_TIMEOUT))?;
        connection.set_write_timeout(Some(SERVER_TIMEOUT))?;
        Ok(Server { store, connection, live, kept })
    }

    fn live(&self, name: &str) -> String {
        format!("{}{name}", self.live)
    }

    fn kept(&self, name: &str) -> String {
        format!("{}{name}", self.kept)
    }

    fn migrate(&mut self, id: &AcceptorId, cluster: &KnownCluster) -> Result<String> {
        let fields = self.watch()?;
        match self.store.check_format() {
            Err(RedisError::NeedsMigration { .. }) => {}
            Err(error) => return Err(error.into()),
            Ok(()) => {
                let Some(stored) = fields.get("cluster") else {
                    return Ok(format!(
                        "nothing to migrate; acceptor {id} is not a cluster member"
                    ));
                };
                check_id(str::from_utf8(stored)?.parse()?, cluster.id)?;
                return Ok("nothing to migrate".into());
            }
        }
        if !fields.contains_key(MIGRATING) {
            self.begin(&fields)?;
        }
        // `index` lists the keys with an accepted value. `dead` lists the keys without a live
        // value, which includes those that have only a promise.
        let (registers, accepted_counter) = self.convert_set("index")?;
        let (_, dead_counter) = self.convert_set("dead")?;
        let standing = self.old_standing()?;
        let membership = standing.into_membership(cluster, accepted_counter.max(dead_counter));
        self.watch_unfinished()?;
        let key = self.live(STANDING);
        self.commit(pipe().del(&key).cmd("HSET").arg(&key).arg(new_fields(id, &membership)?))?;
        let summary = summary(&id.0, registers, &membership);
        Ok(format!("migrated {summary}; the old data is under {}*", self.kept))
    }

    /// Step 1 of the migration. It first checks that the old metadata can be parsed.
    fn begin(&mut self, fields: &Hash) -> Result<()> {
        parse_standing(fields)?;
        let kept = self.kept(STANDING);
        if !self.hash(&kept)?.is_empty() {
            return Err(format!("cannot keep the old data: {kept} already exists").into());
        }
        let mut writes = pipe();
        writes.cmd("HSET").arg(&kept).arg(fields);
        writes.cmd("HSET").arg(self.live(STANDING)).arg((MIGRATING, "yes"));
        // An acceptor rejects proposers whose *age* (garbage collection number) is below its own,
        // so `u64::MAX` rejects them all.
        writes.arg("age").arg(digits(u64::MAX));
        writes.arg("collected").arg(encode(&CollectedKeys::default()));
        self.commit(&mut writes)
    }

    /// Converts the registers that a sorted set lists. Returns their number and their highest
    /// ballot counter.
    fn convert_set(&mut self, set: &str) -> Result<(u64, u64)> {
        let (mut count, mut counter) = (0, 0);
        loop {
            self.watch_unfinished()?;
            let mut page = cmd("ZRANGE");
            page.arg(self.live(set)).arg(count).arg(count + PAGE_KEYS - 1);
            let keys: Vec<String> = page.query(&mut self.connection)?;
            if keys.is_empty() {
                return Ok((count as u64, counter));
            }
            let (mut reads, mut writes) = (pipe(), pipe());
            for key in &keys {
                reads.hgetall(self.live(&format!("r:{key}")));
                writes.zadd(self.kept(set), key, 0);
            }
            let registers: Vec<Hash> = reads.query(&mut self.connection)?;
            for (key, register) in keys.iter().zip(&registers) {
                let promise = self.convert_register(key, register, &mut writes);
                counter = counter.max(promise.context(format_args!("key {key:?}"))?.counter);
            }
            self.commit(&mut writes)?;
            count += keys.len();
        }
    }

    /// Queues the writes for one register and returns its promise.
    fn convert_register(
        &self,
        key: &str,
        register: &Hash,
        writes: &mut Pipeline,
    ) -> Result<Ballot> {
        let promise = str::from_utf8(register.get("promise").ok_or("the register is missing")?)?;
        let promise = Ballot::from_sortable(promise).ok_or("corrupt ballot")?;
        let (name, stored) = (format!("r:{key}"), register.get("value"));
        if stored.is_some_and(|bytes| bytes.starts_with(&[NEW_VERSION])) {
            return Ok(promise);
        }
        writes.cmd("HSET").arg(self.kept(&name)).arg(register);
        if let Some(bytes) = stored {
            let mut value = decode_register(bytes)?;
            convert_value(key.as_bytes(), &mut value)?;
            writes.cmd("HSET").arg(self.live(&name)).arg("value").arg(encode(&value));
        }
        Ok(promise)
    }

    /// The metadata as release 900dea8 left it.
    fn old_standing(&mut self) -> Result<AcceptorMetadata> {
        let live = self.hash(&self.live(STANDING))?;
        if !live.contains_key(MIGRATING) && !live.contains_key("cluster") {
            return parse_standing(&live);
        }
        let kept = self.hash(&self.kept(STANDING))?;
        if kept.is_empty() {
            return Err(format!("{} is missing", self.kept(STANDING)).into());
        }
        parse_standing(&kept)
    }

    fn hash(&mut self, key: &str) -> Result<Hash> {
        Ok(cmd("HGETALL").arg(key).query(&mut self.connection)?)
    }

    /// Reads the metadata. The next commit fails if it changes.
    fn watch(&mut self) -> Result<Hash> {
        let key = self.live(STANDING);
        cmd("WATCH").arg(&key).exec(&mut self.connection)?;
        self.hash(&key)
    }

    fn watch_unfinished(&mut self) -> Result<()> {
        if self.watch()?.contains_key(MIGRATING) { Ok(()) } else { Err(CONCURRENT_CHANGE.into()) }
    }

    fn commit(&mut self, writes: &mut Pipeline) -> Result<()> {
        let replies: Option<Vec<u64>> = writes.atomic().query(&mut self.connection)?;
        replies.map(drop).ok_or_else(|| CONCURRENT_CHANGE.into())
    }
}

fn parse_standing(fields: &Hash) -> Result<AcceptorMetadata> {
    let number = |name: &str| match fields.get(name) {
        Some(text) => String::from_utf8_lossy(text).parse::<u64>().context(name),
        None => Ok(0),
    };
    let configuration = fields.get("configuration").map(|text| serde_json::from_slice(text));
    Ok(AcceptorMetadata {
        epoch: Epoch(number("epoch")?),
        configuration: configuration.transpose().context("configuration")?,
        age: Age(number("age")?),
        floor: TombstoneFloor { counter: number("counter")?, index: number("index")? },
        is_enrolled: fields.contains_key("enrolled"),
        ..AcceptorMetadata::default()
    })
}

/// The new metadata, as the Lua scripts of the `acceptor-store` crate read it. An acceptor that is
/// not a member gets only its nonce, the random ID of its store.
fn new_fields(id: &AcceptorId, membership: &Membership) -> Result<Vec<(&'static str, Vec<u8>)>> {
    let mut fields = vec![("nonce", digits(membership.nonce.0))];
    let Some(cluster) = membership.cluster else { return Ok(fields) };
    let fence = &membership.fence;
    fields.extend([
        ("cluster", cluster.to_string().into()),
        ("acceptor", id.to_string().into()),
        ("enrolled", digits(membership.admitted.0)),
        ("counted", digits(membership.counter)),
        ("epoch", digits(fence.epoch.0)),
        ("age", digits(fence.age.0)),
        ("counter", digits(fence.floor.counter)),
        ("index", digits(fence.floor.index)),
        ("collected", encode(&fence.collected)),
    ]);
    if let Some(configuration) = &fence.configuration {
        fields.push(("configuration", serde_json::to_vec(configuration)?));
        fields.push(("configuration_epoch", digits(configuration.epoch.0)));
    }
    Ok(fields)
}

/// Pads a number to 20 digits, because the scripts compare numbers as text.
fn digits(number: u64) -> Vec<u8> {
    format!("{number:020}").into()
}
