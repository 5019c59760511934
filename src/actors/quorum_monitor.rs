//! Ends the watchers of a node that has lost its quorum or fallen behind, so that they move to
//! another node.
//!
//! To a watcher, such a node looks like a key that does not change. So while there are watchers,
//! one probe per interval checks the node on behalf of all of them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::subscription::Subscriptions;
use crate::kv::Refusal;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long probes may fail, so that watchers outlast an election.
const GRACE: Duration = Duration::from_secs(3);

#[derive(Clone, Default, PartialEq)]
enum State {
    #[default]
    Idle,
    Starting,
    Connected,
    Lost(Refusal),
}

/// What a node with watchers knows about its quorum.
#[derive(Clone, Default)]
pub(super) struct QuorumMonitor(watch::Sender<State>);

impl QuorumMonitor {
    /// Fails unless a quorum has responded recently. Keeps probing while there are
    /// subscriptions, which must include the caller's. A probe is told whether watches are
    /// established, in which case nobody waits for its result.
    pub async fn confirm(
        &self,
        subscriptions: &Arc<Subscriptions>,
        probe: impl AsyncFn(bool) -> Result<(), Refusal> + 'static,
    ) -> Result<(), Refusal> {
        if self.set_if(|state| *state == State::Idle, State::Starting) {
            actix::spawn(self.clone().run(subscriptions.clone(), probe));
        }
        let mut states = self.0.subscribe();
        match states.wait_for(|state| *state != State::Starting).await.as_deref() {
            Ok(State::Lost(refusal)) => Err(refusal.clone()),
            _ => Ok(()),
        }
    }

    async fn run(
        self,
        subscriptions: Arc<Subscriptions>,
        probe: impl AsyncFn(bool) -> Result<(), Refusal>,
    ) {
        let mut confirmed: Option<Instant> = None;
        while !self.set_if(|_| subscriptions.counts().watchers == 0, State::Idle) {
            match probe(confirmed.is_some()).await {
                Ok(()) => {
                    confirmed = Some(Instant::now());
                    self.0.send_replace(State::Connected);
                }
                Err(_) if confirmed.is_some_and(|time| time.elapsed() < GRACE) => {}
                Err(refusal) => {
                    if confirmed.take().is_some() {
                        log::warn!("ending all watches: {refusal}");
                    }
                    self.0.send_replace(State::Lost(refusal));
                    subscriptions.close_all();
                }
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Checks and changes the state in one step.
    fn set_if(&self, condition: impl FnOnce(&State) -> bool, next: State) -> bool {
        self.0.send_if_modified(|state| condition(state).then(|| *state = next).is_some())
    }
}
