//! Connections that share a cap, and which of them makes room for another.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foldhash::HashMap;
use tokio::time::Instant;

use super::activity::TIMEOUT;
use super::idleness::Idleness;
use crate::clients::{self, Session, dominant_address};
use crate::raft::lock;

/// For this long after a request, a connection that is used again and again is likely to have another.
const ACTIVE_TIME: Duration = Duration::from_secs(5);
/// The same for the first request of a new connection.
const NEW_TIME: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct Pool {
    members: Mutex<Members>,
    /// How many of its places other pools use.
    pub lent: AtomicUsize,
}

/// In order of arrival.
#[derive(Default)]
struct Members {
    by_number: BTreeMap<u64, Member>,
    joined: u64,
}

struct Member {
    idleness: Arc<Idleness>,
    address: IpAddr,
    /// `None` for another node's connection.
    session: Option<Arc<Session>>,
    /// Stands for the key of the request with which it joined, such as a watch.
    key: Option<u64>,
}

impl Pool {
    /// Adds the current client's connection and returns its number.
    pub fn join(&self, idleness: &Arc<Idleness>, cap: usize) -> Option<u64> {
        let session = clients::current_session();
        let address = session.as_ref().map_or(Ipv4Addr::UNSPECIFIED.into(), |it| it.peer.ip());
        let client = session.as_ref().map(|it| it.client());
        let (mut members, key) = (lock(&self.members), clients::key_hash());
        while members.by_number.len() >= cap {
            if members
                .make_room(address, client)
                .or_else(|| members.make_room_by_key(address, key?))
                .is_none()
            {
                drop(members);
                clients::note_rejection("connections");
                return None;
            }
        }
        members.joined += 1;
        let number = members.joined;
        members
            .by_number
            .insert(number, Member { idleness: idleness.clone(), address, session, key });
        Some(number)
    }

    pub fn leave(&self, number: u64) {
        lock(&self.members).by_number.remove(&number);
    }

    pub fn len(&self) -> usize {
        self.with_len(|len| len)
    }

    /// No connection joins or leaves meanwhile.
    pub fn with_len<T>(&self, action: impl FnOnce(usize) -> T) -> T {
        action(lock(&self.members).by_number.len())
    }

    pub fn timing_out_before(&self, moment: Instant) -> usize {
        let members = lock(&self.members);
        members.by_number.values().filter(|it| it.idleness.times_out_before(moment)).count()
    }
}

impl Members {
    /// Closes the longest idle connection, if possible one of the dominant address and its heaviest
    /// user. If that address has the majority, that user cannot displace others, and even a busy connection
    /// of the address gives way before theirs.
    fn make_room(&mut self, newcomer: IpAddr, its_client: Option<u64>) -> Option<()> {
        let dominant = dominant_address(newcomer, self.by_number.values().map(|it| it.address));
        let is_dominant = |it: &Member| dominant.is_some_and(|most| most.address == it.address);
        let client = |it: &Member| it.session.as_ref().map(|session| session.client());
        let clients = self.by_number.values().filter(|it| is_dominant(it)).filter_map(client);
        let heaviest = most_frequent(clients).map(|(client, _)| client);
        let is_spared = |it: &Member| match dominant.filter(|most| most.is_majority) {
            None => false,
            Some(_) if is_dominant(it) => its_client == heaviest && client(it) != heaviest,
            Some(most) => most.must_yield || it.address != newcomer,
        };
        let candidates = self.by_number.iter().filter(|(_, it)| !is_spared(it));
        let latest_timeout = Instant::now() + TIMEOUT;
        let is_active = |it: &Idleness| match it.uses() {
            0 => !it.times_out_before(latest_timeout - NEW_TIME),
            1 => false,
            _ => !it.times_out_before(latest_timeout - ACTIVE_TIME),
        };
        let idle = candidates.filter_map(|(number, it)| {
            let priority = (!is_dominant(it), client(it) != heaviest, is_active(&it.idleness));
            Some((priority, it.idleness.rank()?, *number))
        });
        if let Some((_, rank, number)) = idle.min() {
            if self.by_number[&number].idleness.dismiss(rank) {
                self.by_number.remove(&number);
            }
            return Some(());
        }
        dominant.filter(|most| most.must_yield)?;
        self.end_newest(is_dominant, "its address has the most connections")
    }

    /// Within one address, only the keys tell applications apart. So one of the connections for a key
    /// that fills most of the pool gives way to a connection for another key.
    fn make_room_by_key(&mut self, address: IpAddr, key: u64) -> Option<()> {
        let own = self.by_number.values().filter(|it| it.address == address);
        let (most, _) = most_frequent(own.filter_map(|it| it.key))
            .filter(|(most, count)| *most != key && 2 * count > self.by_number.len())?;
        let why = "most connections watch the same key";
        self.end_newest(|it| it.address == address && it.key == Some(most), why)
    }

    fn end_newest(&mut self, is_meant: impl Fn(&Member) -> bool, why: &str) -> Option<()> {
        let mut meant = self.by_number.iter().rev().filter(|(_, it)| is_meant(it));
        let (number, session) =
            meant.find_map(|(number, it)| Some((*number, it.session.as_ref()?.id)))?;
        clients::end_connection(session, why);
        self.by_number.remove(&number).map(drop)
    }
}

/// The most frequent item, and how often it occurs.
fn most_frequent(items: impl Iterator<Item = u64>) -> Option<(u64, usize)> {
    let mut counts = HashMap::<u64, usize>::default();
    items.for_each(|item| *counts.entry(item).or_default() += 1);
    counts.into_iter().max_by_key(|(item, count)| (*count, *item))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_dominant_address_gives_way_and_cannot_displace_the_others() {
        let pool = Pool::default();
        let join = async |host: u8, is_idle: bool| {
            let (session, idleness) =
                (Session::open(([10, 9, 0, host], 1).into()), Arc::new(Idleness::new()));
            let number =
                clients::scope(Some(session.clone()), async { pool.join(&idleness, 4) }).await;
            idleness.set(is_idle.then(Instant::now));
            number.map(|_| (session, idleness))
        };
        let (_, modest) = join(1, true).await.unwrap();
        let greedy = [join(2, false).await, join(2, false).await, join(2, false).await];
        assert!(join(2, false).await.is_none());
        assert!(join(3, false).await.is_some() && !modest.is_dismissed());
        assert_eq!(greedy.map(|it| it.unwrap().0.has_ended()), [false, false, true]);
    }

    #[tokio::test]
    async fn within_one_address_the_most_watched_key_and_connections_used_once_give_way() {
        let pool = Pool::default();
        let join = async |key: &str, requests: Option<usize>| {
            let session = Session::open(([10, 9, 1, 1], 1).into());
            let idleness = Arc::new(Idleness::new());
            let joining = async {
                clients::note_key(key.as_bytes());
                pool.join(&idleness, 3)
            };
            clients::scope(Some(session.clone()), joining).await?;
            for _ in requests.into_iter().flat_map(|count| 0..=count) {
                idleness.set(None);
                idleness.set(Some(Instant::now() + TIMEOUT + Duration::from_secs(3600)));
            }
            Some((session, idleness))
        };
        let (_, reused) = join("", Some(2)).await.unwrap();
        let (_, once) = join("", Some(1)).await.unwrap();
        let leaked = [join("a", None).await, join("a", None).await];
        assert!(once.is_dismissed() && !reused.is_dismissed());
        let (newest, _) = join("a", None).await.unwrap();
        assert!(join("a", None).await.is_none() && join("b", None).await.is_some());
        assert!(newest.has_ended() && leaked.iter().flatten().all(|it| !it.0.has_ended()));
    }
}
