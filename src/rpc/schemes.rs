//! Whether a peer whose URL says `http` is called with TLS.
//!
//! In `gryadka-etcd`, members may move to `https` one at a time, so such a URL usually means what it
//! says. But release 0.3.0 also let all of them move without updating their URLs. So a member that
//! has moved tries TLS first, and every member follows what the peer turns out to speak. A URL that
//! says `https` is never called without TLS.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio_rustls::rustls::{Error, InvalidMessage};
use util::lock;

use super::call_error::CallError;
use crate::client::tls_generation;

/// How a TLS listener responds to plain HTTP. Released peers give no other sign of it.
const SPEAKS_TLS: &str = "This listener speaks TLS";

static PREFERS_TLS: AtomicBool = AtomicBool::new(false);
static SPOKE_TLS: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

/// From now on, peers that have not responded yet are called with TLS.
pub fn prefer_tls() {
    PREFERS_TLS.store(true, Ordering::Relaxed);
}

/// The URL at which to call a peer.
pub(super) fn choose(url: &str) -> String {
    let uses_tls = |_: &&str| {
        let known = lock(&SPOKE_TLS).get(url).copied();
        known.unwrap_or_else(|| PREFERS_TLS.load(Ordering::Relaxed))
    };
    url.strip_prefix("http:").filter(uses_tls).map_or(url.into(), |rest| format!("https:{rest}"))
}

/// Takes note of a failed call, and returns whether the other scheme is worth a try.
pub(super) fn learn(url: &str, failure: &CallError) -> bool {
    let speaks_tls = failure.text.contains(SPEAKS_TLS);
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
