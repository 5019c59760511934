//! The part of `gryadka-etcd --check` that concerns the other members of the etcd cluster. `check`
//! tests that they will reach one another once this server replaces etcd. For `--rehearse`,
//! `compare_hashes` also tests that their data agrees.

use std::collections::BTreeMap;
use std::sync::Arc;

use actix_web::http::StatusCode;
use config::{NodeConfig, PeerConfig, PeerSchemes};
use futures::future::{join, join_all};
use net::tls;
use net::tls::{Callers, Tls};
use os::address::HttpUrl;
use peer::DiscoveryClient;
use peer::transport::error::CallError;
use raft::bootstrap::etcd::origin::Origin;
use serde_json::Value;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector, rustls};

use super::report::{Peers, Report};
use crate::data_directory::conversion::Source;
use crate::plan::Plan;

/// The path at which etcd's peer listener returns a hash of its keys up to a revision.
const HASH_PATH: &str = "/members/hashkv";

/// Tests this member's peer certificate and calls the other members. `source` is etcd's files,
/// whose data is at `revision`. It leaves `report.peers` for `compare_hashes`.
pub fn check(
    report: &mut Report,
    plan: &Plan,
    (source, revision): (&Source, i64),
    tls: Option<Tls>,
) {
    let (id, origin) = (source.history.id, source.members());
    client::secure(client::Security { tls: tls.clone(), token: None });
    // etcd still runs on the other members, and speaks what their URLs say.
    let peers = PeerConfig { schemes: PeerSchemes::PlainFirst, ..plan.node.peers };
    let context = Arc::new(NodeConfig { peers, ..plan.node.clone() }.into());
    if !origin.members.contains_key(&id) {
        report
            .notes
            .push(format!("member {id:x} has not finished joining, and will get a snapshot"));
    }
    if origin.members.len() < 2 {
        return;
    }
    actix::System::new().block_on(async {
        for url in origin.members.get(&id).into_iter().flatten() {
            if let Some(tls) = tls.as_ref().filter(|_| url.is_tls())
                && let Err(why) = shake_hands(tls, url).await
            {
                report
                    .problems
                    .push(format!("members will reject the peer certificate for {url}: {why}"));
            }
        }
        if !source.directory.is_live() {
            report
                .notes
                .push("etcd is not running here, so the other members were not asked".into());
        } else if tls.is_some() || !plan.peers_need_tls() {
            let is_generated = plan.peer_tls.as_ref().is_some_and(|it| it.generated.is_some());
            let inquirer = DiscoveryClient::new(&context);
            let urls = ask_members(report, &inquirer, (id, &origin), is_generated).await;
            report.peers = Some(Peers { context, own: id, urls, revision });
        }
    });
}

/// Connects the member to itself in memory, which tests its certificate as client and as server.
async fn shake_hands(tls: &Tls, url: &HttpUrl) -> Result<(), String> {
    let name = ServerName::try_from(url.host().to_owned()).map_err(|error| error.to_string())?;
    let server = tls.server(Callers::All).expect("a member has its own certificate");
    let (near, far) = tokio::io::duplex(1 << 20);
    let connected = TlsConnector::from(tls.client()).connect(name, near);
    let (connected, accepted) = join(connected, TlsAcceptor::from(server).accept(far)).await;
    match (connected, accepted) {
        (Err(error), _) => Err(error.to_string()),
        (_, Err(error)) => Err(tls::rejection(&error).unwrap_or_else(|| error.to_string())),
        _ => Ok(()),
    }
}

/// Checks that a majority of the voters responds, and returns a URL of each member that does.
/// With auto-TLS (`is_generated`) a failed handshake counts as a response, because this server
/// cannot use the kind of key that etcd generates.
async fn ask_members(
    report: &mut Report,
    inquirer: &DiscoveryClient,
    (own, origin): (u64, &Origin),
    is_generated: bool,
) -> BTreeMap<u64, HttpUrl> {
    let no_common_key = &rustls::Error::AlertReceived(rustls::AlertDescription::HandshakeFailure);

    let asked = origin.members.iter().map(async |(id, urls)| {
        let (mut failures, mut url) = (Vec::new(), None);
        for one in urls {
            match inquirer.call(one, "/version", "").await {
                Err(why) if !(is_generated && why.tls.as_deref() == Some(no_common_key)) => {
                    failures.push(unreachable(*id, one, &why));
                }
                Ok(_) | Err(_) => url = url.or(Some(one)),
            }
        }
        (*id, failures, url)
    });
    let mut urls = BTreeMap::new();
    for (id, failures, url) in join_all(asked).await {
        report.notes.extend(failures);
        urls.extend(url.map(|url| (id, url.clone())));
    }
    if !origin.is_quorum(&urls.keys().copied().chain([own]).collect()) {
        report.problems.push("no majority of the voters responds at its peer URLs".into());
    }
    urls
}

/// Checks that the other members' hashes of their data match this member's.
///
/// etcd pauses its writes while it hashes, so only one member does that at a time. A leader's pause
/// delays all clients, so another member asks it only if no follower could be compared.
pub async fn compare_hashes(report: &mut Report, leader: Option<u64>) {
    let Some(Peers { context, own, mut urls, revision }) = report.peers.take() else { return };
    let inquirer = &DiscoveryClient::new(&context);
    let Some(url) = urls.remove(&own).filter(|_| !urls.is_empty()) else { return };
    let (own, mut is_compared) = (hash(inquirer, &url, revision).await, false);
    let last = leader.and_then(|id| urls.remove_entry(&id));
    for (id, url) in urls.into_iter().chain(last) {
        if is_compared && Some(id) == leader {
            break;
        }
        let other = if own.is_some() { hash(inquirer, &url, revision).await } else { None };
        // Hashes are comparable only if both members have compacted to the same revision.
        let pair = own.zip(other).filter(|(own, other)| own.0 == other.0);
        is_compared |= pair.is_some();
        match pair {
            None => report.notes.push(format!("the data could not be compared with member {id:x}")),
            Some((own, other)) if own == other => {}
            Some(_) => report.problems.push(format!(
                "etcd's data differs from that of member {id:x}; replace the member that \
                 `etcdctl endpoint hashkv --cluster` shows in the minority"
            )),
        }
    }
}

/// Says why a call to a member has failed.
fn unreachable(id: u64, url: &HttpUrl, why: &CallError) -> String {
    let hint = match why.tls.as_deref() {
        Some(rustls::Error::InvalidCertificate(_)) => {
            "; this member rejects its certificate, so check --peer-trusted-ca-file"
        }
        // etcd closes the connection without an alert if it rejects a certificate's host or name.
        _ if url.is_tls() && why.was_connected => {
            "; it probably rejects this member's certificate, so check that --peer-cert-file is \
             from the peers' CA, names this host's address, and has a name that the peers allow"
        }
        _ => "",
    };
    format!("member {id:x} at {url} does not respond: {why}{hint}")
}

/// The compacted revision of a member, and the hash of its history from there to `revision`.
async fn hash(inquirer: &DiscoveryClient, url: &HttpUrl, revision: i64) -> Option<(i64, u64)> {
    let request = serde_json::json!({ "revision": revision }).to_string();
    let response = inquirer.get(url, HASH_PATH, &request).await.ok();
    let (_, body) = response.filter(|(status, _)| *status == StatusCode::OK)?;
    let body: Value = serde_json::from_slice(&body).ok()?;
    Some((body["compact_revision"].as_i64().unwrap_or(0), body["hash"].as_u64()?))
}
