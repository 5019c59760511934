//! Delivers etcd v2 watch events from the CASPaxos proposer's state machine (the *core*) to
//! clients. A client whose queue stays full is dropped.
//!
//! A node may run several proposers (*shards*). The first one gets `StartObserving`, and then
//! serves all watches and times all TTLs (*leases*). So it also responds to queries about the
//! TTLs of other shards' keys.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use actix::{AsyncContext, Context, Handler, Message};
use caspaxos::{Event, Notice, WatcherId};
use identity::FeatureLevel;
use kv::v2;
use kv::v2::Cursor;
use service::v2::subscription::Notification;

use super::Proposer;
use super::messages::{Overdue, Remaining, StartObserving, StartWatch, TimeLeases, Watcher};

/// How soon a watcher whose queue is full is tried again.
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// After this many retries in a row, events are sent anyway, which drops the slow watcher.
const MAX_RETRIES: u32 = 250;

#[derive(Message)]
#[rtype(result = "()")]
struct EndWatch(WatcherId);

/// The notifications built for the previous watcher. The next one usually gets the same events.
type Shared = Vec<((v2::Event, Option<Cursor>), Arc<Notification>)>;

impl Proposer {
    /// Shows other threads whether the cluster's feature level allows TTLs and watches.
    pub(super) fn publish_level(&self) {
        let is_enabled = self.core.configuration().feature_level() > FeatureLevel::BASE;
        self.published.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// Publishes the core's metrics, and delivers its notices to the watchers.
    pub(super) fn publish(&mut self, ctx: &mut Context<Self>) {
        let (tracked, expired) = self.core.ttl_counts();
        self.published.tracked.store(tracked, Ordering::Relaxed);
        self.published.expired.store(expired, Ordering::Relaxed);
        let lag = self.core.expiry_lag();
        self.published.expires_soon.store(lag.is_some(), Ordering::Relaxed);
        let lag_ms = lag.unwrap_or_default().as_millis() as u64;
        self.published.expiry_lag_ms.store(lag_ms, Ordering::Relaxed);
        let mut shared = Shared::new();
        for notice in self.core.take_notices() {
            match notice {
                Notice::Started(id, result) => {
                    let answer = self.watchers.get_mut(&id).and_then(|it| it.answer.take());
                    let is_established = result.is_ok();
                    // Keep the watcher only if the watch began and its client is still waiting.
                    match answer.is_some_and(|it| it.send(*result).is_ok()) && is_established {
                        true => self.deliver(id, &mut shared, ctx),
                        false => self.end_watch(id),
                    }
                }
                Notice::Changed(id) => self.deliver(id, &mut shared, ctx),
                Notice::Dropped(id) => self.end_watch(id),
            }
        }
    }

    /// Sends a watcher its pending events, and schedules a retry if its queue fills up.
    fn deliver(&mut self, id: WatcherId, shared: &mut Shared, ctx: &mut Context<Self>) {
        let is_ready = |it: &&mut Watcher| it.answer.is_none() && !it.awaits_retry;
        let Some(watcher) = self.watchers.get_mut(&id).filter(is_ready) else { return };
        for number in 0.. {
            if watcher.sink.is_closed() {
                return self.end_watch(id);
            } else if watcher.sink.has_room() {
                watcher.retries = 0;
            } else if watcher.retries < MAX_RETRIES {
                break;
            }
            let Some(next) = self.core.next_event(id) else { return };
            if shared.get(number).is_none_or(|(previous, _)| *previous != next) {
                shared.truncate(number);
                let (event, cursor) = next.clone();
                shared.push((
                    next,
                    Notification::new(&self.context, SystemTime::now(), event, cursor),
                ));
            }
            if !watcher.sink.send(&shared[number].1) {
                return self.end_watch(id);
            }
        }
        (watcher.retries, watcher.awaits_retry) = (watcher.retries + 1, true);
        ctx.run_later(RETRY_AFTER, move |proposer, ctx| {
            proposer.watchers.entry(id).and_modify(|watcher| watcher.awaits_retry = false);
            proposer.deliver(id, &mut Shared::new(), ctx);
        });
    }

    fn end_watch(&mut self, id: WatcherId) {
        self.watchers.remove(&id);
        self.core.unwatch(id);
    }
}

impl Handler<StartObserving> for Proposer {
    type Result = ();

    fn handle(&mut self, message: StartObserving, ctx: &mut Context<Self>) {
        self.core.observe(message.settings);
        self.published = message.published;
        self.clock_reader = Some(super::ClockReader::new(message.own_acceptor));
        self.publish_level();
        // The task that expires keys and serves watches starts with the next event, so send one.
        self.handle_events([Event::MarkDue], ctx);
    }
}

impl Handler<Remaining> for Proposer {
    type Result = ();

    fn handle(&mut self, Remaining { key, lease, answer }: Remaining, _: &mut Context<Self>) {
        let _ = answer.send(self.core.remaining(self.now(), &key, lease));
    }
}

impl Handler<Overdue> for Proposer {
    type Result = ();

    fn handle(&mut self, Overdue { key, answer }: Overdue, _: &mut Context<Self>) {
        let _ = answer.send(self.core.overdue(self.now(), &key));
    }
}

impl Handler<TimeLeases> for Proposer {
    type Result = ();

    fn handle(&mut self, message: TimeLeases, ctx: &mut Context<Self>) {
        let (TimeLeases { key, mut leases, answer }, now) = (message, self.now());
        let remaining = |lease| self.core.remaining(now, &key, lease);
        leases.remaining_before = leases.before.map(remaining);
        leases.remaining_after = leases.after.map(remaining);
        let _ = answer.send(leases);
        if let Some(lease) = leases.after {
            self.core.time_lease(now, &key, lease, &mut self.effects);
            self.handle_events([], ctx);
        }
    }
}

impl Handler<StartWatch> for Proposer {
    type Result = ();

    fn handle(&mut self, StartWatch { watch, sink, answer }: StartWatch, ctx: &mut Context<Self>) {
        let (id, proposer) = (sink.id(), ctx.address());
        sink.on_close(move || proposer.do_send(EndWatch(id)));
        let watcher = Watcher { sink, answer: Some(answer), retries: 0, awaits_retry: false };
        self.watchers.insert(id, watcher);
        self.core.watch(self.now(), id, watch, &mut self.effects);
        self.handle_events([], ctx);
    }
}

impl Handler<EndWatch> for Proposer {
    type Result = ();

    fn handle(&mut self, EndWatch(id): EndWatch, _: &mut Context<Self>) {
        self.end_watch(id);
    }
}
