//! Checks that a Redis server's settings make acknowledged writes durable.
//!
//! With `appendonly yes` and `appendfsync always`, Redis fsyncs its append-only file before it
//! replies, so a reply means that the write is on disk. The other checks protect that guarantee.

use config::RedisAddress;
use redis::{Connection, FromRedisValue, InfoDict, RedisError as ClientError, RedisResult, Value};

use super::connection::{RedisError, name, reason, run, unreachable, wants_password};

/// Each required setting, its only safe value, and the risk of any other value.
const NEEDED: [(&str, &str, &str); 4] = [
    ("appendonly", "yes", "a restart would forget promises"),
    ("appendfsync", "always", "a crash would forget promises that were acknowledged"),
    // With "yes", Redis would act as with `appendfsync no` while it rewrites its file.
    ("no-appendfsync-on-rewrite", "no", "a crash during a rewrite would forget promises"),
    // Required even without maxmemory, which could be set later without being noticed.
    ("maxmemory-policy", "noeviction", "a full server would drop registers"),
];

/// Advice for errors that `isTransient` avoids. A transient server must still permit `INFO`.
const OR_TRANSIENT: &str = "; or set \"isTransient\": true if losing its data is fine";

/// Rejects a server whose settings would let it lose data, or have done so. Returns its `INFO`,
/// which was read before the settings.
pub fn check(connection: &mut Connection, address: &RedisAddress) -> Result<InfoDict, RedisError> {
    let host_port = format!("-h {} -p {}", address.host, address.port);
    let gets = NEEDED.map(|(setting, ..)| redis::cmd("CONFIG").arg("GET").arg(setting).clone());
    let replies = run(connection, std::iter::once(info("all")).chain(gets));
    let mut replies = replies.map_err(|error| unreachable(address, reason(&error)))?;
    let info: InfoDict = parse(address, "INFO", replies.remove(0))?;
    for ((setting, needed, danger), reply) in NEEDED.into_iter().zip(replies) {
        let reply: Vec<String> = parse(address, "CONFIG GET", reply)?;
        // The reply is empty if the server does not know the setting.
        let found = reply.get(1).map_or("", String::as_str);
        if found != needed {
            return Err(RedisError::Unsafe {
                server: name(address),
                why: format!("{setting} is {found:?}, and with it {danger}"),
                remedy: format!(
                    "redis-cli {host_port} config set {setting} {needed} (and in redis.conf)\
                     {OR_TRANSIENT}"
                ),
            });
        }
    }
    // A safe policy does not bring back what an earlier one has evicted.
    if let Some(count @ 1..) = info.get::<u64>("evicted_keys") {
        return Err(RedisError::Unsafe {
            server: name(address),
            why: format!("it has evicted {count} keys, so it may have forgotten promises"),
            remedy: format!(
                "if it was an acceptor at that time, empty it, so that it is repaired; then run \
                 redis-cli {host_port} config resetstat{OR_TRANSIENT}"
            ),
        });
    }
    match info.get::<String>("role").as_deref() {
        Some("master") => Ok(info),
        role => Err(RedisError::Unsafe {
            server: name(address),
            why: format!(
                "its role is {:?}: a replica misses writes that its master acknowledged",
                role.unwrap_or("unknown")
            ),
            remedy: format!("stop replication: redis-cli {host_port} replicaof no one"),
        }),
    }
}

/// The random ID that the server generated when it started.
pub fn run_id(connection: &mut Connection, address: &RedisAddress) -> Result<String, RedisError> {
    let info: RedisResult<InfoDict> = redis::cmd("INFO").arg("server").query(connection);
    let info = info.map_err(|error| query_error(address, "INFO", &error))?;
    let run: Option<String> = info.get("run_id");
    run.ok_or_else(|| unreachable(address, "INFO server reports no run_id".into()))
}

pub fn info(section: &str) -> redis::Cmd {
    redis::cmd("INFO").arg(section).clone()
}

/// Decodes the reply to a command that inspects the server.
pub fn parse<T: FromRedisValue>(
    address: &RedisAddress,
    command: &str,
    reply: RedisResult<Value>,
) -> Result<T, RedisError> {
    let parsed = reply.and_then(|reply| Ok(redis::from_redis_value(reply)?));
    parsed.map_err(|error| query_error(address, command, &error))
}

/// Classifies a failed inspection: the server is unreachable, or it forbids the command.
fn query_error(address: &RedisAddress, command: &str, error: &ClientError) -> RedisError {
    if error.is_io_error() || error.is_timeout() || error.is_connection_dropped() {
        return unreachable(address, reason(error));
    }
    // LOADING (a dataset) and BUSY (a long script) are both temporary.
    if matches!(error.code(), Some("LOADING" | "BUSY")) || wants_password(error) {
        return unreachable(address, reason(error));
    }
    let (consequence, alternative) = match command {
        "INFO" => ("restarts cannot be detected", " (ACL SETUSER NAME +info)"),
        _ => ("durability cannot be verified", OR_TRANSIENT),
    };
    RedisError::Unsafe {
        server: name(address),
        why: format!("{command} is refused ({error}), so {consequence}"),
        remedy: format!("permit {command} to the acceptor's user{alternative}"),
    }
}
