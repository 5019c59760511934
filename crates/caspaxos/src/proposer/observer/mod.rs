//! The observer: the task of a proposer that expires keys and serves watches.
//!
//! ```text
//! acceptors' feeds ─▶ following ─ hints ─┬▶ expiry ──▶ compare-and-delete
//!                                        └▶ learning ─▶ quorum read ─▶ mirror ─▶ watching
//! ```
//!
//! In the diagram, `following` is the `FeedPoller`, `learning` the `Learner`, and `watching` the
//! `Watchers`.
//!
//! A *feed* lists an acceptor's recent accepts as *hints*, and the *mirror* is the proposer's copy
//! of the watched keys. Every chosen value is in the feed or the registers of some acceptor of each
//! prepare quorum, so following a prepare quorum misses none. Hints only cause work: keys are
//! deleted by ordinary rounds, and watchers see only values that a round found chosen. Start
//! reading at `feed_poller.rs`.

mod bookmarks;
mod commands;
mod cursor;
mod expiry;
mod feed_poller;
mod learner;
mod mirror;
mod recent;
mod settings;
mod watch_start;
mod watchers;

pub(super) use bookmarks::index_of;
use commands::Commands;
pub use expiry::Countdown;
use expiry::Expiry;
use feed_poller::{FeedPoller, FeedUpdate};
use identity::FeatureLevel;
use kv::Key;
pub use mirror::WatcherId;
pub use settings::ObserverSettings;
pub use watchers::Notice;
use watchers::Watchers;

use super::context::{Context, Report};
use crate::configuration::{AcceptorId, Epoch};
use crate::message::Reply;
use crate::message::observe::Coverage;
use crate::proposer::event::{Instant, Token};
use crate::register::annotation::Lease;

#[derive(Clone)]
pub struct Observer {
    pub settings: ObserverSettings,
    pub expiry: Expiry,
    pub watching: Watchers,
    pub following: FeedPoller,
    /// The configuration whose acceptors are followed.
    epoch: Option<Epoch>,
    /// The pending timer's number (`Token::round`), and when it fires.
    timer: Option<(u64, Instant)>,
    /// Whether anything happened since the last [`Observer::advance`].
    pub has_news: bool,
}

impl Observer {
    pub fn new(settings: ObserverSettings) -> Self {
        Observer {
            expiry: Expiry::new(settings.clone()),
            watching: Watchers::new(settings.clone()),
            following: FeedPoller::new(settings.clone()),
            settings,
            epoch: None,
            timer: None,
            has_news: true,
        }
    }

    pub(crate) fn is_meant(&self, token: &Token) -> bool {
        token.key.is_reserved()
            && (self.timer.is_some_and(|(round, _)| round == token.round)
                || self.following.awaits(token.round))
    }

    pub(crate) fn on_timer(&mut self, context: &mut Context) {
        (self.timer, self.has_news) = (None, true);
        self.watching.on_tick(&mut self.following, context);
    }

    /// Polls the nearest acceptor's feed early, if another proposer is writing a watched key.
    pub(crate) fn on_preempted(&mut self, key: &Key, context: &Context) {
        if self.watching.mirror.covers(key) {
            self.following.poll_soon(context.settings.nearest.as_ref());
            self.has_news = true;
        }
    }

    /// Starts the expiry timer for a lease that is known to be chosen.
    pub(crate) fn on_lease(&mut self, key: &Key, lease: Lease, context: &mut Context) {
        self.time(key, lease.version_index(), Some(lease), context);
    }

    fn time(&mut self, key: &Key, index: u64, lease: Option<Lease>, context: &mut Context) {
        let first_due = self.expiry.first_due();
        self.expiry.on_chosen(key, index, lease, context);
        self.has_news |= self.expiry.first_due() != first_due;
    }

    pub(crate) fn on_reply(
        &mut self,
        round: u64,
        from: &AcceptorId,
        reply: Option<Reply>,
        context: &mut Context,
    ) {
        self.has_news = true;
        self.watching.check_soon();
        match self.following.on_reply(round, reply, context.now) {
            Some(FeedUpdate::Hints(Coverage::Leased, hints)) => {
                hints.into_iter().for_each(|hint| self.expiry.on_hint(from, hint, context));
            }
            Some(FeedUpdate::Hints(Coverage::All, hints)) => {
                hints.into_iter().for_each(|hint| self.watching.on_hint(hint, context));
            }
            Some(FeedUpdate::Gap) => self.watching.on_gap(from, &mut self.following, context),
            None => {}
        }
    }

    /// Processes the rounds' reports and starts everything that is due. `works` is the number of
    /// keys that the proposer is working on.
    pub fn advance(&mut self, works: usize, context: &mut Context) -> Commands {
        let mut commands = Commands::new();
        for report in std::mem::take(&mut context.reports) {
            self.on_report(report, context);
        }
        if self.is_behind(context) {
            (self.epoch, self.has_news) = (Some(context.configuration.epoch), true);
            self.following.reset(&context.configuration);
            self.expiry.forget_holders();
        }
        if !std::mem::take(&mut self.has_news) {
            return commands;
        }
        let mut due = vec![Some(context.now + self.settings.idle_poll)];
        context.reports_all = !self.watching.mirror.is_empty();
        if self.epoch.is_some() {
            // Expire nothing during a restore, because rounds would reject the deletes.
            if context.restore_mark.admits(None) {
                due.push(self.expiry.start_due(works, &mut commands, context));
            }
            due.push(self.watching.learning.start_due(&mut commands, context));
            let lease_interval = self.expiry.poll_interval(context.now);
            due.push(self.following.send_due(lease_interval, self.watching.demand(), context));
        }
        due.push(self.watching.next_tick(context.now));
        let at = due.into_iter().flatten().min().expect("the first one is set").max(context.now);
        if self.timer.is_none_or(|(_, pending)| at < pending) {
            let round = context.next_round();
            self.timer = Some((round, at));
            context.set_timer(Token { key: Key::configuration(), round }, at - context.now);
        }
        commands
    }

    fn on_report(&mut self, report: Report, context: &mut Context) {
        match report {
            Report::Chosen(key, version) => {
                self.time(&key, version.index(), version.lease(), context);
                self.watching.on_chosen(key, version);
            }
            Report::Ended(id, has_changed) => {
                self.has_news = true;
                self.expiry.on_ended(id, has_changed, context.now);
                self.watching.learning.on_ended(id, has_changed.is_some(), context.now);
                self.watching.check_soon();
            }
        }
    }

    /// Whether the observer has yet to start following the feeds of the active configuration.
    /// Acceptors have feeds only above the base feature level (the cluster's format version).
    pub(crate) fn is_behind(&self, context: &Context) -> bool {
        // The feature level is slow to look up, so until feeds are followed, do it only on news.
        self.epoch.map_or(self.has_news, |epoch| epoch != context.configuration.epoch)
            && context.cluster.is_some()
            && context.configuration.feature_level() > FeatureLevel::BASE
    }
}
