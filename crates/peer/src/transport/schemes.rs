//! Whether a peer whose URL says `http` is called with TLS.
//!
//! In `gryadka-etcd`, members may move to `https` one at a time, so an `http` URL usually means
//! plain HTTP. But release 0.3.0 also let all members move without updating their URLs. So a member
//! that uses TLS tries it first, and every member remembers what each peer really speaks. An
//! `https` URL is never called without TLS.

use std::collections::BTreeMap;
use std::sync::Mutex;

use client::tls_generation;
use config::PeerSchemes;
use os::lock;
use service::node::context::Context;
use tokio_rustls::rustls::{Error, InvalidMessage};

use super::error::CallError;

/// What each peer has turned out to speak. Like the DNS cache, it is shared by the process.
static SPOKE_TLS: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

/// The URL by which this node knows a peer that is listed at `url`.
pub fn peer_url(context: &Context, url: &str) -> String {
    match context.config.peers.schemes {
        PeerSchemes::Uniform => client::peer_url(url),
        PeerSchemes::PlainFirst | PeerSchemes::TlsFirst => url.to_owned(),
    }
}

/// The URL at which to call a peer.
pub(crate) fn choose(context: &Context, url: &str) -> String {
    let uses_tls = |_: &&str| {
        let known = lock(&SPOKE_TLS).get(url).copied();
        known.unwrap_or(context.config.peers.schemes == PeerSchemes::TlsFirst)
    };
    url.strip_prefix("http:").filter(uses_tls).map_or(url.into(), |rest| format!("https:{rest}"))
}

/// Learns the peer's scheme from a failed call. Returns whether to retry with the other scheme.
pub(crate) fn learn(url: &str, failure: &CallError) -> bool {
    let speaks_tls = failure.needs_tls;
    let speaks_http =
        failure.tls.as_deref() == Some(&Error::InvalidMessage(InvalidMessage::InvalidContentType));
    let is_other =
        url.starts_with("http:") && tls_generation().is_some() && (speaks_tls || speaks_http);
    if is_other && lock(&SPOKE_TLS).insert(url.into(), speaks_tls) != Some(speaks_tls) {
        let how = if speaks_tls { "with" } else { "without" };
        log::warn!(
            "calling the member at {url} {how} TLS; to require TLS, give it an https URL with \
             `etcdctl member update`"
        );
    }
    is_other
}
