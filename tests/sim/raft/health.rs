//! A member's health agrees with what happens to writes through it.

use std::rc::Rc;
use std::time::Duration;

use futures::future::try_join_all;
use health::{Facts, Health};
use kv::{Command, Key};
use raft::ReplicaId;
use tokio::time::sleep;

use super::clients::submit;
use super::world::World;

/// They may differ while the cluster changes, but not this many times in a row.
const ROUNDS: usize = 10;
const TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);
/// Its clients are those that ask here, one for each replica.
const CLIENTS: u64 = 950;

/// The health of a running member, as `/health` finds it after a read with this result.
async fn assess(world: &World, id: ReplicaId, has_read: bool) -> Option<Health> {
    let facts = world.within(id, async |_, api| api.health_facts()).await??;
    let read_error = (!has_read).then(|| "the read failed".into());
    Some(Facts { read_error, is_probed: true, ..facts }.assess())
}

/// Fails if one of the members stays healthy while its writes fail, or unhealthy while they succeed.
pub async fn check(world: &Rc<World>, ids: &[ReplicaId]) -> Result<(), String> {
    try_join_all(ids.iter().map(|id| check_one(world, *id))).await.map(drop)
}

async fn check_one(world: &Rc<World>, id: ReplicaId) -> Result<(), String> {
    let mut last = None;
    for _ in 0..ROUNDS {
        let key = Key::try_from(format!("health-{}", world.tick()).as_str()).expect("a valid key");
        let ask = async |command: Command| {
            submit(world, CLIENTS + id, id, key.clone(), command.into(), TIMEOUT).await.is_some()
        };
        let has_written = ask(Command::Add(1)).await;
        // A member that nobody can call still forwards writes, but does not serve without reads.
        let has_read = ask(Command::Get).await;
        last = assess(world, id, has_read).await;
        if last.as_ref().is_none_or(|health| health.serves_writes == (has_written && has_read)) {
            return Ok(());
        }
        sleep(PAUSE).await;
    }
    Err(format!("the writes through member {id} contradict its health: {last:?}"))
}
