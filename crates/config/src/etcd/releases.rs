//! Which flags, variables and file keys each release of etcd reads. A release is named by its minor
//! version. The campaign `way-back` tries these tables on real etcd.

use crate::etcd::table::Setting;
use crate::etcd::yaml::SECTIONS;

/// The releases to which a member can go back.
pub const ALL: &[u8] = &[4, 5, 6, 7];

/// The flags that some release lacks: the releases that have the plain name, the releases that have
/// it after `experimental-`, and the names. A name that ends in `-` is a prefix. The first row wins.
#[rustfmt::skip]
const FLAGS: [(&[u8], &[u8], &str); 14] = [
    (&[], &[], "client-cert-allowed-cn next-cluster-version-compatible snapshot-catch-up-entries"),
    (&[], &[4, 5], "enable-v2v3"),
    (&[], &[4, 5, 6], "initial-corrupt-check enable-lease-"),
    (&[], &[5, 6], "compact-hash-check-enabled stop-grpc- txn-mode-"),
    (&[4], &[], "debug log-output log-package-levels"),
    (&[4, 5], &[], "enable-v2 proxy proxy-"),
    (&[4, 5, 6], &[], "discovery discovery-proxy"),
    (ALL, &[], "discovery-fallback discovery-srv discovery-srv-name"),
    (&[5, 6, 7], &[], "client-cert-file client-key-file enable-log-rotation listen-client-http-urls \
        log-rotation- peer-client-cert-file peer-client-key-file raft- self-signed- socket- tls- \
        v2-deprecation"),
    (&[5, 6, 7], &[4], "backend-bbolt-freelist-type"),
    (&[6, 7], &[], "discovery- feature-gates log-format max-learners"),
    (&[6, 7], &[6], "warning-unary-request-duration"),
    (&[6, 7], &[5, 6], "bootstrap-defrag- compact-hash-check-time compaction-sleep-interval \
        distributed- downgrade- enable-distributed-tracing memory-mlock snapshot-catchup-entries"),
    (&[6, 7], &[4, 5, 6], "compaction-batch-limit corrupt-check-time peer-skip- \
        warning-apply-duration watch-progress-notify-interval"),
];
/// The flags that are not top-level keys of the configuration file.
const NOT_KEYS: &str =
    "auto-tls cert-file client- discovery-fallback key-file peer- raft- socket- trusted-ca-file";

fn is_among(name: &str, names: &str) -> bool {
    names.split(' ').any(|it| it == name || it.ends_with('-') && name.starts_with(it))
}

/// Whether a release has a flag of exactly this spelling.
fn has_flag(release: u8, flag: &str) -> bool {
    let name = flag.strip_prefix("experimental-").unwrap_or(flag);
    let row = FLAGS.into_iter().find(|(.., names)| is_among(name, names));
    let (plain, experimental, _) = row.unwrap_or((ALL, &[], ""));
    Setting::find(flag).is_some_and(|it| !it.is_added)
        && if name == flag { plain } else { experimental }.contains(&release)
}

/// Whether a release reads `source`, which is a `--flag`, a `VARIABLE`, a `key` or a `section.key`.
pub fn reads(release: u8, source: &str) -> bool {
    if let Some(flag) = source.strip_prefix("--") {
        return has_flag(release, flag);
    } else if let Some(suffix) = source.strip_prefix("ETCD_") {
        return has_flag(release, &suffix.to_ascii_lowercase().replace('_', "-"));
    }
    match source.split_once('.') {
        Some((section, key)) if SECTIONS.contains(&section) => {
            is_among(key, "auto-tls cert-file client-cert-auth key-file trusted-ca-file")
                || release >= 5 && is_among(key, "allowed- client-cert-file client-key-file")
                || release >= 6 && key == "skip-client-san-verification"
        }
        Some((section, _)) => release >= if section == "socket-options" { 5 } else { 6 },
        // Earlier releases accept this section without any keys.
        None if source == SECTIONS[1] => release >= 6,
        None => {
            has_flag(release, source)
                && !is_among(source, NOT_KEYS)
                && Setting::find(source).is_some_and(|it| !it.is_obsolete())
        }
    }
}

/// Whether a release that has feature gates knows one that this server accepts.
pub fn has_gate(release: u8, gate: &str) -> bool {
    gate != "NonBlockingDefrag"
        && (release >= 7 || !is_among(gate, "FastLeaseKeepAlive PriorityRequest"))
}

/// Whether etcd knows a cipher suite by this name.
pub fn has_cipher_suite(name: &str) -> bool {
    let ciphers = "AES_128_CBC_SHA AES_128_CBC_SHA256 AES_128_GCM_SHA256 AES_256_CBC_SHA \
                   AES_256_GCM_SHA384 RC4_128_SHA";
    match name.split_once("_WITH_") {
        Some(("TLS_RSA" | "TLS_ECDHE_RSA", "3DES_EDE_CBC_SHA")) => true,
        Some(("TLS_RSA", cipher)) => is_among(cipher, ciphers),
        Some(("TLS_ECDHE_RSA" | "TLS_ECDHE_ECDSA", cipher)) => {
            is_among(cipher, ciphers) || cipher.trim_end_matches("_SHA256") == "CHACHA20_POLY1305"
        }
        _ => is_among(
            name,
            "TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256",
        ),
    }
}
