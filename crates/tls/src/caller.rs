//! Who is at the other end of a connection that was accepted.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error};

use super::fields;
use super::nodes::Names;

/// Who has shown a certificate of the authority.
pub struct Caller {
    certificate: CertificateDer<'static>,
    others: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
    names: Arc<Names>,
    /// Whether it is a node, and which, once that was asked.
    is_any_node: OnceLock<bool>,
    node: OnceLock<String>,
    common_name: Option<String>,
}

impl Caller {
    pub(crate) fn new(
        certificates: &[CertificateDer<'_>],
        verifier: Arc<WebPkiServerVerifier>,
        names: Arc<Names>,
    ) -> Option<Caller> {
        let (first, others) = certificates.split_first()?;
        let certificate = first.clone().into_owned();
        let others = others.iter().map(|other| other.clone().into_owned()).collect();
        let (is_any_node, node) = (OnceLock::new(), OnceLock::new());
        let common_name = fields::common_name(first);
        Some(Caller { certificate, others, verifier, names, is_any_node, node, common_name })
    }

    /// Whether the certificate has this name.
    pub fn has_name(&self, name: &str) -> bool {
        fields::has_name(&self.certificate, name)
    }

    /// The common name (CN) of the certificate's subject.
    #[doc(hidden)]
    pub fn common_name(&self) -> Option<&str> {
        self.common_name.as_deref()
    }

    /// The user that a subject alternative name identifies, or else the common name (CN).
    pub fn user<'a, U>(&self, users: &'a BTreeMap<String, U>) -> Option<(&'a String, &'a U)> {
        let named = users.iter().find(|(name, _)| self.has_name(name));
        named.or_else(|| users.get_key_value(self.common_name.as_ref()?))
    }

    /// Whether this is the node of that name: it could serve under it. What was true stays
    /// so as long as the connection.
    pub fn is_node(&self, name: &str) -> bool {
        if self.node.get().is_some_and(|node| node == name) {
            return true;
        }
        let is_node = self.verify(name).is_ok();
        if is_node {
            self.node.get_or_init(|| name.to_owned());
        }
        is_node
    }

    /// Whether this is a node, whatever its name.
    pub fn is_any_node(&self) -> bool {
        use CertificateError::NotValidForNameContext;
        *self.is_any_node.get_or_init(|| match self.verify("localhost") {
            Ok(()) => true,
            // The name is looked at when all else is right.
            Err(error) => {
                matches!(error, Error::InvalidCertificate(NotValidForNameContext { .. }))
            }
        })
    }

    fn verify(&self, name: &str) -> Result<(), Error> {
        let name = ServerName::try_from(name).map_err(|error| Error::General(error.to_string()))?;
        let (certificate, others, now) = (&self.certificate, &self.others, UnixTime::now());
        if !self.names.is_node(certificate) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        self.verifier.verify_server_cert(certificate, others, &name, &[], now).map(|_| ())
    }
}
