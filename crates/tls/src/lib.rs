//! TLS for a process: its certificate, and whom it trusts, which may be replaced while
//! connections last.
//!
//! One authority signs for a cluster. It signs two kinds of certificates: with that of a
//! *node* a process can serve under the node's name, and with that of a *client* it can
//! only ask. On both ends of a connection, a certificate belongs to a node only if it
//! explicitly lists `serverAuth` and does not identify a user ([`Caller::is_node`]).

mod authority;
mod caller;
mod nodes;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, RwLock};
use std::time::{Duration, SystemTime};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, WebPkiServerVerifier};
use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};

pub use authority::{Authority, Holder};
pub use caller::Caller;
use nodes::Names;

/// Where a process has its certificates: files in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// Those of the authorities that it trusts.
    pub authorities: PathBuf,
    /// Its own, with those between it and an authority behind it, and the private key.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}: {why}", .path.display())]
pub struct TlsError {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub why: String,
}

impl TlsError {
    fn new(path: &Path, why: impl ToString) -> Self {
        TlsError { path: path.to_path_buf(), why: why.to_string() }
    }
}

/// The certificates of a process. Clones share them.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    files: Files,
    loaded: RwLock<Arc<Loaded>>,
    names: RwLock<Arc<Names>>,
}

/// What connections use that begin now.
#[derive(Debug)]
struct Loaded {
    own: Option<Arc<CertifiedKey>>,
    verifier: Arc<WebPkiServerVerifier>,
    /// For those who serve; none without a certificate of its own.
    servers: Option<Servers>,
}

#[derive(Debug)]
struct Servers {
    for_nodes: Arc<ServerConfig>,
    for_all: Arc<ServerConfig>,
}

/// Who may connect to a listener.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Callers {
    /// Whoever shows a certificate of the authority.
    Certified,
    /// Everybody. Who shows a certificate is known by it.
    All,
}

impl Tls {
    /// Reads the files.
    pub fn load(files: Files) -> Result<Tls, TlsError> {
        let loaded = RwLock::new(Arc::new(Loaded::read(&files)?));
        Ok(Tls(Arc::new(Shared { files, loaded, names: RwLock::default() })))
    }

    /// Reads them again. Connections that are there go on; after an error, so does all.
    pub fn reload(&self) -> Result<(), TlsError> {
        let loaded = Arc::new(Loaded::read(&self.0.files)?);
        if self.check_node_certificate().is_ok() {
            loaded.check_node_certificate(&self.0.files)?;
        }
        *self.0.loaded.write().expect(UNPOISONED) = loaded;
        Ok(())
    }

    /// Fails if this process has a certificate without `serverAuth`, which nodes and tools
    /// would reject as a user's. Expiry and the issuer are not checked.
    pub fn check_node_certificate(&self) -> Result<(), TlsError> {
        self.0.loaded().check_node_certificate(&self.0.files)
    }

    /// Sets the known users and nodes for new connections. A certificate that names a user
    /// and no node does not pass as a node, even if it lists `serverAuth`. Node certificates
    /// issued by [`Authority`] always pass.
    pub fn set_names(&self, users: Vec<String>, nodes: Vec<String>) {
        *self.0.names.write().expect(UNPOISONED) = Arc::new(Names { users, nodes });
    }

    /// For connections to others, those after a [reload](Tls::reload) too.
    pub fn client(&self) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().expect("ring has both");
        let builder = builder.dangerous().with_custom_certificate_verifier(self.0.clone());
        let mut config = builder.with_client_cert_resolver(self.0.clone());
        // A session that is resumed shows no certificate.
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }

    /// For a connection that comes now. None without a certificate of its own.
    pub fn server(&self, callers: Callers) -> Option<Arc<ServerConfig>> {
        let loaded = self.0.loaded();
        loaded.servers.as_ref().map(|servers| match callers {
            Callers::Certified => servers.for_nodes.clone(),
            Callers::All => servers.for_all.clone(),
        })
    }

    /// Who has shown these certificates on a connection that was accepted.
    pub fn caller(&self, certificates: &[CertificateDer<'_>]) -> Option<Caller> {
        Caller::new(certificates, self.0.loaded().verifier.clone(), self.0.names())
    }

    /// Until when its own certificate is good. None if it has none, or one that its
    /// authorities do not know.
    pub fn expires(&self) -> Option<SystemTime> {
        let loaded = self.0.loaded();
        let (first, others) = loaded.own.as_ref()?.cert.split_first()?;
        // Who checks it says until when it was good, if that is over.
        let never = UnixTime::since_unix_epoch(Duration::from_secs(u32::MAX.into()) * 60);
        let name = ServerName::try_from("localhost").expect("a name");
        match loaded.verifier.verify_server_cert(first, others, &name, &[], never) {
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext {
                not_after, ..
            })) => Some(SystemTime::UNIX_EPOCH + Duration::from_secs(not_after.as_secs())),
            Ok(_) | Err(_) => None,
        }
    }
}

const UNPOISONED: &str = "nothing panics while it is held";

/// That of ring: the other one that rustls has takes as long to build as half of the rest.
/// Without the group P-384: a handshake with that takes ten times as long, and all other
/// connections of a node wait.
#[expect(deprecated, reason = "it has no algorithms against quantum computers")]
fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![X25519, SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}

impl Loaded {
    fn check_node_certificate(&self, files: &Files) -> Result<(), TlsError> {
        let (Some(own), Some((path, _))) = (&self.own, &files.own) else { return Ok(()) };
        match own.cert.first().and_then(|leaf| nodes::lists_server_auth(leaf, UnixTime::now())) {
            Some(false) => Err(TlsError::new(
                path,
                "not a node certificate; reissue it with gryadkactl certs, or with \
                 extendedKeyUsage=serverAuth,clientAuth",
            )),
            Some(true) | None => Ok(()),
        }
    }

    fn read(files: &Files) -> Result<Loaded, TlsError> {
        let path = &files.authorities;
        let failed = |error: Error| TlsError::new(path, error);
        let mut roots = RootCertStore::empty();
        for certificate in certificates(path)? {
            roots.add(certificate).map_err(failed)?;
        }
        let (roots, provider) = (Arc::new(roots), provider());
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let verifier = verifier.map_err(|error| TlsError::new(path, error))?;
        let Some((certificate, key)) = &files.own else {
            return Ok(Loaded { own: None, verifier, servers: None });
        };
        let chain = certificates(certificate)?;
        let read = PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable(key, error))?;
        let own = CertifiedKey::from_der(chain, read, &provider).map_err(|error| match error {
            Error::InconsistentKeys(_) => {
                TlsError::new(key, format!("is not the key of {}", certificate.display()))
            }
            error => TlsError::new(key, error),
        })?;
        let own = Arc::new(own);
        let clients =
            || WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let server = |verifier| {
            let builder = ServerConfig::builder_with_provider(provider.clone());
            let builder = builder.with_safe_default_protocol_versions().expect("ring has both");
            let resolver = Arc::new(SingleCertAndKey::from(own.clone()));
            let builder = builder.with_client_cert_verifier(verifier);
            let mut config = builder.with_cert_resolver(resolver);
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
            // A session that is resumed shows no certificate, which may have ended since.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Arc::new(config)
        };
        let built = |built: Result<_, rustls::server::VerifierBuilderError>| {
            built.map(server).map_err(|error| TlsError::new(path, error))
        };
        let for_nodes = built(clients().build())?;
        let for_all = built(clients().allow_unauthenticated().build())?;
        Ok(Loaded { own: Some(own), verifier, servers: Some(Servers { for_nodes, for_all }) })
    }
}

/// The certificates in a file, one at least.
fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(path).and_then(|found| found.collect());
    let found: Vec<_> = read.map_err(|error| unreadable(path, error))?;
    match found.is_empty() {
        true => Err(unreadable(path, pem::Error::NoItemsFound)),
        false => Ok(found),
    }
}

fn unreadable(path: &Path, error: pem::Error) -> TlsError {
    match error {
        pem::Error::Io(error) if error.kind() == io::ErrorKind::NotFound => {
            TlsError::new(path, "not found; create certificates with gryadkactl certs")
        }
        pem::Error::Io(error) => TlsError::new(path, format!("cannot be read: {error}")),
        pem::Error::NoItemsFound => {
            TlsError::new(path, "lacks the expected PEM certificate or key")
        }
        error => TlsError::new(path, format!("is not PEM: {error}")),
    }
}

impl Shared {
    fn names(&self) -> Arc<Names> {
        self.names.read().expect(UNPOISONED).clone()
    }

    fn loaded(&self) -> Arc<Loaded> {
        self.loaded.read().expect(UNPOISONED).clone()
    }
}

impl ResolvesClientCert for Shared {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.loaded().own.clone()
    }

    fn has_certs(&self) -> bool {
        self.loaded().own.is_some()
    }
}

impl ServerCertVerifier for Shared {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verifier = &self.loaded().verifier;
        verifier
            .verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
            .and_then(|verified| self.names().require_node(end_entity, now).map(|()| verified))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.loaded().verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.loaded().verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.loaded().verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rustls::{ClientConnection, ServerConnection};

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    /// A directory with an authority, the node p1 and the client ann.
    fn directory() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let at = |file: &str| directory.path().join(file);
        // What is there signs on another day too.
        let authority = || Authority::open(&at("ca.pem")).unwrap();
        let hosts = ["127.0.0.1".to_owned()];
        for (name, holder) in [
            ("p1", Holder::Node { name: "p1", hosts: &hosts }),
            ("ann", Holder::Client { name: "ann" }),
        ] {
            let (certificate, key) = (at(&format!("{name}.pem")), at(&format!("{name}.key")));
            authority().issue(&holder, 30 * DAY, (&certificate, &key)).unwrap();
        }
        directory
    }

    fn load(directory: &Path, name: Option<&str>) -> Tls {
        let own = name.map(|name| {
            (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")))
        });
        Tls::load(Files { authorities: directory.join("ca.pem"), own }).unwrap()
    }

    /// Has one connect to the other under a name, and gives whom the server sees.
    fn connect(
        client: &Tls,
        server: &Tls,
        callers: Callers,
        name: &'static str,
    ) -> Result<Option<Caller>, Error> {
        let name = ServerName::try_from(name).unwrap();
        let mut asking = ClientConnection::new(client.client(), name).unwrap();
        let mut answering = ServerConnection::new(server.server(callers).unwrap()).unwrap();
        for _ in 0..4 {
            let mut bytes = Vec::new();
            asking.write_tls(&mut bytes).unwrap();
            answering.read_tls(&mut &bytes[..]).unwrap();
            answering.process_new_packets()?;
            bytes.clear();
            answering.write_tls(&mut bytes).unwrap();
            asking.read_tls(&mut &bytes[..]).unwrap();
            asking.process_new_packets()?;
        }
        assert!(!asking.is_handshaking() && !answering.is_handshaking());
        Ok(answering.peer_certificates().and_then(|shown| server.caller(shown)))
    }

    #[test]
    fn nodes_and_clients_are_told_apart_by_their_certificates() {
        let directory = directory();
        let directory = directory.path();
        let [node, client, nobody] = [Some("p1"), Some("ann"), None].map(|n| load(directory, n));
        let caller = connect(&node, &node, Callers::Certified, "p1").unwrap().unwrap();
        assert!(caller.is_node("p1") && caller.is_node("p1") && caller.has_name("p1"));
        assert!(caller.is_any_node());
        assert!(!caller.is_node("p2") && !caller.is_node("") && !caller.has_name("ann"));
        let caller = connect(&client, &node, Callers::All, "127.0.0.1").unwrap().unwrap();
        assert!(caller.has_name("ann") && !caller.is_node("ann") && !caller.is_node("p1"));
        assert!(!caller.is_any_node());
        assert!(connect(&nobody, &node, Callers::All, "localhost").unwrap().is_none());
        assert!(connect(&nobody, &node, Callers::Certified, "p1").is_err());
        assert!(connect(&node, &node, Callers::All, "p2").is_err());
        assert!(client.server(Callers::All).is_some() && nobody.server(Callers::All).is_none());
        assert!(connect(&node, &client, Callers::All, "ann").is_err(), "a client cannot serve");
    }

    #[test]
    fn certificates_are_replaced_and_those_of_another_authority_are_refused() {
        let (ours, others) = (directory(), directory());
        let node = load(ours.path(), Some("p1"));
        let stranger = load(others.path(), Some("p1"));
        assert!(connect(&stranger, &node, Callers::Certified, "p1").is_err());
        assert!(connect(&node, &stranger, Callers::All, "p1").is_err());
        for file in ["ca.pem", "p1.pem", "p1.key"] {
            assert_eq!(node.reload().is_err(), file == "p1.key");
            fs::copy(others.path().join(file), ours.path().join(file)).unwrap();
        }
        assert!(connect(&node, &stranger, Callers::All, "p1").is_err(), "it goes on as before");
        node.reload().unwrap();
        let caller = connect(&node, &stranger, Callers::Certified, "p1").unwrap().unwrap();
        assert!(caller.is_node("p1"));
    }

    #[test]
    fn a_certificate_says_until_when_it_is_good() {
        let directory = directory();
        let left = |tls: &Tls| {
            let left = tls.expires().unwrap().duration_since(SystemTime::now()).unwrap();
            left.as_secs().div_ceil(86_400)
        };
        assert_eq!(left(&load(directory.path(), Some("p1"))), 30);
        assert_eq!(left(&load(directory.path(), Some("ann"))), 30);
        assert_eq!(load(directory.path(), None).expires(), None);
    }

    #[test]
    fn what_is_wrong_names_the_file() {
        let directory = directory();
        let at = |name: &str| directory.path().join(name);
        fs::write(at("empty.pem"), "").unwrap();
        let failure = |authorities: &str, certificate: &str, key: &str| {
            let own = Some((at(certificate), at(key)));
            let error = Tls::load(Files { authorities: at(authorities), own }).unwrap_err();
            error.to_string().replace(&format!("{}/", directory.path().display()), "")
        };
        for (files, expected) in [
            (["no.pem", "p1.pem", "p1.key"], "no.pem: not found; create certificates"),
            (
                ["empty.pem", "p1.pem", "p1.key"],
                "empty.pem: lacks the expected PEM certificate or key",
            ),
            (["ca.pem", "p1.key", "p1.key"], "p1.key: lacks the expected PEM certificate or key"),
            (["ca.pem", "p1.pem", "p1.pem"], "p1.pem: lacks the expected PEM certificate or key"),
            (["ca.pem", "p1.pem", "ann.key"], "ann.key: is not the key of p1.pem"),
        ] {
            let found = failure(files[0], files[1], files[2]);
            assert!(found.starts_with(expected), "{found}");
        }
    }
}
