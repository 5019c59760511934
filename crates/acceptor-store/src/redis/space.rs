//! Estimates how much of a Redis server's memory the acceptor's tombstones take.

use caspaxos::AcceptorStatus;
use caspaxos::repair::retirement::Space;
use redis::{Connection, InfoDict, RedisResult};

use super::settings::info;

/// How far a rescan after a retirement may take a server beyond its `maxmemory`.
const RESERVE_PERCENT: u64 = 10;

/// Adds to a status whether tombstones threaten the server's memory. Returns whether prepares and
/// accepts may use the reserve.
pub fn note(connection: &mut Connection, status: &mut AcceptorStatus) -> RedisResult<bool> {
    let needs_reserve = status.fence.awaits_rescan_after_retirement();
    if status.dead == 0 && !needs_reserve {
        return Ok(false);
    }
    let memory: InfoDict = info("memory").query(connection)?;
    let bytes = |field| memory.get::<u64>(field).filter(|bytes| *bytes > 0);
    let limit_bytes = bytes("maxmemory").or(bytes("total_system_memory"));
    let Some((limit_bytes, used_bytes)) = limit_bytes.zip(bytes("used_memory")) else {
        return Ok(false);
    };
    // Redis does not report the size of a kind of key, so assume that all registers are alike.
    let tombstone_bytes = used_bytes / status.registers.max(status.dead).max(1) * status.dead;
    let free_bytes = limit_bytes.saturating_sub(used_bytes);
    status.note_space(Space { limit_bytes, tombstone_bytes, free_bytes });
    Ok(needs_reserve && used_bytes < limit_bytes / 100 * (100 + RESERVE_PERCENT))
}
