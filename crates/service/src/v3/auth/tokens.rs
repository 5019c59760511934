//! Login tokens: a user, its password version (epoch) and a time, signed with a replicated key.
//!
//! So any member can verify one, and a login is not a write. As in etcd, using a token restarts
//! its TTL: many clients never log in a second time. [`raft::TokenUses`] tracks that across members.
//!
//! Clocks may differ, so a token is dated by the leader's clock, which all members track, and its
//! age is measured on the same clock. The date's lowest byte says which member's clock that is.
//! Earlier releases read that byte as part of the time, which is then off by at most 255 ms.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use mvcc::Principal;
use raft::{ReplicaId, TokenId};
use ring::hmac::{self, HMAC_SHA256, Key};
use tokio::time::Instant;

use crate::consensus::raft_loop::Task;
use crate::v3::{Caller, V3};

/// A member, and what its clock shows in milliseconds since 1970.
type Clock = (ReplicaId, i64);

/// The contents of a genuine token.
pub(super) struct Claims {
    pub id: TokenId,
    pub user: Principal,
    date: i64,
}

pub(super) fn issue(key: &[u8], user: &Principal, (member, unix_ms): Clock) -> String {
    // Round the time up to the next value whose lowest byte is the member's tag.
    let date = unix_ms + i64::from(tag(member).wrapping_sub(unix_ms as u8));
    let (epoch, issued) = (user.epoch.to_be_bytes(), date.to_be_bytes());
    let claims = [&epoch[..], &issued, user.name.as_bytes()].concat();
    let signature = hmac::sign(&Key::new(HMAC_SHA256, key), &claims);
    URL_SAFE_NO_PAD.encode([signature.as_ref(), &claims].concat())
}

impl Claims {
    /// Returns `None` if the token is forged.
    fn of(key: &[u8], token: &str) -> Option<Claims> {
        let token = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (signature, claims) = token.split_first_chunk::<32>()?;
        hmac::verify(&Key::new(HMAC_SHA256, key), claims, signature).ok()?;
        let (epoch, rest) = claims.split_first_chunk()?;
        let (issued, name) = rest.split_first_chunk()?;
        let (name, epoch) = (str::from_utf8(name).ok()?.into(), u64::from_be_bytes(*epoch));
        let user = Principal { name, epoch, is_member: false };
        Some(Claims { id: *signature.first_chunk()?, user, date: i64::from_be_bytes(*issued) })
    }

    /// The token's age on the clock that dated it, or on the clock of `own` if that one is unknown.
    fn age(&self, own: ReplicaId, clocks: &[Clock]) -> Duration {
        let date = self.date;
        // If several members have the date's tag, take the clock that is closest to the date.
        let tagged = clocks.iter().filter(|(member, _)| tag(*member) == date as u8);
        let own = || clocks.iter().find(|(member, _)| *member == own);
        let now_ms = tagged.min_by_key(|(_, now_ms)| now_ms.abs_diff(date)).or_else(own);
        let age_ms = now_ms.map_or(i64::MAX, |(_, now_ms)| now_ms.saturating_sub(date));
        Duration::from_millis(age_ms.max(0).cast_unsigned())
    }
}

impl V3 {
    /// Verifies a token, and restarts its TTL. Returns `None` if it is forged or expired.
    pub(super) async fn use_token(&self, token: &str) -> Option<Claims> {
        let claims = Claims::of(self.auth().token_key()?, token)?;
        let (own, ttl, replica) = (self.member_id(), self.api().auth_token_ttl, self.replica());
        let is_new = || claims.age(own, &self.context().clocks.of_replicas(own)) < ttl;
        let renew = || replica.token_uses().renew(claims.id, Instant::now(), ttl, is_new);
        if renew() {
            return Some(claims);
        }
        // The token looks expired here, but another member may have seen it lately. Ask them.
        let find = |reply| Task::FindTokenUse(claims.id, ttl, reply);
        Box::pin(self.raft().ask(replica.election_timeout(), find)).await.ok()?;
        renew().then_some(claims)
    }

    /// Counts a further request on a stream as a use of the token that opened it.
    pub(crate) fn renew_token(&self) {
        if let Caller::Client(login) = &self.caller
            && let Some(token) = login.token.get()
        {
            let ttl = self.api().auth_token_ttl;
            // `|| false` ignores the token's date, so it is renewed only if it was used within its
            // TTL.
            self.replica().token_uses().renew(*token, Instant::now(), ttl, || false);
        }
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
    fn a_token_cannot_be_altered() {
        let token = issue(b"key", &ann(), (1, 99_700));
        assert_eq!(Claims::of(b"key", &token).unwrap().user, ann());
        assert!(Claims::of(b"another key", &token).is_none());
        let bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
        for position in 0..bytes.len() {
            let mut altered = bytes.clone();
            altered[position] ^= 1;
            assert!(Claims::of(b"key", &URL_SAFE_NO_PAD.encode(altered)).is_none());
        }
    }

    #[test]
    fn a_token_has_the_same_life_whichever_clock_dated_it() {
        let clocks = [(1, 1_000_000), (2, 400_000), (3, 1_600_000)];
        for (issuer, verifier) in (0..9).map(|pair| (clocks[pair / 3], clocks[pair % 3].0)) {
            let claims = Claims::of(b"key", &issue(b"key", &ann(), issuer)).unwrap();
            // After ten minutes, a slower clock shows the token's date.
            for (later_ms, is_valid) in [(0, true), (9999, true), (10_256, false), (601_000, false)]
            {
                let clocks = clocks.map(|(member, ms)| (member, ms + later_ms));
                assert_eq!(
                    claims.age(verifier, &clocks) < Duration::from_secs(10),
                    is_valid,
                    "{issuer:?} at {verifier} after {later_ms} ms"
                );
            }
        }
    }
}
