//! What etcd makes of the settings on the way back.

use config::etcd::way_back::{Quota, ignored_settings, rejected_settings};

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
        let found = (rejected_settings(&given), ignored_settings(&given));
        assert_eq!((found.0.len(), found.1.len()), (rejected, ignored), "{line}: {found:?}");
    }
}
