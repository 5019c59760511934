//! The TLS certificates and tokens of clients, and the HTTP clients that are built with them. A
//! process has one default set of credentials, and a connection may have its own instead.

use std::env;
use std::net::IpAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use actix_service::fn_service;
use actix_tls::connect::{ConnectInfo, Connection};
use awc::http::Uri;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use net::tcp::connect_timeout;
use net::tcp::destination::Destination;
use net::tcp::progress::WatchedSocket;
use net::tls::{Files, Tls, TlsError, ipv6_alias};
use os::address::Address;

/// The environment variable that names the PEM file of the trusted CAs.
pub(crate) const AUTHORITIES_VARIABLE: &str = "GRYADKA_CACERT";
const CERTIFICATE_VARIABLE: &str = "GRYADKA_CERT";
const KEY_VARIABLE: &str = "GRYADKA_KEY";
/// The environment variable with the user's token.
pub const TOKEN_VARIABLE: &str = "GRYADKA_TOKEN";
/// With the value 1, tokens are also sent over plain HTTP to other hosts.
const PLAINTEXT_VARIABLE: &str = "GRYADKA_PLAINTEXT_TOKEN";
/// Credentials, for the whole process ([`secure`]) or for one connection
/// ([`Connection::with_security`](crate::Connection::with_security)).
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The trusted CAs, and the client's certificate if it has one. Required for https.
    pub tls: Option<Tls>,
    /// The token that authenticates the user.
    pub token: Option<String>,
}

impl Security {
    /// Reads the credentials from the environment. `GRYADKA_CACERT`, `GRYADKA_CERT` and
    /// `GRYADKA_KEY` name files, and `GRYADKA_TOKEN` is the token itself.
    pub fn from_environment() -> Result<Security, TlsError> {
        let path = |name| env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
        let own = path(CERTIFICATE_VARIABLE).zip(path(KEY_VARIABLE));
        let files = path(AUTHORITIES_VARIABLE).map(|authorities| Files { authorities, own });
        let token = env::var(TOKEN_VARIABLE).ok().filter(|token| !token.is_empty());
        Ok(Security { tls: files.map(Tls::load).transpose()?, token })
    }
}

/// A [`Security`] in the form that connections use.
#[derive(Clone)]
struct Prepared {
    /// The certificates from which `tls` was built.
    source: Option<Tls>,
    tls: Option<Arc<rustls::ClientConfig>>,
    token: Option<String>,
}

impl From<Security> for Prepared {
    fn from(Security { tls, token }: Security) -> Self {
        // A token read from a file may have a line end or a byte order mark.
        let token = token.map(|token| os::text::without_mark(&token).trim().to_owned());
        let token = token.filter(|token| !token.is_empty());
        Prepared { tls: tls.as_ref().map(Tls::client), source: tls, token }
    }
}

static PREPARED: RwLock<Prepared> = RwLock::new(Prepared { source: None, tls: None, token: None });

/// Sets the credentials of all clients in this process that have none of their own.
pub fn secure(security: Security) {
    *PREPARED.write().unwrap_or_else(PoisonError::into_inner) = security.into();
}

fn prepared() -> impl Deref<Target = Prepared> {
    PREPARED.read().unwrap_or_else(PoisonError::into_inner)
}

/// The credentials of one client. The default uses the process-wide credentials.
#[derive(Clone, Default)]
pub(crate) struct Credentials(Option<Arc<Prepared>>);

impl Credentials {
    /// Credentials that do not fall back on the process-wide credentials.
    pub(crate) fn own(security: &Security) -> Self {
        Credentials(Some(Arc::new(security.clone().into())))
    }

    fn read<T>(&self, read: impl FnOnce(&Prepared) -> T) -> T {
        match &self.0 {
            Some(own) => read(own),
            None => read(&prepared()),
        }
    }

    pub(crate) fn tls(&self) -> Option<Arc<rustls::ClientConfig>> {
        self.read(|prepared| prepared.tls.clone())
    }

    /// The `Authorization` header for a URL. The token is sent only over TLS or loopback, unless
    /// the environment allows plain text.
    pub(crate) fn authorization(&self, url: &str) -> Option<String> {
        self.read(|prepared| {
            let token = prepared.token.as_ref().filter(|_| Security::may_send_token_to(url))?;
            Some(if basic_login(token).is_some() {
                token.clone()
            } else {
                format!("Bearer {token}")
            })
        })
    }

    pub(crate) fn http_client(&self, bounds: Bounds) -> awc::Client {
        self.tcp_client(bounds, Destination::default(), None)
    }

    /// Builds an HTTP client that records each connection's address in `destination`.
    ///
    /// awc always enforces `bounds.connect`. `nearby_limit` adds a connect timeout within that,
    /// which grows for a host that is known to be far, up to `LONGEST_LIMIT`. The DNS lookup gets a
    /// little less than `nearby_limit`, or than `bounds.connect` without it, so that a slow lookup
    /// is reported as such.
    fn tcp_client(
        &self,
        bounds: Bounds,
        destination: Destination,
        nearby_limit: Option<Duration>,
    ) -> awc::Client {
        let lookup_limit = connect_timeout::lookup_limit(nearby_limit.unwrap_or(bounds.connect));
        let connect = fn_service(move |target: ConnectInfo<Uri>| {
            let destination = destination.clone();
            async move {
                let (host, port) = (target.hostname(), target.port());
                let connecting = destination.connect(host, port, lookup_limit);
                let socket = match nearby_limit {
                    Some(limit) => {
                        connect_timeout::connect_within(limit, host, port, connecting).await?
                    }
                    None => connecting.await?,
                };
                Ok(Connection::new(for_handshake(target.request()), WatchedSocket::new(socket)))
            }
        });
        let mut connector = awc::Connector::new()
            .connector(connect)
            .limit(bounds.connections)
            .timeout(bounds.connect)
            .handshake_timeout(bounds.handshake)
            .conn_keep_alive(bounds.idle)
            .conn_lifetime(Duration::MAX);
        if let Some(tls) = self.tls() {
            connector = connector.rustls_0_23(tls);
        }
        let client = awc::Client::builder().connector(connector);
        client.disable_timeout().disable_redirects().finish()
    }
}

/// The URL at which to call a peer that is listed at `url`. Either all nodes of a cluster have
/// certificates or none does, so a node with certificates always uses TLS.
pub fn peer_url(url: &str) -> String {
    match Address::parse(url) {
        Some(address) if prepared().tls.is_some() => format!("https://{}", address.authority()),
        _ => url.to_owned(),
    }
}

/// Returns a number that changes when the process reloads its certificates ([`Tls::generation`]).
#[doc(hidden)]
pub fn tls_generation() -> Option<u64> {
    prepared().source.as_ref().map(Tls::generation)
}

impl Security {
    /// The certificates that were given to [`secure`].
    #[doc(hidden)]
    pub fn tls_of_process() -> Option<Tls> {
        prepared().source.clone()
    }

    /// Returns a Basic token with exactly this password, for etcd's users or a users file.
    #[doc(hidden)]
    pub fn login_token(name: &str, password: &str) -> String {
        // The first colon ends the name (RFC 7617).
        let name = name.replace(':', "%3A");
        format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
    }

    /// Whether the process has a token, and sends it to this URL.
    #[doc(hidden)]
    pub fn sends_token_to(url: &str) -> bool {
        Credentials::default().authorization(url).is_some()
    }

    /// Whether requests to this URL carry the token.
    #[doc(hidden)]
    pub fn may_send_token_to(url: &str) -> bool {
        stays_secret(url) || env::var_os(PLAINTEXT_VARIABLE).is_some_and(|value| value == "1")
    }
}

/// The `NAME:PASSWORD` in a [`Security::login_token`].
pub(crate) fn basic_login(token: &str) -> Option<String> {
    let decoded = STANDARD.decode(token.strip_prefix("Basic ")?).ok()?;
    String::from_utf8(decoded).ok().filter(|login| login.contains(':'))
}

/// The limits of an [`http_client`].
pub struct Bounds {
    /// The maximum number of connections.
    pub connections: usize,
    /// The connect timeout, including the DNS lookup.
    pub connect: Duration,
    /// The timeout of the TLS handshake.
    pub handshake: Duration,
    /// How long an idle connection is kept.
    pub idle: Duration,
}

/// An HTTP client with the certificates of the process. The caller sets request timeouts.
pub fn http_client(bounds: Bounds) -> awc::Client {
    Credentials::default().http_client(bounds)
}

/// Like [`http_client`], but records in `destination` which address each connection reached. The
/// connect timeout is extended beyond `bounds.connect` for a host that is known to be far away.
#[doc(hidden)]
pub fn http_client_to(destination: &Destination, bounds: Bounds) -> awc::Client {
    let nearby_limit = Some(bounds.connect);
    // Raise awc's fixed timeout, so that the one that adapts to the host always expires first.
    let bounds = Bounds { connect: bounds.connect + connect_timeout::LONGEST_LIMIT, ..bounds };
    Credentials::default().tcp_client(bounds, destination.clone(), nearby_limit)
}

/// The process's TLS settings, and the server name for a handshake with `target`.
pub fn handshake_settings(target: &Uri) -> Option<(Arc<rustls::ClientConfig>, String)> {
    let name = for_handshake(target).host().unwrap_or_default().to_owned();
    Some((Credentials::default().tls()?, name))
}

/// A URI whose host can be the server name of a TLS handshake with `target`. rustls rejects an IPv6
/// address in brackets, so that is replaced by an alias, which the verifier maps back.
pub(crate) fn for_handshake(target: &Uri) -> Uri {
    let bracketed = target.host().and_then(|host| host.strip_prefix('['));
    // Certificates do not contain zone IDs.
    let address = bracketed.and_then(|host| host.split([']', '%']).next()?.parse().ok());
    let alias = address.and_then(|address| format!("https://{}", ipv6_alias(address)).parse().ok());
    alias.unwrap_or_else(|| target.clone())
}

/// Whether a URL uses TLS or stays on this machine. It uses the HTTP client's parser, so that both
/// agree on the host.
fn stays_secret(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let host = uri.host().unwrap_or_default();
    let address: Result<IpAddr, _> = host.trim_matches(['[', ']']).parse();
    uri.scheme_str() == Some("https")
        || host == "localhost"
        || address.is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// The scheme for an address that has none.
pub(crate) fn usual_scheme() -> &'static str {
    match env::var_os(AUTHORITIES_VARIABLE).is_some_and(|path| !path.is_empty()) {
        true => "https",
        false => "http",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_leaves_the_machine_encrypted_alone() {
        for url in
            ["https://node-1:1", "http://127.0.0.9:1", "http://[::1]:1", "http://localhost:1"]
        {
            assert!(stays_secret(url), "{url}");
        }
        for url in ["http://node-1:1", "http://10.0.0.1:1", "http://localhost.evil:1"] {
            assert!(!stays_secret(url), "{url}");
        }
    }
}
