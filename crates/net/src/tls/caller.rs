//! The identity of the client on an accepted connection.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use rustls::pki_types::{CertificateDer, UnixTime};

use super::certificate_fields;
use super::certificate_fields::AltNames;
use super::node_names::Names;
use super::trust::{Trust, Usage};

/// A client that has presented a certificate from a trusted CA.
pub struct Caller {
    certificate: CertificateDer<'static>,
    others: Vec<CertificateDer<'static>>,
    trust: Arc<Trust>,
    names: Arc<Names>,
    /// The cached result of `is_any_node`.
    is_any_node: OnceLock<bool>,
    alt_names: AltNames,
    common_name: Option<String>,
}

impl Caller {
    pub(crate) fn new(
        certificates: &[CertificateDer<'_>],
        trust: Arc<Trust>,
        names: Arc<Names>,
    ) -> Option<Caller> {
        let (first, others) = certificates.split_first()?;
        let certificate = first.clone().into_owned();
        let others = others.iter().map(|other| other.clone().into_owned()).collect();
        let (is_any_node, alt_names) = (OnceLock::new(), AltNames::of(first));
        let common_name = certificate_fields::common_name(first);
        Some(Caller { certificate, others, trust, names, is_any_node, alt_names, common_name })
    }

    /// Whether one of the certificate's subject alternative names covers `name`.
    pub fn has_name(&self, name: &str) -> bool {
        self.alt_names.has(name)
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

    /// Whether the caller is the node with this name, so its certificate could serve under that
    /// name. The result stays the same for the life of the connection.
    pub fn is_node(&self, name: &str) -> bool {
        self.is_any_node() && self.has_name(name)
    }

    /// Whether this is a node, whatever its name.
    pub fn is_any_node(&self) -> bool {
        let Caller { certificate, others, trust, names, .. } = self;
        *self.is_any_node.get_or_init(|| {
            names.is_node(certificate)
                && trust.verify(certificate, others, Usage::Server, UnixTime::now()).is_ok()
        })
    }
}
