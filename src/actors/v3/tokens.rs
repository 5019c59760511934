//! Tokens: a user, its password's epoch and a time, signed with the cluster's replicated key.
//!
//! So any member can verify one, and a login is not a write. As in etcd, using a token restarts
//! its TTL on that member: many clients never log in a second time.
//!
//! The members' clocks may differ, so a token is dated by the leader's clock, which all of them
//! know. Its age is measured on whichever known clock has passed that date most recently.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mvcc::Principal;
use ring::hmac::{self, HMAC_SHA256, Key};

/// How many tokens' last uses are remembered. Further ones expire a TTL after their login.
const MAX_USES: usize = 1 << 17;
/// A full table is searched for expired tokens at most this often.
const PRUNE_INTERVAL: Duration = Duration::from_secs(1);
/// How far an estimate of another member's clock may lag behind it.
const MAX_CLOCK_LAG_MS: i64 = 2000;

type Signature = [u8; 32];

pub(super) struct Tokens {
    ttl: Duration,
    uses: Mutex<Uses>,
}

#[derive(Default)]
struct Uses {
    last: HashMap<Signature, Instant>,
    pruned: Option<Instant>,
}

impl Tokens {
    pub fn new(ttl: Duration) -> Self {
        Tokens { ttl, uses: Mutex::default() }
    }

    pub fn issue(key: &[u8], user: &Principal, unix_ms: i64) -> String {
        let (epoch, issued) = (user.epoch.to_be_bytes(), unix_ms.to_be_bytes());
        let claims = [&epoch[..], &issued, user.name.as_bytes()].concat();
        let signature = hmac::sign(&Key::new(HMAC_SHA256, key), &claims);
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &claims].concat())
    }

    /// Whom a token was issued to, unless it is forged or has expired. `clocks` returns what the
    /// members' clocks show, in milliseconds since 1970.
    pub fn verify(
        &self,
        key: &[u8],
        token: &str,
        now: Instant,
        clocks: impl FnOnce() -> Vec<i64>,
    ) -> Option<Principal> {
        let token = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (signature, claims): (&Signature, _) = token.split_first_chunk()?;
        hmac::verify(&Key::new(HMAC_SHA256, key), claims, signature).ok()?;
        let (epoch, rest) = claims.split_first_chunk()?;
        let (issued, name) = rest.split_first_chunk()?;
        let (name, epoch) = (str::from_utf8(name).ok()?.into(), u64::from_be_bytes(*epoch));
        let is_alive = self.renew(signature, now, || age(i64::from_be_bytes(*issued), &clocks()));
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
}

/// A clock that has not reached the date did not set it. If none has, the token is new.
fn age(issued_ms: i64, clocks: &[i64]) -> Duration {
    let ages = clocks.iter().map(|now_ms| now_ms.saturating_sub(issued_ms));
    let least = ages.filter(|age| *age >= -MAX_CLOCK_LAG_MS).min().unwrap_or(0);
    Duration::from_millis(least.max(0).cast_unsigned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ann() -> Principal {
        Principal { name: "ann".into(), epoch: 3, is_member: false }
    }

    #[test]
    fn a_token_lasts_while_it_is_used_and_cannot_be_altered() {
        let (token, start) = (Tokens::issue(b"key", &ann(), 100_000), Instant::now());
        let verify = |tokens: &Tokens, key: &[u8], token: &str, seconds: i64| {
            let now = start + Duration::from_secs(seconds as u64);
            tokens.verify(key, token, now, || vec![seconds * 1000])
        };
        let [used, other] = [(); 2].map(|()| Tokens::new(Duration::from_secs(10)));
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
        let clocks = [400_000, 1_000_000, 1_600_000];
        for issued in clocks {
            let token = Tokens::issue(b"key", &ann(), issued);
            for (later_ms, expected) in [(0, Some(ann())), (9000, Some(ann())), (10_000, None)] {
                let (tokens, clocks) =
                    (Tokens::new(Duration::from_secs(10)), clocks.map(|it| it + later_ms));
                assert_eq!(
                    tokens.verify(b"key", &token, Instant::now(), || clocks.into()),
                    expected
                );
            }
        }
    }
}
