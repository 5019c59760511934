//! Login tokens: a user, its password version (epoch) and a time, signed with a replicated key.
//!
//! So any member can verify one, and a login is not a write. As in etcd, using a token restarts
//! its TTL on that member: many clients never log in a second time.
//!
//! Clocks may differ, so a token is dated by the leader's clock, which all members track, and its
//! age is measured on the same clock. The date's lowest byte says which member's clock that is.
//! Earlier releases read that byte as part of the time, which is then off by at most 255 ms.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mvcc::Principal;
use raft::ReplicaId;
use ring::hmac::{self, HMAC_SHA256, Key};
use tokio::time::Instant;

/// The most tokens whose last use is remembered. Any others expire one TTL after their login.
const MAX_USES: usize = 1 << 17;
/// A full table is searched for expired tokens at most this often.
const PRUNE_INTERVAL: Duration = Duration::from_secs(1);

/// A member, and what its clock shows in milliseconds since 1970.
type Clock = (ReplicaId, i64);
type Signature = [u8; 32];

pub(crate) struct Tokens {
    pub member: ReplicaId,
    ttl: Duration,
    uses: Mutex<TokenUses>,
}

#[derive(Default)]
struct TokenUses {
    last: HashMap<Signature, Instant>,
    pruned: Option<Instant>,
}

impl Tokens {
    pub fn new(member: ReplicaId, ttl: Duration) -> Self {
        Tokens { member, ttl, uses: Mutex::default() }
    }

    pub(crate) fn issue(key: &[u8], user: &Principal, (member, unix_ms): Clock) -> String {
        let date = unix_ms + i64::from(tag(member).wrapping_sub(unix_ms as u8));
        let (epoch, issued) = (user.epoch.to_be_bytes(), date.to_be_bytes());
        let claims = [&epoch[..], &issued, user.name.as_bytes()].concat();
        let signature = hmac::sign(&Key::new(HMAC_SHA256, key), &claims);
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &claims].concat())
    }

    /// Returns the token's user, or `None` if the token is forged or expired. `clocks` returns the
    /// known clocks, including this member's.
    pub fn verify(
        &self,
        key: &[u8],
        token: &str,
        now: Instant,
        clocks: impl FnOnce() -> Vec<Clock>,
    ) -> Option<Principal> {
        let token = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (signature, claims): (&Signature, _) = token.split_first_chunk()?;
        hmac::verify(&Key::new(HMAC_SHA256, key), claims, signature).ok()?;
        let (epoch, rest) = claims.split_first_chunk()?;
        let (issued, name) = rest.split_first_chunk()?;
        let (name, epoch) = (str::from_utf8(name).ok()?.into(), u64::from_be_bytes(*epoch));
        let is_alive =
            self.renew(signature, now, || self.age(i64::from_be_bytes(*issued), &clocks()));
        is_alive.then_some(Principal { name, epoch, is_member: false })
    }

    fn renew(&self, signature: &Signature, now: Instant, age: impl FnOnce() -> Duration) -> bool {
        let is_recent = |used: Instant| now - used < self.ttl;
        let uses = &mut *self.uses.lock().expect("nothing panics while it holds the lock");
        let used = uses.last.get(signature).copied();
        if !used.map_or_else(|| age() < self.ttl, is_recent) {
            return false;
        }
        if uses.last.len() >= MAX_USES && uses.pruned.is_none_or(|at| now - at >= PRUNE_INTERVAL) {
            uses.last.retain(|_, used| is_recent(*used));
            uses.pruned = Some(now);
        }
        if used.is_some() || uses.last.len() < MAX_USES {
            uses.last.insert(*signature, now);
        }
        true
    }

    /// A token's age on the clock that dated it, or on this member's clock if that one is unknown.
    fn age(&self, date: i64, clocks: &[Clock]) -> Duration {
        let tagged = clocks.iter().filter(|(member, _)| tag(*member) == date as u8);
        let own = || clocks.iter().find(|(member, _)| *member == self.member);
        let now_ms = tagged.min_by_key(|(_, now_ms)| now_ms.abs_diff(date)).or_else(own);
        let age_ms = now_ms.map_or(i64::MAX, |(_, now_ms)| now_ms.saturating_sub(date));
        Duration::from_millis(age_ms.max(0).cast_unsigned())
    }
}

/// The byte that identifies a member's clock. IDs are small or random, so it seldom collides.
fn tag(member: ReplicaId) -> u8 {
    member as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ann() -> Principal {
        Principal { name: "ann".into(), epoch: 3, is_member: false }
    }

    #[test]
    fn a_token_lasts_while_it_is_used_and_cannot_be_altered() {
        let (token, start) = (Tokens::issue(b"key", &ann(), (1, 99_700)), Instant::now());
        let verify = |tokens: &Tokens, key: &[u8], token: &str, seconds: i64| {
            let now = start + Duration::from_secs(seconds as u64);
            tokens.verify(key, token, now, || vec![(1, seconds * 1000)])
        };
        let [used, other] = [(); 2].map(|()| Tokens::new(1, Duration::from_secs(10)));
        assert_eq!(verify(&used, b"another key", &token, 100), None);
        let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
        for position in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[position] ^= 1;
            assert_eq!(verify(&used, b"key", &URL_SAFE_NO_PAD.encode(altered), 100), None);
        }
        for seconds in [99, 108, 117] {
            assert_eq!(verify(&used, b"key", &token, seconds), Some(ann()));
        }
        assert_eq!(verify(&other, b"key", &token, 110), None);
        assert_eq!(verify(&used, b"key", &token, 127), None);
    }

    #[test]
    fn a_token_has_the_same_life_whichever_clock_dated_it() {
        let clocks = [(1, 1_000_000), (2, 400_000), (3, 1_600_000)];
        for (issuer, verifier) in (0..9).map(|pair| (clocks[pair / 3], clocks[pair % 3].0)) {
            let token = Tokens::issue(b"key", &ann(), issuer);
            // After ten minutes, a slower clock shows the token's date.
            for (later_ms, is_valid) in [(0, true), (9999, true), (10_256, false), (601_000, false)]
            {
                let tokens = Tokens::new(verifier, Duration::from_secs(10));
                let clocks = || clocks.map(|(member, ms)| (member, ms + later_ms)).into();
                let user = tokens.verify(b"key", &token, Instant::now(), clocks);
                assert_eq!(
                    user.is_some(),
                    is_valid,
                    "{issuer:?} at {verifier} after {later_ms} ms"
                );
            }
        }
    }
}
