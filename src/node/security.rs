//! What a node shows of itself, and whom it lets in. Both can be replaced while it runs:
//! SIGHUP has it read its certificates and its users again.

use std::cell::RefCell;
use std::env;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use prometheus::{IntGauge, register_int_gauge};
use tokio::signal::unix::Signal;

use super::error::StartError;
use crate::client::{self, TOKEN_VARIABLE};
use crate::config::{ConfigError, Deployment, TlsFiles, Users};
use crate::http::{Access, Route};
use crate::tls::{Files, Tls};

/// When its certificate ends, in seconds since 1970. There is none without a certificate.
static CERTIFICATE_END: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Expiry time of the node certificate, as a Unix timestamp.";
    register_int_gauge!("gryadka_certificate_end_timestamp_seconds", help)
        .expect("it is registered once")
});

/// How many of its listeners everybody on other machines may use.
static OPEN_LISTENERS: LazyLock<IntGauge> = LazyLock::new(|| {
    let help = "Listeners that other machines can use without authentication.";
    register_int_gauge!("gryadka_open_listeners", help).expect("it is registered once")
});

/// So long before the end of a certificate the log warns.
const WARNING_TIME: Duration = Duration::from_secs(30 * 86_400);

/// The files of its certificates, if a deployment has some.
pub fn tls_files(deployment: &Deployment) -> Option<Files> {
    let TlsFiles { cert, key, ca } = deployment.tls.clone()?;
    Some(Files { authorities: ca, own: Some((cert, key)) })
}

/// The certificates and the users of a node. Clones share them.
#[derive(Clone)]
pub struct Security {
    node: String,
    /// The nodes that the deployment names, this one included.
    nodes: Vec<String>,
    /// Its certificates, if its listeners speak TLS.
    pub tls: Option<Tls>,
    users: Option<(PathBuf, Rc<RefCell<Users>>)>,
}

/// Has this process connect with a deployment's certificates, which are returned, and the
/// token in the environment.
pub fn secure_connections(deployment: &Deployment) -> Result<Option<Tls>, StartError> {
    let tls = tls_files(deployment).map(Tls::load).transpose();
    let tls = tls.map_err(|error| StartError::Security(error.to_string()))?;
    client::secure(client::Security { tls: tls.clone(), token: env::var(TOKEN_VARIABLE).ok() });
    Ok(tls)
}

impl Security {
    /// Reads what the deployment names. All connections of the process use it from now on.
    pub fn load(deployment: &Deployment) -> Result<Security, StartError> {
        let tls = secure_connections(deployment)?;
        if let Some(Err(error)) = tls.as_ref().map(Tls::check_node_certificate) {
            let listen = &deployment.listen;
            if listen.peer.is_some() {
                return Err(StartError::Security(error.to_string()));
            }
            // Third-party clients still accept it.
            if listen.client.or(listen.admin).is_some() {
                log::error!("{}: {error}", deployment.node);
            }
        }
        let users = deployment.users.as_ref().map(|path| {
            let users = Users::load(path)?;
            Ok((path.clone(), Rc::new(RefCell::new(users))))
        });
        let users = users.transpose();
        let users = users.map_err(|error: ConfigError| StartError::Security(error.to_string()))?;
        let nodes = deployment.peers.keys().chain([&deployment.node]).cloned().collect();
        let security = Security { node: deployment.node.clone(), nodes, tls, users };
        security.share_names();
        security.tell();
        let open = deployment.open_listeners();
        OPEN_LISTENERS.set(open.len() as i64);
        for address in open {
            log::warn!("{}: insecure: everybody who reaches {address} may use it", security.node);
        }
        Ok(security)
    }

    /// Who may use a listener with these routes; none if everybody.
    pub fn access(&self, routes: &'static [Route]) -> Option<Access> {
        self.users.as_ref().map(|(_, users)| Access { users: users.clone(), routes })
    }

    /// Reads all again each time that the process gets this signal.
    pub async fn reload_at(self, mut hangup: Signal) {
        while hangup.recv().await.is_some() {
            self.reload();
        }
    }

    /// What cannot be read stays as it was.
    fn reload(&self) {
        let node = &self.node;
        match self.tls.as_ref().map(Tls::reload) {
            Some(Ok(())) => self.tell(),
            Some(Err(error)) => log::error!("{node}: keeping the previous certificates: {error}"),
            None => {}
        }
        let Some((path, users)) = &self.users else { return };
        match Users::load(path) {
            Ok(read) => {
                log::info!("{node}: {} users in {}", read.0.len(), path.display());
                users.replace(read);
                self.share_names();
            }
            Err(error) => log::error!("{node}: keeping the previous users: {error}"),
        }
    }

    /// Lets the TLS layer recognise the certificates of users.
    fn share_names(&self) {
        if let (Some(tls), Some((_, users))) = (&self.tls, &self.users) {
            tls.set_names(users.borrow().0.keys().cloned().collect(), self.nodes.clone());
        }
    }

    /// Says until when the certificate is good.
    fn tell(&self) {
        let Some(end) = self.tls.as_ref().and_then(Tls::expires) else { return };
        let since_1970 = end.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        CERTIFICATE_END.set(since_1970.as_secs() as i64);
        let (node, date) = (&self.node, humantime::format_rfc3339_seconds(end));
        match end.duration_since(SystemTime::now()) {
            Ok(left) if left > WARNING_TIME => {
                log::info!("{node}: the certificate is valid until {date}");
            }
            Ok(_) => log::warn!("{node}: the certificate expires soon, at {date}: renew it"),
            Err(_) => log::error!("{node}: the certificate expired at {date}: renew it"),
        }
    }
}
