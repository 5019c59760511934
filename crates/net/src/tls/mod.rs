//! A process's TLS certificates and trusted CAs, which can be reloaded while connections are open.
//! Read `Tls` in this file first. `Authority` issues certificates, and `Caller` identifies a
//! client.
//!
//! One CA signs two kinds of certificates for a cluster. A *node* certificate lets a process serve
//! under the node's name, and a *client* certificate only lets it connect. [`Caller::is_node`]
//! distinguishes them, and [`Tls::require`] applies the same rules to the process's own
//! certificate.
//!
//! Certificates from other tools are accepted or rejected as by Go, and so by etcd: see `trust`.

#![warn(missing_docs)]

mod algorithms;
mod authority;
mod caller;
mod certificate_fields;
mod current;
mod diagnosis;
mod error;
mod go_compatibility;
mod ipv6_alias;
mod loaded;
mod node_names;
mod pem_file;
mod policy;
#[cfg(test)]
mod policy_tests;
mod provider;
mod reload;
#[cfg(test)]
mod reload_tests;
mod signer;
mod system_roots;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod third_party_tests;
mod trust;
mod validation;
mod verifiers;

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, RwLock};
use std::time::SystemTime;

#[doc(hidden)]
pub use authority::self_sign;
pub use authority::{Authority, Holder};
pub use caller::Caller;
use certificate_fields::AltNames;
#[doc(hidden)]
pub use certificate_fields::Issuance;
use current::{Shared, UNPOISONED};
#[doc(hidden)]
pub use diagnosis::{hosts, rejection, unusable_authorities};
pub use error::TlsError;
#[doc(hidden)]
pub use ipv6_alias::ipv6_alias;
pub use loaded::Files;
use loaded::Loaded;
use node_names::Names;
#[doc(hidden)]
pub use policy::{ClientCertificates, Policy, Versions};
use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, ClientConfig, Error, ServerConfig};
#[doc(hidden)]
pub use system_roots::system_bundle;
pub use validation::Purpose;
use validation::{Chain, Expectation};
use x509_parser::certificate::X509Certificate;

/// The certificates of a process. Clones share them.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Shared>);

// `Tls` keeps these traits, because they are part of its public API. The watch channel inside lacks
// them, but it holds only a counter, which a panic cannot leave inconsistent.
impl UnwindSafe for Tls {}
impl RefUnwindSafe for Tls {}

/// Which clients may connect to a listener.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Callers {
    /// Only clients with a certificate from a trusted CA.
    Certified,
    /// All clients. A client that presents a certificate is identified by it.
    All,
}

impl Tls {
    /// Reads the certificates, the key and the trusted CAs from their files.
    pub fn load(files: Files) -> Result<Tls, TlsError> {
        Tls::load_with(files, Policy::default())
    }

    /// Reads the certificates, the key and the trusted CAs, and applies `policy` to connections.
    #[doc(hidden)]
    pub fn load_with(files: Files, policy: Policy) -> Result<Tls, TlsError> {
        let stamps = Mutex::new(reload::stamps(&files, &policy));
        let loaded = RwLock::new(Arc::new(Loaded::read(&files, &policy)?));
        let (names, expected, problem, generation) = Default::default();
        let shared = Shared { files, policy, stamps, loaded, names, expected, problem, generation };
        Ok(Tls(Arc::new(shared)))
    }

    /// Verifies the chain, validity period, usages and `names` of this process's certificate, if it
    /// has one. After a success for [`Purpose::Peer`], a [reload](Tls::reload) rejects new files
    /// that fail this check, and keeps the current ones.
    pub fn require(&self, purpose: Purpose, names: Vec<String>) -> Result<(), TlsError> {
        let (loaded, expected) = (
            self.0.loaded(),
            Expectation { purpose, names, checks_callers: false, passed: Vec::new() },
        );
        let checks = self.0.checks(Some(&expected), (&loaded.keys, &loaded.trust));
        checks.into_iter().collect::<Result<(), _>>()?;
        if purpose == Purpose::Peer {
            self.expect_peers(expected.names, false);
        }
        Ok(())
    }

    /// Makes a [reload](Tls::reload) reject new files that fail a peer's check which the current
    /// files pass. Peers call this process at `names`. With `checks_callers`, they also look for
    /// one of those names in its certificate when it calls them.
    pub fn expect_peers(&self, names: Vec<String>, checks_callers: bool) {
        let (purpose, loaded) = (Purpose::Peer, self.0.loaded());
        let mut expected = Expectation { purpose, names, checks_callers, passed: Vec::new() };
        let checks = self.0.checks(Some(&expected), (&loaded.keys, &loaded.trust));
        expected.passed = checks.iter().map(Result::is_ok).collect();
        *self.0.expected.write().expect(UNPOISONED) = Some(expected);
    }

    /// Whether this process's certificate is valid for a name or IP address.
    pub fn has_name(&self, name: &str) -> bool {
        self.0.loaded().leaf().is_some_and(|leaf| AltNames::of(leaf).has(name))
    }

    /// Sets the known users and nodes. A certificate that names a user and no node does not pass
    /// as a node, even if it lists `serverAuth`. One without extendedKeyUsage passes only if it
    /// names a node and no user.
    pub fn set_names(&self, users: Vec<String>, nodes: Vec<String>) {
        let loaded = self.0.loaded();
        // If this node's certificate has a single name, other nodes' certificates may have one too.
        let has_one_name = loaded.leaf().is_some_and(|leaf| AltNames::of(leaf).count() == 1);
        self.change_names(|names| Names { users, nodes, has_one_name, ..names });
    }

    /// Sets the removed users, whose certificates do not pass as nodes either.
    pub fn set_removed_users(&self, removed_users: Vec<String>) {
        self.change_names(|names| Names { removed_users, ..names });
    }

    fn change_names(&self, change: impl FnOnce(Names) -> Names) {
        let mut names = self.0.names.write().expect(UNPOISONED);
        *names = Arc::new(change(Names::clone(&names)));
        drop(names);
        self.0.generation.send_modify(|generation| *generation += 1);
    }

    /// A counter that rises whenever open connections should be verified again.
    pub fn generation(&self) -> u64 {
        *self.0.generation.borrow()
    }

    /// Whether the current CAs and names would have admitted a server that presented `chain` for
    /// `name` at `time`.
    pub fn trusts(&self, chain: &[CertificateDer<'_>], name: &ServerName, time: UnixTime) -> bool {
        let verify = |(leaf, others)| self.0.verify_server_cert(leaf, others, name, &[], time);
        chain.split_first().is_some_and(|chain| verify(chain).is_ok())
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
            // Keep the time fixed, so that only a reload can close the connection, and not an
            // expiry.
            let time = UnixTime::now();
            // Verify before the first wait, in case a reload happened during the handshake.
            loop {
                let verifier = shared.loaded().client_verifier.clone();
                if let Err(error) = verifier.verify_client_cert(leaf, others, time) {
                    return error;
                }
                if shared.names().is_node(leaf) != was_node {
                    return CertificateError::InvalidPurpose.into();
                }
                changes.changed().await.expect("`shared` holds the sender");
            }
        }
    }

    /// The configuration for outgoing connections. It stays valid after a [reload](Tls::reload).
    pub fn client(&self) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(self.0.policy.provider());
        let builder = builder.with_protocol_versions(&self.0.policy.versions());
        let builder = builder.expect("the policy was checked when the files were read");
        let builder = builder.dangerous().with_custom_certificate_verifier(self.0.clone());
        let mut config = builder.with_client_cert_resolver(self.0.clone());
        // Resumption is off, because a resumed session presents no certificate to verify.
        config.resumption = Resumption::disabled();
        Arc::new(config)
    }

    /// The current configuration for an incoming connection. `None` if the process has no
    /// certificate.
    pub fn server(&self, callers: Callers) -> Option<Arc<ServerConfig>> {
        let loaded = self.0.loaded();
        loaded.servers.as_ref().map(|servers| match callers {
            Callers::Certified => servers.for_nodes.clone(),
            Callers::All => servers.for_all.clone(),
        })
    }

    /// Like [`Tls::server`] for [`Callers::All`], but clients that offer HTTP/2 get that.
    pub fn server_with_http2(&self) -> Option<Arc<ServerConfig>> {
        self.0.loaded().servers.as_ref().map(|servers| servers.with_http2.clone())
    }

    /// Identifies the client that presented these certificates on an accepted connection.
    pub fn caller(&self, certificates: &[CertificateDer<'_>]) -> Option<Caller> {
        Caller::new(certificates, self.0.loaded().trust.clone(), self.0.names())
    }

    /// The earliest expiry of this process's certificates and their issuers. `None` if it has none.
    pub fn expires(&self) -> Option<SystemTime> {
        self.earliest(certificate_fields::expiry)
    }

    /// When the first of those certificates should have been renewed.
    pub fn renewal_deadline(&self) -> Option<SystemTime> {
        self.earliest(certificate_fields::renewal_deadline)
    }

    fn earliest(&self, time: fn(&X509Certificate<'_>) -> SystemTime) -> Option<SystemTime> {
        let loaded = self.0.loaded();
        loaded.keys.chains().filter_map(|it| Chain::new(it, &loaded.trust).earliest(time)).min()
    }
}
