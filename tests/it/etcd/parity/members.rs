//! Members whose settings and addresses differ, as while a change is rolled out.

use std::time::{Duration, SystemTime};

use net::tls::{Authority, Holder};
use serde_json::json;

use super::Site;
use crate::support::{get, wait_for_log, wait_until};

const PAIR: &str = "--initial-cluster=m1=http://HOST:11380,m2=http://HOST:12380";

#[test]
fn two_members_move_to_https_one_at_a_time() {
    let site = Site::new();
    let at = |name| site.dir.path().join(name);
    let holder = Holder::Node { name: "host", hosts: std::slice::from_ref(&site.host) };
    let authority = Authority::open(&at("ca.pem")).unwrap();
    authority.issue(&holder, Duration::from_hours(9), (&at("peer.pem"), &at("peer.key"))).unwrap();
    let flags = format!(
        "{PAIR} --peer-cert-file=peer.pem --peer-key-file=peer.key --peer-trusted-ca-file=ca.pem"
    );
    let secure = |member| format!("{flags} --listen-peer-urls=https://HOST:1{member}380");
    let mut members = [1, 2].map(|member| site.start(member, &flags));
    for (member, other) in [(1, 2), (2, 1)] {
        let id = &site.call(member, "kv/put", &json!({ "key": "aw==" }))["header"]["member_id"];
        let url = format!("https://{}:1{member}380", site.host);
        site.call(other, "cluster/member/update", &json!({ "ID": id, "peerURLs": [url] }));
        let process = &mut members[usize::from(member) - 1];
        process.kill();
        *process = site.start(member, &secure(member));
    }
    let listed = site.call(2, "cluster/member/list", &json!({ "linearizable": true }));
    assert_eq!(listed["members"].to_string().matches("https://").count(), 2, "{listed}");
}

#[test]
fn members_that_all_moved_to_https_without_an_update_still_serve() {
    let site = Site::new();
    let members = [1, 2].map(|member| site.start(member, PAIR));
    [1, 2].iter().for_each(|it| drop(site.call(*it, "kv/put", &json!({ "key": "aw==" }))));
    drop(members);
    let secure =
        |member| format!("{PAIR} --peer-auto-tls --listen-peer-urls=https://HOST:1{member}380");
    let _members = [1, 2].map(|member| site.start(member, &secure(member)));
    assert_eq!(site.call(2, "kv/range", &json!({ "key": "aw==" }))["count"], "1");
}

#[test]
fn a_quota_holds_for_writes_through_another_member_and_a_learner_may_have_two_urls() {
    let site = Site::new();
    let flags = format!("{PAIR} --quota-backend-bytes=100000 --auto-compaction-retention=0");
    let _limited = site.start(1, &flags);
    let _other = site.start(2, PAIR);
    let id = &site.call(1, "kv/range", &json!({ "key": "aw==" }))["header"]["member_id"];
    let [taken, first, second] = [2, 3, 4].map(|it| format!("http://{}:1{it}380", site.host));
    let learner = |urls| json!({ "peerURLs": urls, "isLearner": true });
    let refused = site.try_call(1, "cluster/member/add", &learner([&first, &taken]));
    assert!(refused["message"].as_str().unwrap().contains("Peer URLs already exist"), "{refused}");
    let added = site.call(1, "cluster/member/add", &learner([&first, &second]));
    assert_eq!(added["member"]["peerURLs"], json!([first]));

    let large = json!({ "key": "aw==", "value": "A".repeat(200_000) });
    wait_until("the quota rejects writes", || {
        site.try_call(2, "kv/put", &large).to_string().contains("space exceeded")
    });
    let alarms = &site.call(2, "maintenance/alarm", &json!({}))["alarms"];
    assert_eq!(*alarms, json!([{ "memberID": id, "alarm": "NOSPACE" }]));
}

#[test]
fn the_mode_fit_keeps_the_history_within_the_quota_without_an_alarm() {
    let site = Site::new();
    let flags = format!("{PAIR} --quota-backend-bytes=100000 --auto-compaction-mode=fit");
    let _members = [1, 2].map(|member| site.start(member, &flags));
    for _ in 0..40 {
        site.call(2, "kv/put", &json!({ "key": "aw==", "value": "A".repeat(6000) }));
    }
    // Each of these waits for a compaction, which must be able to free the previous one.
    let put = json!({ "request_put": { "key": "aw==", "value": "A".repeat(48_000) } });
    for _ in 0..6 {
        let response = site.try_call(2, "kv/txn", &json!({ "success": [put] }));
        assert!(!response.to_string().contains("space exceeded"), "{response}");
    }
    assert!(site.call(1, "maintenance/alarm", &json!({}))["alarms"].is_null());
    let oldest = site.try_call(2, "kv/range", &json!({ "key": "aw==", "revision": 2 }));
    assert!(oldest.to_string().contains("compacted"), "{oldest}");
}

#[test]
fn members_call_each_other_through_unix_sockets() {
    let site = Site::new();
    let flags = |member| {
        let url = format!("unix://localhost:{member}");
        format!("--listen-peer-urls={url} --initial-advertise-peer-urls={url}")
    };
    let _first = site.start(1, &format!("{} --initial-cluster=m1=unix://localhost:1", flags(1)));
    site.call(1, "cluster/member/add", &json!({ "peerURLs": ["unix://localhost:2"] }));
    let both = "--initial-cluster=m1=unix://localhost:1,m2=unix://localhost:2";
    let _second = site.start(2, &format!("{} {both} --initial-cluster-state=existing", flags(2)));
    site.call(2, "kv/put", &json!({ "key": "aw==" }));
    assert_eq!(site.call(1, "kv/range", &json!({ "key": "aw==" }))["count"], "1");
}

#[test]
fn a_cluster_with_another_token_takes_over_one_member_at_a_time() {
    let site = Site::new();
    let mut members = [1, 2].map(|member| site.start(member, PAIR));
    [1, 2].iter().for_each(|it| drop(site.call(*it, "kv/put", &json!({ "key": "aw==" }))));
    let flags = |member| format!("{PAIR} --initial-cluster-token=new --data-dir=new{member}");
    members[0].kill();
    members[0] = site.start(1, &flags(1));
    wait_for_log(&members[0], "a cluster with other member IDs");
    members[1].kill();
    members[1] = site.start(2, &flags(2));
    assert!(site.call(1, "kv/range", &json!({ "key": "aw==" }))["kvs"].is_null());
}

#[test]
fn a_learner_becomes_the_cluster_and_says_from_when_writes_may_be_lost() {
    let site = Site::new();
    let mut voter = site.start(1, "");
    let url = format!("http://{}:12380", site.host);
    site.call(1, "cluster/member/add", &json!({ "peerURLs": [url], "isLearner": true }));
    site.call(1, "kv/put", &json!({ "key": "a2VwdA==" }));
    let before = SystemTime::now() - Duration::from_secs(1);
    let mut learner = site.start(2, &format!("{PAIR} --initial-cluster-state=existing"));
    let is_recorded = || site.shell("grep -rq 'complete until' m2").is_ok();
    wait_until("the learner has been current", is_recorded);
    wait_until("it reports its lag", || {
        get(&format!("{}/metrics", site.url(2))).text().contains("gryadka_learner_lag_seconds ")
    });
    learner.kill();
    let stopped = SystemTime::now();
    site.call(1, "kv/put", &json!({ "key": "bG9zdA==" }));
    voter.kill();

    let learner = site.start(2, "--force-new-cluster");
    assert_eq!(site.call(2, "kv/range", &json!({ "key": "a2VwdA==" }))["count"], "1");
    assert!(site.call(2, "kv/range", &json!({ "key": "bG9zdA==" }))["kvs"].is_null());
    let log = wait_for_log(&learner, "acknowledged before ");
    let said = log.split_once("acknowledged before ").and_then(|it| it.1.split_once(','));
    let said = humantime::parse_rfc3339(said.unwrap_or_else(|| panic!("{log}")).0).unwrap();
    assert!((before..=stopped).contains(&said), "{log}");
}

#[test]
fn promotions_and_feature_gates_have_etcds_metrics() {
    let site = Site::new();
    let _voter = site.start(1, "--feature-gates=LeaseCheckpoint=true,AllBeta=false");
    let learner = json!({ "peerURLs": [site.peer(2)], "isLearner": true });
    let promote = json!({ "ID": site.call(1, "cluster/member/add", &learner)["member"]["ID"] });
    assert!(site.try_call(1, "cluster/member/promote", &promote)["message"].is_string());
    let _learner = site.start(2, &format!("{PAIR} --initial-cluster-state=existing"));
    site.call(1, "cluster/member/promote", &promote);
    for (member, line) in [
        (1, "etcd_server_learner_promote_successes 1"),
        (
            1,
            r#"etcd_server_learner_promote_failures{Reason="etcdserver: can only promote a learner member which is in sync"#,
        ),
        (1, r#"etcd_server_feature_enabled{name="LeaseCheckpoint",stage="ALPHA"} 1"#),
        (1, r#"etcd_server_feature_enabled{name="FastLeaseKeepAlive",stage="BETA"} 0"#),
        (2, r#"etcd_server_feature_enabled{name="LeaseCheckpoint",stage="ALPHA"} 0"#),
        (2, r#"etcd_server_feature_enabled{name="FastLeaseKeepAlive",stage="BETA"} 1"#),
        (2, "etcd_server_learner_promote_successes 0"),
    ] {
        wait_until(line, || get(&format!("{}/metrics", site.url(member))).text().contains(line));
    }
}
