//! Serves a batch of calls from another node at most once. A sender resends an overdue batch on new
//! connections, so several *copies* may arrive, and a forwarded write must not run twice.
//!
//! The receiver opens a session on request. The sender has one batch per session in flight and
//! posts it, and every copy, to the path of its [`Ticket`]. A receiver that does not know the
//! session (it restarted, or evicted it) responds 404 and serves nothing.

use std::collections::VecDeque;
use std::sync::Mutex;

use os::lock;
use tokio::sync::watch;

/// In a request, asks for a new session; in the response, names it.
pub const SESSION_HEADER: &str = "gryadka-session";
/// Beyond this many sessions, the least recently used one is evicted.
const MAX_SESSIONS: usize = 256;

/// Identifies a batch across its resent copies.
#[derive(Clone, Copy, Debug)]
pub struct Ticket {
    /// The session's ID, which the receiver generates randomly.
    pub session: u64,
    /// Counts the session's batches from 1.
    pub number: u64,
}

impl Ticket {
    /// Parses `/SESSION/NUMBER`, which follows the path of a batch.
    pub fn from_path(path: &str) -> Option<Ticket> {
        let (session, number) = path.strip_prefix('/')?.split_once('/')?;
        Some(Ticket { session: session.parse().ok()?, number: number.parse().ok()? })
    }
}

/// What to do with a batch that has a ticket.
pub enum Arrival<Response> {
    /// Serve it, and publish the response here.
    First(watch::Sender<Option<Response>>),
    /// Respond with what the first arrival publishes.
    Copy(watch::Receiver<Option<Response>>),
    /// Reject it: it may have been served before.
    Unknown,
}

type Latest<Response> = (Ticket, watch::Receiver<Option<Response>>);

/// The latest batch of each session, most recently used first.
pub struct Sessions<Response>(Mutex<VecDeque<Latest<Response>>>);

impl<Response> Default for Sessions<Response> {
    fn default() -> Self {
        Sessions::new()
    }
}

impl<Response> Sessions<Response> {
    /// Creates an empty set of sessions.
    pub const fn new() -> Self {
        Sessions(Mutex::new(VecDeque::new()))
    }

    /// Opens a session and returns its ID.
    pub fn open(&self) -> u64 {
        let (mut sessions, session) = (lock(&self.0), rand::random());
        sessions.push_front((Ticket { session, number: 0 }, watch::channel(None).1));
        sessions.truncate(MAX_SESSIONS);
        session
    }

    /// Records that a batch has arrived.
    pub fn arrive(&self, ticket: Ticket) -> Arrival<Response> {
        let mut sessions = lock(&self.0);
        let is_current = |(latest, _): &Latest<Response>| {
            latest.session == ticket.session && latest.number <= ticket.number
        };
        let Some(place) = sessions.iter().position(is_current) else { return Arrival::Unknown };
        if sessions[place].0.number == ticket.number {
            return Arrival::Copy(sessions[place].1.clone());
        }
        let (sender, receiver) = watch::channel(None);
        sessions.remove(place);
        sessions.push_front((ticket, receiver));
        Arrival::First(sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_path_has_exactly_two_numbers() {
        assert!(matches!(Ticket::from_path("/7/2"), Some(Ticket { session: 7, number: 2 })));
        for path in ["/", "/7", "7/2", "/7/", "/7/2/", "/7/2/1", "/x/2", "/7/-2"] {
            assert!(Ticket::from_path(path).is_none(), "{path}");
        }
    }

    #[test]
    fn no_ticket_is_served_twice() {
        let sessions = Sessions::new();
        let session = sessions.open();
        let arrive = |number| sessions.arrive(Ticket { session, number });
        let (Arrival::First(first), Arrival::Copy(copy)) = (arrive(1), arrive(1)) else { panic!() };
        first.send_replace(Some("done"));
        assert_eq!(*copy.borrow(), Some("done"));
        assert!(matches!([arrive(2), arrive(1)], [Arrival::First(_), Arrival::Unknown]));
        for _ in 0..MAX_SESSIONS {
            sessions.open();
        }
        assert!(matches!([arrive(2), arrive(3)], [Arrival::Unknown, Arrival::Unknown]));
    }
}
