//! Listings, which the proposer fetches from the acceptors page by page. `List` returns plain
//! records. `ListDirectory` returns a v2 directory with its TTLs, and a cursor for watching it.
//!
//! A *listing* reads all keys under a prefix. `caspaxos::Listing` merges the pages of a quorum and
//! decides what to request next; this file sends its calls, and handles timeouts and retries. Start
//! at `list`, and then read `on_listed`, which receives each reply. "v2" is etcd's v2 API.

use std::time::Duration;

use actix::{Context, Handler};
use caspaxos::{AcceptorId, Call, Listing, ListingError, Observed, Reply};
use kv::{KeyListing, RequestError, Scope};
use peer::CallId;
use service::Permit;

use super::messages::{List, ListDirectory, ListingClient};
use super::{ListingInFlight, Proposer};

/// The delay before restarting a listing to which too few acceptors have responded.
const RETRY_AFTER: Duration = Duration::from_millis(50);

impl Proposer {
    fn respond_to_lister(&mut self, lister: ListingClient, result: Result<Listing, RequestError>) {
        match lister {
            ListingClient::Records(answer) => drop(answer.send(result.map(listed))),
            ListingClient::Directory { name, connection, answer } => {
                let _ = answer.send(result.map(|listing| {
                    let (now, age) = (self.now(), listing.age());
                    self.core.listed(now, &name, connection, age, listing.into_versions())
                }));
            }
        }
    }

    fn start_listing(&mut self, in_flight: ListingInFlight, ctx: &mut Context<Self>) {
        let id = self.next_serial();
        for acceptor in in_flight.listing.acceptors() {
            self.ask_for_page(acceptor, id, in_flight.listing.request(None));
        }
        self.set_timer(in_flight.deadline, CallId::Listing(id), ctx);
        self.listings.insert(id, ListingInFlight { retries_at: None, ..in_flight });
    }

    /// Restarts the listing if the proposer has learned of a newer configuration or garbage
    /// collection since it began. Call it when an acceptor has rejected the listing as outdated.
    ///
    /// Returns whether that rejection is dealt with: the listing was restarted, or has already
    /// ended. Otherwise a restart would only be rejected again, so the caller must count the
    /// acceptor as unresponsive.
    pub(super) fn restart_listing(&mut self, id: u64, ctx: &mut Context<Self>) -> bool {
        let Some(in_flight) = self.listings.get(&id) else { return true };
        let (caller, configuration) = (self.core.caller(), self.core.configuration());
        let listing = in_flight.listing.restarted(caller, configuration);
        let Some(listing) = listing else { return false };
        if let Some(old) = self.listings.remove(&id) {
            self.start_listing(ListingInFlight { listing, ..old }, ctx);
        }
        true
    }

    /// Restarts a listing whose retry is due, or fails a listing whose next page is overdue.
    pub(super) fn on_listing_timer(&mut self, id: u64, now: Duration, ctx: &mut Context<Self>) {
        match self.listings.get(&id) {
            Some(in_flight) if in_flight.retries_at.is_some_and(|at| at <= now) => {
                let (caller, configuration) = (self.core.caller(), self.core.configuration());
                let listing = in_flight.listing.again(caller, configuration);
                let old = self.listings.remove(&id).expect("it was there a line ago");
                self.start_listing(ListingInFlight { listing, ..old }, ctx);
            }
            Some(in_flight) if in_flight.deadline > now => {
                self.timers.set(in_flight.deadline, CallId::Listing(id));
            }
            Some(_) => self.end_listing(id, ListingError::NoQuorum),
            None => {}
        }
    }

    fn end_listing(&mut self, id: u64, error: ListingError) {
        if let Some(in_flight) = self.listings.remove(&id) {
            self.respond_to_lister(in_flight.answer, Err(error.into()));
        }
    }

    pub(super) fn on_listed(
        &mut self,
        id: u64,
        from: &AcceptorId,
        reply: Option<Reply>,
        ctx: &mut Context<Self>,
    ) {
        let now = self.now();
        let Some(in_flight) = self.listings.get_mut(&id) else { return };
        if in_flight.retries_at.is_some() {
            return;
        }
        // A listing with TTLs gets `Scanned`, whose annotations hold them. Any other reply counts
        // as no response.
        let (page, annotations) = match reply {
            Some(Reply::Listed(page)) => (Some(page), Vec::new()),
            Some(Reply::Observed(Observed::Scanned(page, all))) => (Some(page), all),
            _ => (None, Vec::new()),
        };
        match in_flight.listing.on_scanned(from.clone(), page, annotations) {
            // Retry, since a node may come back or a configuration step may finish soon.
            Err(ListingError::NoQuorum) if now + RETRY_AFTER < in_flight.retries_until => {
                let retries_at = now + RETRY_AFTER;
                in_flight.retries_at = Some(retries_at);
                self.set_timer(retries_at, CallId::Listing(id), ctx);
            }
            Err(error) => self.end_listing(id, error),
            Ok(_) if in_flight.listing.is_complete() => {
                let Some(done) = self.listings.remove(&id) else { return };
                self.respond_to_lister(done.answer, Ok(done.listing));
            }
            // The client has disconnected.
            Ok(_) if in_flight.answer.is_closed() => drop(self.listings.remove(&id)),
            Ok(Some(call)) => {
                (in_flight.page_at, in_flight.deadline) = (now, now + in_flight.timeout);
                self.ask_for_page(from, id, call);
            }
            Ok(None) => {}
        }
    }

    fn ask_for_page(&self, to: &AcceptorId, id: u64, call: Call) {
        // `false`: the call must not wait for a batch to fill.
        self.links[to].send(CallId::Listing(id), call, false);
    }
}

impl Handler<List> for Proposer {
    type Result = ();

    fn handle(&mut self, message: List, ctx: &mut Context<Self>) {
        let List { prefix, scope, timeout, answer, permit } = message;
        let configuration = self.core.configuration().clone();
        let listing = Listing::new(self.core.caller(), configuration, prefix, scope);
        self.list(listing, ListingClient::Records(answer), timeout, permit, ctx);
    }
}

impl Handler<ListDirectory> for Proposer {
    type Result = ();

    fn handle(&mut self, message: ListDirectory, ctx: &mut Context<Self>) {
        let ListDirectory { name, admission, answer } = message;
        let prefix = if name.is_empty() { String::new() } else { format!("{name}/") };
        let configuration = self.core.configuration().clone();
        let listing = Listing::new(self.core.caller(), configuration, prefix, Scope::All);
        let lister = ListingClient::Directory { name, connection: admission.connection, answer };
        self.list(listing.with_leases(), lister, admission.timeout, admission.permit, ctx);
    }
}

impl Proposer {
    fn list(
        &mut self,
        listing: Listing,
        answer: ListingClient,
        timeout: Duration,
        permit: Permit,
        ctx: &mut Context<Self>,
    ) {
        let deadline = self.now() + timeout;
        let (retries_until, retries_at) = (deadline, None);
        let in_flight = ListingInFlight {
            listing: listing
                .with_limit(self.context.accountant.shared_account.largest_listing_bytes()),
            answer,
            timeout,
            deadline,
            page_at: self.now(),
            retries_until,
            retries_at,
            permit,
        };
        self.start_listing(in_flight, ctx);
    }
}

/// CASPaxos has no cluster-wide index, so a listing reports the highest index of its keys.
fn listed(listing: Listing) -> KeyListing {
    let records = listing.into_records();
    let index = records.iter().map(|(_, record)| record.modified_index).max().unwrap_or(0);
    KeyListing { records, index, position: None }
}
