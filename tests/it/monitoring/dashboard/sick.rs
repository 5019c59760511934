//! What the dashboard and `gryadkactl status` say of a cluster that does not serve.

use super::*;
use crate::monitoring::health::wait_for_status;
use crate::support::site::Site;
use crate::support::{Cluster, Protocol};

const ETCD: &str = "--listen-client-urls=http://HOST:12379 --advertise-client-urls=http://HOST:12379 \
    --listen-peer-urls=http://HOST:12380 --initial-advertise-peer-urls=http://HOST:12380 \
    --listen-dashboard-urls=http://HOST:18200 --bcrypt-cost=4 --name=first";

/// Waits until `status` prints a text and ends with an exit code.
fn status_says(node: &Node, expected: &str, code: i32) {
    let mut status = Command::new(program("gryadkactl"));
    status.args(["status", "--no-discovery", "--endpoints", &format!("{}:12379", node.host)]);
    wait_until(&format!("status says {expected:?} and exits with {code}"), || {
        let output = status.output().unwrap();
        String::from_utf8_lossy(&output.stdout).contains(expected)
            && output.status.code() == Some(code)
    });
}

#[test]
fn alarms_and_the_quota_are_shown() {
    let directory = crate::support::directory();
    let flags = format!("{ETCD} --quota-backend-bytes=3000000");
    let etcd = Node::start(directory.path(), "gryadka-etcd", &flags);
    let raftkvd = Node::raftkvd(directory.path(), "");
    status_says(&etcd, "of the quota of 3.00 MB used", 0);
    status_says(&raftkvd, "free on the disk of raftkvd-1", 0);
    let page = Browser::open("about:blank");
    for (node, quota) in [(&etcd, "3.0 MB"), (&raftkvd, "none")] {
        page.go(&format!("http://{}:18200/", node.host));
        shows(&page, "#v3 td:last-child", quota);
        let member = node.v3("", "maintenance/status", json!({}))["header"]["member_id"].take();
        for alarm in ["NOSPACE", "CORRUPT"] {
            let change = |action| json!({ "action": action, "memberID": member, "alarm": alarm });
            node.v3("", "maintenance/alarm", change("ACTIVATE"));
            shows(&page, "#alarms", &format!("Alarm {alarm}: "));
            shows(&page, "#nodes td.lines", &format!("alarm {alarm}"));
            page.screenshot(alarm);
            status_says(node, &format!("alarm {alarm}: "), 1);
            node.v3("", "maintenance/alarm", change("DEACTIVATE"));
            wait_until("the banner is gone", || text(&page, "#alarms").is_empty());
            status_says(node, "1 of 1 replicas serving", 0);
        }
    }
    full_members_still_form_a_quorum(&page);
    health_is_shown_as_text(&page);
    a_member_that_only_withholds_its_metrics_is_not_dead(&page);
}

fn a_member_that_only_withholds_its_metrics_is_not_dead(page: &Browser) {
    for (serving, error, expected) in [
        (1, "no answer in time", "? no metrics"),
        (0, "no answer in time", "✕ unreachable"),
        (0, "401 Unauthorized", "? no metrics"),
        (0, "cannot connect: invalid peer certificate: UnknownIssuer", "? no metrics"),
    ] {
        let status = page.run(&format!(
            r#"const metrics = ['gryadka_member_info{{member="2",name="z"}} 1',
                 'gryadka_member_serving{{member="2"}} {serving}'].join('\n');
               takeIn([{{ node: own.name, url: '', metrics }}, {{ node: 'z', url: '', error: '{error}' }}]);
               return $('nodes').rows[2].cells[1].textContent"#
        ));
        assert_eq!(status, expected, "{serving} {error}");
    }
    let summary = page.run(
        r#"const metrics = ['gryadka_serves_reads 1', 'gryadka_serves_writes 1',
             'gryadka_member_info{member="2",name="z"} 1', 'gryadka_member_serving{member="2"} 1'].join('\n');
           takeIn([{ node: own.name, url: '', metrics }, { node: 'z', url: '', error: 'refused' }]);
           return [$('summary').textContent, $('summary').className]"#,
    );
    assert_eq!(summary, json!(["1 of 2 nodes up, 1 without metrics, 0 requests/s", "warning"]));
}

fn health_is_shown_as_text(page: &Browser) {
    let shown = |health: Value| {
        page.run(&format!(
            r#"const metrics = ['gryadka_serves_reads 1', 'gryadka_serves_writes 0',
                 'gryadka_health_fault{{cause="quota"}} 1', 'gryadka_health_fault{{cause="disk"}} 0',
                 'gryadka_health_warning{{cause="disk_low"}} 1'].join('\n');
               takeIn([{{ node: own.name, url: '', metrics, health: {health} }}]);
               const [, status, problems] = $('nodes').rows[1].cells;
               return [status.textContent, problems.textContent]"#
        ))
    };
    assert_eq!(shown(Value::Null), json!(["◐ no room", "quota full\ndisk low"]));
    let warnings = json!([{ "cause": "safety_copy", "message": "<b>a copy</b>" }]);
    let health =
        json!({ "servesReads": true, "servesWrites": true, "faults": [], "warnings": warnings });
    assert_eq!(shown(health), json!(["● up", "<b>a copy</b>"]));
}

fn full_members_still_form_a_quorum(page: &Browser) {
    let verdict = |serves_reads: u8, cause: &str| {
        page.run(&format!(
            r#"const metrics = ['gryadka_fault_tolerance -1', 'gryadka_member_full{{member="2"}} 1',
                 'gryadka_serves_reads {serves_reads}', 'gryadka_serves_writes 0',
                 'gryadka_health_fault{{cause="{cause}"}} 1'].join('\n');
               takeIn([{{ node: own.name, url: '', metrics }}]);
               return [$('tolerance').innerText, $('nodes').rows[1].cells[1].innerText, readsLocally()]"#
        ))
    };
    let full = "memory or disks are full, so new data is rejected";
    assert_eq!(verdict(1, "others_full"), json!([full, "◐ no room", false]));
    assert_eq!(verdict(0, "no_quorum"), json!(["no quorum", "○ no quorum", true]));
}

#[test]
fn root_sees_the_members_by_name_without_a_quorum() {
    let directory = crate::support::directory();
    let first = Node::start(directory.path(), "gryadka-etcd", ETCD);
    let host = &first.host;
    let peer = format!("http://{host}:22380");
    first.v3("", "cluster/member/add", json!({ "peerURLs": [peer] }));
    let flags = format!(
        "--name=second --listen-client-urls=http://{host}:22379 \
         --advertise-client-urls=http://{host}:22379 --listen-peer-urls={peer} \
         --initial-advertise-peer-urls={peer} --initial-cluster-state=existing \
         --initial-cluster=first=http://{host}:12380,second={peer}"
    );
    let site = Site::with_flags(host.clone(), &flags);
    let second = site.start(2, "");
    wait_until("the second has published its name", || {
        first.v3("", "cluster/member/list", json!({})).to_string().contains("second")
    });
    status_says(&first, "2 of 2 replicas serving", 0);
    first.v3("", "kv/put", pair("color", "green"));
    first.v3("", "auth/user/add", json!({ "name": "root", "password": "secret" }));
    first.v3("", "auth/user/grant", json!({ "user": "root", "role": "root" }));
    first.v3("", "auth/user/add", json!({ "name": "ann", "password": "first" }));
    first.v3("", "auth/enable", json!({}));
    drop(second);
    status_says(&first, "replica second: does not serve", 1);

    let page = Browser::open(&format!("http://root:secret@{host}:18200/"));
    shows(&page, "#tolerance", "no quorum");
    shows(&page, "#nodes", "first ○ no quorum second ");
    shows(&page, "#nodes", "second ✕ unreachable");
    page.screenshot("no-quorum");
    visit(&page, "keys");
    shows(&page, "#list", "first has no quorum, so this is its own copy");
    shows(&page, "#list tbody", "color green");
    page.go("about:blank");
    page.go(&format!("http://ann:first@{host}:18200/"));
    shows(&page, "#viewer", "to ann, only the keys of its roles");
}

#[test]
fn status_finds_an_alarm_without_a_token() {
    let directory = crate::support::directory();
    let users = json!({ "root": { "role": "admin", "token": Token::of("secret") } });
    std::fs::write(directory.path().join("users.json"), users.to_string()).unwrap();
    let node = Node::raftkvd(directory.path(), " --users users.json");
    status_says(&node, "raftkvd-1", 0);
    let alarm = json!({ "action": "ACTIVATE", "memberID": "1", "alarm": "CORRUPT" });
    node.v3("root:secret", "maintenance/alarm", alarm);
    status_says(&node, "alarm CORRUPT: ", 1);
}

#[test]
fn members_that_respond_while_their_disks_stall_do_not_count_as_serving() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    wait_for_status(&cluster, "3 of 3 replicas serving");
    let leader = cluster.leader().expect("one leads");
    let _stalls =
        [1, 2].map(|step| cluster.inject_into_syncs((leader + step) % 3, "delay_enter=600s"));
    let key = format!("{}/k", cluster.url(leader));
    wait_until("writes fail", || request("PUT", &key, None).is_ok_and(|it| it.status >= 500));
    wait_for_status(&cluster, "0 of 3 replicas serving: no quorum");
    shows(&Browser::open(&cluster.admin_url(leader)), "#tolerance", "no quorum");
}
