//! Connects `gryadka-etcd --rehearse`, a trial conversion of a running etcd's data, to the etcd
//! member on this host. It uses the member's advertised client URL, and the credentials in
//! etcdctl's environment variables.

use std::env;
use std::path::PathBuf;
use std::time::Duration;

use client::Security;
use client::v3::{Code, Status, etcd_error, prefix_range};
use comparison::Server;
use config::etcd::addresses::urls;
use config::etcd::certificates::Authorities;
use config::etcd::raw_settings::RawSettings;
use etcd_proto::{Error, RangeRequest, StatusRequest};
use gryadka::process::parse_duration;
use net::tls::{Files, Policy, Tls, system_bundle};

use crate::plan::Plan;

pub struct Connection {
    pub url: String,
    pub security: Security,
    timeout: Duration,
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

impl Connection {
    /// Reads the URL from etcd's settings (`given`), and the credentials from the environment. The
    /// member's own CA and certificate apply where etcdctl's variables name none.
    pub fn new(plan: &Plan, given: &RawSettings) -> Result<Connection, String> {
        let mut urls = urls(given, "advertise-client-urls")?.into_iter();
        let url = urls.find(|url| url.to_string().starts_with("http"));
        let url = url.ok_or("--rehearse needs an http or https URL in --advertise-client-urls")?;
        let tls = url.is_tls.then(|| load_certificates(plan)).transpose()?;
        let token = variable("ETCDCTL_USER").map(|user| {
            let password = variable("ETCDCTL_PASSWORD");
            match (&password, user.split_once(':')) {
                (None, Some((name, password))) => Security::login_token(name, password),
                _ => Security::login_token(&user, &password.unwrap_or_default()),
            }
        });
        let url = url.to_string();
        if token.is_some() && !Security::may_send_token_to(&url) {
            return Err(format!(
                "the password is not sent to {url}, which has no TLS; to send it anyway, set \
                 GRYADKA_PLAINTEXT_TOKEN=1"
            ));
        }
        let timeout = variable("ETCDCTL_COMMAND_TIMEOUT").map(|it| parse_duration(&it)).transpose();
        let timeout = timeout.map_err(|why| format!("ETCDCTL_COMMAND_TIMEOUT: {why}"))?;
        let security = Security { tls, token };
        Ok(Connection { url, security, timeout: timeout.unwrap_or(Server::REQUEST_TIMEOUT) })
    }

    /// Asks a learner for its leader. A learner serves no login, so etcd may reject this.
    pub async fn leader_of_learner(&self) -> Option<u64> {
        let mut server = Server::connect(&self.url, &self.security, self.timeout).await.ok()?;
        Some(server.read(async |client| client.call(StatusRequest {}).await).await.ok()?.leader)
    }

    /// Connects and logs in. Fails unless the URL leads to the member with this ID.
    pub async fn open(&self, member: u64) -> Result<Server, String> {
        let server = Server::connect(&self.url, &self.security, self.timeout).await;
        let mut server = server.map_err(|error| format!("{error}; {CREDENTIALS}"))?;
        // Read any one key, to test the credentials and to get the member's ID from the header.
        let probe = RangeRequest { key: prefix_range("").0, ..RangeRequest::default() };
        let response = server.read(async |client| client.call(probe.clone()).await).await;
        match response.map_err(|status| self.failure(&status))?.header.unwrap_or_default().member_id
        {
            id if id == member => Ok(server),
            id => Err(format!("{} is member {id:x}, but this is member {member:x}", self.url)),
        }
    }

    /// Describes a failed call, with advice if the credentials may be the cause.
    pub fn failure(&self, status: &Status) -> String {
        let is_denied = matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated)
            || matches!(etcd_error(status), Error::UserEmpty | Error::AuthFailed)
            || self.security.tls.is_some() && status.code() == Code::Unavailable;
        let remedy = if is_denied { format!("; {CREDENTIALS}") } else { String::new() };
        format!("{}: {}{remedy}", self.url, status.message())
    }
}

const CREDENTIALS: &str = "--rehearse calls etcd as root, with ETCDCTL_CACERT, ETCDCTL_CERT, \
                           ETCDCTL_KEY, ETCDCTL_USER and ETCDCTL_PASSWORD";

fn load_certificates(plan: &Plan) -> Result<Tls, String> {
    let (path, members) = (|name| variable(name).map(PathBuf::from), plan.client_tls.as_ref());
    let trusted = members.and_then(|it| match &it.authorities {
        Authorities::File(file) => Some(file.clone()),
        Authorities::System | Authorities::Unused => None,
    });
    // A member without a CA does not ask for a certificate.
    let own = members.filter(|_| trusted.is_some()).map(|it| it.own.clone());
    let own = path("ETCDCTL_CERT").zip(path("ETCDCTL_KEY")).or(own);
    let authorities = path("ETCDCTL_CACERT").or(trusted).or_else(system_bundle);
    let files = Files { authorities: authorities.ok_or(CREDENTIALS)?, own };
    let mut policy = Policy::default();
    let skips = variable("ETCDCTL_INSECURE_SKIP_TLS_VERIFY");
    policy.trusts_any_server = skips.and_then(|it| config::parse_flag(&it)) == Some(true);
    Tls::load_with(files, policy).map_err(|error| error.to_string())
}
