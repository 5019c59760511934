//! Distinguishes node certificates from user certificates, which the same CA signs.

use rustls::pki_types::CertificateDer;

use super::fields::{AltNames, common_name, parse};

/// Names that [`Authority`](crate::Authority) puts in every node certificate.
pub(crate) const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The users and nodes that a process knows. Other nodes may join later.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub users: Vec<String>,
    pub nodes: Vec<String>,
}

impl Names {
    /// Whether no names are known, as in command-line tools. They then do not require a server to
    /// present a node certificate.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.nodes.is_empty()
    }

    /// Whether a certificate is a node's, not a user's. The caller verifies the chain and the name.
    pub fn is_node(&self, leaf: &CertificateDer<'_>) -> bool {
        let Some(parsed) = parse(leaf) else { return false };
        let own = AltNames::of(leaf);
        let has_any = |names: &[String]| names.iter().any(|name| own.has(name));
        let names_user = || {
            has_any(&self.users) || common_name(leaf).is_some_and(|name| self.users.contains(&name))
        };
        match (parsed.subject_alternative_name(), parsed.extended_key_usage()) {
            // Some CAs give every certificate serverAuth, so check the names too. A node's name
            // wins over a user's, so that a user with the same name cannot lock the node out.
            (Ok(Some(_)), Ok(Some(usages))) if usages.value.server_auth => {
                LOOPBACK_NAMES.iter().all(|name| own.has(name))
                    || has_any(&self.nodes)
                    || !names_user()
            }
            // A missing extension permits every usage (RFC 5280 §4.2.1.12), and openssl omits it
            // for users too. So require a node's name: an unknown name may be a removed user's.
            (Ok(Some(_)), Ok(usages)) if usages.as_ref().is_none_or(|it| it.value.any) => {
                has_any(&self.nodes) && !names_user()
            }
            _ => false,
        }
    }
}
