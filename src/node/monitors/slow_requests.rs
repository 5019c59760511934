//! Logs slow requests, together with the cluster's slow disks and links.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use health::slow_parts;
use peer::InquiryClient;
use service::RepeatedWarning;
use tokio::time::sleep;

use super::voters::{Voter, Voters};
use crate::http::ClientState;

/// Logs the latest slow request, and then pauses. The other voters are asked for their timings only
/// here, so that a cluster without slow requests pays nothing.
pub async fn log_slow_requests(state: &ClientState, voters: &Voters, pause: Duration) {
    let (mut requests, mut warning) = (state.metrics.slow_requests(), RepeatedWarning::default());
    let mut peers = BTreeMap::new();
    while requests.changed().await.is_ok() {
        let mut line = requests.borrow_and_update().clone();
        let mut known = std::mem::take(&mut peers);
        for voter in voters.list() {
            let Voter::Peer(url) = voter else { continue };
            let connect = || InquiryClient::new(state.context(), &url, state.chaos.clone());
            let client = known.remove(&url).unwrap_or_else(connect);
            peers.insert(url, client);
        }
        let own = (state.node.clone(), state.timings());
        let others = join_all(peers.values().map(InquiryClient::timings)).await;
        let members = others.iter().flatten().chain([&own]);
        for cause in slow_parts(members.map(|(name, timings)| (name.as_str(), timings))) {
            line.extend(["; ", &cause]);
        }
        warning.say(&line);
        sleep(pause).await;
    }
}
