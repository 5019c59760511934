//! Exchanges the keys' remaining TTLs (*countdowns*) with other nodes, so that restarting a node
//! does not reset them.

use std::time::Duration;

use actix::{Addr, Context, Handler};
use kv::Key;
use peer::{CountdownPage, InquiryClient};

use super::Proposer;
use super::messages::{LearnCountdowns, ListCountdowns};
use super::shards::Shards;

const FIRST_RETRY: Duration = Duration::from_millis(100);
const LONGEST_RETRY: Duration = Duration::from_secs(10);

/// A handle to the shard that times this node's TTLs, for exporting and importing them.
#[derive(Clone)]
pub(crate) struct Countdowns([Addr<Proposer>; 1]);

impl Countdowns {
    pub fn of(shards: Shards<'_>) -> Self {
        Countdowns([shards.proposers[0].clone()])
    }

    /// Returns the page of countdowns after a key, or `None` if the node is stopping.
    pub async fn page(&self, after: Option<Key>) -> Option<CountdownPage> {
        Shards::new(&self.0).ask_first(|answer| ListCountdowns { after, answer }).await.ok()
    }

    /// Copies all of a peer's countdowns, retrying until the peer is reachable.
    pub async fn learn_from(self, peer: InquiryClient) {
        let (mut after, mut pause) = (None, FIRST_RETRY);
        loop {
            match peer.page(after.clone()).await {
                Ok((countdowns, more_after)) => {
                    let is_taken = self.0[0].send(LearnCountdowns(countdowns)).await.is_ok();
                    // This also stops after the last page, as a `more_after` of `None` sorts first.
                    if !is_taken || more_after <= after {
                        return;
                    }
                    (after, pause) = (more_after, FIRST_RETRY);
                }
                Err(why) => {
                    log::debug!("cannot learn the countdowns of a peer yet: {why}");
                    tokio::time::sleep(pause).await;
                    pause = LONGEST_RETRY.min(pause * 2);
                }
            }
        }
    }
}

impl Handler<ListCountdowns> for Proposer {
    type Result = ();

    fn handle(&mut self, ListCountdowns { after, answer }: ListCountdowns, _: &mut Context<Self>) {
        let _ = answer.send(self.core.countdowns(self.now(), after.as_ref()));
    }
}

impl Handler<LearnCountdowns> for Proposer {
    type Result = ();

    fn handle(&mut self, LearnCountdowns(page): LearnCountdowns, ctx: &mut Context<Self>) {
        self.core.learn_countdowns(self.now(), page, &mut self.effects);
        self.handle_events([], ctx);
    }
}
