//! Whether the other nodes can call this node's acceptor.
//!
//! A node that has moved reaches a quorum at once, while DNS may give the others its former address
//! for a while. Until they reach it, it cannot make up for the loss of another acceptor.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::AcceptorAdmin;
use crate::caspaxos::{AcceptorStatus, Configuration};
use crate::rpc::{InquiryClient, ReachRequest};

/// The pause between attempts grows from the first to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(500));
const NOT_ASKED: &str = "the other nodes have not said yet that they reach it";

impl AcceptorAdmin {
    /// Keeps this node unready until its acceptor counts, and every peer that responds reaches
    /// it. A peer that is down says nothing, and so holds nobody up.
    pub(crate) fn await_reach<Peers: Fn(&Configuration) -> Vec<InquiryClient>>(
        &self,
        peers: Peers,
    ) -> impl Future<Output = ()> + use<Peers> {
        let (admin, mut pause) = (self.clone(), PAUSES.0);
        self.view.store_problems.set_unreached(Some(NOT_ASKED.into()));
        async move {
            while let Some(why) = admin.why_unreached(&peers).await {
                admin.view.store_problems.set_unreached(Some(why));
                sleep(pause).await;
                pause = PAUSES.1.min(pause + pause / 8);
            }
            admin.view.store_problems.set_unreached(None);
        }
    }

    async fn why_unreached(
        &self,
        peers: impl Fn(&Configuration) -> Vec<InquiryClient>,
    ) -> Option<String> {
        let ((id, counts_in), now) = (self.view.store_problems.own()?, self.configuration());
        // It counts only once a majority has responded. Before that, nobody may be there to object.
        let Some(cluster) = counts_in.filter(|it| Some(*it) == self.view.cluster().get()) else {
            return Some(NOT_ASKED.into());
        };
        let Some(AcceptorStatus { nonce, .. }) = self.status(id.clone(), None).await else {
            return Some(NOT_ASKED.into());
        };
        let misses = async |peer: InquiryClient| {
            peer.misses(ReachRequest { cluster, acceptor: id.clone(), nonce })
                .await
                .then(|| peer.url().to_owned())
        };
        let missing = Vec::from_iter(
            join_all(peers(&now).into_iter().map(misses)).await.into_iter().flatten(),
        );
        (!missing.is_empty())
            .then(|| format!("the nodes at {} cannot reach it yet", missing.join(", ")))
    }

    /// Whether this node can call a peer's acceptor. `None` unless it takes part in the same cluster.
    pub(crate) async fn reaches(
        &self,
        ReachRequest { cluster, acceptor, nonce }: ReachRequest,
    ) -> Option<bool> {
        self.view.cluster().get().filter(|own| *own == cluster)?;
        if self.configuration().acceptors().all(|id| *id != acceptor) {
            // It may have missed the step that added the acceptor, and learns of it in this way.
            let own = self.view.store_problems.own().map(|(id, _)| id);
            let mut others = self.statuses().await.into_iter().filter(|(id, _)| Some(id) != own);
            return others
                .any(|(_, it)| it.is_some_and(|it| it.cluster == Some(cluster)))
                .then_some(false);
        }
        // The host that was replaced may still respond at the former address.
        Some(self.status(acceptor, None).await.is_some_and(|status| status.nonce == nonce))
    }
}
