//! Commands act on the nodes that they were given, in whichever form.

use std::fs;

use super::shell;
use crate::support::{Cluster, Protocol, checkout, wait_until};

#[test]
fn an_option_beats_the_environment() {
    let (named, other) = (Cluster::start(Protocol::Caspaxos, 1), Cluster::start(Protocol::Raft, 1));
    let (dir, host, other_host) = (named.dir.path(), named.host(0), other.host(0));
    let other_file = other.dir.path().join("cluster.json");
    let exports = format!(
        "export GRYADKA_ENDPOINTS={other_host} GRYADKA_CLUSTER={} GRYADKA_TIMEOUT=100s",
        other_file.display()
    );
    let run = |line: &str| shell(dir, &format!("{exports}; {line}"), 0);
    run("gryadkactl put shop/1 kept");
    for option in ["--cluster cluster.json".to_owned(), format!("--endpoints {host}")] {
        run(&format!("gryadkactl put {option} shop/2 x; gryadkactl put {option} shop/3 x"));
        assert_eq!(run(&format!("gryadkactl backup {option} saved")).0, "2 keys\n");
        let deleted = run(&format!("gryadkactl del {option} shop --recursive --yes"));
        let (id, source) = (named.id(), option.split(' ').next().unwrap());
        let naming = format!("using cluster {id} at http://{host}, from {source}\n");
        assert_eq!(deleted, ("2 keys deleted\n".into(), naming));
        run(&format!("gryadkactl restore {option} saved"));
        assert!(
            run(&format!("gryadkactl status --wait 100s {option}")).0.contains("yes    proposer")
        );
    }
    assert_eq!(run("gryadkactl ls").0, "shop/1\n");
    let invalid = "GRYADKA_ENDPOINTS=x GRYADKA_TIMEOUT=x";
    run(&format!("{invalid} gryadkactl get --cluster cluster.json --timeout 100s shop/2"));

    // No command picks one of two clusters.
    for words in ["ls", "backup saved", "status", "scrub", "del shop/1", "restore saved"] {
        let line = format!("GRYADKA_CLUSTER=cluster.json gryadkactl {words} --dial-timeout 100s");
        let error = shell(dir, &format!("{exports}; {line}"), 2).1;
        let (id, other_id) = (named.id(), other.id());
        let conflict = format!("cluster {id}, but GRYADKA_ENDPOINTS names cluster {other_id};");
        assert!(error.contains(&conflict), "{words}: {error}");
    }
    let deleted = run("gryadkactl del shop --recursive --yes").1;
    assert!(deleted.ends_with("from GRYADKA_CLUSTER\n"), "{deleted}");
}

#[test]
fn an_address_is_enough() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let exports = format!("export GRYADKA_ENDPOINTS={} GRYADKA_TIMEOUT=100s", cluster.host(0));
    let run = |line: &str, code| shell(cluster.dir.path(), &format!("{exports}; {line}"), code);
    run("gryadkactl put old/a 1; gryadkactl v3 put /new/a 1; gryadkactl abort-restore", 0);

    let fields = |option: &str| {
        let json = run(&format!("gryadkactl status --wait 100s {option} -w json"), 0).0;
        let all: serde_json::Value = serde_json::from_str(&json).unwrap();
        ["node", "ready", "role", "leaderName", "term", "pid"].map(|name| all[0][name].clone())
    };
    wait_until("both forms agree", || fields("") == fields("--cluster cluster.json"));
    let summary = "1 of 1 replicas serving: the next failure stops the cluster\n\
                   v3: revision 2, compacted 0, keys 1, leases 0, watchers 0\n";
    wait_until("the summary is shown", || run("gryadkactl status || true", 0).0.ends_with(summary));
    for line in ["gryadkactl status --no-summary", "GRYADKA_NO_SUMMARY=1 gryadkactl status"] {
        assert_eq!(run(&format!("{line} || true"), 0).0.lines().count(), 2, "{line}");
    }
    wait_until("top shows the node", || {
        let top = run("gryadkactl top --count 1 --every 10ms || true", 0).0;
        top.contains(&format!("\n{} ", cluster.name(0))) && top.contains(" MB ")
    });

    for (line, end) in [
        ("get new/a", "but the v3 key \"/new/a\" does; see `gryadkactl v3 get`\n"),
        ("ls new", "but v3 keys start with \"/new/\"; see `gryadkactl v3 ls`\n"),
        ("v3 del /old/a", "but the v2 key \"old/a\" does; see `gryadkactl get`\n"),
        ("get neither", "does not exist\n"),
        ("v3 get neither", "does not exist\n"),
    ] {
        // The hint is left out if the node is slow.
        wait_until(line, || run(&format!("gryadkactl {line}"), 3).1.ends_with(end));
    }
}

#[test]
fn the_scripts_do_not_take_another_cluster_for_their_own() {
    let (running, scripts) = (Cluster::start(Protocol::Caspaxos, 1), checkout());
    let dir = scripts.path();
    fs::copy(running.dir.path().join("cluster.json"), dir.join("mine.json")).unwrap();
    let error = shell(dir, "bin/start_server.sh mine.json", 1).1;
    assert!(error.contains("is another cluster using its ports?"), "{error}");

    // Without the other cluster it starts, and a file of the same name does not reach its node.
    drop(running);
    let line = "bin/stop_server.sh mine.json; trap 'bin/stop_server.sh mine.json' EXIT
        bin/start_server.sh mine.json; mkdir other; cp mine.json other
        bin/start_server.sh other/mine.json || bin/stop_server.sh other/mine.json";
    let (output, error) = shell(dir, line, 1);
    assert_eq!(error.matches("has the nodes of another cluster").count(), 2, "{error}");
    assert!(output.ends_with("stopped: p1\n"), "{output}");
}
