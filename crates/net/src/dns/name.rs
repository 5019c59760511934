//! The state of one host name: its addresses, its lookups, and which server responded where.
//!
//! `cache.rs` keeps a `Name` for each host that the process connects to, runs its lookups and
//! supplies the time. An address may have passed to another server, as pod addresses do. So callers
//! `report` who responded, which decides the order in which addresses are tried.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

/// The result of a lookup is used for this long without another one.
const FRESH: Duration = Duration::from_millis(500);
/// Another lookup starts if the running one has taken this long. The system's resolver waits 5 s
/// for a lost response, so a single lookup would be slow to notice that the name server is back.
const OVERDUE: Duration = Duration::from_secs(1);
/// A lookup that has taken this long is reported as a problem.
const SILENT: Duration = Duration::from_secs(2);
/// How many lookups of one name may run at a time.
const MAX_LOOKUPS: usize = 5;
/// How many addresses of one name are kept.
const MAX_ADDRESSES: usize = 64;
/// A problem is reported for this long after it was last seen.
const REPORTED_FOR: Duration = Duration::from_secs(15);

pub const NO_RESPONSE: &str = "the name server has not responded";

/// Which server responded on a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Responder {
    /// The server that the caller wanted.
    Expected,
    /// A server that did not show whether it is the right one.
    Unknown,
    /// Another server, with a description of it.
    Other(String),
}

/// The addresses to try, in order.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct Candidates {
    pub preferred: Vec<SocketAddr>,
    /// The last response from each of these was not the expected server's.
    pub doubtful: Vec<SocketAddr>,
}

impl Candidates {
    pub fn is_empty(&self) -> bool {
        self.preferred.is_empty() && self.doubtful.is_empty()
    }
}

#[derive(Default)]
pub struct Name {
    /// The result of the latest lookup that succeeded.
    found: Vec<IpAddr>,
    /// Why the latest lookup failed.
    failure: Option<String>,
    /// The start and end times of the latest finished lookup.
    latest: Option<(Instant, Instant)>,
    /// When each of the running lookups began.
    running: Vec<Instant>,
    /// The last address at which the expected server responded, by port.
    worked: BTreeMap<u16, IpAddr>,
    /// The addresses whose last response was not from the expected server, and when that was.
    doubts: BTreeMap<SocketAddr, (Instant, Responder)>,
}

impl Name {
    /// Creates the state of a host that is an IP address, which needs no lookups.
    pub fn literal(address: IpAddr) -> Name {
        Name { found: vec![address], ..Name::default() }
    }

    fn is_literal(&self) -> bool {
        self.latest.is_none() && !self.found.is_empty()
    }

    pub fn is_lookup_due(&self, now: Instant) -> bool {
        let is_fresh = self.latest.is_some_and(|(_, ended)| now < ended + FRESH);
        let is_expected_soon = self.newest_lookup().is_some_and(|began| now < began + OVERDUE);
        !self.is_literal() && !is_fresh && !is_expected_soon && self.running.len() < MAX_LOOKUPS
    }

    /// When the newest running lookup began. `None` if a later one has already finished.
    pub fn newest_lookup(&self) -> Option<Instant> {
        self.running.last().copied().filter(|began| !self.is_superseded(*began))
    }

    fn is_superseded(&self, began: Instant) -> bool {
        self.latest.is_some_and(|(latest, _)| began < latest)
    }

    pub fn has_lookups(&self) -> bool {
        !self.running.is_empty()
    }

    pub fn begin_lookup(&mut self, now: Instant) {
        self.running.push(now);
    }

    /// Records a lookup's result. A failure keeps the known addresses, even if DNS says that the
    /// name does not exist: Kubernetes withdraws the name of a pod that is not ready, and a member
    /// cannot become ready without its peers.
    pub fn end_lookup(
        &mut self,
        began: Instant,
        result: Result<Vec<IpAddr>, String>,
        now: Instant,
    ) {
        self.running.retain(|other| *other != began);
        if self.is_superseded(began) {
            return;
        }
        self.latest = Some((began, now));
        match result {
            Ok(mut found) => {
                found.truncate(MAX_ADDRESSES);
                (self.found, self.failure) = (found, None);
            }
            Err(why) => self.failure = Some(why),
        }
    }

    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    pub fn has_addresses(&self) -> bool {
        !self.found.is_empty()
    }

    pub fn has_address(&self, address: IpAddr) -> bool {
        self.found.iter().chain(self.worked.values()).any(|known| known.to_canonical() == address)
    }

    /// The addresses to try, beginning with those from DNS. The address that worked last is tried
    /// even if DNS no longer lists it, because a name server may be out of date.
    pub fn candidates(&self, port: u16) -> Candidates {
        let worked = self.worked.get(&port);
        let mut all = self.found.clone();
        all.sort_by_key(|address| Some(address) != worked);
        all.extend(worked.filter(|address| !self.found.contains(address)));
        let all = all.into_iter().map(|address| SocketAddr::new(address, port));
        let (mut doubtful, preferred): (Vec<_>, _) =
            all.partition(|it| self.doubts.contains_key(it));
        doubtful.sort_by_key(|address| self.doubts[address].0);
        Candidates { preferred, doubtful }
    }

    pub fn report(&mut self, address: SocketAddr, responder: Responder, now: Instant) {
        if responder == Responder::Expected {
            self.worked.insert(address.port(), address.ip());
            self.doubts.remove(&address);
        } else {
            self.doubts.insert(address, (now, responder));
        }
        let (found, worked) = (&self.found, &self.worked);
        let is_known =
            |it: &SocketAddr| found.iter().chain(worked.values()).any(|ip| *ip == it.ip());
        self.doubts.retain(|address, _| is_known(address));
    }

    /// What an operator should know about this name, in sentences without a final period.
    pub fn problems(&self, host: &str, now: Instant) -> Vec<String> {
        let is_recent = |at: Instant| now < at + REPORTED_FOR;
        let waited = self.running.iter().find(|began| !self.is_superseded(**began));
        let why = match self.failure() {
            Some(why) if self.latest.is_some_and(|(_, ended)| is_recent(ended)) => Some(why),
            _ => waited.filter(|began| now >= **began + SILENT).map(|_| NO_RESPONSE),
        };
        let unresolved = why.map(|why| format!("the name {host} does not resolve: {why}"));
        let misdirected = self.doubts.iter().filter_map(|(address, (at, responder))| {
            let Responder::Other(who) = responder else { return None };
            let problem = match self.is_literal() {
                true => format!("the wrong server responds at {address}: {who}"),
                false => format!("the name {host} leads to the wrong server at {address}: {who}"),
            };
            // A wrong server matters only if there is no better address to try.
            let is_in_use = self.candidates(address.port()).preferred.is_empty();
            (is_recent(*at) && is_in_use).then_some(problem)
        });
        unresolved.into_iter().chain(misdirected).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    fn at(last: u8) -> SocketAddr {
        (ip(last), 2380).into()
    }

    fn look_up(name: &mut Name, found: &[u8], now: Instant) {
        let result = match found {
            [] => Err("no such name".to_owned()),
            found => Ok(found.iter().copied().map(ip).collect()),
        };
        name.begin_lookup(now);
        name.end_lookup(now, result, now);
    }

    #[test]
    fn a_failed_lookup_keeps_the_addresses_and_is_reported() {
        let (mut name, now) = (Name::default(), Instant::now());
        look_up(&mut name, &[1, 2], now);
        look_up(&mut name, &[], now + FRESH);
        assert_eq!(name.candidates(2380).preferred, [at(1), at(2)]);
        assert_eq!(name.problems("m", now + FRESH), ["the name m does not resolve: no such name"]);
        look_up(&mut name, &[3], now + 2 * FRESH);
        assert_eq!(name.candidates(2380).preferred, [at(3)]);
        assert!(name.problems("m", now + 2 * FRESH).is_empty());
    }

    #[test]
    fn a_silent_name_server_gets_few_lookups_and_an_old_result_is_dropped() {
        let (mut name, start) = (Name::default(), Instant::now());
        let mut began = Vec::new();
        for now in (0..6000).map(|step| start + Duration::from_millis(10 * step)) {
            if name.is_lookup_due(now) {
                name.begin_lookup(now);
                began.push(now);
            }
        }
        assert_eq!(began, [0, 1, 2, 3, 4].map(|number| start + number * OVERDUE));
        let now = start + Duration::from_secs(60);
        assert_eq!(
            name.problems("m", now),
            [format!("the name m does not resolve: {NO_RESPONSE}")]
        );
        name.end_lookup(began[4], Ok(vec![ip(2)]), now);
        name.end_lookup(began[0], Ok(vec![ip(1)]), now);
        assert_eq!(name.candidates(2380).preferred, [at(2)]);
        assert!(name.problems("m", now).is_empty());
        assert!(!name.is_lookup_due(now) && name.is_lookup_due(now + FRESH));
    }

    #[test]
    fn the_address_that_worked_outlasts_a_name_server_that_is_out_of_date() {
        let (mut name, now) = (Name::default(), Instant::now());
        look_up(&mut name, &[1, 2], now);
        name.report(at(2), Responder::Expected, now);
        assert_eq!(name.candidates(2380).preferred, [at(2), at(1)]);
        look_up(&mut name, &[3], now + FRESH);
        assert_eq!(name.candidates(2380).preferred, [at(3), at(2)]);
        name.report(at(3), Responder::Other("node b".into()), now);
        let expected = Candidates { preferred: vec![at(2)], doubtful: vec![at(3)] };
        assert_eq!(name.candidates(2380), expected);
        assert_eq!(name.candidates(2379).preferred, [(ip(3), 2379).into()]);
    }

    #[test]
    fn addresses_of_other_servers_are_tried_in_turn_until_one_is_right() {
        let (mut name, now) = (Name::default(), Instant::now());
        look_up(&mut name, &[1, 2], now);
        for (step, last) in [(1, 1), (2, 2), (3, 1)] {
            let Candidates { preferred, doubtful } = name.candidates(2380);
            assert_eq!(preferred.first().or(doubtful.first()), Some(&at(last)));
            name.report(at(last), Responder::Other("node b".into()), now + step * FRESH);
        }
        let problem = "the name m leads to the wrong server at 10.0.0.1:2380: node b";
        assert_eq!(name.problems("m", now)[0], problem);
        name.report(at(2), Responder::Expected, now);
        assert!(name.problems("m", now).is_empty());
    }
}
