//! Whether the signatures of the trusted CAs can be verified. Loading a CA does not show that.

use std::fs;
use std::path::Path;

use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;

use super::Report;

pub const KINDS: &str = "keys must be RSA of at least 2,048 bits, P-256, P-384 or Ed25519";
/// A coordinate of P-384 has 48 bytes, and a point has two and a tag.
const MAX_POINT_BYTES: usize = 97;

/// A file that cannot be read is reported when it is loaded.
pub fn check(report: &mut Report, file: &Path) {
    let text = fs::read(file).unwrap_or_default();
    let is_usable = |pem: Pem| {
        Some(match pem.parse_x509().ok()?.public_key().parsed() {
            Ok(PublicKey::RSA(key)) => (2048..=8192).contains(&key.key_size()),
            Ok(PublicKey::EC(point)) => point.data().len() <= MAX_POINT_BYTES,
            _ => true,
        })
    };
    let found =
        Vec::from_iter(Pem::iter_from_buffer(&text).map_while(Result::ok).filter_map(is_usable));
    let unusable = found.iter().filter(|is_usable| !**is_usable).count();
    let line = format!(
        "{}: the certificates that {unusable} of {} CAs have signed will be rejected; {KINDS}",
        file.display(),
        found.len()
    );
    match unusable {
        0 => {}
        _ if unusable == found.len() => report.problems.push(line),
        _ => report.notes.push(line),
    }
}
