//! Clusters that switch under faults. No member is started twice for that.

use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;
use crate::support::{freeze, request, wait_for_end, wait_for_log, wait_until};

fn add_learner(site: &Site) -> String {
    let add = format!("member add m4 --learner --peer-urls {}", site.peer(4));
    wait_until("a fourth member", || site.try_ctl(1, &add, b"").is_ok());
    let cluster = Vec::from_iter((1..=4).map(|n| format!("m{n}={}", site.peer(n)))).join(",");
    format!("--initial-cluster={cluster} --initial-cluster-state=existing")
}

#[test]
fn a_majority_converts_with_a_lagging_member_and_clients_ride_through() {
    let site = Site::of(3);
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(1);
    site.ctl(1, "put a early");
    // etcd 3.4 stores a different hash on each member.
    site.ctl(1, "user add app:secret");
    let joining = add_learner(&site);
    assert!(site.offline(1, "--check", "", 0).contains(&format!("{} does not", site.peer(4))));
    site.stop(&mut etcds[0]);
    site.wait_for(2);
    site.ctl(2, "put a late");
    site.wait_for(3);
    let (before, members) = (site.contents(3, 1), site.ctl(2, "member list"));

    // As with kubeadm, whose members' flags list only the earlier ones.
    let start = |number, more: &str| {
        let cluster = format!("--initial-cluster=m{number}={}", site.peer(number));
        site.start_as(GRYADKA, number, &format!("{cluster} {more}"))
    };
    let probes = site.url(5);
    let mut first = start(1, &format!("--listen-metrics-urls={probes}"));
    etcds[1].kill();
    let mut second = start(2, "");
    wait_for_log(&second, "still runs there");
    for (path, status) in [("/livez", 200), ("/readyz", 503)] {
        let url = format!("{probes}{path}");
        wait_until(path, || request("GET", &url, None).is_ok_and(|it| it.status == status));
    }
    etcds[2].kill();
    site.wait_for(1);
    assert_eq!(site.contents(1, 1), before);
    let watch = site.watch("a");
    wait_for_log(&watch, "late");

    // Alone, a member gives its status, and turns other calls away without ending the watch.
    first.kill();
    second.kill();
    let first = start(1, "");
    wait_for_log(&first, "waiting for a majority");
    wait_until("it gives its status", || site.try_ctl(1, "endpoint status", b"").is_ok());
    assert!(site.try_ctl(1, "get a --command-timeout=2s --dial-timeout=2s", b"").is_err());
    let _others = [2, 3].map(|number| start(number, ""));
    site.wait_for(3);
    assert_eq!(site.contents(3, 1), before);
    wait_until("etcd's member list", || site.ctl(1, "member list") == members);
    site.ctl(3, "put a last");
    wait_for_log(&watch, "last");

    let _fourth = site.start_as(GRYADKA, 4, &joining);
    let read = || site.try_ctl(4, "get a --consistency=s", b"");
    wait_until("the converted keys on the learner", || read().is_ok_and(|it| it == "a\nlast\n"));
}

#[test]
fn members_agree_after_the_switch_although_etcd_salted_a_password_on_each() {
    let site = Site::of(3);
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(1);
    for line in ["user add app:secret", "put a 1"] {
        site.ctl(1, line);
    }
    for number in 1..=3 {
        site.wait_for(number);
        // That makes etcd write its database.
        site.ctl(number, &format!("snapshot save {number}.db"));
    }
    etcds.iter_mut().for_each(|etcd| etcd.kill());
    let _members = [1, 2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    let endpoints = Vec::from_iter((1..=3).map(|number| site.url(number))).join(",");
    site.tool(&format!("gryadkactl status --wait 100s --endpoints {endpoints}"), 0);
    let report = site.tool(&format!("gryadkactl scrub --endpoints {endpoints}"), 0);
    assert_eq!(report.matches("a majority has its state").count(), 3, "{report}");
}

#[test]
fn a_majority_founds_a_cluster_over_the_urls_that_work_but_not_beside_an_earlier_one() {
    let site = Site::of(3);
    // Nothing listens at the first URL of each member.
    let urls = |number| [format!("{}0", site.url(number).trim_end_matches('9')), site.peer(number)];
    let listed = (1..=3).flat_map(|number| urls(number).map(|url| format!("m{number}={url}")));
    let cluster = Vec::from_iter(listed).join(",");
    let start = |number| {
        let own = urls(number).join(",");
        let flags = format!("--initial-cluster={cluster} --initial-advertise-peer-urls={own}");
        site.start_as(GRYADKA, number, &format!("{flags} --self-repair=false"))
    };
    let mut members = vec![start(1), start(2)];
    site.wait_for(1);
    site.ctl(1, "put a 1");
    members.push(start(3));
    site.wait_for(3);
    assert_eq!(site.ctl(3, "get a"), "a\n1\n");

    members[0].kill();
    site.shell("rm -r 1").unwrap();
    let mut emptied = start(1);
    assert_eq!(wait_for_end(&mut emptied).code(), Some(1));
    assert!(emptied.log().contains("its data is gone"), "{}", emptied.log());

    members[1].kill();
    site.shell("rm -r 2").unwrap();
    let emptied = [1, 2].map(start);
    for member in &emptied {
        wait_for_log(member, "its data is gone");
    }
    assert!(!site.path("1/member/snap").exists(), "it has promised nothing");
    members[2].kill();
    site.shell("rm -r 3").unwrap();
    members[2] = start(3);
    site.wait_for(1);
    assert_eq!(site.ctl(1, "get a"), "");
}

#[test]
fn a_member_whose_data_contradicts_the_others_is_found_beforehand_and_left_out() {
    let site = Site::of(3);
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(1);
    site.ctl(1, "put a precious");
    site.wait_for(3);
    site.stop(&mut etcds[2]);
    site.shell("LC_ALL=C sed -i s/precious/previous/g 3/member/snap/db").unwrap();
    etcds[2] = site.serve(ETCD, 3, "");
    assert!(site.offline(3, "--rehearse", "", 1).contains("etcd's data differs"));
    etcds.iter_mut().for_each(|etcd| etcd.kill());

    // Two members that disagree cannot tell which of them is right.
    let (mut third, first) = (site.start_as(GRYADKA, 3, ""), site.start_as(GRYADKA, 1, ""));
    for member in [&first, &third] {
        wait_for_log(member, "data differs");
    }
    let _second = site.start_as(GRYADKA, 2, "");
    assert_eq!(wait_for_end(&mut third).code(), Some(1), "{}", third.log());
    site.wait_for(1);
    assert_eq!(site.ctl(1, "get a"), "a\nprecious\n");
}

#[test]
fn a_watch_outlasts_a_leader_that_stops_and_finds_no_successor() {
    let site = Site::of(3);
    let mut members = [1, 2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    (1..=3).for_each(|number| site.wait_for(number));
    let leads = |number: &u8| {
        let status = site.call_once(*number, "maintenance/status", "{}");
        status["leader"] == status["header"]["member_id"]
    };
    members.swap(0, usize::from((1..=3).find(leads).unwrap_or(1) - 1));
    members[1..].iter().for_each(freeze);
    members[0].signal("TERM");
    let is_stopping = |log: String| log.contains("handing leadership") || log.contains("SIGTERM");
    wait_until("it stops", || is_stopping(members[0].log()));
    let watch = site.watch("a");
    wait_for_end(&mut members[0]);
    members.iter_mut().for_each(|member| member.kill());
    let _members = [1, 2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    site.wait_for(1);
    site.ctl(1, "put a later");
    wait_for_log(&watch, "later");
}
