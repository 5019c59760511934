//! Whether a peer whose URL says `http` is called with TLS.
//!
//! In `gryadka-etcd`, members may move to `https` one at a time, so an `http` URL usually means
//! plain HTTP. But release 0.3.0 also let all members move without updating their URLs. So a member
//! that uses TLS tries it first, and every member remembers what each peer really speaks. An
//! `https` URL is never called without TLS.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use client::tls_generation;
use os::lock;
use tokio_rustls::rustls::{Error, InvalidMessage};

use super::error::CallError;

static PREFERS_TLS: AtomicBool = AtomicBool::new(false);
static SPOKE_TLS: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

/// From now on, peers that have not responded yet are called with TLS.
pub fn prefer_tls() {
    PREFERS_TLS.store(true, Ordering::Relaxed);
}

/// The URL at which to call a peer.
pub(crate) fn choose(url: &str) -> String {
    let uses_tls = |_: &&str| {
        let known = lock(&SPOKE_TLS).get(url).copied();
        known.unwrap_or_else(|| PREFERS_TLS.load(Ordering::Relaxed))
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
