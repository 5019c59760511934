//! Distinguishes node certificates from user certificates, which the same CA signs.

use rustls::pki_types::CertificateDer;

use super::certificate_fields::{AltNames, common_name, parse};

/// Names that [`Authority`](crate::tls::Authority) puts in every node certificate.
pub(crate) const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The users and nodes that a process knows.
///
/// A caller need not be among the nodes: a node that was down while others were added must still
/// accept their calls, and a removed node must get a response that tells it so.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    pub users: Vec<String>,
    pub removed_users: Vec<String>,
    pub nodes: Vec<String>,
    /// Whether this node's own certificate has only one name, which then is its host too.
    pub has_one_name: bool,
}

impl Names {
    /// Whether no names are known, as in command-line tools. They then do not require a server to
    /// present a node certificate.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.nodes.is_empty()
    }

    /// Whether a caller's certificate is a node's, not a user's. This does not verify the chain.
    ///
    /// In a cluster with users, an unknown node's certificate must name a host besides the node,
    /// unless this cluster's nodes are named after their hosts. That excludes a user's certificate
    /// even if nobody remembers the user.
    pub fn is_node(&self, leaf: &CertificateDer<'_>) -> bool {
        let own = AltNames::of(leaf);
        let is_known = self.nodes.iter().any(|name| own.has(name));
        let has_users = !self.users.is_empty() || !self.removed_users.is_empty();
        (is_known || !has_users || own.count() > 1 || self.has_one_name) && self.may_serve(leaf)
    }

    /// Whether a node may serve with a certificate. This verifies neither the chain nor the host.
    pub fn may_serve(&self, leaf: &CertificateDer<'_>) -> bool {
        let Some(parsed) = parse(leaf) else { return false };
        let (own, common_name) = (AltNames::of(leaf), common_name(leaf));
        let is_known = self.nodes.iter().any(|name| own.has(name));
        let is_named = |user: &String| own.has(user) || common_name.as_ref() == Some(user);
        let names_user = || self.users.iter().any(is_named);
        let names_removed_user = || {
            let mut names = self.removed_users.iter();
            names.any(|name| is_named(name) && !LOOPBACK_NAMES.contains(&name.as_str()))
        };
        match (parsed.subject_alternative_name(), parsed.extended_key_usage()) {
            // Some CAs give every certificate serverAuth, so check the names too. A node's name
            // wins over a user's, so that a user with the same name cannot lock the node out.
            (Ok(Some(_)), Ok(Some(usages))) if usages.value.server_auth => {
                let is_generated = LOOPBACK_NAMES.iter().all(|name| own.has(name));
                is_known || !names_removed_user() && (is_generated || !names_user())
            }
            // A missing extension permits every usage (RFC 5280 §4.2.1.12), and openssl omits it
            // for users too. So require a node's name: an unknown name may be a removed user's.
            (Ok(Some(_)), Ok(usages)) if usages.as_ref().is_none_or(|it| it.value.any) => {
                is_known && !names_user()
            }
            _ => false,
        }
    }
}
