//! What probes, etcdctl, `gryadkactl status`, the log and systemd hear about a member.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::json;

use super::Site;
use crate::support::{Process, TIMEOUT, get, program, repeat_until, wait_until};

const ETCDCTL: &str = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints HOST:11379";
const THREE: &str =
    "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380,m3=http://HOST:13380";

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
    assert!(site.has_metric(r#"gryadka_health_warning{cause="quota_low"} 1"#));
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
    assert!(site.has_metric(r#"gryadka_health_fault{cause="quota"} 1"#));
    assert!(site.shell(&format!("{ETCDCTL} alarm list")).unwrap().contains("NOSPACE"));
    wait_until("status fails", || site.status().is_err_and(|it| it.contains("fills its quota")));
    wait_until("the log says why", || member.log().contains("fills its quota"));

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

/// A member, and the socket on which it reports to systemd.
struct Unit {
    _process: Process,
    systemd: UnixDatagram,
}

impl Unit {
    fn start(site: &Site, member: u8, more: &str) -> Unit {
        let name = format!("gryadka-{}-{member}", site.host);
        let address = SocketAddr::from_abstract_name(&name).unwrap();
        let systemd = UnixDatagram::bind_addr(&address).unwrap();
        systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut command =
            site.command(&program("gryadka-etcd"), member, &format!("{THREE} {more}"));
        command.env("NOTIFY_SOCKET", format!("@{name}"));
        Unit { _process: site.launch(member, command), systemd }
    }

    /// Returns the messages before the first that contains this text.
    fn until(&self, text: &str) -> String {
        let (mut earlier, mut buffer) = (String::new(), [0; 4096]);
        loop {
            let length = self.systemd.recv(&mut buffer).unwrap_or_else(|_| panic!("{earlier}"));
            let message = String::from_utf8_lossy(&buffer[..length]);
            if message.contains(text) {
                return earlier;
            }
            earlier += &message;
        }
    }
}

#[test]
fn systemd_waits_for_a_member_that_its_running_peers_cannot_call_but_not_for_a_cold_cluster() {
    let site = Site::new();
    let start = |member| {
        let unit = Unit::start(&site, member, "--self-repair");
        unit.until("READY=1");
        unit
    };
    drop([1, 2, 3].map(start));
    let [first, second, third] = [1, 2, 3].map(start);
    first.until("STATUS=serving");

    drop(third);
    let moved = Unit::start(&site, 3, "--self-repair --listen-peer-urls=http://HOST:14380");
    let earlier = moved.until("STATUS=not ready: its running peers cannot call it");
    assert!(!earlier.contains("READY"), "{earlier}");
    drop(moved);
    let third = start(3);
    site.call(3, "kv/put", &json!({ "key": "aw==" }));
    drop([second, third]);
}
