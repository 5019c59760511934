//! Tracks when each login token of etcd's v3 API was last used on any member. A token expires one
//! TTL after its last use, and a token in use must stay valid on all members.
//!
//! A use must not cost a write, so this table is not replicated. Instead, each member regularly
//! sends the others the uses that it has served, which then outlive it. A member that has missed
//! those messages, or has restarted, asks the others before it calls a token expired. The messages
//! carry ages and not times, so they need no common clock.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use os::lock;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::message::TokenId;

/// The most tokens whose last use is remembered. Any others expire one TTL after their login.
const MAX_USES: usize = 1 << 17;

/// The last known use of each token.
pub struct TokenUses {
    last: Mutex<HashMap<TokenId, Use>>,
    /// Limits how many tokens this member asks the others about at a time, so that a flood of
    /// expired tokens cannot fill the links.
    pub(super) questions: Semaphore,
}

#[derive(Clone, Copy)]
struct Use {
    at: Instant,
    /// Whether the other members have yet to be told.
    is_news: bool,
}

impl Default for TokenUses {
    fn default() -> Self {
        TokenUses { last: Mutex::default(), questions: Semaphore::new(16) }
    }
}

impl TokenUses {
    /// Records a use of a token, and returns true, if its last use was within `ttl` or it `is_new`,
    /// which means that its login was within `ttl`.
    pub fn renew(
        &self,
        token: TokenId,
        now: Instant,
        ttl: Duration,
        is_new: impl FnOnce() -> bool,
    ) -> bool {
        let last = &mut lock(&self.last);
        let is_alive = last.get(&token).is_some_and(|it| now - it.at < ttl) || is_new();
        if is_alive {
            record(last, token, Use { at: now, is_news: true });
        }
        is_alive
    }

    /// The time since a token's last use.
    pub(crate) fn age(&self, token: TokenId, now: Instant) -> Option<Duration> {
        lock(&self.last).get(&token).map(|it| now - it.at)
    }

    /// Records the uses that another member has reported, with their ages.
    pub(crate) fn note(&self, uses: &[(TokenId, Duration)], now: Instant) {
        let last = &mut lock(&self.last);
        for (token, at) in uses.iter().filter_map(|it| Some((it.0, now.checked_sub(it.1)?))) {
            record(last, token, Use { at, is_news: false });
        }
    }

    /// Forgets the expired tokens, and returns the uses that the other members must be told of.
    pub(super) fn take_news(&self, now: Instant, ttl: Duration) -> Vec<(TokenId, Duration)> {
        let mut last = lock(&self.last);
        last.retain(|_, it| now - it.at < ttl);
        let news = last.iter_mut().filter_map(|(token, it)| {
            std::mem::take(&mut it.is_news).then_some((*token, now - it.at))
        });
        news.collect()
    }
}

fn record(last: &mut HashMap<TokenId, Use>, token: TokenId, used: Use) {
    let has_room = last.len() < MAX_USES;
    match last.get_mut(&token) {
        Some(known) if known.at <= used.at => *known = used,
        None if has_room => _ = last.insert(token, used),
        Some(_) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_use_is_passed_on_once_and_a_report_never_prolongs_it() {
        let (start, token, ttl) = (Instant::now(), [7; 16], Duration::from_secs(10));
        let at = |seconds| start + Duration::from_secs(seconds);
        let [own, other] = [(); 2].map(|()| TokenUses::default());
        assert!(!own.renew(token, at(0), ttl, || false));
        assert!(own.renew(token, at(0), ttl, || true) && own.renew(token, at(9), ttl, || false));
        let news = own.take_news(at(12), ttl);
        other.note(&news, at(12));
        other.note(&[(token, Duration::from_secs(12)), (token, Duration::MAX)], at(12));
        assert_eq!(other.age(token, at(12)), Some(Duration::from_secs(3)));
        assert!(own.take_news(at(13), ttl).is_empty() && other.take_news(at(13), ttl).is_empty());
        assert!(own.renew(token, at(18), ttl, || false));
        assert!(!other.renew(token, at(19), ttl, || false));
        assert!(own.take_news(at(28), ttl).is_empty() && own.age(token, at(28)).is_none());
    }
}
