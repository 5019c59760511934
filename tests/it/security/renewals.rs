//! Renewals of the peers' certificates, good and bad, in a running cluster of `gryadka-etcd`.

use std::collections::BTreeSet;

use serde_json::json;

use crate::support::site::Site;
use crate::support::{
    Process, get, own_address, program, wait_for_end, wait_for_log, wait_for_metric, wait_until,
};

const FLAGS: &str = "--name=m# --data-dir=m# --heartbeat-interval=200 --election-timeout=2000 \
    --listen-client-urls=http://HOST:1#379 --advertise-client-urls=http://HOST:1#379 \
    --listen-peer-urls=https://HOST:1#380 --initial-advertise-peer-urls=https://HOST:1#380 \
    --initial-cluster=m1=https://HOST:11380,m2=https://HOST:12380,m3=https://HOST:13380 \
    --peer-cert-file=peer.pem --peer-key-file=peer.key --peer-trusted-ca-file=trusted.pem";
const ISSUE: &str = include_str!("../etcd/parity/certificates/issue.sh");
const GOOD: &str = "subjectAltName=IP:HOST,IP:127.0.0.1 extendedKeyUsage=serverAuth,clientAuth";

/// The callers' ends of the open connections between the members.
fn links(site: &Site) -> BTreeSet<String> {
    let filter = "( dst HOST:11380 or dst HOST:12380 or dst HOST:13380 )";
    let listed = site.shell(&format!("ss -Htn state established '{filter}'")).unwrap();
    listed.lines().map(|line| line.split_whitespace().nth(2).unwrap().to_owned()).collect()
}

#[test]
fn no_renewal_stops_the_cluster_and_a_bad_one_is_shown_until_it_is_corrected() {
    let site = Site::with_flags(own_address(), FLAGS);
    let run = |commands: &str| site.shell(&format!("{ISSUE}\n{commands}")).unwrap();
    let renew = |issuer: &str, extensions: &str, files: &str| {
        run(&format!(
            "issue new {issuer} P-256 '{extensions}'; for it in {files}; do mv new.$it peer.$it; done"
        ));
    };
    run("trust ca P-256 $CA; issue other other P-256 $CA");
    renew("ca", GOOD, "key pem");
    let mut members = [1, 2, 3].map(|member| site.start(member, ""));
    let serve = || (1..=3).for_each(|it| drop(site.call(it, "kv/put", &json!({ "key": "aw==" }))));
    let warn = |value: u8| {
        let line = format!(r#"gryadka_health_warning{{cause="certificates"}} {value}"#);
        (1..=3).for_each(|member| wait_for_metric(&site.url(member), &line));
    };
    serve();
    // The member list names its host, whatever this flag says at a later start.
    members[0].signal("TERM");
    wait_for_end(&mut members[0]);
    members[0] = site.start(1, "--initial-advertise-peer-urls=https://127.0.0.1:11380");
    serve();
    let before = links(&site);

    for (issuer, extensions, files, why) in [
        ("ca", GOOD.replace(",clientAuth", ""), "key pem", "extendedKeyUsage lacks clientAuth"),
        ("ca", GOOD.replace("IP:HOST,", ""), "key pem", "subjectAltName lacks"),
        ("other", GOOD.into(), "key pem", "not signed by a trusted CA"),
        ("ca", GOOD.into(), "pem", "is not the key of"),
    ] {
        renew(issuer, &extensions, files);
        members.iter().for_each(|member| drop(wait_for_log(member, why)));
        warn(1);
        serve();
        assert_eq!(get(&format!("{}/readyz", site.url(1))).status, 200);
    }
    let status =
        format!("{} status --wait 2m --endpoints HOST:11379", program("gryadkactl").display());
    let status = site.shell(&status).unwrap();
    assert!(status.contains("m3: it could not restart with its certificate files"), "{status}");

    run("mv new.key peer.key");
    warn(0);
    serve();
    assert!(!before.is_disjoint(&links(&site)), "the reload has closed all links");

    // The change of CA ends the links that were made with the old one.
    run("cat other.pem >>trusted.pem");
    let reloads = |member: &Process| member.log().matches("reloaded the peer").count();
    let reload = |change: &dyn Fn()| {
        let counts = members.each_ref().map(reloads);
        change();
        let have_reloaded = || members.iter().zip(counts).all(|(it, count)| reloads(it) > count);
        wait_until("all have reloaded", have_reloaded);
    };
    reload(&|| renew("other", GOOD, "key pem"));
    reload(&|| drop(run("cp other.pem new.pem; mv new.pem trusted.pem")));
    wait_until("the old links are closed", || before.is_disjoint(&links(&site)));
    serve();
}
