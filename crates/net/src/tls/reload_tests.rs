//! Which renewals a process adopts, and which it rejects.

use std::fs;
use std::time::{Duration, SystemTime};

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{DnType, date_time_ymd};

use super::pem_file::certificates;
use super::policy_tests::with;
use super::tests::{DAY, connect, directory, load};
use super::third_party_tests::{Edit, as_ca, issue};
use super::*;

const SERVER_ONLY: Edit = |it| it.extended_key_usages = vec![ServerAuth];
const CLIENT_ONLY: Edit = |it| it.extended_key_usages = vec![ClientAuth];
const RENAMED: Edit =
    |it| it.subject_alt_names[0] = rcgen::SanType::IpAddress([10, 0, 0, 1].into());
const EXPIRED: Edit = |it| it.not_after = date_time_ymd(2001, 1, 1);

#[test]
fn a_renewal_is_rejected_only_for_a_check_that_peers_make_and_the_old_files_pass() {
    type Settings = fn(&mut Policy);
    type Issued = (&'static str, Edit);
    let mutual: Settings = |it| it.client_certificates = ClientCertificates::Required;
    let one_way: Settings = |it| it.client_certificates = ClientCertificates::Ignored;
    let only_p1: Settings = |it| it.common_names = vec!["p1".into()];
    let good: Edit = |_| {};
    let cases: [(Settings, Issued, Issued, Option<&str>); 13] = [
        (mutual, ("ca", good), ("ca", good), None),
        (mutual, ("ca", good), ("ca", |it| it.extended_key_usages.clear()), None),
        (mutual, ("ca", good), ("ca", SERVER_ONLY), Some("lacks clientAuth")),
        (mutual, ("ca", good), ("ca", CLIENT_ONLY), Some("lacks serverAuth")),
        (mutual, ("ca", good), ("ca", RENAMED), Some("lacks \"p1\"")),
        (mutual, ("ca", good), ("ca", EXPIRED), Some("expired")),
        (mutual, ("ca", good), ("other", good), Some("not signed by a trusted CA")),
        (one_way, ("ca", good), ("ca", SERVER_ONLY), None),
        (
            only_p1,
            ("ca", good),
            ("ca", |it| it.distinguished_name.push(DnType::CommonName, "x")),
            Some("allowed"),
        ),
        // Only the peers trust this issuer. That hides no other mistake.
        (mutual, ("other", good), ("other", good), None),
        (mutual, ("other", good), ("other", SERVER_ONLY), Some("lacks clientAuth")),
        (mutual, ("ca", RENAMED), ("ca", RENAMED), None),
        (mutual, ("ca", EXPIRED), ("other", good), None),
    ];
    for (number, (settings, old, new, expected)) in cases.into_iter().enumerate() {
        let directory = directory();
        let at = directory.path();
        issue(at, "other", "other", as_ca);
        issue(at, "p1", old.0, old.1);
        let node = with(at, "p1", settings);
        node.expect_peers(vec!["p1".into()], true);
        issue(at, "p1", new.0, new.1);
        let why = node.reload_if_changed().unwrap().err().map(|it| it.why);
        assert_eq!(why.is_some(), expected.is_some(), "{number}: {why:?}");
        assert!(why.iter().zip(expected).all(|(why, it)| why.contains(it)), "{number}: {why:?}");
        assert_eq!(
            (node.generation() == 0, node.problem().is_some()),
            (why.is_some(), why.is_some())
        );
    }
}

#[test]
fn the_files_for_clients_need_only_their_key_and_valid_dates_and_their_ca_always_loads() {
    let (ours, others) = (directory(), directory());
    let (node, stranger) = (load(ours.path(), Some("p1")), load(others.path(), Some("ann")));
    let admits_stranger = || {
        let chain = certificates(&others.path().join("ann.pem")).unwrap();
        let verifier = &node.0.loaded().client_verifier;
        verifier.verify_client_cert(&chain[0], &[], UnixTime::now()).is_ok()
    };
    fs::copy(others.path().join("ca.pem"), ours.path().join("ca.pem")).unwrap();
    issue(others.path(), "p1", "ca", EXPIRED);
    for (file, expected) in [("p1.pem", "is not the key"), ("p1.key", "expired")] {
        fs::copy(others.path().join(file), ours.path().join(file)).unwrap();
        assert!(node.reload().unwrap_err().why.contains(expected));
        assert!(admits_stranger() && node.has_name("localhost"));
    }
    issue(ours.path(), "other", "other", as_ca);
    issue(ours.path(), "p1", "other", RENAMED);
    node.reload().unwrap();
    assert!(node.has_name("10.0.0.1") && connect(&stranger, &node, Callers::All, "p1").is_err());
}

#[test]
fn a_peers_ca_is_withdrawn_only_if_the_own_certificate_stays_trusted() {
    let (ours, others) = (directory(), directory());
    let node = load(ours.path(), Some("p1"));
    node.expect_peers(vec!["p1".into()], false);
    let chain = certificates(&ours.path().join("p1.pem")).unwrap();
    let is_trusted = || node.trusts(&chain, &"p1".try_into().unwrap(), UnixTime::now());
    for file in ["ca.pem", "p1.pem", "p1.key"] {
        assert!(is_trusted() && node.generation() == 0);
        fs::copy(others.path().join(file), ours.path().join(file)).unwrap();
        assert_eq!(node.reload_if_changed().unwrap().is_ok(), file == "p1.key");
    }
    assert!(!is_trusted() && node.problem().is_none());
}

#[test]
fn a_rejected_certificate_is_tried_again_although_no_file_has_changed() {
    let directory = directory();
    let node = load(directory.path(), Some("p1"));
    issue(directory.path(), "p1", "ca", |it| {
        it.not_before = (SystemTime::now() + Duration::from_secs(2)).into();
    });
    // On a slow machine, the certificate is valid already.
    let began = SystemTime::now();
    while node.reload_if_changed().is_none_or(|result| result.is_err()) {
        assert!(began.elapsed().unwrap() < Duration::from_secs(60), "{:?}", node.problem());
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(!node.has_name("localhost") && node.problem().is_none());
}

#[test]
fn a_bad_renewal_stays_a_problem_after_its_predecessor_has_expired() {
    let directory = directory();
    let node = load(directory.path(), Some("p1"));
    node.expect_peers(vec!["p1".into()], false);
    issue(directory.path(), "p1", "ca", EXPIRED);
    let expired = Loaded::read(&node.0.files, &node.0.policy).unwrap();
    *node.0.loaded.write().unwrap() = Arc::new(expired);
    assert!(node.reload().unwrap_err().why.contains("expired"));
    issue(directory.path(), "p1", "ca", SERVER_ONLY);
    assert!(node.reload().unwrap_err().why.contains("lacks clientAuth"));
    assert!(node.reload_if_changed().is_none() && node.problem().is_some());
    issue(directory.path(), "p1", "ca", |_| {});
    node.reload().unwrap();
}

#[test]
fn a_short_lived_certificate_is_due_only_in_its_last_quarter() {
    let directory = directory();
    let cases: [(Edit, _); 2] = [
        (|it| it.not_before = date_time_ymd(2000, 1, 1), 14 * DAY),
        (
            |it| {
                (it.not_before, it.not_after) =
                    (date_time_ymd(2001, 1, 1), date_time_ymd(2001, 1, 5))
            },
            DAY,
        ),
    ];
    for (edit, expected) in cases {
        issue(directory.path(), "ann", "ca", edit);
        let chain = certificates(&directory.path().join("ann.pem")).unwrap();
        let Issuance { expires, renewal_deadline, .. } = Issuance::of(&chain[..1]).unwrap();
        assert_eq!(expires.duration_since(renewal_deadline).unwrap(), expected);
    }
}
