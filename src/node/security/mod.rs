//! A node's certificates and users. Both can be replaced while it runs: it reloads them on SIGHUP.
//! `gryadka-etcd` instead reloads its certificates when their files change
//! (`reload_when_replaced`).

mod certificate;
mod users;

use std::env;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use client::TOKEN_VARIABLE;
use config::{Deployment, TlsFiles, Users};
use net::tls::{Files, Purpose, Tls};
use prometheus::{IntGauge, register_int_gauge};
use raft::Replica;
use service::node::context::Context;
use service::{Backend, Service};
use tokio::signal::unix::Signal;
use users::SharedUsers;

use super::error::StartError;

/// The certificate's expiry, as a Unix timestamp. It is not registered without a certificate.
static CERTIFICATE_END: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Expiry time of the node certificate, as a Unix timestamp.";
    register_int_gauge!("gryadka_certificate_end_timestamp_seconds", help)
        .expect("it is registered once")
});

/// The number of listeners that other machines can use without authentication.
static OPEN_LISTENERS: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Listeners that other machines can use without authentication.";
    register_int_gauge!("gryadka_open_listeners", help).expect("it is registered once")
});

/// The node logs a warning if its certificate expires within this time.
const WARNING_TIME: Duration = Duration::from_secs(30 * 86_400);

/// How often `gryadka-etcd` repeats the warning that its certificate expires soon.
const WARNING_INTERVAL: Duration = Duration::from_hours(1);

/// How often `gryadka-etcd` checks for replaced certificate files.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// The deployment's certificate files, if it uses TLS.
pub fn tls_files(deployment: &Deployment) -> Option<Files> {
    let TlsFiles { cert, key, ca } = deployment.tls.clone()?;
    Some(Files { authorities: ca, own: Some((cert, key)) })
}

/// The certificates and the users of a node. Clones share them.
#[derive(Clone)]
pub struct Security {
    node: String,
    /// The names of the known nodes, including this one.
    nodes: Vec<String>,
    /// The node's certificates, if its listeners use TLS.
    pub tls: Option<Tls>,
    users: Option<(PathBuf, SharedUsers)>,
}

/// Makes this process's outgoing connections use the deployment's certificates and the token from
/// the environment. Returns the certificates.
pub fn secure_connections(deployment: &Deployment) -> Result<Option<Tls>, StartError> {
    let tls = tls_files(deployment).map(Tls::load).transpose();
    let tls = tls.map_err(unusable)?;
    client::secure(client::Security { tls: tls.clone(), token: env::var(TOKEN_VARIABLE).ok() });
    Ok(tls)
}

/// Validates a deployment's users and certificates for a node called `name`. Returns warnings.
pub fn check_security(deployment: &Deployment, name: &str) -> Result<Vec<String>, StartError> {
    let tls = tls_files(deployment).map(Tls::load).transpose().map_err(unusable)?;
    let users = read_users(deployment)?;
    let Some(tls) = tls else { return Ok(Vec::new()) };
    tls.set_removed_users(Vec::from_iter(users.removed()));
    tls.set_names(users.names(), certificate::node_names(deployment));
    let mut warnings = certificate::require(&tls, deployment, name).map_err(unusable)?;
    warnings.extend(tls.expires().and_then(expiry_warning));
    Ok(warnings)
}

fn read_users(deployment: &Deployment) -> Result<Users, StartError> {
    deployment.users.as_deref().map_or(Ok(Users::default()), Users::load).map_err(unusable)
}

fn unusable(error: impl ToString) -> StartError {
    StartError::Security(error.to_string())
}

fn expiry_warning(end: SystemTime) -> Option<String> {
    let date = humantime::format_rfc3339_seconds(end);
    match end.duration_since(SystemTime::now()) {
        Ok(left) if left > WARNING_TIME => None,
        Ok(_) => Some(format!("the certificate expires soon, at {date}: renew it or its CA")),
        Err(_) => Some(format!("the certificate expired at {date}: renew it or its CA")),
    }
}

/// Reloads the certificates of `gryadka-etcd` whenever their files change.
pub async fn reload_when_replaced(context: Arc<Context>) {
    let (config, node) = (&context.config, &context.config.deployment.node);
    let all = [("client", config.client_tls.clone()), ("peer", config.peer_tls.clone())];
    let all: Vec<_> = all.into_iter().filter_map(|(name, tls)| Some((name, tls?))).collect();
    let report = || {
        let earliest = all.iter().filter_map(|(_, tls)| tls.expires()).min();
        earliest.inspect(|end| report_expiry(node, *end)).map(next_warning)
    };
    let mut due = report();
    while !all.is_empty() {
        tokio::time::sleep(RELOAD_INTERVAL).await;
        if due.is_some_and(|due| due <= SystemTime::now()) {
            due = report().or(Some(SystemTime::now() + WARNING_INTERVAL));
        }
        let mut has_reloaded = false;
        for (name, tls) in all.clone() {
            // A slow volume must not stall the event loop.
            match tokio::task::spawn_blocking(move || tls.reload_if_changed()).await {
                Ok(Some(Ok(()))) => {
                    log::info!("{node}: reloaded the {name} certificates");
                    has_reloaded = true;
                }
                Ok(Some(Err(error))) => {
                    log::warn!("{node}: keeping the previous {name} certificates: {error}");
                }
                Ok(None) | Err(_) => {}
            }
        }
        // Report the expiry only after both reloads, or it could warn of a replaced certificate.
        if has_reloaded {
            due = report();
        }
    }
}

fn next_warning(end: SystemTime) -> SystemTime {
    let (now, expired) = (SystemTime::now(), end + Duration::from_secs(1));
    let regular = (now + WARNING_INTERVAL).max(end - WARNING_TIME);
    if now < expired { regular.min(expired) } else { regular }
}

fn report_expiry(node: &str, end: SystemTime) {
    let since_1970 = end.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    CERTIFICATE_END.set(since_1970.as_secs() as i64);
    let date = humantime::format_rfc3339_seconds(end);
    match expiry_warning(end) {
        None => log::info!("{node}: the certificate is valid until {date}"),
        Some(warning) => log::warn!("{node}: {warning}"),
    }
}

impl Security {
    /// No certificates and no users, for a node whose endpoints have their own certificates.
    pub fn none(node: &str) -> Security {
        Security { node: node.to_owned(), nodes: Vec::new(), tls: None, users: None }
    }

    /// Loads the certificates and users. The process's connections use them from then on.
    pub fn load(deployment: &Deployment) -> Result<Security, StartError> {
        let tls = secure_connections(deployment)?;
        let (node, users) = (&deployment.node, read_users(deployment)?);
        let users = deployment.users.clone().map(|path| (path, SharedUsers::new(users)));
        let mut security = Security { node: node.clone(), nodes: Vec::new(), tls, users };
        security.add_nodes(certificate::node_names(deployment));
        if let Some(tls) = &security.tls {
            match certificate::require(tls, deployment, node) {
                Ok(warnings) => warnings.iter().for_each(|warning| log::warn!("{node}: {warning}")),
                Err(error) if certificate::purpose(deployment) == Purpose::Peer => {
                    return Err(unusable(error));
                }
                // Without peers, only log the error: clients may verify against a different CA.
                Err(error) => log::error!("{node}: {error}"),
            }
        }
        security.tell();
        let open = deployment.open_listeners();
        OPEN_LISTENERS.set(open.len() as i64);
        for address in open {
            log::warn!(
                "{node}: insecure: anyone who can reach {address} can use it without authentication"
            );
        }
        Ok(security)
    }

    /// Guards a replica that started as the only member, and so may have a server-only certificate.
    /// With such a certificate, this fails if the replica has gained members, and blocks new ones.
    pub async fn guard_members(
        &self,
        deployment: &Deployment,
        replica: &Replica,
        service: &mut Service,
    ) -> Result<(), StartError> {
        let Some(tls) = self.tls.clone().filter(|_| certificate::starts_alone(deployment)) else {
            return Ok(());
        };
        let deployment = deployment.clone();
        let check = move || certificate::require_for_members(&tls, &deployment);
        if replica.has_other_members().await {
            check().map_err(unusable)?;
        }
        if let Backend::Raft(raft) = &mut service.backend {
            raft.before_adding = Arc::new(check);
        }
        Ok(())
    }

    /// Returns the users from the users file, or `None` if the node has no such file.
    pub fn users(&self) -> Option<SharedUsers> {
        self.users.as_ref().map(|(_, users)| users.clone())
    }

    /// Reloads the certificates and users on every SIGHUP.
    pub async fn reload_at(self, mut hangup: Signal) {
        while hangup.recv().await.is_some() {
            self.reload().await;
        }
    }

    /// Rereads the certificates and users. After an error, the previous ones stay in use.
    async fn reload(&self) {
        let node = &self.node;
        match self.tls.as_ref().map(Tls::reload) {
            Some(Ok(())) => self.tell(),
            Some(Err(error)) => log::error!("{node}: keeping the previous certificates: {error}"),
            None => {}
        }
        let Some((path, users)) = &self.users else { return };
        match Users::load(path) {
            Ok(read) => {
                let (count, applied) = (read.names().len(), users.replace(read));
                self.share_names();
                applied.await;
                log::info!("{node}: {count} users in {}", path.display());
                let target = format!("{count} users in {}", path.display());
                service::clients::audit::record_own("ReloadUsers", target, "done");
            }
            Err(error) => log::error!("{node}: keeping the previous users: {error}"),
        }
    }

    /// Adds known node names. Their certificates are accepted even without extendedKeyUsage.
    pub fn add_nodes(&mut self, names: impl IntoIterator<Item = String>) {
        self.nodes.extend(names);
        self.share_names();
    }

    /// Lets the TLS layer distinguish the certificates of users and nodes.
    fn share_names(&self) {
        let Some(tls) = &self.tls else { return };
        let users = self.users.as_ref().map(|(_, users)| users.names());
        let (current, removed) = users.unwrap_or_default();
        // In this order, a user who has just been removed is in one of the lists throughout.
        tls.set_removed_users(removed);
        tls.set_names(current, self.nodes.clone());
    }

    /// Logs the certificate's expiry and updates its metric.
    fn tell(&self) {
        if let Some(end) = self.tls.as_ref().and_then(Tls::expires) {
            report_expiry(&self.node, end);
        }
    }
}
