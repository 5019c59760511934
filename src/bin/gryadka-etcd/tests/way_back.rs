//! What etcd makes of the settings on the way back.

use config::etcd::way_back::{Etcd, Quota};

use super::given;

#[test]
fn the_quota_is_etcds_default_unless_it_is_set_or_turned_off() {
    for (value, bytes) in [("0", 2 << 30), ("4096", 4096), ("-1", u64::MAX)] {
        let given = given(&format!("--quota-backend-bytes={value}"), "").unwrap();
        assert_eq!(Quota::of(&given).bytes, bytes, "{value}");
    }
    let quota = Quota::of(&given("", "").unwrap());
    assert!(quota.check("it", 1800 << 20).is_ok());
    assert!(quota.check("it", 2 << 30).unwrap_err().contains("to 2684354560 or more"));
}

#[test]
fn etcd_rejects_our_flags_and_values_but_ignores_our_variables_and_keys() {
    for (line, file, rejected, ignored) in [
        ("", "", 0, 0),
        ("--name=a --auto-compaction-mode=revision --host-whitelist=localhost", "", 0, 0),
        ("ETCD_AUTO_COMPACTION_MODE=fit --threads=2 --host-whitelist=a,local", "", 3, 0),
        ("ETCD_AUDIT_LOG=a GRYADKA_THREADS=2", "", 0, 2),
        ("--config-file=f", "auto-compaction-mode: fit\nself-repair: false", 1, 1),
        ("--config-file=f --listen-dashboard-urls=http://localhost:1", "name: a", 1, 0),
    ] {
        let given = given(line, file).unwrap();
        let found: (Vec<_>, Vec<_>) =
            Etcd::new(&given, 7).findings().into_iter().partition(Result::is_err);
        assert_eq!((found.0.len(), found.1.len()), (rejected, ignored), "{line}: {found:?}");
    }
}

#[test]
fn each_release_gets_the_verdict_that_real_etcd_confirms() {
    let cases = include_str!("../../../../tests/campaigns/way_back/cases.txt");
    for case in cases.lines().filter(|it| !it.is_empty() && !it.starts_with('#')) {
        let (verdicts, settings) = case.split_once(' ').unwrap();
        let given = match settings.strip_prefix("file ") {
            Some(file) => given("--config-file=f", &file.replace("\\n", "\n")),
            None => given(settings, ""),
        };
        let given = given.unwrap_or_else(|why| panic!("{case}: {why}"));
        for (release, verdict) in [5, 7].into_iter().zip(verdicts.chars()) {
            let findings = Etcd::new(&given, release).findings();
            let is_ready = findings.iter().all(Result::is_ok);
            assert_eq!(is_ready, verdict == '+', "3.{release}: {case}: {findings:?}");
        }
    }
}
