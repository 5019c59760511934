//! Picks up TLS files that are renewed while a command runs.

use std::time::Duration;

use client::Security;
use os::terminal::warn;

const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Reloads the certificates of the process whenever their files change. New connections use them.
pub async fn reload_certificates() {
    loop {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        let Some(tls) = Security::tls_of_process() else { continue };
        // Reload on another thread, so that a slow disk does not stall the event loop.
        if let Ok(Some(Err(error))) =
            tokio::task::spawn_blocking(move || tls.reload_if_changed()).await
        {
            warn(format!("warning: keeping the previous certificates: {error}"));
        }
    }
}
