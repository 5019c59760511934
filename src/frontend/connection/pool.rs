//! A pool of connections that share a cap, and the policy for evicting one to admit another.
//!
//! The policy protects the other clients from a client that opens many connections. A connection's
//! *traits* (`ConnectionAttributes`) are its address, client, key prefix and key. The *crowd*
//! (`DominantGroup`) is the largest set of connections that share such traits. An idle connection's
//! *rank* is its idle deadline, so the lowest rank has been idle the longest.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use os::lock;
use service::clients;
use service::clients::Registry;
use service::clients::{ConnectionAttributes, DominantGroup, Session};
use tokio::time::Instant;

use super::activity::INACTIVITY_TIMEOUT;
use super::idle_state::IdleState;

/// A connection that has been reused counts as active for this long after each request.
const ACTIVE_TIME: Duration = Duration::from_secs(5);
/// A new connection counts as active for this long while its first request has not arrived.
const NEW_TIME: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Pool {
    members: Mutex<Members>,
    /// How many of this pool's slots other pools have borrowed.
    pub lent: AtomicUsize,
}

/// The pool's connections, numbered in order of arrival.
#[derive(Default)]
struct Members {
    by_number: BTreeMap<u64, Member>,
    joined: u64,
    plan: Plan,
}

/// The further connections that the latest search chose for eviction. A client that replaces each
/// evicted connection would otherwise keep the node searching, while others wait to be accepted.
#[derive(Default)]
struct Plan {
    newcomer: ConnectionAttributes,
    /// The value of `joined` at which too many connections have changed since the search.
    stale_at: u64,
    /// The rank and the number of each connection. The last is evicted first.
    victims: Vec<(u64, u64)>,
}

struct Member {
    idleness: Arc<IdleState>,
    /// The client's session, or `None` for another node's connection.
    session: Option<Arc<Session>>,
}

impl Pool {
    /// Adds the current client's connection and returns its number, or `None` if there is no room.
    pub fn join(&self, registry: &Registry, idleness: &Arc<IdleState>, cap: usize) -> Option<u64> {
        let session = clients::current_session();
        let newcomer = clients::current_traits();
        let mut members = lock(&self.members);
        while members.by_number.len() >= cap {
            if members.make_room(registry, newcomer).is_none() {
                drop(members);
                clients::note_rejection("connections");
                return None;
            }
        }
        members.joined += 1;
        let number = members.joined;
        members.by_number.insert(number, Member { idleness: idleness.clone(), session });
        Some(number)
    }

    pub fn leave(&self, number: u64) {
        lock(&self.members).by_number.remove(&number);
    }

    pub fn len(&self) -> usize {
        self.with_len(|len| len)
    }

    /// Calls `action` with the pool's size. No connection joins or leaves during the call.
    pub fn with_len<T>(&self, action: impl FnOnce(usize) -> T) -> T {
        action(lock(&self.members).by_number.len())
    }

    pub fn timing_out_before(&self, moment: Instant) -> usize {
        let members = lock(&self.members);
        members.by_number.values().filter(|it| it.idleness.times_out_before(moment)).count()
    }
}

impl Members {
    /// Tries to evict one connection, by these rules:
    ///
    /// 1. If `newcomer` joins a majority of similar connections, or such a majority must yield
    ///    (rule 3), room is made only within it. `DominantGroup` `spares` all others, even idle
    ///    ones.
    /// 2. Of the remaining idle connections, the one that shares the most traits with the crowd
    ///    (`likeness`) goes first. Among equals, inactive ones go first, and then the longest idle.
    /// 3. If there is none, the crowd's newest connection is closed although it is busy. The crowd
    ///    `must_yield` like that only to a newcomer whose own group is at most half as large.
    ///
    /// Returns `None` if nothing may be evicted. `Some` does not promise a free slot, because the
    /// chosen connection may have been used meanwhile, so the caller checks again.
    fn make_room(&mut self, registry: &Registry, newcomer: ConnectionAttributes) -> Option<()> {
        let is_planned = self.plan.newcomer == newcomer && self.joined < self.plan.stale_at;
        if is_planned && self.evict_planned().is_some() {
            return Some(());
        }
        let now = Instant::now();
        let members = Vec::from_iter(self.by_number.iter().map(|(n, it)| (*n, it, it.traits(now))));
        let dominant = DominantGroup::among(members.iter().map(|(.., traits)| *traits), newcomer);
        let idle = members.iter().filter(|(.., traits)| !dominant.spares(*traits));
        let idle = idle.filter_map(|(number, it, traits)| {
            let priority = (Reverse(dominant.likeness(*traits)), it.is_active(now));
            Some((priority, it.idleness.rank()?, *number))
        });
        let mut idle = BinaryHeap::from_iter(idle.map(Reverse));
        if let Some(&Reverse((first, ..))) = idle.peek() {
            // Plan to evict about 1/64 of the pool at most, which hardly changes the crowd. All
            // victims have the first one's priority, and the plan lasts for `2 * count` arrivals.
            let count = members.len().div_ceil(64);
            let next = std::iter::from_fn(|| idle.pop()).take(count).filter(|it| it.0.0 == first);
            let mut victims = Vec::from_iter(next.map(|Reverse((_, rank, number))| (rank, number)));
            victims.reverse();
            self.plan = Plan { newcomer, stale_at: self.joined + 2 * count as u64, victims };
            return self.evict_planned();
        }
        let mut newest = members.iter().rev().filter(|(.., traits)| dominant.must_yield(*traits));
        let (number, session) =
            newest.find_map(|(n, it, _)| Some((*n, it.session.as_ref()?.id)))?;
        registry.end_connection(session, "most connections are like it");
        self.by_number.remove(&number).map(drop)
    }

    /// Evicts the plan's next connection, unless it has been used since. `None` if none is left.
    fn evict_planned(&mut self) -> Option<()> {
        let (rank, number) = self.plan.victims.pop()?;
        if self.by_number.get(&number).is_some_and(|it| it.idleness.dismiss(rank)) {
            self.by_number.remove(&number);
        }
        Some(())
    }
}

impl Member {
    /// Whether the connection is new, or was reused recently. Its idle time follows from its
    /// deadline, which is `INACTIVITY_TIMEOUT` after it became idle. After exactly one request it
    /// is inactive, because nothing shows yet that its client reuses connections.
    fn is_active(&self, now: Instant) -> bool {
        match self.idleness.uses() {
            0 => !self.idleness.times_out_before(now + INACTIVITY_TIMEOUT - NEW_TIME),
            1 => false,
            _ => !self.idleness.times_out_before(now + INACTIVITY_TIMEOUT - ACTIVE_TIME),
        }
    }

    /// A new connection has not had the time to name a key, so only its address and client count.
    fn traits(&self, now: Instant) -> ConnectionAttributes {
        let is_new = self.idleness.uses() == 0 && self.idleness.rank().is_some();
        match &self.session {
            Some(session) if is_new && self.is_active(now) => session.traits().without_key(),
            Some(session) => session.traits(),
            None => ConnectionAttributes::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    thread_local!(static REGISTRY: Arc<Registry> = Arc::default());

    #[tokio::test]
    async fn the_dominant_address_gives_way_and_cannot_displace_the_others() {
        let pool = Pool::default();
        let join = async |host: u8, is_idle: bool| {
            let (session, idleness) = (
                Session::open(&REGISTRY.with(Arc::clone), ([10, 9, 0, host], 1).into()),
                Arc::new(IdleState::new()),
            );
            let number = clients::scope(Some(session.clone()), async {
                pool.join(&REGISTRY.with(Arc::clone), &idleness, 4)
            })
            .await;
            idleness.set(is_idle.then(Instant::now));
            number.map(|_| (session, idleness))
        };
        let (_, modest) = join(1, true).await.unwrap();
        let greedy = [join(2, false).await, join(2, false).await, join(2, false).await];
        assert!(join(2, false).await.is_none());
        assert!(join(3, false).await.is_some() && !modest.is_dismissed());
        assert_eq!(greedy.map(|it| it.unwrap().0.has_ended()), [false, false, true]);
    }

    /// Joins from one address with a user and a key. It is busy, or idle after `requests` requests.
    async fn join(
        pool: &Pool,
        (user, key): (&str, &str),
        requests: Option<usize>,
    ) -> Option<(Arc<Session>, Arc<IdleState>)> {
        let (session, idleness) = (
            Session::open(&REGISTRY.with(Arc::clone), ([10, 9, 1, 1], 1).into()),
            IdleState::new().into(),
        );
        let joining = async {
            if !user.is_empty() {
                clients::identify(user);
            }
            clients::note_key(key.as_bytes());
            pool.join(&REGISTRY.with(Arc::clone), &idleness, 4)
        };
        clients::scope(Some(session.clone()), joining).await?;
        for _ in requests.into_iter().flat_map(|count| 0..=count) {
            idleness.set(None);
            idleness.set(Some(Instant::now() + INACTIVITY_TIMEOUT + Duration::from_secs(3600)));
        }
        Some((session, idleness))
    }

    #[tokio::test]
    async fn within_one_address_the_heaviest_user_prefix_or_key_gives_way() {
        let modest = ("ann", "/shop/lock");
        for leaker in [("bob", "/shop/lock"), ("ann", "/agent/lock"), ("ann", "/shop/config")] {
            for requests in [None, Some(1)] {
                let pool = Pool::default();
                let (_, idle) = join(&pool, modest, Some(1)).await.unwrap();
                let mut leaked = Vec::new();
                for _ in 0..9 {
                    leaked.extend(join(&pool, leaker, requests).await);
                }
                assert_eq!(leaked.len(), if requests.is_some() { 9 } else { 3 }, "{leaker:?}");
                assert!(join(&pool, ("eve", "other"), None).await.is_some(), "{leaker:?}");
                assert!(!idle.is_dismissed(), "{leaker:?}");
                assert_eq!(leaked.last().unwrap().0.has_ended(), requests.is_none());
            }
        }
    }

    #[tokio::test]
    async fn a_new_connection_ends_no_busy_one_of_its_address_and_a_flood_spares_users() {
        for (dominant, is_admitted) in [(("", ""), false), (("bob", "k"), true)] {
            let pool = Pool::default();
            let (_, idle) = join(&pool, ("ann", "lock"), Some(1)).await.unwrap();
            let mut busy = Vec::new();
            for _ in 0..3 {
                busy.extend(join(&pool, dominant, None).await);
            }
            assert_eq!(join(&pool, ("", ""), None).await.is_some(), is_admitted);
            assert!(idle.is_dismissed() == is_admitted && busy.iter().all(|it| !it.0.has_ended()));
        }
    }

    #[tokio::test]
    async fn one_search_serves_several_newcomers_and_evicts_one_idle_connection_for_each() {
        const CAP: usize = 256;
        let pool = Pool::default();
        let join = async |host: u8| {
            let session = Session::open(&REGISTRY.with(Arc::clone), ([10, 9, 2, host], 1).into());
            let idleness = Arc::new(IdleState::new());
            clients::scope(Some(session), async {
                pool.join(&REGISTRY.with(Arc::clone), &idleness, CAP)
            })
            .await
            .unwrap();
            idleness.set(Some(Instant::now()));
            idleness
        };
        let mut joined = vec![join(1).await];
        for _ in 0..CAP {
            joined.push(join(2).await);
        }
        assert_eq!(lock(&pool.members).plan.victims.len(), 3);
        joined[2].set(None);
        join(2).await;
        assert_eq!(lock(&pool.members).plan.victims.len(), 1);
        let dismissed = (0..=CAP).filter(|number| joined[*number].is_dismissed());
        assert_eq!((Vec::from_iter(dismissed), pool.len()), (vec![1, 3], CAP));
    }

    #[tokio::test]
    async fn among_equals_a_connection_in_repeated_use_goes_last() {
        let (pool, mut joined) = (Pool::default(), Vec::new());
        for requests in [2, 1, 2, 2, 1] {
            joined.extend(join(&pool, ("ann", "k"), Some(requests)).await);
        }
        let dismissed = Vec::from_iter(joined.iter().map(|(_, it)| it.is_dismissed()));
        assert_eq!(dismissed, [false, true, false, false, false]);
    }
}
