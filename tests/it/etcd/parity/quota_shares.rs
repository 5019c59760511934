//! Near the quota, the user who adds the most gives way to the others.

use std::{fs, thread};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use etcd_proto::PutRequest;
use prost::Message;
use serde_json::{Value, json};

use super::Site;
use crate::support::{Process, freeze, program, request_with, wait_for_log, wait_until};

const QUOTA_BYTES: usize = 8_000_000;
const VALUE_BYTES: usize = 100_000;
/// The mode `fit` is the default.
const FIT: &str = "";
const KEEP_ALL: &str = "--auto-compaction-retention=0";

struct Cluster {
    members: [Process; 2],
    site: Site,
    flags: String,
}

impl Cluster {
    /// Two members, and four users who may write all keys. root and admin have the role root.
    fn start(flags: &str) -> Cluster {
        let site = Site::new();
        let flags = format!(
            "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380 --bcrypt-cost=4 \
             --quota-backend-bytes={QUOTA_BYTES} {flags}"
        );
        let members = [1, 2].map(|member| site.start(member, &flags));
        site.call(1, "kv/range", &json!({ "key": "aw==" }));
        let everything = json!({ "permType": "READWRITE", "key": "AA==", "range_end": "AA==" });
        site.call(1, "auth/role/add", &json!({ "name": "all" }));
        site.call(1, "auth/role/grant", &json!({ "name": "all", "perm": everything }));
        for (user, role) in [("root", "root"), ("admin", "root"), ("agent", "all"), ("shop", "all")]
        {
            site.call(1, "auth/user/add", &json!({ "name": user, "password": "tulip" }));
            site.call(1, "auth/user/grant", &json!({ "user": user, "role": role }));
        }
        site.call(1, "auth/enable", &json!({}));
        Cluster { members, site, flags }
    }

    fn call(&self, member: u8, user: &str, path: &str, body: &Value) -> Value {
        let (url, body) = (format!("{}/v3/{path}", self.site.url(member)), body.to_string());
        let login = [("Authorization", &*format!("{user}:tulip"))];
        let body = Some(("application/json", body.as_bytes()));
        request_with("POST", &url, &login, body).map_or(Value::Null, |it| it.json())
    }

    /// Returns false if there is no space. It repeats a put that fails for another reason.
    fn put(&self, member: u8, user: &str, key: &str, bytes: usize) -> bool {
        let put = json!({ "key": STANDARD.encode(key), "value": STANDARD.encode(vec![1; bytes]) });
        let mut response = Value::Null;
        wait_until("the put has a result", || {
            response = self.call(member, user, "kv/put", &put);
            response["header"].is_object() || response.to_string().contains("space exceeded")
        });
        response["header"].is_object()
    }

    /// Has the agent add keys until that fails, and returns their number.
    fn leak(&self, member: u8, prefix: &str) -> usize {
        let put = |at: &usize| self.put(member, "agent", &format!("{prefix}/{at}"), VALUE_BYTES);
        (0..2 * QUOTA_BYTES / VALUE_BYTES).take_while(put).count()
    }

    fn count(&self, prefix: &str) -> usize {
        let [key, end] = ["/", "0"].map(|end| STANDARD.encode(format!("{prefix}{end}")));
        let range = json!({ "key": key, "range_end": end, "count_only": true });
        let response = self.call(1, "root", "kv/range", &range);
        assert!(response["header"].is_object(), "{response}");
        response["count"].as_str().map_or(0, |count| count.parse().unwrap())
    }

    fn operate(&self, user: &str, line: &str) -> Result<String, String> {
        let (tool, url) = (program("gryadkactl"), self.site.url(1));
        self.site.shell(&format!(
            "GRYADKA_TIMEOUT=2m XDG_STATE_HOME=$PWD {} {line} --endpoints {url} --user {user}:tulip",
            tool.display()
        ))
    }

    fn restart(&mut self) {
        self.members[0].kill();
        self.members[0] = self.site.start(1, &self.flags);
    }

    fn has_alarm(&self) -> bool {
        let response = self.call(1, "root", "maintenance/alarm", &json!({}));
        assert!(response["header"].is_object(), "{response}");
        response["alarms"].is_array()
    }
}

#[test]
fn a_leak_through_one_member_leaves_room_for_a_user_of_another() {
    for flags in [KEEP_ALL, FIT] {
        let cluster = Cluster::start(flags);
        assert!(cluster.put(2, "shop", "price", 10));
        assert_eq!(cluster.leak(1, "a") * VALUE_BYTES, QUOTA_BYTES / 100 * 85 - VALUE_BYTES);
        wait_for_log(
            &cluster.members[0],
            r#"quota is reached; rejected a request from user \"agent"#,
        );
        cluster.call(2, "shop", "kv/range", &json!({ "key": "aw==" }));
        assert_eq!(cluster.leak(2, "b"), 0, "the other member knows the ranking too");

        assert!(cluster.put(2, "shop", "price", 20) && cluster.put(1, "shop", "stock", 50_000));
        assert!(cluster.call(2, "shop", "lease/grant", &json!({ "TTL": 60 }))["ID"].is_string());
        assert!(!cluster.has_alarm());
        // An overwrite adds only history.
        assert_eq!(cluster.put(1, "agent", "a/0", VALUE_BYTES), flags == FIT);
    }
}

#[test]
fn deleting_keys_lets_the_heaviest_user_write_again() {
    let cluster = Cluster::start(FIT);
    assert!(cluster.put(1, "shop", "price", 10));
    let count = cluster.leak(1, "a");
    let all = json!({ "key": STANDARD.encode("a/"), "range_end": STANDARD.encode("a0") });
    assert_eq!(cluster.call(1, "root", "kv/deleterange", &all)["deleted"], count.to_string());
    assert_eq!(cluster.leak(1, "b"), count);
}

#[test]
fn concurrent_puts_do_not_overshoot_the_share() {
    let cluster = &Cluster::start(KEEP_ALL);
    assert!(cluster.put(1, "shop", "price", 10));
    thread::scope(|scope| {
        for number in 0..24 {
            let key = format!("a/{number}");
            scope.spawn(move || cluster.put(1, "agent", &key, 5 * VALUE_BYTES));
        }
    });
    assert!(cluster.put(2, "shop", "price", 20) && !cluster.has_alarm());
}

#[test]
fn abandoned_puts_count_until_they_are_applied() {
    let cluster = Cluster::start(KEEP_ALL);
    assert!(cluster.put(1, "shop", "price", 10));
    let status = cluster.call(1, "root", "maintenance/status", &json!({}));
    let (leader, follower) = match status["leader"] == status["header"]["member_id"] {
        true => (1, &cluster.members[1]),
        false => (2, &cluster.members[0]),
    };
    let login = json!({ "name": "agent", "password": "tulip" });
    let token = &cluster.site.call(leader, "auth/authenticate", &login)["token"];
    let put = PutRequest { key: "a".into(), value: vec![1; 1_000_000].into(), ..<_>::default() };
    let frame = [&[0][..], &(put.encoded_len() as u32).to_be_bytes(), &put.encode_to_vec()];
    fs::write(cluster.site.path("put"), frame.concat()).unwrap();

    freeze(follower);
    let calls = cluster.site.shell(&format!(
        "for _ in {{1..9}}; do curl -sD - --http2-prior-knowledge -H content-type:application/grpc \
         -H grpc-timeout:100m -H token:{token} --data-binary @put {}/etcdserverpb.KV/Put || true; done",
        cluster.site.url(leader)
    ));
    follower.signal("CONT");
    assert!(calls.unwrap().contains("grpc-status: 4"), "a call has passed its deadline");
    assert!(cluster.put(leader, "shop", "price", 20) && !cluster.has_alarm());
}

#[test]
fn after_a_restart_a_leak_leaves_room_for_a_user_who_has_written_since() {
    let mut cluster = Cluster::start(FIT);
    assert!(cluster.put(1, "shop", "price", 10));
    cluster.leak(1, "a");
    cluster.restart();
    assert!(cluster.put(1, "shop", "price", 15));
    assert!(cluster.leak(1, "b") * VALUE_BYTES < QUOTA_BYTES / 20);
    assert!(cluster.put(1, "shop", "price", 20) && !cluster.has_alarm());
}

#[test]
fn neither_a_restart_nor_root_takes_quota_from_the_only_writer() {
    let mut cluster = Cluster::start(FIT);
    assert!((0..69).all(|at| cluster.put(1, "agent", &format!("a/{at}"), VALUE_BYTES)));
    cluster.restart();
    assert!(cluster.put(1, "root", "note", 10));
    assert_eq!((69 + cluster.leak(1, "b")) * VALUE_BYTES, QUOTA_BYTES - VALUE_BYTES);
}

#[test]
fn another_user_with_the_role_root_is_a_rival_and_only_root_has_no_share() {
    let cluster = Cluster::start(FIT);
    assert!(cluster.put(1, "admin", "note", 10));
    assert_eq!(cluster.leak(1, "a"), 67);
    let fill = |user: &str| {
        (0..20).take_while(|at| cluster.put(1, user, &format!("{user}/{at}"), VALUE_BYTES)).count()
    };
    assert_eq!([fill("admin"), fill("root")], [7, 5]);
}

/// The agent deletes keys that take `count` times 1.25% of the quota, and `user` brings them back.
fn rescue(flags: &str, count: usize, user: &str, command: &str) -> Result<String, String> {
    let cluster = Cluster::start(flags);
    assert!(cluster.put(1, "shop", "price", 10));
    assert!((0..count).all(|at| cluster.put(1, "root", &format!("a/{at}"), VALUE_BYTES)));
    cluster.operate("root", "backup saved").unwrap();
    cluster.operate("agent", "v3 del --prefix --yes a/").unwrap();
    let result = cluster.operate(user, &command.replace("PAST", &(count + 2).to_string()));
    assert_eq!(cluster.count("a"), if result.is_ok() { count } else { 0 }, "{result:?}");
    assert!(cluster.put(1, "shop", "price", 20) && !cluster.has_alarm());
    result
}

#[test]
fn a_revert_beside_a_rival_fits_or_writes_nothing() {
    let revert = "revert --prefix a/ --to PAST --yes";
    rescue(KEEP_ALL, 38, "root", revert).unwrap();
    rescue(KEEP_ALL, 33, "admin", revert).unwrap();
    for user in ["admin", "agent"] {
        let error = rescue(KEEP_ALL, 38, user, revert).unwrap_err();
        assert!(error.contains("your share of the quota"), "{error}");
    }
}

#[test]
fn a_restore_beside_a_rival_fits_or_writes_nothing() {
    let restore = "restore saved --merge keep";
    rescue(KEEP_ALL, 38, "admin", restore).unwrap();
    let error = rescue(KEEP_ALL, 41, "admin", restore).unwrap_err();
    assert!(error.contains("left in its quota"), "{error}");
}

#[test]
fn a_sole_user_fills_the_whole_quota_and_raises_the_alarm() {
    let cluster = Cluster::start(KEEP_ALL);
    assert!(cluster.put(1, "agent", "junk", 10));
    let junk = json!({ "key": STANDARD.encode("junk") });
    assert_eq!(cluster.call(1, "root", "kv/deleterange", &junk)["deleted"], "1");
    assert_eq!(cluster.leak(1, "a") * VALUE_BYTES, QUOTA_BYTES - VALUE_BYTES);
    assert!(cluster.has_alarm());
}

#[test]
fn nothing_is_shared_once_authentication_is_off() {
    let cluster = Cluster::start(KEEP_ALL);
    assert!(cluster.put(1, "shop", "price", 10));
    let count = cluster.leak(1, "a");
    cluster.call(1, "root", "auth/disable", &json!({}));
    assert_eq!((count + cluster.leak(1, "b")) * VALUE_BYTES, QUOTA_BYTES - VALUE_BYTES);
    assert!(cluster.has_alarm());
}
