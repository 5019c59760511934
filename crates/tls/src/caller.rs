//! Who is at the other end of a connection that was accepted.

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, Error};

use super::nodes::{self, Names};

/// Who has shown a certificate of the authority.
pub struct Caller {
    certificate: CertificateDer<'static>,
    others: Vec<CertificateDer<'static>>,
    verifier: Arc<WebPkiServerVerifier>,
    names: Arc<Names>,
    /// Whether it is a node, and which, once that was asked.
    is_any_node: OnceCell<bool>,
    node: RefCell<String>,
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
        let (is_any_node, node) = (OnceCell::new(), RefCell::default());
        Some(Caller { certificate, others, verifier, names, is_any_node, node })
    }

    /// Whether the certificate has this name.
    pub fn has_name(&self, name: &str) -> bool {
        nodes::has_name(&self.certificate, name)
    }

    /// Whether this is the node of that name: it could serve under it. What was true stays
    /// so as long as the connection.
    pub fn is_node(&self, name: &str) -> bool {
        if !name.is_empty() && *self.node.borrow() == name {
            return true;
        }
        let is_node = self.verify(name).is_ok();
        if is_node {
            name.clone_into(&mut self.node.borrow_mut());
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
        self.names.require_node(certificate, now)?;
        self.verifier.verify_server_cert(certificate, others, &name, &[], now).map(|_| ())
    }
}
