//! What clients and operators get from a member that is alone, stalls, or has a wrong clock.

use std::time::{Duration, Instant};

use serde_json::json;

use super::{Site, THREE, wait_until_ready};
use crate::support::{get, program, request_with, wait_until, with_fake_wall_clock};

const ETCDCTL: &str = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints HOST:11379";

#[test]
fn a_lone_restarted_member_gives_its_status_and_a_snapshot() {
    let site = Site::new();
    let members = [1, 2, 3].map(|member| site.start(member, THREE));
    site.call(1, "kv/put", &json!({ "key": "aw==" }));
    site.call(1, "kv/range", &json!({ "key": "aw==" }));
    drop(members);
    let _alone = site.start(1, THREE);
    site.shell(&format!("{ETCDCTL} endpoint status")).unwrap();
    site.shell(&format!("timeout 100 {ETCDCTL} snapshot save saved.db")).unwrap();

    // Another cluster stands in for a majority that this member cannot reach.
    let _healthy = site.start(4, "");
    site.call(4, "kv/put", &json!({ "key": "aw==" }));
    for _ in 0..8 {
        site.shell(&format!("{ETCDCTL},HOST:14379 put a b")).unwrap();
    }

    // The site's election timeout is 2 s.
    let began = Instant::now();
    let error = site.try_call(1, "kv/range", &json!({ "key": "aw==" }));
    assert!(began.elapsed() >= Duration::from_secs(5 + 2 * 2), "{error}");
    let texts = ["etcdserver: no leader", "etcdserver: request timed out"];
    assert!(error["code"] == 14 && texts.contains(&error["message"].as_str().unwrap()), "{error}");
}

#[test]
fn tokens_work_on_all_members_whatever_their_clocks_say() {
    crate::support::deadlines::lengthen();
    let site = Site::new();
    let members = [(1, "+0"), (2, "-10m"), (3, "+10m")].map(|(member, offset)| {
        let mut command =
            site.command(&program("gryadka-etcd"), member, &format!("{THREE} --bcrypt-cost=4"));
        with_fake_wall_clock(&mut command).env("FAKETIME", offset);
        site.launch(member, command)
    });
    members.iter().for_each(wait_until_ready);
    wait_until("a log has the drift", || {
        members.iter().any(|it| it.log().contains("high clock drift"))
    });
    let metrics =
        [1, 2, 3].map(|member| get(&format!("{}/metrics", site.url(member))).text().to_owned());
    let differences = metrics.iter().flat_map(|text| text.lines());
    let differences =
        differences.filter(|line| line.starts_with("gryadka_peer_clock_difference_seconds{"));
    assert!(differences.clone().all(|line| line.contains("peer=\"member ")), "{metrics:?}");
    let seconds = Vec::from_iter(
        differences.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()),
    );
    assert!(
        !seconds.is_empty() && seconds.iter().all(|it| (480.0..1320.0).contains(&it.abs())),
        "{seconds:?}"
    );

    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.shell(&format!("{ETCDCTL} {words}")).unwrap();
    }
    for issuer in [1, 2, 3] {
        let login = site.call(
            issuer,
            "auth/authenticate",
            &json!({ "name": "root", "password": "secret" }),
        );
        for member in [1, 2, 3] {
            let (url, token) =
                (format!("{}/v3/kv/range", site.url(member)), login["token"].as_str().unwrap());
            let body = Some(("application/json", &br#"{"key":"aw=="}"#[..]));
            let response = request_with("POST", &url, &[("Authorization", token)], body).unwrap();
            assert_eq!(response.status, 200, "from {issuer} at {member}: {}", response.text());
        }
    }
}
