//! `RedisStore`, which keeps registers in a Redis server, as the upstream Gryadka does. Each step
//! of the acceptor is a Lua script, which Redis runs atomically and syncs before it responds.
//!
//! The scripts in `lua/` follow [`acceptor`](caspaxos::acceptor) line by line. Ballots are
//! fixed-width text there, since a Lua number is a double. The calls of a batch travel as one
//! pipeline, not as a transaction: another proposer's steps may run between them, which is safe
//! since each step is atomic. `redis/scripts.rs` turns calls into scripts.
//!
//! Sentinel and Redis Cluster failover are not supported, because they promote
//! replicas that may have missed acknowledged writes.

mod clock;
mod connection;
mod durability;
mod export;
mod gryadka_js;
mod replies;
mod scripts;
mod settings;
mod signals;
mod space;

use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use caspaxos::{AcceptorId, Call, Reply, Request};
use config::RedisAddress;
use net::dns::Responder;
use redis::{Connection, RedisResult, ServerErrorKind, Value};

use self::clock::{OnReading, ServerClock};
pub use self::connection::RedisError;
use self::connection::{RESPONSE_TIMEOUT, connect, connect_to_any, name, reason, unreachable};
use self::durability::Durability;
pub use self::gryadka_js::{OriginalAcceptor, OriginalBallot, OriginalRegister};
use self::scripts::{Names, Naming, Scripts};
use self::signals::BlockedSignals;
use super::store::{AcceptorStore, StoreError, log_alarm};

/// How long to wait for an unsolicited error from the server, and how much of it to read.
const FAREWELL_TIMEOUT: Duration = Duration::from_millis(200);
const FAREWELL_BYTES: u64 = 1024;
/// The back-off before reconnecting to an unreachable server. It doubles up to the maximum, so that
/// a dead server costs little.
const LEAST_PAUSE: Duration = Duration::from_millis(100);
const GREATEST_PAUSE: Duration = Duration::from_secs(2);

/// An acceptor's store in a Redis server. Every call blocks.
pub struct RedisStore {
    address: RedisAddress,
    durability: Durability,
    names: Names,
    scripts: Scripts,
    link: Link,
    /// The IP address of the latest connection, until a reply shows that server's cluster. The host
    /// name may resolve to several servers, so the result is reported to the resolver.
    unconfirmed: Option<SocketAddr>,
    timeout: Duration,
    /// Redis's error for the latest write that failed because its memory or disk was full.
    why_full: String,
    /// Whether prepares and accepts may exceed the server's `maxmemory`, as of the latest status.
    /// That is allowed while all keys are rewritten after an absent acceptor's removal, because
    /// garbage collection can free memory only afterwards (`space.rs`).
    needs_reserve: bool,
    clock: ServerClock,
}

/// The state of the connection.
enum Link {
    Idle,
    Up(Connection),
    /// Connecting failed with `error`, and is not tried again before `until`.
    Down {
        until: Instant,
        pause: Duration,
        error: StoreError,
    },
}

impl RedisStore {
    /// Creates a store in the server at `address`, for the registers of `acceptor` in `cluster`.
    /// It connects at the first call. `is_transient` permits a server whose settings let it lose
    /// acknowledged writes.
    pub fn new(
        address: RedisAddress,
        cluster: &str,
        acceptor: &AcceptorId,
        is_transient: bool,
    ) -> Self {
        RedisStore {
            durability: Durability::new(address.clone(), is_transient),
            address,
            names: Names::new(cluster, acceptor),
            scripts: Scripts::new(),
            link: Link::Idle,
            unconfirmed: None,
            timeout: RESPONSE_TIMEOUT,
            why_full: String::new(),
            needs_reserve: false,
            clock: ServerClock::default(),
        }
    }

    /// Reports the server's clock about once a second, for as long as calls are served.
    pub fn report_clock(&mut self, on_reading: OnReading) {
        self.clock.on_reading = Some(on_reading);
    }

    /// Sets how long later connections wait for the server, for tests on a loaded machine.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Connects now, ignoring any back-off, and checks that the server is usable. Call it at
    /// startup: an unsafe server needs an operator, while an unreachable one may come back.
    pub fn check(&mut self) -> Result<(), RedisError> {
        let _signals = BlockedSignals::new();
        self.link = Link::Up(self.connect()?);
        Ok(())
    }

    /// Fails when the server is unreachable or [needs migration](RedisError::NeedsMigration).
    /// Unlike [`RedisStore::check`], it writes nothing.
    pub fn check_format(&self) -> Result<(), RedisError> {
        let _signals = BlockedSignals::new();
        self.reject_old_format(&mut connect(&self.address, self.timeout)?)
    }

    /// A connection with the node's credentials and no checks, for `gryadka-migrate`.
    pub fn raw_connection(&self) -> Result<Connection, RedisError> {
        connect(&self.address, self.timeout)
    }

    /// Rejects data in the format of release 900dea8: an epoch without a cluster ID, and `enrolled`
    /// as a flag. Later releases keep the admission epoch in that field, even after a wipe.
    fn reject_old_format(&self, connection: &mut Connection) -> Result<(), RedisError> {
        let mut read = redis::cmd("HMGET");
        read.arg(self.names.membership()).arg(&["cluster", "epoch", "enrolled"]);
        let [cluster, epoch, enrolled]: [Option<String>; 3] =
            read.query(connection).map_err(|error| unreachable(&self.address, reason(&error)))?;
        if cluster.is_none() && epoch.is_some() && enrolled.is_none_or(|flag| flag == "1") {
            return Err(RedisError::NeedsMigration { server: name(&self.address) });
        }
        Ok(())
    }

    fn connect(&mut self) -> Result<Connection, RedisError> {
        let began = Instant::now();
        self.try_connect().map_err(|error| match error {
            // Ask for the server's reason only if the attempt failed without timing out.
            RedisError::Unreachable { server, why } if began.elapsed() < self.timeout => {
                let why = self.farewell().unwrap_or(why);
                RedisError::Unreachable { server, why }
            }
            error => error,
        })
    }

    /// Reads the error that the server sends when it rejects a connection outright, as it does for
    /// remote clients in protected mode. The Redis client does not read that error.
    fn farewell(&self) -> Option<String> {
        let RedisAddress { host, port } = &self.address;
        let address = *net::dns::resolve_blocking(host, *port, Duration::ZERO).ok()?.first()?;
        let stream = TcpStream::connect_timeout(&address, self.timeout).ok()?;
        stream.set_read_timeout(Some(FAREWELL_TIMEOUT)).ok()?;
        let mut said = Vec::new();
        // Keep the bytes that arrived before an error or the timeout.
        let _ = stream.take(FAREWELL_BYTES).read_to_end(&mut said);
        let said = String::from_utf8_lossy(&said);
        said.strip_prefix('-').map(|why| why.trim().to_owned())
    }

    fn try_connect(&mut self) -> Result<Connection, RedisError> {
        let failed = |error: redis::RedisError| unreachable(&self.address, reason(&error));
        let (mut connection, at) = connect_to_any(&self.address, self.timeout)?;
        // Mark the address as unconfirmed. Unless this acceptor then serves a call here, the next
        // connection prefers another address.
        net::dns::report(&self.address.host, at, Responder::Unknown);
        self.unconfirmed = Some(at);
        // Verify on every connection, because the server may have been replaced.
        self.durability.verify(&mut connection)?;
        let run = settings::run_id(&mut connection, &self.address)?;
        self.reject_old_format(&mut connection)?;
        if let Some(key) =
            gryadka_js::find(&mut connection, self.names.membership()).map_err(failed)?
        {
            let options = format!("-h {} -p {}", self.address.host, self.address.port);
            return Err(RedisError::Original { server: name(&self.address), key, options });
        }
        Scripts::begin(&self.names, &run).exec(&mut connection).map_err(failed)?;
        self.scripts.load(&mut connection).map_err(failed)?;
        Ok(connection)
    }

    /// Takes the connection out of `self`, so that it is dropped unless the batch succeeds. After
    /// an error, late replies would be mistaken for the replies to other calls.
    fn take_connection(&mut self) -> Result<Connection, StoreError> {
        let pause = match std::mem::replace(&mut self.link, Link::Idle) {
            Link::Up(connection) => return Ok(connection),
            Link::Idle => LEAST_PAUSE,
            Link::Down { until, pause, error } if Instant::now() < until => {
                self.link = Link::Down { until, pause, error: error.clone() };
                return Err(error);
            }
            Link::Down { pause, .. } => (pause * 2).min(GREATEST_PAUSE),
        };
        self.connect().map_err(|error| {
            let error = StoreError::from(error);
            let until = Instant::now() + pause;
            self.link = Link::Down { until, pause, error: error.clone() };
            error
        })
    }

    /// Runs the calls as one pipeline. A write that fails for lack of space gets `Reply::Full`, and
    /// any other error fails the whole batch.
    fn serve_on(
        &mut self,
        connection: &mut Connection,
        calls: &[Call],
    ) -> Result<Vec<Reply>, StoreError> {
        let failed = |why| StoreError::from(unreachable(&self.address, why));
        let client_failed = |error: redis::RedisError| failed(reason(&error));
        let uses_reserve =
            self.needs_reserve && space::has_reserve(connection).map_err(client_failed)?;
        let command = |call: &Call, naming| {
            let mut command = self.scripts.command(&self.names, call, naming);
            if uses_reserve && matches!(call.request, Request::Register(..)) {
                command.arg("reserve");
            }
            command
        };
        let commands = calls.iter().map(|call| command(call, Naming::Hash));
        let mut answers = self.durability.run(connection, commands)?;
        // If the server's script cache was flushed, repeat the calls that failed for that reason.
        // Repeat no others, because a repeated prepare would conflict with its own promise.
        let flushed: Vec<usize> =
            (0..calls.len()).filter(|&at| answers[at].as_ref().is_err_and(is_no_script)).collect();
        if !flushed.is_empty() {
            self.scripts.load(connection).map_err(client_failed)?;
            // Send the scripts' full text, in case they are flushed again immediately.
            let commands = flushed.iter().map(|&at| command(&calls[at], Naming::Text));
            let again = self.durability.run(connection, commands)?;
            flushed.iter().zip(again).for_each(|(&at, answer)| answers[at] = answer);
        }
        if let Some(error) =
            answers.iter().filter_map(|answer| answer.as_ref().err()).find(|error| is_full(error))
        {
            self.why_full = format!("{}: {error}", name(&self.address));
        }
        let reply = |(call, answer): (&Call, RedisResult<Value>)| match answer {
            Err(error) if call.request.needs_space() && is_full(&error) => Ok(Reply::Full),
            answer => self.read(call, answer.map_err(client_failed)?).map_err(failed),
        };
        calls.iter().zip(answers).map(reply).collect()
    }

    /// Wipes the store in several script calls, so that none blocks the server for long.
    fn wipe(&self, connection: &mut Connection, call: &Call) -> Result<Reply, StoreError> {
        let failed = |why| StoreError::from(unreachable(&self.address, why));
        loop {
            let command = self.scripts.command(&self.names, call, Naming::Text);
            let answer = self.durability.run(connection, std::iter::once(command))?.remove(0);
            let answer = answer.map_err(|error| failed(reason(&error)))?;
            if !replies::is_wiping(&answer) {
                return self.read(call, answer).map_err(failed);
            }
        }
    }

    /// Whether to keep a new connection. False if the first reply shows that its server belongs to
    /// another cluster.
    fn is_right_server(&mut self, calls: &[Call], replies: &[Reply]) -> bool {
        let Some((at, (call, reply))) = self.unconfirmed.zip(calls.iter().zip(replies).next())
        else {
            return true;
        };
        let held = match reply {
            Reply::OtherCluster { held } => Some(*held),
            Reply::Status(status) => status.cluster,
            Reply::NotAMember => None,
            _ => call.cluster,
        };
        let Some((own, held)) = call.cluster.zip(held) else { return true };
        let responder = match own == held {
            true => Responder::Expected,
            false => Responder::Other(format!("it belongs to another cluster, {held}")),
        };
        net::dns::report(&self.address.host, at, responder);
        self.unconfirmed = None;
        own == held
    }

    fn read(&self, call: &Call, answer: Value) -> Result<Reply, String> {
        let answer = replies::parse(answer)?;
        if answer.is_alarm {
            log_alarm(call, &self.address);
        }
        Ok(answer.reply)
    }
}

impl AcceptorStore for RedisStore {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let _signals = BlockedSignals::new();
        let mut connection = self.take_connection()?;
        let mut replies = Vec::with_capacity(calls.len());
        for calls in calls.chunk_by(|a, b| a.request.is_wipe() == b.request.is_wipe()) {
            match calls {
                [call, ..] if call.request.is_wipe() => {
                    for call in calls {
                        replies.push(self.wipe(&mut connection, call)?);
                    }
                }
                calls => replies.extend(self.serve_on(&mut connection, calls)?),
            }
        }
        for reply in &mut replies {
            if let Reply::Status(status) = reply {
                self.needs_reserve = status.fence.awaits_rescan_after_retirement();
                space::note(&mut connection, status)
                    .map_err(|error| unreachable(&self.address, reason(&error)))?;
            }
        }
        // Keep the connection only if both checks pass. The replies are valid either way.
        if self.is_right_server(calls, &replies) && self.clock.read_if_due(&mut connection).is_ok()
        {
            self.link = Link::Up(connection);
        }
        Ok(replies)
    }

    fn why_full(&self) -> String {
        self.why_full.clone()
    }
}

/// Whether the error means that the server's memory or disk is full. Redis reports this at a
/// script's first write, so nothing was changed.
fn is_full(error: &redis::RedisError) -> bool {
    let text = error.to_string();
    // Before Redis 7, the error is wrapped in a script error.
    matches!(error.code(), Some("OOM" | "MISCONF"))
        || ["OOM command not allowed", "-MISCONF "].iter().any(|words| text.contains(words))
}

fn is_no_script(error: &redis::RedisError) -> bool {
    error.kind() == redis::ErrorKind::Server(ServerErrorKind::NoScript)
}
