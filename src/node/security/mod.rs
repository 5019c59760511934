//! A node's certificates and users. Both can be replaced while it runs: it reloads certificates when
//! their files change (`renewal`), and both on SIGHUP.
//!
//! The *deployment* is the node's settings, and the *users file* that it names lists users and
//! their roles. Both nodes and users may authenticate with certificates, so the TLS layer is given
//! their names to tell them apart.

mod certificate;
mod renewal;
mod users;

use std::env;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::LazyLock;

use client::TOKEN_VARIABLE;
use config::{Deployment, TlsFiles, Users};
use net::tls::{Files, Purpose, Tls};
use prometheus::{IntGauge, register_int_gauge};
use raft::Replica;
use renewal::{Renewals, expiry_warning};
use service::node::context::Context;
use service::{Backend, Service};
use tokio::signal::unix::Signal;
use users::SharedUsers;

use super::error::StartError;

/// The number of listeners that other machines can use without authentication.
static OPEN_LISTENERS: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Listeners that other machines can use without authentication.";
    register_int_gauge!("gryadka_open_listeners", help).expect("it is registered once")
});

/// The deployment's certificate files, if it uses TLS.
pub fn tls_files(deployment: &Deployment) -> Option<Files> {
    let TlsFiles { cert, key, ca } = deployment.tls.clone()?;
    Some(Files { authorities: ca, own: Some((cert, key)) })
}

/// The certificates and the users of a node. Clones share them.
#[derive(Clone)]
pub struct Security {
    context: Arc<Context>,
    /// The node's replica, whose member list says where peers call it.
    pub replica: Option<Replica>,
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
    warnings.extend(expiry_warning(&tls));
    Ok(warnings)
}

fn read_users(deployment: &Deployment) -> Result<Users, StartError> {
    deployment.users.as_deref().map_or(Ok(Users::default()), Users::load).map_err(unusable)
}

fn unusable(error: impl ToString) -> StartError {
    StartError::Security(error.to_string())
}

impl Security {
    /// Returns an empty `Security` for `gryadka-etcd`, the drop-in replacement for etcd. It has no
    /// users file, and its certificates are in the context's settings.
    pub fn for_endpoints(context: &Arc<Context>) -> Security {
        Security {
            context: context.clone(),
            replica: None,
            nodes: Vec::new(),
            tls: None,
            users: None,
        }
    }

    /// Loads the certificates and users. The process's connections use them from then on.
    pub fn load(context: &Arc<Context>) -> Result<Security, StartError> {
        let deployment = &context.config.deployment;
        let tls = secure_connections(deployment)?;
        let (node, users) = (&deployment.node, read_users(deployment)?);
        let users = deployment.users.clone().map(|path| (path, SharedUsers::new(users)));
        let mut security =
            Security { context: context.clone(), replica: None, nodes: Vec::new(), tls, users };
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

    /// Reloads the certificates when their files change, and the users too on every SIGHUP.
    pub async fn reload_at(self, mut hangup: Signal) {
        let mut renewals =
            Renewals::new(self.context.clone(), self.tls.clone(), self.replica.clone());
        loop {
            let is_forced = tokio::select! {
                Some(()) = hangup.recv() => true,
                () = renewals.pause() => false,
            };
            renewals.reload(is_forced).await;
            if is_forced {
                self.reload_users().await;
            }
        }
    }

    /// Rereads the users. After an error, the previous ones stay in use.
    async fn reload_users(&self) {
        let node = &self.context.config.deployment.node;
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
}
