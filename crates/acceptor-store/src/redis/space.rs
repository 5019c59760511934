//! Estimates how much of a Redis server's memory the acceptor's tombstones take.

use caspaxos::AcceptorStatus;
use caspaxos::repair::retirement::Space;
use redis::{Connection, InfoDict, RedisResult};

use super::settings::info;

/// Adds to a status whether tombstones threaten the server's memory.
pub fn note(connection: &mut Connection, status: &mut AcceptorStatus) -> RedisResult<()> {
    if status.dead == 0 {
        return Ok(());
    }
    let memory: InfoDict = info("memory").query(connection)?;
    let bytes = |field| memory.get::<u64>(field).filter(|bytes| *bytes > 0);
    if let Some(limit_bytes) = bytes("maxmemory").or(bytes("total_system_memory"))
        && let Some(used_bytes) = bytes("used_memory")
    {
        // Redis does not report the size of a kind of key, so assume that all registers are alike.
        let tombstone_bytes = used_bytes / status.registers.max(status.dead) * status.dead;
        let free_bytes = limit_bytes.saturating_sub(used_bytes);
        status.note_space(Space { limit_bytes, tombstone_bytes, free_bytes });
    }
    Ok(())
}
