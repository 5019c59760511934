//! What probes, etcdctl, `gryadkactl status` and the log say about a member.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;

use super::Site;
use crate::support::{get, program, repeat_until, wait_for_log, wait_for_metric, wait_until};

const ETCDCTL: &str = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints HOST:11379";

impl Site {
    fn probe(&self, path: &str) -> u16 {
        get(&format!("{}{path}", self.url(1))).status
    }

    fn status(&self) -> Result<String, String> {
        self.shell(&format!("{} status --endpoints HOST:11379", program("gryadkactl").display()))
    }

    fn has_metric(&self, line: &str) -> bool {
        get(&format!("{}/metrics", self.url(1))).text().lines().any(|it| it == line)
    }

    fn puts(&self, key: usize, bytes: usize) -> bool {
        let [key, value] =
            [format!("k{key}"), "v".repeat(bytes)].map(|it| BASE64_STANDARD.encode(it));
        self.try_call(1, "kv/put", &json!({ "key": key, "value": value }))["header"].is_object()
    }
}

#[test]
fn a_full_quota_fails_the_health_checks_until_keys_are_deleted() {
    let site = Site::new();
    let member = site.start(1, "--quota-backend-bytes=1000000 --auto-compaction-mode=fit");
    site.call(1, "kv/range", &json!({ "key": "aw==" }));
    (0..17).for_each(|key| wait_until("a put succeeds", || site.puts(key, 50_000)));
    assert!(!site.puts(17, 500_000));
    wait_until("one large put does not count", || site.probe("/health") == 200);
    wait_for_metric(&site.url(1), r#"gryadka_health_warning{cause="quota_low"} 1"#);
    wait_until("status warns", || {
        site.status().is_ok_and(|it| it.contains("quota is nearly used"))
    });

    let mut keys = 17..;
    repeat_until("the quota is full", 200, || {
        !site.puts(keys.next().unwrap(), 4000) && site.probe("/health") == 503
    });
    for path in ["/livez", "/readyz", "/health?exclude=NOSPACE"] {
        wait_until(path, || site.probe(path) == 200);
    }
    wait_for_metric(&site.url(1), r#"gryadka_health_fault{cause="quota"} 1"#);
    assert!(site.shell(&format!("{ETCDCTL} alarm list")).unwrap().contains("NOSPACE"));
    wait_until("status fails", || site.status().is_err_and(|it| it.contains("fills its quota")));
    wait_for_log(&member, "fills its quota");

    site.shell(&format!("{ETCDCTL} del --prefix k")).unwrap();
    wait_until("it is healthy", || site.probe("/health") == 200);
    assert_eq!(site.shell(&format!("{ETCDCTL} alarm list")).unwrap(), "");
    wait_until("puts resume", || site.puts(0, 4000));
}

#[test]
fn a_safety_copy_shows_until_it_is_deleted() {
    let site = Site::new();
    let _member = site.start(1, "");
    site.call(1, "kv/range", &json!({ "key": "aw==" }));
    let copy = site.dir.path().join("m1/member/gryadka/store/kept-1");
    let shows = |value: u8| {
        site.has_metric(&format!(r#"gryadka_health_warning{{cause="safety_copy"}} {value}"#))
            && site.status().is_ok_and(|it| it.contains("safety copy") == (value == 1))
    };
    std::fs::create_dir(&copy).unwrap();
    wait_until("it shows", || shows(1));
    std::fs::remove_dir(&copy).unwrap();
    wait_until("it is gone", || shows(0));
}
