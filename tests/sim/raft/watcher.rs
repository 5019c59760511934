//! A client that lists all keys of a replica once and then follows its events.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use kv::v2::{Action, Event};
use kv::{Key, Record, Scope};
use raft::{Observer, State};
use tokio::time::Instant;

use super::leases::Leases;

#[derive(Clone)]
pub struct Watcher {
    state: State,
    mirror: Arc<Mutex<BTreeMap<Key, Record>>>,
    leases: Arc<Mutex<Leases>>,
    /// Differs between replicas, whose states must agree all the same.
    needs_previous: bool,
}

impl Watcher {
    pub fn new(state: State, leases: Arc<Mutex<Leases>>, needs_previous: bool) -> Self {
        Watcher { mirror: Arc::new(Mutex::new(list(&state))), state, leases, needs_previous }
    }

    /// The events must have led it to what the replica stores.
    pub fn check(&self) -> Result<(), String> {
        let (mirror, stored) = (self.mirror.lock().expect("no panic"), list(&self.state));
        match mirror.keys().chain(stored.keys()).find(|key| mirror.get(key) != stored.get(key)) {
            Some(key) => Err(format!("a watcher missed the final value of {key}")),
            None => Ok(()),
        }
    }
}

fn list(state: &State) -> BTreeMap<Key, Record> {
    state.list("", Scope::All).expect("the disk can be read").records.into_iter().collect()
}

impl Observer for Watcher {
    fn changed(&mut self, events: Vec<Event>) {
        let mut mirror = self.mirror.lock().expect("no panic");
        for Event { action, node, prev_node, .. } in events {
            if action == Action::Expire {
                let index = prev_node.expect("something expired").modified_index;
                self.leases
                    .lock()
                    .expect("no panic")
                    .expired
                    .entry(index)
                    .or_insert(Instant::now());
            }
            let (created_index, modified_index) = (node.created_index, node.modified_index);
            if node.dir && action.is_removal() {
                let prefix = format!("{}/", node.key);
                mirror.retain(|key, _| !key.as_str().starts_with(&prefix));
            } else if node.value.is_none() {
                mirror.remove(&node.key);
            } else {
                mirror
                    .insert(node.key, Record { value: node.value, created_index, modified_index });
            }
        }
    }

    fn skipped_to(&mut self, _: u64) {
        *self.mirror.lock().expect("no panic") = list(&self.state);
    }

    fn needs_previous(&mut self) -> bool {
        self.needs_previous
    }
}
