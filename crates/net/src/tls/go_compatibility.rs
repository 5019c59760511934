//! Lets webpki verify four kinds of certificates that Go accepts and the Web PKI forbids, so that
//! certificates which work with etcd work here too.
//!
//! webpki has no options for them, so it reads a copy that differs only in what it objects to:
//!
//! | certificate | copy |
//! |---|---|
//! | a leaf of X.509 version 1, which has no extensions | is of version 3 |
//! | a leaf with `CA:TRUE` | has `CA:FALSE` |
//! | any with critical policies, which restrict nothing unless a policy is required | has them uncritical |
//! | any that is valid from before 1970 | is valid from 1970 |
//!
//! The issuer's signature is verified over the original bytes. No copy has a right that its
//! original lacks, so it does not matter if a peer presents such a copy itself.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_parser::extensions::ParsedExtension;
use x509_parser::oid_registry::OID_X509_EXT_CERTIFICATE_POLICIES;
use x509_parser::x509::X509Version;

use super::certificate_fields::parse;

const SEQUENCE: u8 = 0x30;
const UTC_TIME: u8 = 0x17;
/// The start of 1970, encoded as a GeneralizedTime. A UTCTime omits the century.
const EPOCH: &[u8] = b"19700101000000Z";
/// The DER encoding of the boolean true. Zeroing its last byte makes it false.
const TRUE: [u8; 3] = [0x01, 0x01, 0xff];
/// The DER encoding of X.509's version field for version 3: `[0] EXPLICIT INTEGER 2`.
const VERSION_3: [u8; 5] = [0xa0, 0x03, 0x02, 0x01, 0x02];

#[derive(Debug)]
pub(crate) struct SubstituteCertificate<'a> {
    /// The modified copy, or the original certificate if it needs no change.
    pub der: CertificateDer<'a>,
    /// The signed parts of the copy and of the original.
    signed: Option<(Vec<u8>, &'a [u8])>,
}

impl<'a> SubstituteCertificate<'a> {
    pub fn of_leaf(der: &'a [u8]) -> Self {
        SubstituteCertificate::copy(der, true)
            .unwrap_or(SubstituteCertificate { der: der.into(), signed: None })
    }

    pub fn of_issuer(der: &'a [u8]) -> Self {
        SubstituteCertificate::copy(der, false)
            .unwrap_or(SubstituteCertificate { der: der.into(), signed: None })
    }

    /// Patches the signed part of a certificate. `None` if it needs no change or is malformed.
    fn copy(der: &'a [u8], is_leaf: bool) -> Option<Self> {
        let certificate = parse(der)?;
        let signed_bytes = certificate.tbs_certificate.as_ref().len();
        let (original, signature) = contents(der)?.split_at_checked(signed_bytes)?;
        let mut signed = original.to_vec();
        for extension in certificate.extensions() {
            // The parser's slices point into `der`, so their addresses give their offsets. `flag`
            // is the offset of the boolean to clear: `critical` precedes the header of the
            // extension's value, and `cA` comes first within the value.
            let at = extension.value.as_ptr().addr().checked_sub(original.as_ptr().addr())?;
            let flag = match extension.parsed_extension() {
                _ if extension.critical && extension.oid == OID_X509_EXT_CERTIFICATE_POLICIES => {
                    at.checked_sub(header(extension.value.len()).len() + TRUE.len())?
                }
                ParsedExtension::BasicConstraints(it) if it.ca && is_leaf => {
                    at + extension.value.len() - contents(extension.value)?.len()
                }
                _ => continue,
            };
            signed.get_mut(flag..flag + TRUE.len()).filter(|bytes| **bytes == TRUE)?[2] = 0;
        }
        if certificate.validity().not_before.timestamp() < 0 {
            // Overwrite `notBefore`, which starts 4 bytes after the issuer: the validity sequence
            // and the time each have a 2-byte header.
            let issuer = certificate.issuer().as_raw();
            let end = issuer.as_ptr_range().end.addr().checked_sub(original.as_ptr().addr())?;
            let epoch = match *signed.get(end + 2)? {
                UTC_TIME => &EPOCH[2..],
                _ => EPOCH,
            };
            signed.get_mut(end + 4..end + 4 + epoch.len())?.copy_from_slice(epoch);
        }
        if is_leaf && certificate.version == X509Version::V1 && certificate.extensions().is_empty()
        {
            signed = sequence(&VERSION_3, contents(&signed)?);
        }
        (signed != original).then(|| SubstituteCertificate {
            der: sequence(&signed, signature).into(),
            signed: Some((signed, original)),
        })
    }
}

/// Wraps a signature algorithm. Given a copy's signed bytes, it verifies the original's instead.
#[derive(Debug)]
pub(crate) struct OnOriginals<'a>(
    pub &'static dyn SignatureVerificationAlgorithm,
    pub &'a [SubstituteCertificate<'a>],
);

impl SignatureVerificationAlgorithm for OnOriginals<'_> {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let copied = self.1.iter().flat_map(|it| &it.signed).find(|(copy, _)| copy == message);
        self.0.verify_signature(key, copied.map_or(message, |(_, original)| original), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

/// The contents of a sequence. `None` unless the sequence is in DER and fills `der`.
fn contents(der: &[u8]) -> Option<&[u8]> {
    let length = *der.get(1)?;
    let (given, rest) = der.split_at_checked(2 + usize::from(length.saturating_sub(0x80)))?;
    (given == header(rest.len())).then_some(rest)
}

fn sequence(first: &[u8], second: &[u8]) -> Vec<u8> {
    [&header(first.len() + second.len()), first, second].concat()
}

/// The DER header of a sequence. A length from 0x80 on is written as 0x80 plus its number of bytes,
/// followed by those bytes.
fn header(length: usize) -> Vec<u8> {
    let digits = &length.to_be_bytes()[length.leading_zeros() as usize / 8..];
    match length {
        0..0x80 => vec![SEQUENCE, length as u8],
        _ => [&[SEQUENCE, 0x80 + digits.len() as u8], digits].concat(),
    }
}
