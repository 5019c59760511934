//! Reloads a node's certificates, and reports their expiry and the files that it cannot use.
//!
//! `Security::reload_at` calls `pause` and `reload` in a loop. Most binaries have one certificate
//! for all purposes. `gryadka-etcd`, the drop-in replacement for etcd, has one for clients and one
//! for peers.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use net::tls::Tls;
use prometheus::{IntGauge, register_int_gauge};
use raft::Replica;
use service::node::context::Context;
use tokio::task::spawn_blocking;

/// The certificate's expiry, as a Unix timestamp. It is not registered without a certificate.
static CERTIFICATE_END: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Expiry time of the node certificate, as a Unix timestamp.";
    register_int_gauge!("gryadka_certificate_end_timestamp_seconds", help)
        .expect("it is registered once")
});

static RENEWAL_DEADLINE: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "When the node certificate should have been renewed, as a Unix timestamp.";
    register_int_gauge!("gryadka_certificate_renewal_timestamp_seconds", help)
        .expect("it is registered once")
});

/// The node logs a warning if its certificate expires within this time.
const WARNING_TIME: Duration = Duration::from_secs(30 * 86_400);
/// How often the node repeats that warning.
const WARNING_INTERVAL: Duration = Duration::from_hours(1);
/// How often the node checks for replaced files, and tries rejected ones again.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// All certificates of a node.
pub struct Renewals {
    context: Arc<Context>,
    /// Each set of certificates, with its prefix in log messages.
    all: Vec<(&'static str, Tls)>,
    replica: Option<Replica>,
    /// The host at which peers call a `gryadka-etcd` member, as last passed to `Tls::expect_peers`.
    peer_host: Option<String>,
    /// When the expiry is next reported.
    due: Option<SystemTime>,
}

impl Renewals {
    /// `own` is the deployment's certificate. `gryadka-etcd` has the context's two instead.
    pub fn new(context: Arc<Context>, own: Option<Tls>, replica: Option<Replica>) -> Renewals {
        let (client, peer) = (context.config.client_tls.clone(), context.config.peer_tls.clone());
        let all = [("", own), ("client ", client), ("peer ", peer)];
        let all = all.into_iter().filter_map(|(name, tls)| Some((name, tls?))).collect();
        let mut renewals = Renewals { context, all, replica, peer_host: None, due: None };
        renewals.report_expiry();
        renewals
    }

    /// Waits until the files should be checked again.
    pub async fn pause(&self) {
        match self.all.is_empty() {
            true => std::future::pending().await,
            false => tokio::time::sleep(RELOAD_INTERVAL).await,
        }
    }

    /// Reloads the files that have changed or were rejected, or else all if `is_forced`.
    pub async fn reload(&mut self, is_forced: bool) {
        self.follow_peer_url();
        let node = &self.context.config.deployment.node;
        for (name, tls) in self.all.clone() {
            let reload =
                move || if is_forced { Some(tls.reload()) } else { tls.reload_if_changed() };
            // A slow volume must not stall the event loop.
            match spawn_blocking(reload).await {
                Ok(Some(Ok(()))) => {
                    log::info!("{node}: reloaded the {name}certificates");
                    // Report the new expiry immediately.
                    self.due = Some(SystemTime::UNIX_EPOCH);
                }
                Ok(Some(Err(error))) => {
                    log::warn!("{node}: keeping the previous {name}certificates: {error}");
                    self.update_metrics();
                }
                Ok(None) | Err(_) => {}
            }
        }
        let has_problem = self.all.iter().any(|(_, tls)| tls.problem().is_some());
        self.context.has_unusable_certificates.store(has_problem, Relaxed);
        // Report the expiry only after all reloads, or it could warn of a replaced certificate.
        if self.due.is_some_and(|due| due <= SystemTime::now()) {
            self.report_expiry();
        }
    }

    /// Tells the peer certificates of `gryadka-etcd` which host they need. The member list decides,
    /// because etcd's flag counts only at the first start.
    fn follow_peer_url(&mut self) -> Option<()> {
        let config = &self.context.config;
        let (tls, id) = (config.peer_tls.as_ref()?, config.deployment.actors.raft.as_ref()?.id);
        let listed =
            self.replica.as_ref()?.state().members().url(id).and_then(|it| it.parse().ok());
        let host = listed.or_else(|| config.deployment.peer_url())?.host().to_owned();
        if self.peer_host.replace(host.clone()).as_ref() != Some(&host) {
            tls.expect_peers(vec![host], config.listeners.checks_peer_hosts);
        }
        Some(())
    }

    /// Updates the expiry metrics. Returns the earliest expiry, and the certificates that have it.
    fn update_metrics(&self) -> Option<(SystemTime, &Tls)> {
        let seconds = |time: SystemTime| {
            time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
        };
        let all = self.all.iter().map(|(_, tls)| tls);
        let deadline = all.clone().filter_map(Tls::renewal_deadline).min()?;
        let first = all.filter_map(|tls| Some((tls.expires()?, tls))).min_by_key(|it| it.0)?;
        RENEWAL_DEADLINE.set(seconds(deadline));
        CERTIFICATE_END.set(seconds(first.0));
        Some(first)
    }

    fn report_expiry(&mut self) {
        let Some((end, tls)) = self.update_metrics() else { return };
        let (node, date) =
            (&self.context.config.deployment.node, humantime::format_rfc3339_seconds(end));
        match expiry_warning(tls) {
            None => log::info!("{node}: the certificate is valid until {date}"),
            Some(warning) => log::warn!("{node}: {warning}"),
        }
        // Report next when the warning period begins, then hourly, and just after the expiry.
        let (now, expired) = (SystemTime::now(), end + Duration::from_secs(1));
        let regular = (now + WARNING_INTERVAL).max(end - WARNING_TIME);
        self.due = Some(if now < expired { regular.min(expired) } else { regular });
    }
}

pub fn expiry_warning(tls: &Tls) -> Option<String> {
    let end = tls.expires()?;
    let date = humantime::format_rfc3339_seconds(end);
    match end.duration_since(SystemTime::now()) {
        Ok(left) if left > WARNING_TIME => None,
        Ok(_) => Some(format!("the certificate expires soon, at {date}: renew it or its CA")),
        Err(_) => Some(format!("the certificate expired at {date}: renew it or its CA")),
    }
}
