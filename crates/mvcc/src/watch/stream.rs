//! The watchers of one *stream* (a client's etcd Watch call), and the order of its responses. The
//! `Hub` passes in requests and new events, and calls `deliver` when the client has room.
//!
//! A watcher is *idle* if it has every event, *pending* if its next events are in its group's
//! buffer (`groups.rs`), and *lagging* if it must read them from the store with a `Fetch`.
//!
//! A *group* is a hub's watchers with the same range, filters and `prev_kv` option. `is_planted!`
//! guards deliberate bugs, which only tests can turn on.

use std::collections::{BTreeMap, BTreeSet};

use etcd_proto::{Error, WatchCreateRequest};
use identity::is_planted;

use super::fetch::{Contents, Fetch, Page, PartStart};
use super::groups::{GroupId, Groups};
use super::limits::Limits;
use super::response::{Encoded, Response, WHOLE_STREAM};
use super::selector::Selector;
use super::{StreamId, WatchId};

/// Serving a watcher counts this much against a delivery's budget, even without events.
const WATCHER_BYTES: usize = 64;

/// The responses to send and the read to start for one stream.
#[derive(Debug)]
pub struct Delivery {
    /// The stream to which the responses and the read belong.
    pub stream: StreamId,
    /// The responses, in order. After a non-empty list, call `Hub::demand` again to get more.
    pub responses: Vec<Response>,
    /// A read to start. A stream has at most one in flight.
    pub fetch: Option<Fetch>,
}

/// The state that all streams of a `Hub` share.
#[derive(Default)]
pub(super) struct Shared {
    pub revision: i64,
    pub compacted: i64,
    pub groups: Groups,
    pub limits: Limits,
    pub events_sent: u64,
}

struct Watcher {
    group: GroupId,
    /// The first revision not yet sent. For an idle watcher, it may lag behind the hub's revision.
    next: i64,
    allows_fragments: bool,
    wants_progress: bool,
    /// Whether the watcher got an event since the last periodic progress notification was due.
    was_active: bool,
}

#[derive(Default, PartialEq)]
enum Fetching {
    #[default]
    Nothing,
    For(WatchId),
    /// The watcher was canceled, and its ID may since have been reused.
    Abandoned,
}

#[derive(Default)]
pub(super) struct Stream {
    id: StreamId,
    watchers: BTreeMap<WatchId, Watcher>,
    next_id: WatchId,
    /// The pending and the lagging watchers, sorted by next revision so that none is starved.
    pending: BTreeSet<(i64, WatchId)>,
    lagging: BTreeSet<(i64, WatchId)>,
    fetching: Fetching,
    outbox: Vec<Response>,
    /// The watcher that has been sent only part of a revision, and where the rest starts. Clients
    /// merge consecutive fragments, so the outbox and all other watchers wait for that rest.
    split: Option<(WatchId, PartStart)>,
    /// The responses up to the latest fragment of the `split` watcher, sent before the outbox.
    unblocked: Vec<Response>,
    /// The start revisions of watchers that asked to start beyond the hub's next revision.
    ahead: BTreeMap<WatchId, i64>,
    /// Whether a progress request awaits its response, which is sent once all watchers are idle.
    pub owes_progress: bool,
    /// Whether the client has room, and the stream is not already queued for a delivery.
    pub has_demand: bool,
}

impl Stream {
    pub fn new(id: StreamId) -> Self {
        Stream { id, ..Stream::default() }
    }

    pub(crate) fn close(self, groups: &mut Groups) {
        self.watchers.iter().for_each(|(id, watcher)| groups.leave(watcher.group, (self.id, *id)));
    }

    pub(crate) fn lagging(&self) -> usize {
        self.lagging.len() + usize::from(matches!(self.fetching, Fetching::For(_)))
    }

    /// Adds a watcher, or fails with the reason for [`Self::reject`].
    pub(crate) fn create(
        &mut self,
        request: &WatchCreateRequest,
        shared: &mut Shared,
    ) -> Result<(), String> {
        let next = match request.start_revision {
            ..0 => return Err(Error::Compacted.to_string()),
            0 => shared.revision + 1,
            start => start,
        };
        let selector = Selector::new(request)?;
        let id = self.choose_id(request.watch_id)?;
        let group = shared.groups.join(selector, shared.revision, shared.limits.watchers)?;
        let (allows_fragments, wants_progress) = (request.fragment, request.progress_notify);
        let watcher = Watcher { group, next, allows_fragments, wants_progress, was_active: false };
        self.watchers.insert(id, watcher);
        if next > shared.revision {
            shared.groups.get(group).idle.insert((self.id, id));
            self.ahead.extend((next > shared.revision + 1).then_some((id, next)));
        } else {
            self.pending.insert((next, id));
        }
        let mut response = Response::new(id, shared.revision);
        response.head.created = true;
        self.outbox.push(response);
        if next < shared.compacted {
            self.cancel(id, Some(shared.compacted), shared);
        }
        Ok(())
    }

    fn choose_id(&mut self, requested: WatchId) -> Result<WatchId, &'static str> {
        match requested {
            WHOLE_STREAM => Err("watch ID -1 is reserved"),
            0 => {
                while self.watchers.contains_key(&self.next_id) {
                    self.next_id += 1;
                }
                self.next_id += 1;
                Ok(self.next_id - 1)
            }
            id if self.watchers.contains_key(&id) => {
                Err("mvcc: duplicate watch ID provided on the WatchStream")
            }
            id => Ok(id),
        }
    }

    pub fn reject(&mut self, reason: String, revision: i64) {
        let mut response = Response::new(WHOLE_STREAM, revision);
        (response.head.created, response.head.canceled) = (true, true);
        response.head.cancel_reason = reason;
        self.outbox.push(response);
    }

    /// Removes a watcher. As in etcd, an unknown ID is ignored: it may already be canceled.
    pub(crate) fn cancel(&mut self, id: WatchId, compacted: Option<i64>, shared: &mut Shared) {
        let Some(watcher) = self.watchers.remove(&id) else { return };
        shared.groups.leave(watcher.group, (self.id, id));
        self.pending.remove(&(watcher.next, id));
        self.lagging.remove(&(watcher.next, id));
        self.ahead.remove(&id);
        self.split.take_if(|(split, _)| *split == id);
        if self.fetching == Fetching::For(id) {
            self.fetching = Fetching::Abandoned;
        }
        let mut response = Response::new(id, shared.revision);
        response.head.canceled = true;
        response.head.compact_revision = compacted.unwrap_or_default();
        self.outbox.push(response);
    }

    /// Makes a watcher pending, and moves its `next` revision to what `advance` returns for it.
    pub(crate) fn wake(&mut self, id: WatchId, advance: impl FnOnce(i64) -> i64) {
        let watcher = self.watchers.get_mut(&id).expect("canceled watchers leave their group");
        let next = advance(watcher.next);
        assert!(next >= watcher.next, "a cursor goes back from {} to {next}", watcher.next);
        watcher.next = next;
        self.pending.insert((next, id));
    }

    /// Resets a watcher's `next` revision. Only a bug that tests plant on purpose calls this.
    pub(crate) fn forget_cursor(&mut self, id: WatchId) {
        self.watchers.entry(id).and_modify(|watcher| watcher.next = 0);
    }

    /// Queues the events that a `Fetch` has read.
    pub fn fetched(&mut self, Page(contents): Page, shared: &mut Shared) {
        let Fetching::For(id) = std::mem::take(&mut self.fetching) else { return };
        // The rest of a split revision must precede the responses that were queued meanwhile.
        let later = self.split.take().map(|_| std::mem::take(&mut self.outbox));
        match contents {
            Contents::Events { events, next } => {
                self.send(id, events, next <= shared.revision, shared);
                self.wake(id, |_| next);
            }
            Contents::Compacted(revision) => self.cancel(id, Some(revision), shared),
            Contents::Part { events, rest } => {
                self.send(id, events, true, shared);
                self.outbox.last_mut().expect("a part has events").head.fragment = true;
                self.unblocked.append(&mut self.outbox);
                self.split = Some((id, rest));
            }
            // Cancel as if compacted, so that the client rereads the keys and starts a new watch.
            Contents::Refused(reason) => {
                self.cancel(id, Some(shared.revision + 1), shared);
                self.outbox.last_mut().expect("it was canceled").head.cancel_reason = reason;
            }
        }
        self.outbox.extend(later.into_iter().flatten());
    }

    /// Reports the revision to the idle watchers that asked for it and had no recent event.
    pub(crate) fn notify_progress(&mut self, shared: &mut Shared) {
        // Notifications must not pile up for a client that does not read.
        if !self.outbox.is_empty() {
            return;
        }
        for (id, watcher) in self.watchers.iter_mut().filter(|(_, it)| it.wants_progress) {
            if !std::mem::take(&mut watcher.was_active)
                && watcher.next <= shared.revision + 1
                && shared.groups.get(watcher.group).idle.contains(&(self.id, *id))
            {
                self.outbox.push(Response::new(*id, shared.revision));
            }
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        if self.split.is_some() {
            return self.fetching == Fetching::Nothing;
        }
        !self.outbox.is_empty()
            || !self.pending.is_empty()
            || (self.fetching == Fetching::Nothing && !self.lagging.is_empty())
            || (self.owes_progress && self.is_idle())
    }

    fn is_idle(&self) -> bool {
        self.pending.is_empty() && self.lagging() == 0
    }

    /// Takes the next responses. While a revision is `split`, only its watcher advances. Otherwise
    /// this serves the pending watchers and a progress request, and starts a lagging watcher's
    /// read.
    pub(crate) fn deliver(&mut self, shared: &mut Shared) -> Delivery {
        if let Some((id, rest)) = self.split.clone() {
            let fetch = self.has_work().then(|| self.fetch(id, rest.position.revision, shared));
            let fetch = fetch.map(|fetch| Fetch { part: Some(rest), ..fetch });
            let responses = std::mem::take(&mut self.unblocked);
            return Delivery { stream: self.id, responses, fetch };
        }
        self.outbox.splice(..0, self.unblocked.drain(..));
        self.serve_pending(shared);
        if self.owes_progress && (self.is_idle() || is_planted!(EarlyProgress)) {
            self.owes_progress = false;
            // Send no progress while a watcher starts beyond the next revision. A client that
            // reconnected would resume that watcher from the reported revision, which is too early.
            self.ahead.retain(|_, start| *start > shared.revision + 1);
            if self.ahead.is_empty() {
                self.outbox.push(Response::new(WHOLE_STREAM, shared.revision));
            }
        }
        let fetch = self.start_fetch(shared);
        Delivery { stream: self.id, responses: std::mem::take(&mut self.outbox), fetch }
    }

    fn serve_pending(&mut self, shared: &mut Shared) {
        let mut budget_bytes = shared.limits.delivery_bytes;
        while budget_bytes > 0
            && let Some((next, id)) = self.pending.pop_first()
        {
            let group = shared.groups.get(self.watchers[&id].group);
            if next < group.since {
                self.lagging.insert((next, id));
            } else {
                let (events, rest) = group.read(next, &mut budget_bytes);
                match rest {
                    Some(rest) => self.wake(id, |_| rest),
                    None => _ = group.idle.insert((self.id, id)),
                }
                self.send(id, events, rest.is_some(), shared);
            }
            budget_bytes = budget_bytes.saturating_sub(WATCHER_BYTES);
        }
    }

    fn start_fetch(&mut self, shared: &mut Shared) -> Option<Fetch> {
        if self.fetching != Fetching::Nothing {
            return None;
        }
        let (next, id) = self.lagging.pop_first()?;
        Some(self.fetch(id, next, shared))
    }

    fn fetch(&mut self, id: WatchId, next: i64, shared: &mut Shared) -> Fetch {
        self.fetching = Fetching::For(id);
        Fetch {
            selector: shared.groups.get(self.watchers[&id].group).selector.clone(),
            revisions: next..shared.revision + 1,
            compacted: shared.compacted,
            max_bytes: shared.limits.delivery_bytes,
            searches: shared.groups.common.searches.clone(),
            allows_fragments: self.watchers[&id].allows_fragments,
            part: None,
        }
    }

    /// Queues events for a watcher. While it `may_have_more`, the header has the revision of the
    /// last event, because a client that reconnects continues after the header's revision.
    fn send(
        &mut self,
        id: WatchId,
        events: Vec<Encoded>,
        may_have_more: bool,
        shared: &mut Shared,
    ) {
        let Some(&(last, _)) = events.last() else { return };
        let is_partial = may_have_more && !is_planted!(HeaderOvertakesBacklog);
        let watcher = self.watchers.get_mut(&id).expect("canceled watchers are not served");
        watcher.was_active = true;
        shared.events_sent += events.len() as u64;
        let max_bytes =
            if watcher.allows_fragments { shared.limits.fragment_bytes } else { usize::MAX };
        let response = Response::new(id, if is_partial { last } else { shared.revision });
        response.fill(events, max_bytes, &mut self.outbox);
    }
}
