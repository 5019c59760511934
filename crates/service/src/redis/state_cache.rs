//! A cache of the recent states of keys, called guesses.
//!
//! A guess can predict that a `SET NX` will fail. Then a read suffices, which does not preempt the
//! ballot of the lock holder's proposer. A guess also saves a script its first read. No reply
//! depends on a guess that has not been validated.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use kv::{ByteSize, Cache, Key};
use redis_commands::State;
use tokio::time::Instant;

const CACHE_BYTES: usize = 4 << 20;
/// Larger values are not cached. Guesses are meant for locks and counters, which are small.
const MAX_VALUE_BYTES: usize = 4 << 10;
/// Older guesses are ignored. A script treats a TTL that began after the guess as new, so `PTTL`
/// may be too high by this much.
const MAX_AGE: Duration = Duration::from_secs(1);

struct CachedState(State, Instant);

impl ByteSize for CachedState {
    fn size_bytes(&self) -> usize {
        self.0.value.as_ref().map_or(0, |value| value.len())
    }
}

pub(super) struct StateCache(Mutex<Cache<CachedState>>);

impl StateCache {
    pub fn new() -> StateCache {
        StateCache(Mutex::new(Cache::new(CACHE_BYTES)))
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.lock().contains(key)
    }

    pub(crate) fn take(&self, key: &Key) -> Option<State> {
        let CachedState(state, seen_at) = self.lock().take(key)?;
        let age = Some(seen_at.elapsed()).filter(|age| *age < MAX_AGE)?.as_millis() as u64;
        Some(State { ttl_ms: state.ttl_ms.map(|ms| ms.saturating_sub(age).max(1)), ..state })
    }

    pub(crate) fn put(&self, key: &Key, state: State) {
        let Some(value) = state.value.filter(|value| value.len() <= MAX_VALUE_BYTES) else {
            return;
        };
        // A copy does not keep a larger buffer alive.
        let state = State { value: Some(value.to_vec().into()), ..state };
        let now = Instant::now();
        let mut guesses = self.lock();
        guesses.evict_expired(|CachedState(_, seen_at)| *seen_at + MAX_AGE <= now);
        guesses.insert(key.clone(), CachedState(state, now));
    }

    fn lock(&self) -> MutexGuard<'_, Cache<CachedState>> {
        self.0.lock().expect("a panic ends the process")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn abandoned_locks_do_not_stay_in_memory() {
        let guesses = StateCache::new();
        let key = |number| Key::try_from(format!("lock:{number}").as_str()).unwrap();
        let held = State { value: Some("me".into()), ..State::default() };
        for number in 0..100 {
            tokio::time::advance(MAX_AGE / 4).await;
            guesses.put(&key(number), held.clone());
        }
        assert_eq!(guesses.lock().len(), 4);
        assert_eq!(guesses.take(&key(96)), Some(held));
    }
}
