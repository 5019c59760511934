//! etcd v3 under faults: transactions, compaction, watches, leases, locks, users and alarms.
//!
//! The replicas run the shipped state machine and request layer. An independent [`Model`]
//! applies each entry just before the first replica does, and every response is compared with it.

mod access;
mod clients;
mod locks;
mod model;
mod operator;
mod outage;
mod watchers;

use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
pub use model::Model;
use raft::ReplicaId;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::faults::{change_members, disturb, pause_replicas};
use super::tasks::spawn_local;
use super::world::World;

/// How long leases may take to expire in a healed cluster, on the slowest clock too.
const EXPIRY_DEADLINE: Duration = Duration::from_secs(6);
const CATCH_UP_DEADLINE: Duration = Duration::from_secs(30);

/// A period of faults. Afterwards all leases must expire and all watchers catch up. Returns the
/// members, unless the seed has failed.
pub async fn exercise(world: &Rc<World>) -> Option<Vec<ReplicaId>> {
    let healed = Rc::new(OnceCell::new());
    let watchers = [(); 3].map(|()| spawn_local(watchers::follow(world.clone(), healed.clone())));
    let has_operator = world.parameters.has_operator;
    let operator = has_operator.then(|| spawn_local(operator::operate(world.clone())));
    let works = vec![
        spawn_local(clients::transact(world.clone())),
        spawn_local(clients::transact(world.clone())),
        spawn_local(clients::transact(world.clone())),
        spawn_local(clients::hold_lease(world.clone(), 1)),
        spawn_local(clients::hold_lease(world.clone(), 2)),
        spawn_local(disturb(world.clone())),
        spawn_local(pause_replicas(world.clone())),
        spawn_local(change_members(world.clone())),
    ];
    let contenders = spawn_local(locks::contend(world.clone()));
    let members = world.heal_after(works).await?;
    locks::await_withdrawals(world, &members, &contenders.await.ok()?).await;
    let expired = async {
        while world.model.borrow().leases().next().is_some() {
            locks::revoke_leases(world).await;
            sleep(Duration::from_millis(50)).await;
        }
    };
    if timeout(EXPIRY_DEADLINE, expired).await.is_err() {
        world.fail("a lease does not expire".into());
    }
    outage::outlast(world).await;
    let members = world.heal_after(Vec::new()).await?;
    operator.inspect(JoinHandle::abort);
    healed.get_or_init(|| members.clone());
    // This one begins at the compacted revision, once the versions before it are really gone.
    let latecomer = spawn_local(watchers::follow(world.clone(), healed.clone()));
    match timeout(CATCH_UP_DEADLINE, join_all(watchers.into_iter().chain([latecomer]))).await {
        Ok(results) if results.iter().all(Result::is_ok) => {}
        Ok(_) => world.fail("a panic; see above".into()),
        Err(_) => world.fail("a watcher does not catch up".into()),
    }
    let model = world.model.borrow();
    world.count(|counts| {
        counts.v3_rejections += model.rejections;
        counts.v3_expiries += model.expiries;
        counts.v3_outdated_expiries += model.outdated_expiries;
    });
    Some(members)
}
