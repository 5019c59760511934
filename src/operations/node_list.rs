//! Keeps the list of a CASPaxos cluster's nodes current while its acceptors change.
//!
//! The deployment file (the node's settings) supplies the nodes that it names, because only its
//! author knows how clients reach them through a NAT. The node of an *unlisted* acceptor, which was
//! added later, is asked for its address. Its reply is an *introduction*, which the `AddressBook`
//! keeps. `/v2/members` and Redis's Sentinel commands pass the list on to clients.

use std::collections::BTreeMap;
use std::time::Duration;

use caspaxos::AcceptorId;
use caspaxos::address_book::AddressBook;
use futures::future::join_all;
use net::chaos::Chaos;
use os::address::HttpUrl;
use os::spawn_background;
use peer::{ClientListener, InquiryClient};
use tokio::sync::watch;
use tokio::time::sleep;

use super::acceptor_admin::AcceptorAdmin;
use super::location::Location;

const POLL: Duration = Duration::from_millis(500);

/// The nodes that serve clients.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct NodeList {
    /// Their client URLs, by node name. A node whose acceptor was removed is left out.
    pub client_urls: BTreeMap<String, HttpUrl>,
    /// The acceptors that the deployment file lacks, but whose nodes have introduced themselves.
    pub introduced: Vec<AcceptorId>,
}

impl NodeList {
    /// A list that stays as the deployment file has it.
    pub fn fixed(client_urls: BTreeMap<String, HttpUrl>) -> watch::Receiver<NodeList> {
        watch::channel(NodeList { client_urls, introduced: Vec::new() }).1
    }

    /// A list that a task on the current event loop keeps current.
    pub fn follow(acceptors: AcceptorAdmin, chaos: Chaos) -> watch::Receiver<NodeList> {
        let mut book = AddressBook(BTreeMap::new());
        let (sender, receiver) = watch::channel(merge(&acceptors, &book));
        spawn_background(async move {
            let mut peers = BTreeMap::new();
            loop {
                sleep(POLL).await;
                let (Some(ours), now) = (acceptors.cluster(), acceptors.configuration()) else {
                    continue;
                };
                let unlisted = acceptors.unlisted();
                peers.retain(|(id, _), _| unlisted.contains(id));
                for id in unlisted {
                    let Some(Location::Peer(url)) = acceptors.location(&now, &id) else { continue };
                    peers.entry((id, url)).or_insert_with_key(|(_, url): &(_, HttpUrl)| {
                        InquiryClient::new(acceptors.context(), &url.to_string(), chaos.clone())
                    });
                }
                let asked =
                    peers.iter().map(async |((id, _), peer)| (id, peer.introduction().await));
                for (id, heard) in join_all(asked).await {
                    book.note(ours, id, heard);
                }
                book.follow(&acceptors.configuration());
                let list = merge(&acceptors, &book);
                if *sender.borrow() != list {
                    sender.send_replace(list);
                }
            }
        });
        receiver
    }
}

fn merge(acceptors: &AcceptorAdmin, book: &AddressBook<ClientListener>) -> NodeList {
    let (deployment, now) = (&acceptors.context().config.deployment, acceptors.configuration());
    let mut list = NodeList { client_urls: deployment.machines(), introduced: Vec::new() };
    list.client_urls.retain(|name, _| *name == deployment.node || !acceptors.is_former_node(name));
    for (id, listener) in &book.0 {
        if let (Some(listener), Some(Location::Peer(peer))) =
            (listener, acceptors.location(&now, id))
        {
            let Some(url) = offered_url(listener, &peer) else { continue };
            list.client_urls.entry(listener.node.clone()).or_insert(url);
        }
        list.introduced.push(id.clone());
    }
    list
}

/// The URL at which other hosts reach the listener of a node that has this peer URL, if any.
fn offered_url(
    ClientListener { bound, url, .. }: &ClientListener,
    peer: &HttpUrl,
) -> Option<HttpUrl> {
    let is_local = |it: &HttpUrl| it.is_localhost() || it.ip().is_some_and(|ip| ip.is_loopback());
    if is_local(peer) || !is_local(url) {
        return Some(url.clone());
    }
    // A node that listens on every interface and has no `host` advertises its loopback address.
    bound.is_unspecified().then(|| HttpUrl::new(url.is_tls(), peer.host().into(), url.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_is_offered_only_on_its_own_host() {
        for (bound, advertised, peer, expected) in [
            ("127.0.0.1", "127.0.0.1", "127.0.0.1", Some("127.0.0.1")),
            ("127.0.0.1", "127.0.0.1", "10.0.0.4", None),
            ("::1", "[::1]", "r4.example", None),
            ("0.0.0.0", "127.0.0.1", "10.0.0.4", Some("10.0.0.4")),
            ("0.0.0.0", "r4.example", "10.0.0.4", Some("r4.example")),
        ] {
            let url = |host: &str| format!("http://{host}:1").parse::<HttpUrl>().unwrap();
            let (node, bound) = (String::new(), bound.parse().unwrap());
            let listener = ClientListener { node, bound, url: url(advertised) };
            assert_eq!(offered_url(&listener, &url(peer)), expected.map(url));
        }
    }
}
