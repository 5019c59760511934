//! Translates etcd's TLS flags for `gryadka-etcd`, the server that takes them. Clients and peers
//! have separate flags, and each set is a `Side`. `plan` checks them without I/O, and
//! `Certificates::load` then reads the files.

use std::path::{Path, PathBuf};
use std::time::Duration;

use log::Level;
use net::tls;
use net::tls::{ClientCertificates, Files, Policy, Tls, Versions};

use crate::etcd::addresses::Url;
use crate::etcd::raw_settings::{Note, RawSettings, invalid};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Client,
    Peer,
}

impl Side {
    fn name(self) -> &'static str {
        if self == Side::Peer { "peer" } else { "client" }
    }

    /// The name of a setting on this side. Only the peer side's settings have a prefix.
    fn setting(self, name: &str) -> String {
        if self == Side::Peer { format!("peer-{name}") } else { name.to_owned() }
    }
}

/// One side's TLS configuration, before any file is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificates {
    /// The paths of this member's certificate and of its private key.
    pub own: (PathBuf, PathBuf),
    /// With auto-TLS, the hosts and the validity period of the self-signed certificate.
    pub generated: Option<(Vec<String>, Duration)>,
    pub authorities: Authorities,
    pub policy: Policy,
}

/// The CAs against which the other end's certificate is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authorities {
    File(PathBuf),
    System,
    /// The other end's certificate is not verified.
    Unused,
}

/// Derives one side's TLS configuration. Returns `None` if none of its `urls` uses https and it has
/// no certificate for calling peers.
///
/// The rule behind the errors is that a requested check of callers must never silently admit
/// everybody. Two kinds of check can be requested: callers must present a certificate
/// (`is_required`), and it must have an allowed name or not be revoked (`is_restricted`). On https,
/// a restriction needs required certificates, and those need a CA file. Neither check applies on
/// plain HTTP. That is a warning if the operator has chosen it, and otherwise an error
/// (`require_chosen_urls`).
pub fn plan(
    given: &RawSettings,
    (side, urls): (Side, &[Url]),
    data_dir: &Path,
    notes: &mut Vec<Note>,
) -> Result<Option<Certificates>, String> {
    let (name, is_peer) = (side.name(), side == Side::Peer);
    let own = pair(given, &side.setting("cert-file"), &side.setting("key-file"))?;
    let ca = given.path(&side.setting("trusted-ca-file"));
    // Whether callers must present a certificate. As in etcd, a CA file implies that.
    let is_required = given.is_on(&side.setting("client-cert-auth")) || ca.is_some();
    let is_generated = given.is_on(&side.setting("auto-tls")) && own.is_none();
    let mut policy = policy(given, side, is_required)?;
    let serves_tls = urls.iter().any(|it| it.is_tls);
    // A self-signed certificate names the hosts of the https URLs, or of all URLs if none is https.
    let hosts =
        Vec::from_iter(urls.iter().filter(|it| it.is_tls == serves_tls).map(|it| it.host.clone()));
    let is_restricted =
        policy.revocations.is_some() || !policy.common_names.is_empty() || !policy.hosts.is_empty();
    if is_required || is_restricted {
        require_chosen_urls(given, side)?;
    }
    if own.is_some() || is_required || is_generated || is_restricted {
        for url in urls.iter().filter(|url| !url.is_tls) {
            let line = format!("{url} is plain HTTP, so the {name} TLS settings do not protect it");
            notes.push((Level::Warn, line));
        }
    }
    // Even a member with plain HTTP URLs needs TLS to call members that have moved to https. A
    // generated certificate is useless for that if peers must verify it.
    let calls_peers = is_peer && (own.is_some() || is_generated && !is_required);
    if !serves_tls && !calls_peers {
        return Ok(None);
    }
    if serves_tls && is_restricted && !is_required {
        let why = format!("is required to restrict or revoke {name} certificates");
        return Err(invalid(&side.setting("trusted-ca-file"), why));
    }
    if is_generated && is_peer && is_required {
        let why = "peers cannot verify generated certificates; use --peer-cert-file, or drop \
                   --peer-client-cert-auth and --peer-trusted-ca-file";
        return Err(invalid("peer-auto-tls", why));
    }
    // With auto-TLS each peer signs its own certificate, so no CA could verify it.
    policy.trusts_any_server = is_generated && is_peer;
    let authorities = match ca {
        Some(file) => Authorities::File(file),
        None if is_required && serves_tls => {
            let why = format!(
                "is required with --{}; to admit certificates from every public CA, name the \
                 system's bundle",
                side.setting("client-cert-auth")
            );
            return Err(invalid(&side.setting("trusted-ca-file"), why));
        }
        // Callers are not verified from here on. Only the peer side also makes calls, and must
        // verify the servers that it reaches.
        None if is_peer && !is_generated => Authorities::System,
        None => Authorities::Unused,
    };
    let years = given.number("self-signed-cert-validity");
    let (own, generated) = match own {
        Some(own) => (own, None),
        None if !is_generated => {
            let why = format!("is required for https, or --{}", side.setting("auto-tls"));
            return Err(invalid(&side.setting("cert-file"), why));
        }
        None if !(1..=1000).contains(&years) => {
            return Err(invalid("self-signed-cert-validity", "expected 1 to 1000 years"));
        }
        None => {
            // etcd's own files stay untouched, so that a rollback to etcd works.
            let directory = data_dir.join("fixtures").join(format!("gryadka-{name}"));
            let validity = Duration::from_hours(years * 365 * 24);
            ((directory.join("cert.pem"), directory.join("key.pem")), Some((hosts, validity)))
        }
    };
    Ok(Some(Certificates { own, generated, authorities, policy }))
}

/// Rejects a side that must check certificates, but would listen at its default URL, which is plain
/// HTTP. An explicit `http://` URL is accepted as deliberate, as during a move to TLS.
fn require_chosen_urls(given: &RawSettings, side: Side) -> Result<(), String> {
    let listen = format!("listen-{}-urls", side.name());
    let advertise = match side {
        Side::Client => "advertise-client-urls",
        Side::Peer => "initial-advertise-peer-urls",
    };
    if given.has(&listen) || given.has(advertise) && !given.text(advertise).contains("https://") {
        return Ok(());
    }
    let why = format!(
        "is required, because its default, {}, would admit {}s without the certificates that the \
         settings ask for; give an https URL, or an http URL if you mean that",
        given.text(&listen),
        side.name()
    );
    Err(invalid(&listen, why))
}

fn pair(given: &RawSettings, cert: &str, key: &str) -> Result<Option<(PathBuf, PathBuf)>, String> {
    match (given.path(cert), given.path(key)) {
        (Some(_), None) => Err(invalid(key, format!("is required with --{cert}"))),
        (None, Some(_)) => Err(invalid(cert, format!("is required with --{key}"))),
        (cert, key) => Ok(cert.zip(key)),
    }
}

fn policy(given: &RawSettings, side: Side, is_required: bool) -> Result<Policy, String> {
    let (mut policy, name) = (Policy::default(), side.name());
    policy.client_certificates =
        if is_required { ClientCertificates::Required } else { ClientCertificates::Ignored };
    policy.revocations = given.path(&format!("{name}-crl-file"));
    policy.common_names = given.list(&format!("{name}-cert-allowed-cn"));
    policy.hosts = given.list(&format!("{name}-cert-allowed-hostname"));
    if side == Side::Peer {
        policy.outgoing = pair(given, "peer-client-cert-file", "peer-client-key-file")?;
    }
    let version = |name| given.choice(name, &[("TLS1.2", 2), ("TLS1.3", 3)]);
    policy.versions = match (version("tls-min-version")?, version("tls-max-version")?) {
        (2, 2) => Versions::Only12,
        (2, 3) => Versions::Both,
        (3, 3) => Versions::Only13,
        _ => return Err(invalid("tls-max-version", "is below --tls-min-version")),
    };
    policy.cipher_suites = given.list("cipher-suites");
    Ok(policy)
}

/// Checks `--cipher-suites`. Unsupported suites are safe to omit, as long as one suite remains.
pub fn check_cipher_suites(given: &RawSettings, notes: &mut Vec<Note>) -> Result<(), String> {
    let mut suites = given.list("cipher-suites");
    // Skip the suites of TLS 1.3. As in Go, they are always offered.
    suites.retain(|name| !name.starts_with("TLS_AES_") && !name.starts_with("TLS_CHACHA20_"));
    let (offered, lacking): (Vec<_>, Vec<_>) =
        suites.iter().partition(|name| Policy::has_cipher_suite(name));
    let needs_one = !lacking.is_empty() || given.text("tls-max-version") == "TLS1.2";
    if offered.is_empty() && given.has("cipher-suites") && needs_one {
        let why = "lists no supported suite; add one with ECDHE and either GCM or CHACHA20";
        return Err(invalid("cipher-suites", why));
    }
    if !lacking.is_empty() {
        notes.push((Level::Warn, format!("--cipher-suites: not offering {lacking:?}")));
    }
    Ok(())
}

impl Certificates {
    /// Reads the certificate files, after generating the self-signed ones if auto-TLS needs them.
    pub fn load(self) -> Result<Tls, String> {
        let Certificates { own: (cert, key), generated, authorities, policy } = self;
        if let Some((hosts, validity)) = generated {
            tls::self_sign(&hosts, validity, (&cert, &key)).map_err(|error| error.to_string())?;
        }
        let authorities = match authorities {
            Authorities::File(file) => file,
            Authorities::System => system_bundle()?,
            // `Tls` needs some CA, although this policy never consults it.
            Authorities::Unused => cert.clone(),
        };
        let files = Files { authorities, own: Some((cert, key)) };
        Tls::load_with(files, policy).map_err(|error| error.to_string())
    }
}

fn system_bundle() -> Result<PathBuf, String> {
    let why = "this system has no CA bundle; set --peer-trusted-ca-file";
    tls::system_bundle().ok_or_else(|| why.to_owned())
}
