//! What operators watch: the figures as a real Prometheus reads them, and the page as a
//! browser shows it.

mod dashboard;
mod health;
mod slowness;
mod status;

use std::path::Path;
use std::process::{Command, Stdio};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::support::browser::Browser;
use crate::support::{
    Cluster, Process, Protocol, get, get_once, own_address, program, put_once, require, start,
    wait_for_log, wait_for_value, wait_until, write,
};

on_both_protocols! {
    the_page_shows_and_changes_a_cluster
    who_does_not_answer_is_named
}

fn config(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("configs").join(name)
}

/// A Prometheus that asks these nodes, with the alerts that ship.
fn prometheus(directory: &Path, address: &str, clusters: &[&Cluster]) -> Process {
    let nodes = clusters.iter().flat_map(|cluster| (0..cluster.size()).map(|at| cluster.host(at)));
    let file = json!({
        "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
        "rule_files": [config("prometheus-alerts.yml")],
        "scrape_configs": [{
            "job_name": "gryadka", "static_configs": [{ "targets": nodes.collect::<Vec<_>>() }],
        }],
    });
    // JSON is YAML too.
    std::fs::write(directory.join("prometheus.yml"), file.to_string()).unwrap();
    let mut command = Command::new(require("prometheus"));
    command
        .current_dir(directory)
        .args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
    command.arg(format!("--web.listen-address={address}:9090"));
    start(command, &directory.join("prometheus.log"))
}

/// The values that an expression has.
fn query(address: &str, expression: &str) -> Vec<Value> {
    let expression = utf8_percent_encode(expression, NON_ALPHANUMERIC);
    let answer = get(&format!("http://{address}:9090/api/v1/query?query={expression}")).json();
    assert_eq!(answer["status"], "success", "{answer}");
    answer["data"]["result"].as_array().expect("a vector").clone()
}

/// The expressions of a board of Grafana.
fn expressions(board: &Value) -> Vec<String> {
    let panels = board["panels"].as_array().expect("panels").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().expect("targets"));
    let expression = |target: &Value| target["expr"].as_str().expect("an expression").to_owned();
    targets.map(expression).collect()
}

#[test]
fn a_prometheus_reads_all_that_the_board_shows() {
    let (address, directory) = (own_address(), crate::support::directory());
    let clusters = [Protocol::Caspaxos, Protocol::Raft].map(|protocol| Cluster::start(protocol, 3));
    let prometheus = prometheus(directory.path(), &address, &[&clusters[0], &clusters[1]]);
    wait_for_log(&prometheus, "Server is ready");
    wait_until("it reads all nodes", || {
        for url in clusters.iter().flat_map(Cluster::urls) {
            write(&format!("{url}/k"), b"v");
        }
        query(&address, "sum(up)").first().is_some_and(|sum| sum["value"][1] == "6")
    });
    let board: Value =
        std::fs::read_to_string(config("grafana-dashboard.json")).unwrap().parse().unwrap();
    for expression in expressions(&board) {
        // It stands for some intervals between two readings.
        let expression = expression.replace("$__rate_interval", "1m").replace("$job", "gryadka");
        wait_until(&format!("{expression} is answered"), || {
            !query(&address, &expression).is_empty()
        });
    }
    let rules = config("prometheus-alerts.yml");
    let output =
        Command::new(require("promtool")).args(["check", "rules"]).arg(rules).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    for cluster in &clusters {
        let figures = directory.path().join("figures.txt");
        std::fs::write(&figures, get(&format!("{}/metrics", cluster.url(1))).body).unwrap();
        let mut promtool = Command::new(require("promtool"));
        let input = Stdio::from(std::fs::File::open(&figures).unwrap());
        let output = promtool.args(["check", "metrics"]).stdin(input).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    // Every metric in the table has a sample on some node.
    let full = crate::limits::full_memory::flooded_node();
    let table = include_str!("../../../src/http/monitoring/metrics/table.rs");
    let table = table.split('"');
    for name in table.filter(|it| it.starts_with("gryadka_") || it.starts_with("etcd_")) {
        wait_until(&format!("a node shows {name}"), || {
            let mut urls = clusters.iter().chain([&full]).flat_map(Cluster::urls);
            urls.any(|url| get(&format!("{url}/metrics")).text().contains(&format!("\n{name}")))
        });
    }
}

#[test]
fn a_log_for_programs_has_an_object_a_line() {
    let directory = crate::support::directory();
    let mut command = Command::new(program("raftkvd"));
    command.current_dir(directory.path()).args(["--log-format", "json", "--host", &own_address()]);
    command.args(["--cluster", &format!("http://{}:9021", own_address())]);
    let node = start(command, &directory.path().join("node.log"));
    wait_for_log(&node, "clients at");
    let log = node.log();
    let whole = &log[..log.rfind('\n').expect("lines")];
    for line in whole.lines() {
        let line: Value = line.parse().unwrap_or_else(|error| panic!("{error}: {line}"));
        assert!(line["time"].is_string() && line["message"].is_string(), "{line}");
    }
}

fn the_page_shows_and_changes_a_cluster(protocol: Protocol) {
    let mut cluster = Cluster::start_with_chaos(protocol, 3);
    let page =
        Browser::open(&format!("data:text/html,<a href='{}'>link</a>", cluster.admin_url(0)));
    page.click("a");
    let shows = |what: &str| wait_until(what, || page.content().contains(what));
    wait_until("it shows three nodes and charts", || {
        let shown = page.content();
        shown.matches("● up").count() == 3 && shown.contains("<canvas")
    });
    shows("tolerates 1 more failure");
    dashboard::v2::edit_keys(&page, &cluster.url(0));
    show_ttls_and_watchers(&page, &cluster);
    if protocol == Protocol::Raft {
        show_v3(&page, &cluster);
    }
    let lost = |node: usize, from: usize, to: usize| {
        get(&format!("{}/chaos", cluster.admin_url(node))).json()["matrix"]["drop"][from][to].take()
    };
    shows("from p1 to p3: ok");
    page.click("[aria-label^='from p1 to p3']");
    page.fill("#drop", "50%");
    page.fill("#delay", "5 ms");
    page.click("[value=apply]");
    shows("from p1 to p3: 50 %, 5 ms");
    page.click("[aria-label^='from p1 to p3']");
    page.fill("#drop", "0.25");
    page.fill("#delay", "40~10");
    page.click("[value=apply]");
    shows("from p1 to p3: 25 %, 40~10 ms");
    shows("is active on p1");
    (0..3).for_each(|node| wait_for_value(0.25, || lost(node, 0, 2)));
    // p2 goes to a group of its own and back; p3 is dragged to one.
    (0..2).for_each(|_| page.click("[aria-label^='p2 ']"));
    page.run(
        "const drag = { dataTransfer: new DataTransfer() };
         const node = document.querySelector(`[aria-label^='p3 ']`);
         node.dispatchEvent(new DragEvent('dragstart', drag));
         document.querySelectorAll('.group')[1].dispatchEvent(new DragEvent('drop', drag));",
    );
    page.click("#split");
    shows("from p3 to p1: 100 %");
    shows("from p1 to p2: ok");
    shows("○ no quorum");
    page.click("#heal");
    shows("from p1 to p3: ok");
    (0..3).for_each(|node| wait_for_value(0.0, || lost(node, 2, 0)));
    wait_until("the banner goes", || !page.content().contains("is active on"));
    shows("3 of 3 nodes up");
    page.click("#matrix tr:last-child td:last-child button");
    shows("2 of 3 nodes up, 1 running but not serving");
    page.screenshot("isolated");
    shows("p3 is isolated from the other nodes.");
    page.click("#matrix tr:last-child td:last-child button:last-of-type");
    shows("but its messages are still dropped");
    assert_eq!(page.console(), [""; 0]);
    let isolated = Browser::open(&format!("{}/#keys", cluster.admin_url(2)));
    let source = "return document.querySelector('#list .source').textContent";
    wait_until("the Keys tab names the lost quorum", || {
        isolated.run(source).as_str().is_some_and(|it| it.contains("p3 has no quorum"))
    });
    // Its rejected reads are on the console, which the other page shares.
    isolated.go("about:blank");
    isolated.console();
    drop(isolated);
    page.click("#heal");
    shows("All nodes are connected again");
    shows("3 of 3 nodes up");
    page.click("#matrix tr:last-child td:last-child button:nth-of-type(2)");
    shows("p3 simulates a crash until you revive it.");
    page.reload();
    shows("The crash of p3 is simulated.");
    page.click("#heal");
    wait_until("the banner goes", || !page.content().contains("is simulated"));
    shows("3 of 3 nodes up");
    cluster.kill(2);
    wait_until("it shows who is away", || {
        let shown = page.content();
        shown.matches("● up").count() == 2 && shown.contains("✕ unreachable")
    });
    shows("the next failure stops the cluster");
    assert_eq!(page.console(), [""; 0]);
}

fn show_v3(page: &Browser, cluster: &Cluster) {
    let etcdctl = |line: &str| {
        let mut command = Command::new(require("etcdctl"));
        command.env("ETCDCTL_API", "3").args(["--dial-timeout=60s", "--command-timeout=60s"]);
        command.args(["--endpoints", &cluster.url(0)]).args(line.split(' '));
        command
    };
    let _watch = start(etcdctl("watch a"), &cluster.dir.path().join("v3-watch.log"));
    for line in ["put a 1", "put a 2", "put b 1", "compact 3", "lease grant 9000"] {
        let output = etcdctl(line).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
    let row = "return document.querySelector('#v3').rows[1]?.innerText";
    wait_until("it shows the v3 keyspace", || {
        page.run(row)
            .as_str()
            .is_some_and(|it| it.starts_with("p1\t4\t3\t2\t1\t1\t") && it.ends_with("B\tnone"))
    });
    health::wait_for_status(cluster, "v3: revision 4, compacted 3, keys 2, leases 1, watchers 1");
}

fn show_ttls_and_watchers(page: &Browser, cluster: &Cluster) {
    let mut watch = Command::new(program("gryadkactl"));
    watch.args(["watch", "fruit/apple", "--endpoints", &cluster.host(0)]);
    let _watch = start(watch, &cluster.dir.path().join("watch.log"));
    page.click("#to-cluster");
    for column in ["watchers", "TTL keys"] {
        let cell = format!(
            "const [head, first] = document.querySelector('#nodes').rows;
             const at = [...head.cells].findIndex(cell => cell.textContent === '{column}');
             return first.cells[at]?.textContent"
        );
        wait_until(&format!("it counts {column}"), || page.run(&cell) == "1");
    }
}

fn who_does_not_answer_is_named(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    write(&format!("{}/k", cluster.url(0)), b"v");
    let (kind, silent) = match protocol {
        Protocol::Caspaxos => ("acceptor", ["a2", "a3"]),
        Protocol::Raft => ("replica", ["2", "3"]),
    };
    let file = cluster.dir.path().join("cluster.json");
    let control = |arguments: &[&str]| {
        let mut control = Command::new(program("gryadkactl"));
        let output = control.args(arguments).env("GRYADKA_CLUSTER", &file).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let copies: Value = control(&["debug", "key", "k"]).parse().unwrap();
    let copies: Vec<&Value> = copies.as_object().unwrap().values().collect();
    assert!(copies.len() == 3 && copies.iter().any(|copy| copy["bytes"] == 1), "{copies:?}");
    let tells_promises = copies.iter().all(|copy| copy["promised"].is_string());
    assert_eq!(tells_promises, protocol == Protocol::Caspaxos, "{copies:?}");
    health::http_10_is_framed_correctly(&cluster);
    health::tolerance_follows_failures(&mut cluster);
    wait_until("a refused request names both", || {
        let answer = put_once(&format!("{}/k", cluster.url(0)), b"w");
        assert!([503, 504].contains(&answer.status), "{answer:?}");
        let names =
            |id: &&str| answer.text().contains(&format!("{kind} {id} has not answered for"));
        silent.iter().all(names)
    });
    cluster.wait_for_log(0, "slow: PUT /k took ");
    wait_until("the readiness check names both", || {
        let checks = get_once(&format!("{}/readyz?verbose", cluster.url(0)));
        assert_eq!(checks.status, 503);
        silent.iter().all(|id| checks.text().contains(&format!("[-]{kind} {id} silent for ")))
    });
    health::wait_for_status(&cluster, &format!("p1: {kind} {} has not answered it", silent[0]));
}
