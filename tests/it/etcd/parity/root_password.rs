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
    run_on_own_host(include_str!(
        "root_password/a_member_that_repairs_itself_does_not_claim_that_there_are_no_users.sh"
    ));
}

#[test]
fn variables_with_either_prefix_complete_a_configuration_file() {
    run_on_own_host(include_str!(
        "root_password/variables_with_either_prefix_complete_a_configuration_file.sh"
    ));
}
