//! Verifies that the Redis server which holds an acceptor's registers is durable, on connecting and
//! after every batch. An acceptor that forgets a promise breaks consensus, and an operator can
//! change Redis's settings at any time.
//!
//! Each pipeline ends with `INFO commandstats`. If a command that can affect durability has
//! run since the last verification, the server is verified again before any reply is used.
//!
//! After `CONFIG SET appendonly yes`, Redis acknowledges writes but has no append-only file
//! (AOF) to restart from until a background rewrite finishes. `INFO` shows that state just
//! like an ordinary rewrite, which is safe. So a server that is rewriting is trusted only
//! with evidence that its AOF was complete before and has stayed on.

use std::sync::{Mutex, MutexGuard, PoisonError};

use config::RedisAddress;
use redis::{Cmd, Connection, InfoDict, RedisResult, Value};

use super::connection::{RedisError, reason, run, unreachable};
use super::settings;

/// Withholds a Redis server's replies unless it is known to be durable. It outlives connections.
pub struct Durability {
    address: RedisAddress,
    /// Whether the server is allowed to lose data.
    is_transient: bool,
    verified: Mutex<Option<Verified>>,
}

/// The last state in which the server was known to be durable.
struct Verified {
    run_id: Option<String>,
    counters: Counters,
}

/// Redis's call counts for the commands that can affect durability. The default is a new server's.
#[derive(Default)]
struct Counters {
    /// How often a setting may have changed.
    changes: u64,
    role_changes: u64,
    /// The statistics of `CONFIG RESETSTAT`, which zeroes all counters.
    reset: Option<String>,
    /// The number of `INFO` calls. It decreases only when the statistics are reset.
    info_calls: u64,
}

impl Counters {
    fn of(info: &InfoDict) -> Counters {
        let line = |command: &str| info.get::<String>(&format!("cmdstat_{command}"));
        let count = |command: &str, field: &str| -> u64 {
            let line = line(command).unwrap_or_default();
            line.split(',').find_map(|it| it.strip_prefix(field)?.parse().ok()).unwrap_or(0)
        };
        let calls = |command: &str| count(command, "calls=");
        Counters {
            // Count a failed CONFIG SET twice, as it may apply a value and revert it. Before Redis
            // 7 all CONFIG subcommands share a counter, so every batch triggers a verification.
            changes: calls("config|set") + count("config|set", "failed_calls=") + calls("config"),
            role_changes: calls("replicaof") + calls("slaveof") + calls("failover"),
            reset: line("config|resetstat"),
            info_calls: calls("info"),
        }
    }

    /// How many settings may have changed since `earlier`. `None` if that is unknown: after a
    /// statistics reset, or after a role change, which may restart the AOF.
    fn changes_since(&self, earlier: &Counters) -> Option<u64> {
        let is_comparable = self.reset == earlier.reset
            && self.info_calls >= earlier.info_calls
            && self.role_changes == earlier.role_changes;
        self.changes.checked_sub(earlier.changes).filter(|_| is_comparable)
    }
}

impl Durability {
    pub fn new(address: RedisAddress, is_transient: bool) -> Durability {
        Durability { address, is_transient, verified: Mutex::default() }
    }

    /// Runs a pipeline and returns its replies only if the server is still durable. After an
    /// error the commands may or may not have taken effect.
    pub fn run(
        &self,
        connection: &mut Connection,
        commands: impl Iterator<Item = Cmd>,
    ) -> Result<Vec<RedisResult<Value>>, RedisError> {
        if self.is_transient {
            return run(connection, commands).map_err(|error| self.failed(&error));
        }
        let (replies, info) = self.run_with_info(connection, commands, "commandstats")?;
        let counters = Counters::of(&info);
        if let Some(verified) = &mut *self.verified()
            && counters.changes_since(&verified.counters) == Some(0)
        {
            verified.counters = counters;
            return Ok(replies);
        }
        self.verify(connection).map(|()| replies)
    }

    /// Checks the settings, the role and the AOF. A missing AOF is reported as
    /// [`RedisError::Unreachable`], which is retried, because Redis creates the file by itself.
    pub fn verify(&self, connection: &mut Connection) -> Result<(), RedisError> {
        if self.is_transient {
            return Ok(());
        }
        let info = settings::check(connection, &self.address)?;
        if !self.has_aof(connection, &info)? {
            let why = "its append-only file (AOF) may not exist yet; waiting for the AOF rewrite \
                       to finish (see INFO persistence)";
            return Err(unreachable(&self.address, why.into()));
        }
        *self.verified() =
            Some(Verified { run_id: info.get("run_id"), counters: Counters::of(&info) });
        Ok(())
    }

    fn has_aof(&self, connection: &mut Connection, info: &InfoDict) -> Result<bool, RedisError> {
        let number = |field| info.get::<u64>(field);
        if number("aof_enabled") != Some(1) {
            return Ok(false);
        }
        // Redis retries the rewrite that creates the AOF, so if none is pending the AOF exists.
        if ["aof_rewrite_in_progress", "aof_rewrite_scheduled"].map(number) == [Some(0); 2] {
            return Ok(true);
        }
        let version: String = info.get("redis_version").unwrap_or_default();
        if matches!(version.split('.').next().map(str::parse::<u32>), Some(Ok(..7))) {
            // Probe with SCRIPT LOAD. Before Redis 7 that command is written to the AOF, and it
            // fills the AOF buffer only if the file already exists.
            let load = redis::cmd("SCRIPT").arg("LOAD").arg("return").clone();
            let (_, info) = self.run_with_info(connection, std::iter::once(load), "persistence")?;
            return Ok(info.get::<u64>("aof_buffer_length") > Some(0));
        }
        // Turning the AOF off and on takes two changes, so with fewer the AOF has stayed on.
        let counters = Counters::of(info);
        let since_verified = self.verified().as_ref().is_some_and(|verified| {
            verified.run_id == info.get("run_id")
                && matches!(counters.changes_since(&verified.counters), Some(0 | 1))
        });
        // If Redis started without an AOF, a single change may have turned it on. A nonzero base
        // size shows that a complete file has been loaded or written.
        let since_startup = match counters.changes_since(&Counters::default()) {
            Some(0) => true,
            Some(1) => number("aof_base_size") > Some(0),
            _ => false,
        };
        Ok(since_verified || since_startup)
    }

    fn run_with_info(
        &self,
        connection: &mut Connection,
        commands: impl Iterator<Item = Cmd>,
        section: &str,
    ) -> Result<(Vec<RedisResult<Value>>, InfoDict), RedisError> {
        let replies = run(connection, commands.chain([settings::info(section)]));
        let mut replies = replies.map_err(|error| self.failed(&error))?;
        let info = replies.pop().expect("one reply per command");
        Ok((replies, settings::parse(&self.address, "INFO", info)?))
    }

    fn failed(&self, error: &redis::RedisError) -> RedisError {
        unreachable(&self.address, reason(error))
    }

    fn verified(&self) -> MutexGuard<'_, Option<Verified>> {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
