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
use pem_file::Stamp;
#[doc(hidden)]
pub use policy::{ClientCertificates, Policy, Versions};
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, ClientConfig, Error, ServerConfig};
#[doc(hidden)]
pub use system_roots::system_bundle;
pub use validation::Purpose;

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
        self.0.loaded().chain().is_some_and(|chain| AltNames::of(chain.leaf).has(name))
    }

    /// Sets the known users and nodes. A certificate that names a user and no node does not pass
    /// as a node, even if it lists `serverAuth`. One without extendedKeyUsage passes only if it
    /// names a node and no user.
    pub fn set_names(&self, users: Vec<String>, nodes: Vec<String>) {
        let loaded = self.0.loaded();
        let has_one_name = loaded.chain().is_some_and(|it| AltNames::of(it.leaf).count() == 1);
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

    /// A counter that rises whenever outgoing connections should be reopened and verified again.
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
            // Verify before the first wait, in case a reload happened during the handshake.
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
        let loaded = self.0.loaded();
        let keys = loaded.own.iter().chain(&loaded.outgoing);
        keys.filter_map(|it| loaded.chain_of(it)?.expires()).min()
    }
}

fn stamps(files: &Files, policy: &Policy) -> Vec<Option<Stamp>> {
    let pairs = files.own.iter().chain(&policy.outgoing).flat_map(|(cert, key)| [cert, key]);
    pairs.chain([&files.authorities]).chain(&policy.revocations).map(|it| Stamp::of(it)).collect()
}
