//! Estimates how much of a Redis server's memory the acceptor's tombstones take.

use caspaxos::AcceptorStatus;
use caspaxos::repair::retirement::Space;
use redis::{Connection, InfoDict, RedisResult};

use super::settings::info;

/// How far a rescan after a retirement may take a server beyond its `maxmemory`.
const RESERVE_PERCENT: u64 = 10;

/// Adds to a status whether tombstones threaten the server's memory.
pub fn note(connection: &mut Connection, status: &mut AcceptorStatus) -> RedisResult<()> {
    if status.dead > 0
        && let Some(Memory { limit_bytes, used_bytes }) = measure(connection)?
    {
        // Redis does not report the size of a kind of key, so assume that all registers are alike.
        let tombstone_bytes = used_bytes / status.registers.max(status.dead) * status.dead;
        let free_bytes = limit_bytes.saturating_sub(used_bytes);
        status.note_space(Space { limit_bytes, tombstone_bytes, free_bytes });
    }
    Ok(())
}

/// Whether any of the reserve beyond `maxmemory` is left.
pub fn has_reserve(connection: &mut Connection) -> RedisResult<bool> {
    let memory = measure(connection)?;
    Ok(memory.is_some_and(|it| it.used_bytes < it.limit_bytes / 100 * (100 + RESERVE_PERCENT)))
}

struct Memory {
    limit_bytes: u64,
    used_bytes: u64,
}

fn measure(connection: &mut Connection) -> RedisResult<Option<Memory>> {
    let memory: InfoDict = info("memory").query(connection)?;
    let bytes = |field| memory.get::<u64>(field).filter(|bytes| *bytes > 0);
    let both = bytes("maxmemory").or(bytes("total_system_memory")).zip(bytes("used_memory"));
    Ok(both.map(|(limit_bytes, used_bytes)| Memory { limit_bytes, used_bytes }))
}
