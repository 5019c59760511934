//! Gathers the facts for a node's [readiness]: asks the peers whether they can call this node's
//! acceptor, and responds to the same question from them.

use std::time::{Duration, Instant};

use caspaxos::repair::readiness::{BlockingPeer, OwnAcceptor, ReachRequest, Reachability};
use caspaxos::repair::{Statuses, readiness};
use caspaxos::{AcceptorId, Configuration};
use client::peer_url;
use futures::future::join_all;
use peer::InquiryClient;
use tokio::time::sleep;

use super::AcceptorAdmin;

/// The initial and the maximum pause between attempts.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));

impl AcceptorAdmin {
    /// Why this node is not ready to count towards quorums, although it may serve clients.
    pub(crate) fn own_problem(&self) -> Option<String> {
        let own = self.view.store_problems.own();
        let checked = readiness::check(self.view.cluster().get(), &self.configuration(), own);
        checked.err().map(|why| why.to_string())
    }

    /// Keeps asking the peers whether they can call this node's acceptor. Stops once
    /// `Reachability::after`, which weighs their objections and the time passed, returns
    /// `Reach::Settled`.
    pub(crate) fn await_reach<Peers: Fn(&Configuration) -> Vec<InquiryClient>>(
        &self,
        peers: Peers,
    ) -> impl Future<Output = ()> + use<Peers> {
        let admin = self.clone();
        self.view.store_problems.set_reach(Reachability::NotAsked);
        async move {
            let problems = &admin.view.store_problems;
            let began = Instant::now();
            let mut pause = PAUSES.0;
            while let Some(own) = problems.own().filter(|own| own.reach != Reachability::Settled) {
                let now = admin.configuration();
                if let Some(objectors) = admin.objectors(&own, &now, &peers).await {
                    problems.set_reach(own.reach.after(began.elapsed(), &now, objectors));
                }
                sleep(pause).await;
                pause = PAUSES.1.min(pause + pause / 8);
            }
        }
    }

    /// The peers that cannot call this node's acceptor. `None` while the acceptor does not count in
    /// this cluster's quorums, or does not respond.
    async fn objectors(
        &self,
        own: &OwnAcceptor,
        now: &Configuration,
        peers: impl Fn(&Configuration) -> Vec<InquiryClient>,
    ) -> Option<Vec<BlockingPeer>> {
        let cluster = own.counts_in.filter(|it| Some(*it) == self.view.cluster().get())?;
        let nonce = self.status(own.id.clone(), None).await?.nonce;
        let ask = async |peer: InquiryClient| {
            let objects =
                peer.misses(ReachRequest { cluster, acceptor: own.id.clone(), nonce }).await;
            let url = peer.url().to_owned();
            objects.then(|| BlockingPeer { acceptor: self.acceptor_at(&url, now), url })
        };
        Some(join_all(peers(now).into_iter().map(ask)).await.into_iter().flatten().collect())
    }

    fn acceptor_at(&self, url: &str, now: &Configuration) -> Option<AcceptorId> {
        let is_there = |id: &&AcceptorId| {
            let address = self.deployed_address(id).or(now.addresses.get(*id));
            address.is_some_and(|address| peer_url(&address.0) == url)
        };
        now.acceptors().find(is_there).cloned()
    }

    /// Whether this node can call a peer's acceptor. `None` if this node cannot judge that.
    pub(crate) async fn reaches(&self, request: ReachRequest) -> Option<bool> {
        self.view.cluster().get().filter(|own| *own == request.cluster)?;
        let now = self.configuration();
        let response = |statuses: Statuses| request.response(&now, &statuses);
        // Try that acceptor alone first, because asking all would wait for any that are down.
        if let Some(id) = now.acceptors().find(|id| **id == request.acceptor)
            && let Some(status) = self.status(id.clone(), None).await
            && response([(id.clone(), status)].into()) == Some(true)
        {
            return Some(true);
        }
        response(self.survey(&now).await)
    }
}
