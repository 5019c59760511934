//! TLS for a process: its certificate, and whom it trusts, which may be replaced while
//! connections last.
//!
//! One authority signs for a cluster. It signs two kinds of certificates: with that of a
//! *node* a process can serve under the node's name, and with that of a *client* it can
//! only ask. [`Caller::is_node`] distinguishes them, and [`Tls::require`] applies the same
//! rules to the process's own certificate.

mod authority;
mod caller;
mod diagnosis;
mod error;
mod fields;
mod nodes;
mod pem_file;
mod policy;
#[cfg(test)]
mod policy_tests;
mod provider;
mod signer;
#[cfg(test)]
mod third_party_tests;
mod validation;

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, RwLock};
use std::time::SystemTime;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use tokio::sync::watch;

#[doc(hidden)]
pub use authority::self_sign;
pub use authority::{Authority, Holder};
pub use caller::Caller;
#[doc(hidden)]
pub use diagnosis::{hosts, rejection};
pub use error::TlsError;
use nodes::Names;
use pem_file::{Stamp, certificates, private_key};
use policy::Restricted;
#[doc(hidden)]
pub use policy::{ClientCertificates, Policy, Versions};
use provider::provider;
use validation::Chain;
pub use validation::Purpose;

/// Where a process has its certificates: files in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// Those of the authorities that it trusts.
    pub authorities: PathBuf,
    /// Its own, with those between it and an authority behind it, and the private key.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// The certificates of a process. Clones share them.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Shared>);

// Part of the API since f643916. The watch channel lacks them, but holds only a counter.
impl UnwindSafe for Tls {}
impl RefUnwindSafe for Tls {}

#[derive(Debug)]
struct Shared {
    files: Files,
    policy: Policy,
    /// The files as they were before they were last read.
    stamps: Mutex<Vec<Option<Stamp>>>,
    loaded: RwLock<Arc<Loaded>>,
    names: RwLock<Arc<Names>>,
    /// The purpose and names that a reloaded certificate must have.
    required: RwLock<Option<(Purpose, Vec<String>)>>,
    /// Counts changes of `loaded` and `names`.
    generation: watch::Sender<u64>,
}

/// What connections use that begin now.
#[derive(Debug)]
struct Loaded {
    own: Option<Arc<CertifiedKey>>,
    /// Replaces `own` on outgoing connections.
    outgoing: Option<Arc<CertifiedKey>>,
    authorities: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
    client_verifier: Arc<dyn ClientCertVerifier>,
    /// For those who serve; none without a certificate of its own.
    servers: Option<Servers>,
}

#[derive(Debug)]
struct Servers {
    for_nodes: Arc<ServerConfig>,
    for_all: Arc<ServerConfig>,
    with_http2: Arc<ServerConfig>,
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
        Tls::load_with(files, Policy::default())
    }

    /// As [`Tls::load`], with other rules.
    #[doc(hidden)]
    pub fn load_with(files: Files, policy: Policy) -> Result<Tls, TlsError> {
        let stamps = Mutex::new(stamps(&files, &policy));
        let loaded = RwLock::new(Arc::new(Loaded::read(&files, &policy)?));
        let (names, required, generation) = Default::default();
        Ok(Tls(Arc::new(Shared { files, policy, stamps, loaded, names, required, generation })))
    }

    /// [Reloads](Tls::reload) if a file has changed since the last attempt.
    #[doc(hidden)]
    pub fn reload_if_changed(&self) -> Option<Result<(), TlsError>> {
        let current = stamps(&self.0.files, &self.0.policy);
        let last =
            std::mem::replace(&mut *self.0.stamps.lock().expect(UNPOISONED), current.clone());
        (current != last).then(|| self.reload())
    }

    /// Reads the files again. After an error, the previous certificates stay in use.
    pub fn reload(&self) -> Result<(), TlsError> {
        let loaded = Arc::new(Loaded::read(&self.0.files, &self.0.policy)?);
        if let Some((purpose, names)) = &*self.0.required.read().expect(UNPOISONED) {
            self.0.validate(&loaded, *purpose, names)?;
        }
        *self.0.loaded.write().expect(UNPOISONED) = loaded;
        self.0.generation.send_modify(|generation| *generation += 1);
        Ok(())
    }

    /// Verifies the chain, validity period, usages and `names` of this process's certificate, if
    /// it has one. After a success, every [reload](Tls::reload) must pass the same check.
    pub fn require(&self, purpose: Purpose, names: Vec<String>) -> Result<(), TlsError> {
        self.0.validate(&self.0.loaded(), purpose, &names)?;
        *self.0.required.write().expect(UNPOISONED) = Some((purpose, names));
        Ok(())
    }

    /// Whether this process's certificate is valid for a name or IP address.
    pub fn has_name(&self, name: &str) -> bool {
        self.0.loaded().chain().is_some_and(|chain| fields::has_name(chain.leaf, name))
    }

    /// Sets the known users and nodes. A certificate that names a user and no node does not pass
    /// as a node, even if it lists `serverAuth`. One without extendedKeyUsage passes only if it
    /// names a node and no user. Node certificates issued by [`Authority`] always pass.
    pub fn set_names(&self, users: Vec<String>, nodes: Vec<String>) {
        *self.0.names.write().expect(UNPOISONED) = Arc::new(Names { users, nodes });
        self.0.generation.send_modify(|generation| *generation += 1);
    }

    /// Changes whenever outgoing connections should be reopened, to be verified again.
    pub fn generation(&self) -> u64 {
        *self.0.generation.borrow()
    }

    /// Completes when an accepted connection that presented `chain` must be closed, because a
    /// reload no longer trusts it. Never completes for an empty chain.
    pub fn distrusted(&self, chain: &[CertificateDer<'_>]) -> impl Future<Output = Error> + use<> {
        let chain: Vec<_> = chain.iter().map(|it| it.clone().into_owned()).collect();
        let (shared, mut changes) = (self.0.clone(), self.0.generation.subscribe());
        let was_node = chain.first().is_some_and(|leaf| shared.names().is_node(leaf));
        async move {
            let Some((leaf, others)) = chain.split_first() else {
                return std::future::pending().await;
            };
            // The first pass covers a reload during the handshake.
            loop {
                let verifier = shared.loaded().client_verifier.clone();
                if let Err(error) = verifier.verify_client_cert(leaf, others, UnixTime::now()) {
                    return error;
                }
                if shared.names().is_node(leaf) != was_node {
                    return CertificateError::InvalidPurpose.into();
                }
                changes.changed().await.expect("`shared` holds the sender");
            }
        }
    }

    /// For connections to others, those after a [reload](Tls::reload) too.
    pub fn client(&self) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(self.0.policy.provider());
        let builder = builder.with_protocol_versions(&self.0.policy.versions());
        let builder = builder.expect("the policy was checked when the files were read");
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

    /// Like [`Tls::server`] for [`Callers::All`], but clients that offer only HTTP/2 get that.
    pub fn server_with_http2(&self) -> Option<Arc<ServerConfig>> {
        self.0.loaded().servers.as_ref().map(|servers| servers.with_http2.clone())
    }

    /// Who has shown these certificates on a connection that was accepted.
    pub fn caller(&self, certificates: &[CertificateDer<'_>]) -> Option<Caller> {
        Caller::new(certificates, self.0.loaded().verifier.clone(), self.0.names())
    }

    /// When its own certificate or one of its issuers expires. None if it has no certificate, or
    /// an untrusted one.
    pub fn expires(&self) -> Option<SystemTime> {
        self.0.loaded().chain()?.expires()
    }
}

const UNPOISONED: &str = "nothing panics while it is held";

fn stamps(files: &Files, policy: &Policy) -> Vec<Option<Stamp>> {
    let pairs = files.own.iter().chain(&policy.outgoing).flat_map(|(cert, key)| [cert, key]);
    pairs.chain([&files.authorities]).chain(&policy.revocations).map(|it| Stamp::of(it)).collect()
}

fn certified_key(certificate: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    let (chain, read) = (certificates(certificate)?, private_key(key)?);
    CertifiedKey::from_der(chain, read, &provider()).map(Arc::new).map_err(|error| match error {
        Error::InconsistentKeys(_) => {
            TlsError::new(key, format!("is not the key of {}", certificate.display()))
        }
        error => TlsError::new(key, error),
    })
}

impl Loaded {
    fn chain(&self) -> Option<Chain<'_>> {
        let (leaf, intermediates) = self.own.as_ref()?.cert.split_first()?;
        Some(Chain { leaf, intermediates, authorities: &self.authorities })
    }

    fn read(files: &Files, policy: &Policy) -> Result<Loaded, TlsError> {
        let path = &files.authorities;
        let failed = |error: Error| TlsError::new(path, error);
        let mut roots = RootCertStore::empty();
        let authorities = certificates(path)?;
        for certificate in &authorities {
            roots.add(certificate.clone()).map_err(failed)?;
        }
        let (roots, provider) = (Arc::new(roots), policy.provider());
        let builder = ServerConfig::builder_with_provider(provider.clone());
        let builder = builder.with_protocol_versions(&policy.versions()).map_err(failed)?;
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let verifier = verifier.map_err(|error| TlsError::new(path, error))?;
        let clients = |is_optional| -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
            let chains =
                WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
            let chains = if is_optional { chains.allow_unauthenticated() } else { chains };
            let chains = chains.build().map_err(|error| TlsError::new(path, error))?;
            Ok(Arc::new(Restricted { chains, policy: policy.clone(), revoked: policy.revoked()? }))
        };
        let client_verifier = clients(false)?;
        let outgoing = policy.outgoing.as_ref().map(|(cert, key)| certified_key(cert, key));
        let outgoing = outgoing.transpose()?;
        let Some((certificate, key)) = &files.own else {
            let (own, servers) = (None, None);
            return Ok(Loaded { own, outgoing, authorities, verifier, client_verifier, servers });
        };
        let own = certified_key(certificate, key)?;
        let server = |verifier| {
            let resolver = Arc::new(SingleCertAndKey::from(own.clone()));
            let builder = builder.clone().with_client_cert_verifier(verifier);
            let mut config = builder.with_cert_resolver(resolver);
            config.alpn_protocols = vec![b"http/1.1".to_vec()];
            // A session that is resumed shows no certificate, which may have ended since.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Arc::new(config)
        };
        let for_all = server(match policy.client_certificates {
            ClientCertificates::Optional => clients(true)?,
            ClientCertificates::Required => client_verifier.clone(),
            ClientCertificates::Ignored => WebPkiClientVerifier::no_client_auth(),
        });
        let mut with_http2 = for_all.clone();
        Arc::make_mut(&mut with_http2).alpn_protocols.push(b"h2".to_vec());
        let servers =
            Some(Servers { for_nodes: server(client_verifier.clone()), for_all, with_http2 });
        Ok(Loaded { own: Some(own), outgoing, authorities, verifier, client_verifier, servers })
    }
}

impl Shared {
    fn validate(
        &self,
        loaded: &Loaded,
        purpose: Purpose,
        names: &[String],
    ) -> Result<(), TlsError> {
        let (Some(chain), Some((path, _))) = (loaded.chain(), &self.files.own) else {
            return Ok(());
        };
        chain.validate(purpose, names, &self.names()).map_err(|why| TlsError::new(path, why))
    }

    fn names(&self) -> Arc<Names> {
        self.names.read().expect(UNPOISONED).clone()
    }

    fn loaded(&self) -> Arc<Loaded> {
        self.loaded.read().expect(UNPOISONED).clone()
    }
}

impl ResolvesClientCert for Shared {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let loaded = self.loaded();
        loaded.outgoing.clone().or_else(|| loaded.own.clone())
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
        if self.policy.trusts_any_server {
            return Ok(ServerCertVerified::assertion());
        }
        let (verifier, names) = (&self.loaded().verifier, self.names());
        let verified = verifier.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        )?;
        self.policy.check_names(end_entity)?;
        match names.is_empty() || names.is_node(end_entity) {
            true => Ok(verified),
            false => Err(Error::General(
                "not a node certificate: it needs serverAuth and must not name a user".into(),
            )),
        }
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
    use std::time::Duration;

    use rustls::{ClientConnection, ServerConnection};

    use super::*;

    pub(crate) const DAY: Duration = Duration::from_secs(86_400);

    /// A directory with an authority, the node p1 and the client ann.
    pub(crate) fn directory() -> tempfile::TempDir {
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

    pub(crate) fn load(directory: &Path, name: Option<&str>) -> Tls {
        let own = name.map(|name| {
            (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")))
        });
        Tls::load(Files { authorities: directory.join("ca.pem"), own }).unwrap()
    }

    /// Has one connect to the other under a name, and gives whom the server sees.
    pub(crate) fn connect(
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
