//! Certificates that name IPv6 addresses.

use std::process::Command;

use serde_json::json;

use super::{curl, operate, run, write_secure};
use crate::support::hosts::with_hosts;
use crate::support::{Protocol, cluster_file, directory, program, start, wait_until};

#[test]
fn nodes_and_tools_verify_certificates_against_ipv6_addresses() {
    let name = "security::ipv6::nodes_and_tools_verify_certificates_against_ipv6_addresses";
    // The test needs an IPv6 loopback address of its own.
    with_hosts(name, |_| {
        for (protocol, port) in [(Protocol::Caspaxos, 8000), (Protocol::Raft, 9000)] {
            let directory = directory();
            let directory = directory.path();
            let mut file = cluster_file("test", protocol, &["[::1]"; 3], port);
            file["tls"] = json!({ "directory": "certs" });
            std::fs::write(directory.join("cluster.json"), file.to_string()).unwrap();
            operate(directory, "certs cluster.json", &[]);
            operate(directory, "deploy cluster.json", &[]);
            let _nodes = [1, 2, 3].map(|number| {
                let mut node = Command::new(program("gryadka"));
                node.current_dir(directory).arg(format!("deployment/p{number}.json"));
                start(node, &directory.join(format!("p{number}.log")))
            });
            let url = |number: u16| format!("https://[::1]:{}", port + number);
            write_secure(directory, &url(1), "v");
            let read = || curl(directory, "--cacert certs/ca.pem", &format!("{}/k", url(2)));
            wait_until("another node has the value", || read().1 == "v");

            let mut get = Command::new(program("gryadkactl"));
            get.args(["get", "k", "--endpoints", &url(3)]).env("GRYADKA_CACERT", "certs/ca.pem");
            wait_until("the tool reads it", || {
                run(directory, &mut get).stdout.trim_ascii() == b"v"
            });
        }
    });
}

#[test]
fn sentinel_names_ipv6_addresses_without_brackets() {
    with_hosts("security::ipv6::sentinel_names_ipv6_addresses_without_brackets", |_| {
        let directory = directory();
        let directory = directory.path();
        let mut file = cluster_file("test", Protocol::Caspaxos, &["[::1]"; 2], 8000);
        for number in [1, 2] {
            let listen = &mut file["nodes"][format!("p{number}")]["listen"];
            listen["redis"] = format!("[::1]:700{number}").into();
        }
        std::fs::write(directory.join("cluster.json"), file.to_string()).unwrap();
        operate(directory, "deploy cluster.json", &[]);
        let _nodes = [1, 2].map(|number| {
            let mut node = Command::new(program("gryadka"));
            node.current_dir(directory).arg(format!("deployment/p{number}.json"));
            start(node, &directory.join(format!("p{number}.log")))
        });
        let ask = |query: &str| {
            let mut client = redis::Client::open("redis://[::1]:7001").unwrap();
            let reply = redis::cmd("SENTINEL").arg(query).arg("mymaster").query(&mut client);
            format!("{:?}", reply.unwrap_or(redis::Value::Nil))
        };
        for (query, port) in [("GET-MASTER-ADDR-BY-NAME", "7001"), ("SENTINELS", "7002")] {
            wait_until(query, || ask(query).contains(port));
            assert!(ask(query).contains("\"::1\""), "{}", ask(query));
        }
    });
}
