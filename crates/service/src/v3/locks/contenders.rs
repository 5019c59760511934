//! Tracks a member's etcd Lock and Campaign calls (*contenders*), until each has won, or has failed
//! and *withdrawn* (deleted its lock key). Each put of a lock key carries a random *tag*, by which
//! its call learns that the put was applied even if the response was lost. `withdrawal.rs` uses
//! this to delete the keys of failed calls.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use etcd_proto::{Error, KeyValue};
use os::lock;
use tokio::sync::oneshot;

use crate::clients;
use crate::clients::{Grant, Limit};

/// The maximum number of contenders. Each KiB of a contender's key counts as one more.
const MAX_CONTENDERS: usize = 1 << 17;
/// How many failed puts are remembered per key.
const MAX_FAILURES: usize = 256;
/// The maximum number of failed calls that delete their lock keys concurrently.
const MAX_WITHDRAWALS: usize = 1024;

pub(crate) struct Contenders {
    state: Mutex<State>,
    /// Enforces `MAX_CONTENDERS`. Each call holds its part (`place`) until it ends.
    places: Limit,
    pub(crate) withdrawals: Limit,
}

#[derive(Default)]
struct State {
    /// The channels that await the revision of a put, by the put's tag.
    puts: HashMap<u64, oneshot::Sender<i64>>,
    keys: HashMap<Bytes, Calls>,
}

/// The calls in progress for one lock key. The key contains the lease ID, so they share a lease.
#[derive(Default)]
struct Calls {
    count: usize,
    /// The revisions at which failed calls put the key.
    failures: BTreeSet<i64>,
}

impl Default for Contenders {
    fn default() -> Self {
        let withdrawals = Limit::with_unbounded_queue(MAX_WITHDRAWALS);
        Contenders { state: Mutex::default(), places: Limit::new(MAX_CONTENDERS), withdrawals }
    }
}

impl Contenders {
    pub(crate) fn register(self: &Arc<Self>, key: Bytes, tag: u64) -> Result<Registration, Error> {
        let (mut place, weight) = (self.places.nothing(), 1 + key.len() / 1024);
        // At the limit, clients that hold little may still borrow from a reserve of a tenth more.
        if !place.try_grow_to(weight) && !place.try_borrow_to(weight, MAX_CONTENDERS / 10) {
            clients::note_rejection("lock contenders");
            return Err(Error::TooManyRequests);
        }
        Ok(self.enter(key, tag, place.into()))
    }

    fn enter(self: &Arc<Self>, key: Bytes, tag: u64, place: Arc<Grant>) -> Registration {
        let (sender, applied) = oneshot::channel();
        let mut state = lock(&self.state);
        state.puts.insert(tag, sender);
        state.keys.entry(key.clone()).or_default().count += 1;
        Registration { contenders: self.clone(), place, key, tag, applied }
    }

    /// Passes the revision of each applied put to the call that awaits its tag, if there is one.
    pub(crate) fn applied(&self, tags: &[(u64, i64)]) {
        let mut state = lock(&self.state);
        for (tag, revision) in tags {
            if let Some(sender) = state.puts.remove(tag) {
                let _ = sender.send(*revision);
            }
        }
    }
}

/// One put's entry in [`Contenders`], which tracks its outcome until the entry is dropped.
pub(crate) struct Registration {
    contenders: Arc<Contenders>,
    place: Arc<Grant>,
    pub key: Bytes,
    /// A random number that the put's proposal carries, to recognize it when it is applied.
    pub tag: u64,
    /// Receives the revision of that put when this member applies it.
    pub applied: oneshot::Receiver<i64>,
}

impl Registration {
    /// Registers another put of the same call, which does not count against the limit again.
    pub fn again(&self, tag: u64) -> Registration {
        self.contenders.enter(self.key.clone(), tag, self.place.clone())
    }

    /// Records that the call has failed after putting the key at this revision.
    pub fn fail(&self, revision: i64) {
        let mut state = lock(&self.contenders.state);
        let failures = &mut state.keys.get_mut(&self.key).expect("it is registered").failures;
        failures.insert(revision);
        if failures.len() > MAX_FAILURES {
            failures.pop_first();
        }
    }

    /// Returns whether the key's latest put came from a failed call, and whether all its puts did.
    pub fn failed_puts(&self, kv: &KeyValue) -> (bool, bool) {
        let state = lock(&self.contenders.state);
        let failures = &state.keys[&self.key].failures;
        // A key's `version` is the number of its puts since `create_revision`.
        let count = failures.range(kv.create_revision..=kv.mod_revision).count();
        (failures.contains(&kv.mod_revision), count as i64 == kv.version)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut state = lock(&self.contenders.state);
        state.puts.remove(&self.tag);
        let calls = state.keys.get_mut(&self.key).expect("it is registered");
        calls.count -= 1;
        if calls.count == 0 {
            state.keys.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_of_another_call_is_not_taken_for_a_failed_one() {
        let contenders = Arc::<Contenders>::default();
        let [mut first, second] = [1, 2].map(|tag| contenders.register("k".into(), tag).unwrap());
        contenders.applied(&[(second.tag, 5), (first.tag, 7)]);
        assert_eq!(first.applied.try_recv(), Ok(7));
        first.fail(7);
        drop(first);
        let kv = |mod_revision, version| KeyValue {
            create_revision: 5,
            mod_revision,
            version,
            ..KeyValue::default()
        };
        assert_eq!(second.failed_puts(&kv(7, 2)), (true, false));
        second.fail(5);
        assert_eq!(second.failed_puts(&kv(7, 2)), (true, true));
        assert_eq!(second.failed_puts(&kv(8, 3)), (false, false));
    }

    #[tokio::test]
    async fn contenders_are_bounded_fairly_and_leave_nothing_behind() {
        let contenders = Arc::<Contenders>::default();
        let key = Bytes::from(vec![0; 9000]);
        let register = |number: usize| {
            contenders.register(key.slice(..8192 + number % 2), rand::random()).ok()
        };
        let registered: Vec<_> = (0..MAX_CONTENDERS).map_while(register).collect();
        assert_eq!(registered.len(), MAX_CONTENDERS / 9);
        let other = clients::Session::open(&Arc::default(), ([10, 9, 2, 1], 1).into());
        assert!(clients::scope(Some(other), async { register(0).is_some() }).await);
        drop(registered);
        let state = lock(&contenders.state);
        assert_eq!((contenders.places.used(), state.puts.len(), state.keys.len()), (0, 0, 0));
    }
}
