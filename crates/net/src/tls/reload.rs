//! Replaces a process's certificates while it runs, and keeps those that work.
//!
//! New files are rejected if they fail a check that the files in use pass. A renewal replaces one
//! file after another, so the own certificates, the CAs and the revocation list are adopted
//! separately, and rejected files are tried again.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};

use super::Tls;
use super::current::{Shared, UNPOISONED};
use super::error::TlsError;
use super::loaded::{Files, Keys, Loaded, read_trust};
use super::pem_file::Stamp;
use super::policy::Policy;
use super::validation::check_period;

impl Tls {
    /// [Reloads](Tls::reload) if a file has changed, was rejected, or has expired. Returns `None`
    /// if there is no news.
    pub fn reload_if_changed(&self) -> Option<Result<(), TlsError>> {
        let current = stamps(&self.0.files, &self.0.policy);
        let has_changed = current != *self.0.stamps.lock().expect(UNPOISONED);
        let (before, loaded) = (self.problem(), self.0.loaded());
        let has_expired =
            |chain: &[CertificateDer<'_>]| check_period(&chain[0], UnixTime::now()).is_err();
        let is_due = has_changed || before.is_some() || loaded.keys.chains().any(has_expired);
        is_due.then(|| self.reload()).filter(|_| has_changed || self.problem() != before)
    }

    /// Reads the files again. An error names a file that could not replace its predecessor, or a
    /// certificate in use that has expired.
    pub fn reload(&self) -> Result<(), TlsError> {
        // Holding this lock makes reloads take turns.
        let mut last = self.0.stamps.lock().expect(UNPOISONED);
        *last = stamps(&self.0.files, &self.0.policy);
        let result = self.0.adopt_files();
        *self.0.problem.lock().expect(UNPOISONED) = result.as_ref().err().map(ToString::to_string);
        result
    }

    /// The error of the last reload. The process could not restart with such files.
    pub fn problem(&self) -> Option<String> {
        self.0.problem.lock().expect(UNPOISONED).clone()
    }
}

impl Shared {
    fn adopt_files(&self) -> Result<(), TlsError> {
        let (old, files, policy) = (self.loaded(), &self.files, &self.policy);
        let mut errors = Vec::new();
        let trust = read_trust(&files.authorities).map_err(|it| errors.push(it));
        let revoked = policy.revoked().map_err(|it| errors.push(it));
        let keys = Keys::read(files, policy).map_err(|it| errors.push(it));
        let (keys, trust) =
            (keys.as_ref().unwrap_or(&old.keys), trust.as_ref().unwrap_or(&old.trust));
        let revoked = revoked.as_ref().unwrap_or(&old.client_verifier.revoked);

        let expected = self.expected.read().expect(UNPOISONED).clone();
        let before = self.checks(expected.as_ref(), (&old.keys, &old.trust));
        let candidates = [(keys, trust), (&old.keys, trust), (keys, &old.trust)];
        let chosen = candidates.into_iter().find(|(keys, trust)| {
            let mut checks = self.checks(expected.as_ref(), (keys, trust)).into_iter().zip(&before);
            let regression = checks.find_map(|(new, old)| new.err().filter(|_| old.is_ok()));
            regression.map(|error| errors.push(error)).is_none()
        });
        let (keys, trust) = chosen.unwrap_or((&old.keys, &old.trust));
        // Files in use that have expired stop no successor, but its flaws are still reported.
        let mut passed = expected.iter().flat_map(|it| &it.passed);
        let checks = self.checks(expected.as_ref(), (keys, trust)).into_iter();
        errors.extend(checks.filter(|_| passed.next() == Some(&true)).filter_map(Result::err));
        errors.extend(self.checks(None, (keys, trust)).into_iter().filter_map(Result::err));

        if !keys.chains().eq(old.keys.chains())
            || trust.certificates != old.trust.certificates
            || *revoked != old.client_verifier.revoked
        {
            let loaded = Loaded::new(keys.clone(), trust.clone(), revoked, policy);
            *self.loaded.write().expect(UNPOISONED) =
                Arc::new(loaded.expect("the policy was checked when the files were first read"));
            self.generation.send_modify(|generation| *generation += 1);
        }
        errors.into_iter().next().map_or(Ok(()), Err)
    }
}

pub(super) fn stamps(files: &Files, policy: &Policy) -> Vec<Option<Stamp>> {
    let pairs = files.own.iter().chain(&policy.outgoing).flat_map(|(cert, key)| [cert, key]);
    pairs.chain([&files.authorities]).chain(&policy.revocations).map(|it| Stamp::of(it)).collect()
}
