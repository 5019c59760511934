//! Tokens: a user, its password's epoch and a time, signed with the cluster's replicated key.
//!
//! So any member can verify one, and a login is not a write. As in etcd, using a token restarts
//! its TTL on that member: many clients never log in a second time.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mvcc::Principal;
use ring::hmac::{self, HMAC_SHA256, Key};

/// How many tokens' last uses are remembered. Further ones expire a TTL after their login.
const MAX_USES: usize = 1 << 17;
/// A full table is searched for expired tokens at most this often.
const PRUNE_INTERVAL_MS: u64 = 1000;

type Signature = [u8; 32];

pub(super) struct Tokens {
    ttl_ms: u64,
    uses: Mutex<Uses>,
}

#[derive(Default)]
struct Uses {
    last_ms: HashMap<Signature, u64>,
    pruned_ms: u64,
}

impl Tokens {
    pub fn new(ttl: Duration) -> Self {
        Tokens { ttl_ms: ttl.as_millis().try_into().unwrap_or(u64::MAX), uses: Mutex::default() }
    }

    pub fn issue(key: &[u8], user: &Principal, now: SystemTime) -> String {
        let [epoch, issued] = [user.epoch, unix_ms(now)].map(u64::to_be_bytes);
        let claims = [&epoch[..], &issued, user.name.as_bytes()].concat();
        let signature = hmac::sign(&Key::new(HMAC_SHA256, key), &claims);
        URL_SAFE_NO_PAD.encode([signature.as_ref(), &claims].concat())
    }

    /// Whom a token was issued to, unless it is forged or has expired.
    pub fn verify(&self, key: &[u8], token: &str, now: SystemTime) -> Option<Principal> {
        let token = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (signature, claims): (&Signature, _) = token.split_first_chunk()?;
        hmac::verify(&Key::new(HMAC_SHA256, key), claims, signature).ok()?;
        let (epoch, rest) = claims.split_first_chunk()?;
        let (issued, name) = rest.split_first_chunk()?;
        let (name, epoch) = (str::from_utf8(name).ok()?.into(), u64::from_be_bytes(*epoch));
        let is_alive = self.renew(signature, u64::from_be_bytes(*issued), unix_ms(now));
        is_alive.then_some(Principal { name, epoch, is_member: false })
    }

    fn renew(&self, signature: &Signature, issued_ms: u64, now_ms: u64) -> bool {
        let is_alive = |used_ms: u64| now_ms.saturating_sub(used_ms) < self.ttl_ms;
        let uses = &mut *self.uses.lock().expect("nothing panics while it holds the lock");
        let used_ms = uses.last_ms.get(signature).copied();
        if !is_alive(used_ms.unwrap_or(0).max(issued_ms)) {
            return false;
        }
        if uses.last_ms.len() >= MAX_USES && now_ms.abs_diff(uses.pruned_ms) >= PRUNE_INTERVAL_MS {
            uses.last_ms.retain(|_, used_ms| is_alive(*used_ms));
            uses.pruned_ms = now_ms;
        }
        if used_ms.is_some() || uses.last_ms.len() < MAX_USES {
            uses.last_ms.insert(*signature, now_ms);
        }
        true
    }
}

fn unix_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_lasts_while_it_is_used_and_cannot_be_altered() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let ann = Principal { name: "ann".into(), epoch: 3, is_member: false };
        let token = Tokens::issue(b"key", &ann, at(100));
        let [used, other] = [(); 2].map(|()| Tokens::new(Duration::from_secs(10)));
        assert_eq!(used.verify(b"another key", &token, at(100)), None);
        let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
        for position in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[position] ^= 1;
            assert_eq!(used.verify(b"key", &URL_SAFE_NO_PAD.encode(altered), at(100)), None);
        }
        for seconds in [99, 109, 118] {
            assert_eq!(used.verify(b"key", &token, at(seconds)).as_ref(), Some(&ann));
        }
        assert_eq!(other.verify(b"key", &token, at(110)), None);
        assert_eq!(used.verify(b"key", &token, at(128)), None);
    }
}
