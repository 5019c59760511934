//! `--root-password-file`: a cluster that should have users serves nobody without a login.

use std::fs;

use serde_json::json;

use super::{Site, wait_until_ready};
use crate::support::hosts::run_on_own_host;
use crate::support::{program, request, request_with, wait_for_log, wait_until};

const FLAGS: &str = "--root-password-file=password --bcrypt-cost=4";

fn assert_is_closed(site: &Site) {
    for (path, body) in [
        ("kv/put", json!({ "key": "aw==" })),
        ("kv/range", json!({ "key": "aw==" })),
        ("lease/grant", json!({ "TTL": 60 })),
        ("auth/user/add", json!({ "name": "root", "password": "mine" })),
        ("cluster/member/add", json!({ "peerURLs": ["http://localhost:1"] })),
    ] {
        let response = site.try_call(1, path, &body);
        assert!(
            response["message"].as_str().is_some_and(|it| it.contains("user name is empty")),
            "{response}"
        );
    }
    let url = format!("{}/v2/admin/restore", site.url(1));
    assert_eq!(request("GET", &url, None).unwrap().status, 401);
    let guess = [("Authorization", "Bearer root:mine")];
    assert_eq!(request_with("GET", &url, &guess, None).unwrap().status, 401);
}

fn is_ready(site: &Site) -> bool {
    request("GET", &format!("{}/readyz", site.url(1)), None).is_ok_and(|it| it.status == 200)
}

#[test]
fn an_empty_member_serves_nobody_until_it_has_turned_authentication_on() {
    let site = Site::new();
    let member = site.start(1, FLAGS);
    site.call(1, "cluster/member/list", &json!({ "linearizable": true }));
    wait_for_log(&member, "--root-password-file: password:");
    assert_is_closed(&site);
    assert!(!is_ready(&site));

    fs::write(site.dir.path().join("password"), "secret\n").unwrap();
    wait_until("it is ready", || is_ready(&site));
    assert_is_closed(&site);
    site.call(1, "auth/authenticate", &json!({ "name": "root", "password": "secret" }));
    let (url, root) =
        (format!("{}/v3/auth/disable", site.url(1)), [("Authorization", "root:secret")]);
    let disabled = request_with("POST", &url, &root, Some(("application/json", b"{}"))).unwrap();
    assert!(disabled.text().contains("must stay on"), "{}", disabled.text());
}

#[test]
fn only_root_restores_an_awaited_backup_which_is_then_protected() {
    let site = Site::new();
    fs::write(site.dir.path().join("password"), "secret").unwrap();
    let (_member, source) = (site.start(1, &format!("{FLAGS} --await-restore")), site.start(2, ""));
    wait_until_ready(&source);
    site.call(2, "kv/put", &json!({ "key": "aw==", "value": "dg==" }));
    site.call(1, "cluster/member/list", &json!({ "linearizable": true }));
    assert_is_closed(&site);

    let ctl = |words| {
        site.shell(&format!(
            "GRYADKA_TOKEN=root:secret {} {words}",
            program("gryadkactl").display()
        ))
    };
    ctl("backup --endpoints HOST:12379 saved").unwrap();
    ctl("restore --endpoints HOST:11379 saved").unwrap();
    wait_until("it is ready", || is_ready(&site));
    assert_is_closed(&site);
    assert_eq!(ctl("v3 get --endpoints HOST:11379 k").unwrap().trim(), "v");
}

#[test]
fn a_member_that_repairs_itself_does_not_claim_that_there_are_no_users() {
    run_on_own_host(
        r#"set -x
        echo secret >password
        member() {
          exec gryadka-etcd --name=m$1 --root-password-file=password --bcrypt-cost=4 \
            --{listen,advertise}-client-urls=http://127.0.0.$1:2379 \
            --{listen,initial-advertise}-peer-urls=http://127.0.0.$1:2380 \
            --initial-cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
        }
        for n in 1 2 3; do member $n 2>$n.log & pids[n]=$!; done
        gryadkactl status --wait 100s --user root:secret --endpoints 127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379
        kill -KILL "${pids[@]:2}"; wait "${pids[@]:2}" || true
        rm -r m3.etcd
        member 3 2>repair.log &
        grep -m1 'clients are rejected' <(tail -Fn +1 repair.log) >line
        grep 'until this member has caught up' line
    "#,
    );
}

#[test]
fn variables_with_either_prefix_complete_a_configuration_file() {
    run_on_own_host(
        r#"set -x
        echo secret >password; echo 'bcrypt-cost: 4' >settings
        GRYADKA_ROOT_PASSWORD_FILE=password GRYADKA_LISTEN_DASHBOARD_URLS=http://127.0.0.1:8200 \
          ETCD_DASHBOARD_WRITES=true GRYADKA_PORT=tcp://127.0.0.1:1 \
          gryadka-etcd --config-file settings 2>server.log &
        gryadkactl status --wait 100s
        gryadkactl v3 put k v 2>&1 | grep 'a login is needed'
        curl -fsS -u root:secret 127.0.0.1:8200/viewer | grep '"v3Writes":true'
        grep -m1 'unknown variable.*GRYADKA_PORT' <(tail -Fn +1 server.log)
    "#,
    );
}
