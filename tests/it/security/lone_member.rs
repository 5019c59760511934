//! A single Raft member with an ordinary server certificate.

use std::process::Command;

use super::{curl, issue, secure_node};
use crate::support::{program, start, wait_for_end, wait_until};

const SERVER: &str = "extendedKeyUsage=serverAuth";
const NEEDED: &str = "extendedKeyUsage=serverAuth,clientAuth and with raftkvd-1 and";

#[test]
fn it_serves_and_needs_a_node_certificate_only_for_other_members() {
    let authority = secure_node(|_| {});
    let (directory, host) = (authority.dir.path(), &authority.address);
    let certify = |extensions: &str| {
        issue(directory, "own", "ca", &format!("subjectAltName=IP:{host}{extensions}"));
    };
    let launch = || {
        let arguments = format!(
            "--host {host} --port 9121 --cluster https://{host}:9021 --cert-file certs/own.pem \
             --key-file certs/own.key --trusted-ca-file certs/ca.pem"
        );
        let mut command = Command::new(program("raftkvd"));
        command.args(arguments.split(' ')).current_dir(directory);
        start(command, &directory.join("own.log"))
    };
    let send = |options: &str, path: &str| {
        let url = format!("https://{host}:9121{path}");
        curl(directory, &format!("--cacert certs/ca.pem {options}"), &url)
    };
    let post =
        |json: &str, path| send(&format!("-H Content-Type:application/json -d {json}"), path);

    certify(&format!(" {SERVER}"));
    let mut member = launch();
    wait_until("it serves", || send("-XPUT -d v", "/k").0 == "204");
    let peer = format!("https://{host}:9022");
    let urls = format!(r#"{{"peerURLs":["{peer}"]}}"#);
    for ((status, body), expected) in [
        (send(&format!("-d {peer}"), "/2"), "409"),
        (post(&urls, "/v2/members"), "409"),
        (post(&urls, "/v3/cluster/member/add"), "400"),
    ] {
        assert!(status == expected && body.contains(NEEDED), "{status} {body}");
    }

    certify(&format!(",DNS:raftkvd-1 {SERVER},clientAuth"));
    member.signal("HUP");
    wait_until("a member can be added", || {
        post(&urls, "/v3/cluster/member/add");
        send("", "/v2/members").1.contains(&peer)
    });
    member.signal("TERM");
    wait_for_end(&mut member);

    // Its command line still names one member.
    certify(&format!(" {SERVER}"));
    assert!(!wait_for_end(&mut launch()).success());
    let log = std::fs::read_to_string(directory.join("own.log")).unwrap();
    assert!(log.lines().last().unwrap().contains(NEEDED), "{log}");
}
