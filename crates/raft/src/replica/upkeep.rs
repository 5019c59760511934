//! The main task of a replica: it joins the cluster, and then gives the parts their periodic turn.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::ReplicaId;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use super::Replica;
use crate::membership::publication::PUBLISH_TIMEOUT;
use crate::message::{Call, Lane};
use crate::transport::peers::End;

const TICK: Duration = Duration::from_millis(100);
/// How long a removed replica keeps serving, so that the others hear of the removal from a leader.
const FAREWELL: Duration = Duration::from_millis(500);
/// After this long without hearing a leader, a replica asks whether it is still a member.
const LEADERLESS: Duration = Duration::from_millis(500);

impl Replica {
    /// Finds this replica's cluster, and waits until the replica may participate. Then each tick
    /// stops the replica if it has failed or was removed, compacts the Raft log, and publishes this
    /// member's profile until that is recorded. A leader also advances membership changes, and a
    /// replica that hears no leader asks whether it is still a member.
    pub(crate) async fn tend(self) {
        if !self.bootstrap.belong().await {
            return;
        }
        let Some(noted) = self.announcer.enter().await else { return };
        if !self.bootstrap.initialize().await {
            return;
        }
        spawn_local(self.announcer.clone().go_on_announcing(noted));
        let cluster = self.core.peers.cluster().get().expect("it takes part");
        spawn_local(self.divergence.clone().watch_for_divergence(cluster));
        let me = self.core.id;
        let mut leader_shown = None;
        let mut publishing = Instant::now();
        loop {
            self.core.tick(TICK).await;
            let metrics = self.core.metrics();
            if let Err(error) = &metrics.running_state {
                return self.core.peers.end(End::Broken(error.to_string()));
            }
            if self.core.state.members().retired.contains(&me) {
                sleep(FAREWELL).await;
                return self.core.peers.end(End::Removed);
            }
            let leader = self.core.leader();
            if leader.map(|leader| (leader, metrics.current_term)) != leader_shown {
                leader_shown = leader.map(|leader| (leader, metrics.current_term));
                if let Some((leader, term)) = leader_shown {
                    log::info!("replica {me}: replica {leader} leads in term {term}");
                }
            }
            let silence = self.core.leader_contact.silence();
            if leader == Some(me) {
                self.member_changes.tend_members(&metrics).await;
            } else if silence > LEADERLESS.max(self.core.settings.election.max) {
                // This tests `silence`, not `leader`, because a learner never forgets its leader.
                self.greet().await;
            }
            self.compactor.compact(&metrics).await;
            if metrics.current_leader.is_some()
                && !self.publisher.is_published()
                && self.trust.doubt().is_none()
                && Instant::now() >= publishing
                && self.publisher.publish_itself().await
            {
                publishing = Instant::now() + PUBLISH_TIMEOUT;
            }
        }
    }

    /// Asks all known and configured members whether this replica is still a member.
    async fn greet(&self) {
        let members = self.core.state.members();
        let known_urls = members.membership.nodes().map(|(id, member)| (*id, &member.peer_url));
        let given = self.core.settings.members.iter().map(|(id, url)| (*id, url));
        let mut known: BTreeMap<ReplicaId, &String> = given.chain(known_urls).collect();
        known.remove(&self.core.id);
        for (id, url) in known {
            // Ignores the result: `peers` itself stops this replica on `Reply::Removed`.
            let _ = self
                .core
                .peers
                .call(id, url, Lane::Control, Call::Hello, self.core.settings.election.max)
                .await;
        }
    }
}
