//! The leases and TTLs of the [liveness phase](super::liveness). A client renews some through the
//! members of the healthy quorum, and abandons the others.

use std::time::Duration;

use etcd_proto::LeaseGrantRequest;
use futures::future::{join_all, select_all};
use kv::Key;
use kv::v2::{Operation, Write};
use mvcc::Command;
use raft::{Replica, ReplicaId};
use tokio::time::{Instant, sleep};

use super::api::Api;
use super::limits::Limit;
use super::world::World;

const INTERVAL: Duration = Duration::from_millis(400);
const STEP: Duration = Duration::from_millis(20);
/// By then, an abandoned lease has ended in a quorum that serves, on the slowest clock too.
const EXPIRY_DEADLINE: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Lease {
    /// A v3 lease of 2 s, by its ID.
    V3(i64),
    /// A v2 key, and its TTL in seconds.
    V2(&'static str, u32),
}

/// It ends before a leader notices that it cannot be called, but may also end in an election.
const SHORT: Lease = Lease::V2("short", 1);
const RENEWED: [Lease; 3] = [Lease::V3(11), Lease::V2("long", 4), SHORT];
const ABANDONED: [Lease; 2] = [Lease::V3(12), Lease::V2("abandoned", 1)];

/// A renewed lease has ended.
pub struct Expiry {
    pub why: String,
    /// Whether one leader has led since the last renewal.
    pub has_kept_leader: bool,
}

/// The client, and the leases that it was granted.
pub struct Renewals<'a> {
    world: &'a World,
    quorum: &'a [ReplicaId],
    granted: Vec<Lease>,
}

impl<'a> Renewals<'a> {
    pub async fn grant(world: &'a World, quorum: &'a [ReplicaId]) -> Renewals<'a> {
        let grant =
            async |lease| send(world, quorum[0], lease, Operation::Set).await.then_some(lease);
        let granted = join_all(RENEWED.into_iter().chain(ABANDONED).map(grant)).await;
        Renewals { world, quorum, granted: granted.into_iter().flatten().collect() }
    }

    /// Renews the leases. Resolves with the failure if one of them ends.
    pub async fn keep_alive(&self) -> Expiry {
        let hold = async |lease| {
            if self.granted.contains(&lease) {
                let has_kept_leader = self.renew_until_lost(lease).await;
                if has_kept_leader || lease != SHORT {
                    let why = format!("{lease:?} has expired although it was renewed");
                    return Expiry { why, has_kept_leader };
                }
                Limit::ShortTtl.note(self.world);
            }
            std::future::pending().await
        };
        select_all(RENEWED.map(|lease| Box::pin(hold(lease)))).await.0
    }

    /// Returns whether one leader has led from the last renewal until the expiry.
    async fn renew_until_lost(&self, lease: Lease) -> bool {
        let mut term = self.term();
        sleep(INTERVAL).await;
        let mut through = self.quorum[..1].to_vec();
        loop {
            let renew = async |id: &ReplicaId| {
                send(self.world, *id, lease, Operation::Update).await.then_some(*id)
            };
            let before = self.term();
            let renewed = join_all(through.iter().map(renew)).await.into_iter().flatten().next();
            if renewed.is_some() {
                term = before;
            } else if !self.exists(lease) {
                return term.is_some() && term == self.term();
            }
            term = term.filter(|_| term == self.term());
            through = renewed.map_or(self.quorum.to_vec(), |id| vec![id]);
            sleep(if renewed.is_some() { INTERVAL } else { STEP }).await;
        }
    }

    pub async fn until_abandoned_end(&self) -> Result<(), String> {
        let deadline = Instant::now() + EXPIRY_DEADLINE;
        while let Some(lease) = ABANDONED.into_iter().find(|lease| self.exists(*lease)) {
            if Instant::now() > deadline {
                return Err(format!("{lease:?} is abandoned, and does not expire"));
            }
            sleep(STEP).await;
        }
        Ok(())
    }

    /// Deletes the keys, so that the seed need not wait for their TTLs.
    pub async fn release(&self) {
        let deadline = Instant::now() + EXPIRY_DEADLINE;
        for lease in RENEWED.into_iter().filter(|it| matches!(it, Lease::V2(..))) {
            while self.exists(lease) && Instant::now() < deadline {
                send(self.world, self.quorum[0], lease, Operation::Delete).await;
                sleep(STEP).await;
            }
        }
    }

    /// The term of the leader, if there is one.
    fn term(&self) -> Option<u64> {
        self.world.machines.borrow()[&self.world.leader()?].replica().map(Replica::term)
    }

    /// Whether the member that has applied the most has the lease.
    fn exists(&self, lease: Lease) -> bool {
        match lease {
            Lease::V3(id) => self.world.model.borrow().renewed_at(id).is_some(),
            Lease::V2(name, _) => {
                let key = Key::try_from(name).expect("a valid key");
                let machines = self.world.machines.borrow();
                let answers =
                    machines.values().filter_map(|it| it.replica()?.state().get(&key).ok());
                answers.max_by_key(|it| it.index).is_none_or(|it| it.outcome.after.is_live())
            }
        }
    }
}

/// Grants (`Set`), renews (`Update`) or deletes through a member. Returns whether that was done.
async fn send(world: &World, id: ReplicaId, lease: Lease, operation: Operation) -> bool {
    let request = async move |_: Replica, api: Api| match lease {
        Lease::V3(id) => {
            let command = match operation {
                Operation::Set => Command::Grant(LeaseGrantRequest { id, ttl: 2 }),
                _ => Command::Renew(id),
            };
            api.v3().execute(command).await.is_ok()
        }
        Lease::V2(name, seconds) => {
            let mut write = Write::new(name, operation.clone(), "".into());
            write.refresh = operation == Operation::Update;
            write.ttl_seconds = (operation != Operation::Delete).then_some(seconds);
            api.service.write(write, None).await.is_ok()
        }
    };
    let is_done = world.within(id, request).await == Some(true);
    world.note(|| format!("{lease:?} through {id}: {is_done}"));
    is_done
}
