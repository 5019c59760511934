//! Acceptors come and go while clients work, nodes are killed and the
//! operator's tool is killed: nothing that was acknowledged is lost.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::support::campaign::{judge, rounds};
use crate::support::load::Load;
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, own_address, program, request, wait_until, write,
};

/// Three full nodes, and three with an acceptor each that stand by.
struct Members {
    cluster: Cluster,
}

impl Members {
    fn start() -> Members {
        Members::with_self_repair(true)
    }

    fn with_self_repair(self_repair: bool) -> Members {
        let address = own_address();
        let mut file = file_at(&address, Protocol::Caspaxos, 3);
        file["self_repair"] = self_repair.into();
        file["proposers"]["p2"]["shards"] = 3.into();
        // A collection raises the first index of new keys, which the checker expects to be 1.
        file["collection"] = json!({ "retain_ms": 86_400_000 });
        for i in 4..=6 {
            let node = format!("p{i}");
            file["nodes"][&node] = json!({ "listen": { "peer": format!("{address}:810{i}") } });
            file["acceptors"][format!("a{i}")] =
                json!({ "node": node, "storage": { "embedded": {} } });
        }
        Members { cluster: Cluster::of_file(Protocol::Caspaxos, &file, address) }
    }

    fn dir(&self) -> &Path {
        self.cluster.dir.path()
    }

    /// The operator's tool.
    fn control(&self, words: &[&str]) -> Command {
        let mut command = Command::new(program("gryadkactl"));
        command.current_dir(self.dir()).env("GRYADKA_CLUSTER", "cluster.json");
        command.arg("acceptors").args(words);
        command
    }

    fn run(&self, words: &[&str]) -> Output {
        self.control(words).output().unwrap()
    }

    /// Runs the tool, which must succeed; what it said.
    fn must(&self, words: &[&str]) -> String {
        let output = self.run(words);
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?}: {said}{complaint}");
        said
    }

    /// Adds an acceptor that had lost its memory. With that of its whole node the
    /// proposer there lost its own too, and may have had a promise from it under the
    /// founding configuration before it learned better: then it is wiped, as the
    /// tool says.
    fn grow_again(&self, acceptor: &str, may_hold_promises: bool) {
        let output = self.run(&["grow", acceptor]);
        let said = String::from_utf8_lossy(&output.stderr);
        let remedy = format!("gryadkactl acceptors wipe {acceptor}");
        if may_hold_promises && said.contains(&remedy) {
            assert_eq!(output.status.code(), Some(3), "{said}");
            let peer = said.split_whitespace().find(|word| word.starts_with("http://")).unwrap();
            let place = format!(r#"{{"id":"{acceptor}","peer":"{peer}"}}"#);
            let url = format!("{}/acceptors/status", self.cluster.admin_url(0));
            let shown = request("POST", &url, Some(("application/json", place.as_bytes())));
            let status = shown.unwrap().json()["status"].clone();
            // Nothing but promises: it accepted no value.
            let registers = status["registers"].as_u64().unwrap_or_else(|| panic!("{status}"));
            assert!(registers > 0 && status["deleted"] == registers, "{status}");
            self.must(&["wipe", acceptor]);
            self.must(&["grow", acceptor]);
        } else {
            assert!(output.status.success(), "{said}");
        }
    }

    fn begin(&self, words: &[&str]) -> Child {
        let path = self.dir().join("control.log");
        let log = fs::File::options().create(true).append(true).open(path).unwrap();
        let mut command = self.control(words);
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap()
    }

    /// The configuration at a node, which is the same at all nodes but for the name of
    /// its proposer.
    fn configuration(&self, node: usize) -> Value {
        let mut shown = get(&format!("{}/configuration", self.cluster.admin_url(node))).json();
        assert_eq!(shown["proposerId"].take(), format!("p{}", node + 1));
        shown
    }

    /// How an acceptor stands, if it answers.
    fn status(&self, node: usize, acceptor: &str) -> Option<Value> {
        let url = format!("{}/acceptors", self.cluster.admin_url(node));
        let all = request("GET", &url, None).ok()?.json();
        let found = all.as_array()?.iter().find(|each| each["id"] == acceptor)?.clone();
        Some(found["status"].clone()).filter(|status| !status.is_null())
    }

    /// All proposers have these acceptors and no others, once and for all.
    fn assert_settled(&self, acceptors: &[&str]) {
        // A proposer that was down or slow during a step learns of it afterwards.
        wait_until("the proposers agree", || {
            (1..3).all(|node| self.configuration(node) == self.configuration(0))
        });
        let first = self.configuration(0);
        for node in 0..3 {
            let configuration = self.configuration(node);
            assert_eq!(configuration, first, "p{} differs", node + 1);
            for list in ["prepare", "accept"] {
                let nodes = configuration[list]["nodes"].as_array().unwrap();
                let mut ids: Vec<&str> =
                    nodes.iter().map(|node| node["id"].as_str().unwrap()).collect();
                ids.sort_unstable();
                assert_eq!(ids, acceptors, "{configuration:#}");
                assert_eq!(configuration[list]["quorum"], acceptors.len() / 2 + 1);
            }
            assert_eq!(configuration["settled"], true, "{configuration:#}");
        }
    }
}

/// What happens while the tool is at work.
#[derive(Clone, Copy, Debug)]
enum Fault {
    None,
    /// A full node is killed and started again.
    Node(usize),
    /// A node with an acceptor alone.
    Standby(usize),
    /// The tool itself; it is run again until it is done.
    Control,
}

fn draw(random: &mut SmallRng) -> Fault {
    match random.random_range(0..10) {
        0..2 => Fault::None,
        2..5 => Fault::Node(random.random_range(0..3)),
        5..7 => Fault::Standby(random.random_range(3..6)),
        _ => Fault::Control,
    }
}

/// Does one operation while something fails at a random moment, and once more
/// until it is done.
fn operate(members: &mut Members, load: &Load, words: &[&str], fault: Fault, delay: Duration) {
    let mut control = members.begin(words);
    std::thread::sleep(delay);
    match fault {
        Fault::None => {}
        Fault::Control => {
            // It may be done already.
            let _ = control.kill();
        }
        Fault::Node(node) => {
            load.excuse_death(node, None);
            members.cluster.kill(node);
            load.wait_for_answers(20);
            members.cluster.launch(node);
            load.expect_service(&members.cluster, &[node]);
        }
        Fault::Standby(node) => {
            members.cluster.kill(node);
            load.wait_for_answers(20);
            members.cluster.launch(node);
        }
    }
    let status = control.wait().unwrap();
    if matches!(fault, Fault::Control) && status.code().is_none() {
        members.must(words);
        return;
    }
    let said = fs::read_to_string(members.dir().join("control.log")).unwrap();
    assert!(status.success(), "{words:?} with {fault:?}: {status}: {said}");
}

/// How long a connection to a living node may go without an answer.
const GOAL: Duration = Duration::from_millis(200);

/// From three acceptors to five and back, and a replacement there and back.
const ROUND: [(&[&str], &str); 10] = [
    (&["grow", "a4"], ""),
    (&["grow", "a5"], ""),
    (&["shrink", "a4"], ""),
    (&["shrink", "a5"], "a1 a2 a3"),
    (&["replace", "a3", "a6"], "a1 a2 a6"),
    (&["wipe", "a3"], ""),
    (&["replace", "a6", "a3"], "a1 a2 a3"),
    (&["wipe", "a4"], ""),
    (&["wipe", "a5"], ""),
    (&["wipe", "a6"], ""),
];

#[test]
fn acceptors_come_and_go_and_nothing_is_lost() {
    crate::support::deadlines::lengthen();
    let rounds = rounds(2, 25);
    let mut members = Members::start();
    let mut load = Load::start(&members.cluster, 6);
    let mut random = SmallRng::seed_from_u64(rounds);
    // What a busy machine does to clients without any change.
    let before = Instant::now();
    load.wait_for_answers(1_000);
    println!("longest gap before: {:.0?}", load.longest_gap(before));
    let mut longest = Duration::ZERO;
    for round in 0..rounds {
        let started = Instant::now();
        let mut faults = Vec::new();
        for (words, settled) in ROUND {
            load.write_cold(&members.cluster, random.random_range(0..3));
            if words[0] == "wipe" {
                members.must(words);
                continue;
            }
            let fault = draw(&mut random);
            let delay = Duration::from_millis(random.random_range(0..1000));
            operate(&mut members, &load, words, fault, delay);
            faults.push(fault);
            if !settled.is_empty() {
                members.assert_settled(&settled.split(' ').collect::<Vec<_>>());
            }
        }
        let gap = load.longest_gap(started);
        longest = longest.max(gap);
        println!("round {round}: {:.1?}, longest gap {gap:.0?}, {faults:?}", started.elapsed());
    }
    judge("acceptors change: gap of connections to living nodes", longest, GOAL);
    members.assert_settled(&["a1", "a2", "a3"]);
    load.finish_and_check(&members.cluster);
}

/// A proposer that misses two steps is turned away by the acceptors, learns
/// them and serves rightly.
#[test]
fn a_proposer_that_sleeps_through_two_steps_serves_rightly() {
    let mut members = Members::start();
    members.must(&["grow", "a4"]);
    let url = |node: usize, key: &str| format!("http://{}/{key}", members.cluster.host(node));
    let (first, third) = (url(0, "k"), url(2, "k"));
    write(&third, b"before");
    // What it keeps of the key would let it write in one round trip.
    freeze(members.cluster.node(2));
    let said = members.run(&["shrink", "a4", "--timeout", "5s"]);
    let complaint = String::from_utf8_lossy(&said.stderr).into_owned();
    assert!(said.status.success(), "{complaint}");
    assert!(complaint.contains("proposer p3 is down and will catch up"), "{complaint}");
    write(&first, b"meanwhile");
    members.cluster.node(2).signal("CONT");
    assert_eq!(get(&third).text(), "meanwhile");
    write(&third, b"after");
    assert_eq!(get(&first).text(), "after");
    members.assert_settled(&["a1", "a2", "a3"]);
    // The same with one that is not there at all.
    members.cluster.kill(2);
    members.must(&["wipe", "a4"]);
    members.must(&["replace", "a2", "a4"]);
    write(&first, b"without it");
    members.cluster.launch(2);
    members.cluster.wait_ready(2);
    assert_eq!(get(&third).text(), "without it");
    write(&third, b"back");
    assert_eq!(get(&first).text(), "back");
    members.assert_settled(&["a1", "a3", "a4"]);
}

/// An acceptor that lost its memory is no acceptor of the cluster any more.
#[test]
fn an_acceptor_whose_data_is_gone_is_refused_until_it_is_added_anew() {
    crate::support::deadlines::lengthen();
    let mut members = Members::with_self_repair(false);
    members.must(&["grow", "a4"]);
    let load = Load::start(&members.cluster, 3);
    // Of a node with an acceptor alone, then of a full node.
    for (acceptor, node) in [("a4", 3), ("a3", 2)] {
        let is_full = node < 3;
        if is_full {
            load.excuse_death(node, None);
        }
        members.cluster.kill(node);
        fs::remove_dir_all(members.dir().join(format!("data/p{}", node + 1))).unwrap();
        members.cluster.launch(node);
        if is_full {
            load.expect_service(&members.cluster, &[node]);
        }
        load.wait_for_answers(100);
        wait_until("p1 complains", || {
            let said = members.cluster.log(0);
            let needle = format!("acceptor {acceptor} is refused");
            said.lines().any(|line| line.contains(&needle) && line.contains("gryadkactl acceptors"))
        });
        let mut status = None;
        wait_until("the acceptor responds", || {
            status = members.status(0, acceptor);
            status.is_some()
        });
        let status = status.unwrap();
        assert_eq!(status["isMember"], false, "{acceptor}: {status}");
        // As the complaint says, and the table.
        let table = members.must(&["dump"]);
        let lost = |line: &str| line.contains("another cluster's: shrink, then grow it");
        let lost: Vec<&str> = table.lines().filter(|line| lost(line)).collect();
        assert!(lost.len() == 1 && lost[0].starts_with(acceptor), "{table}");
        members.must(&["shrink", acceptor]);
        members.grow_again(acceptor, is_full);
        assert_eq!(members.status(0, acceptor).unwrap()["isMember"], true);
    }
    members.assert_settled(&["a1", "a2", "a3", "a4"]);
    load.finish_and_check(&members.cluster);
}

/// What would be unsafe is refused with a status and a line that helps.
#[test]
fn what_is_unsafe_is_refused_with_the_remedy() {
    let members = Members::start();
    let refused = |members: &Members, words: &[&str], code: i32, needle: &str| {
        let output = members.run(words);
        let said = crate::support::without_cluster_name(&String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{words:?}: {said}");
        assert!(said.contains(needle) && said.trim_end().lines().count() == 1, "{words:?}: {said}");
    };
    refused(&members, &["grow", "a9"], 2, "there are a1, a2, a3, a4, a5, a6");
    refused(&members, &["add-accept", "p9", "a4", "3"], 2, "there are p1, p2, p3");
    refused(&members, &["rescan", "--rate", "0"], 2, "use 1 or more");
    refused(&members, &["add-accept", "all", "a4", "2"], 3, "might not overlap");
    refused(&members, &["replace", "a5", "a6"], 3, "a5 is in neither list");
    refused(&members, &["wipe", "a1"], 3, "take it out first");
    refused(&members, &["ls", "a4"], 3, "is in neither list");
    write(&format!("{}/k", members.cluster.url(0)), b"v");
    assert!(members.must(&["ls", "a1"]).contains("k\t1\t"));
    assert!(members.must(&["shrink", "a4"]).starts_with("done: a1,a2,a3"));
    members.must(&["add-accept", "p2", "a4", "3"]);
    refused(&members, &["grow", "a5"], 3, "a change of a4 is in progress");
    assert!(members.must(&["shrink", "a4"]).contains("done: a1,a2,a3"));
    refused(&members, &["grow", "a4"], 3, "gryadkactl acceptors wipe a4");
    members.must(&["wipe", "a4"]);
    // Nobody is where it is said to be; then it is said rightly.
    let file = members.dir().join("cluster.json");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace(":8104", ":8199")).unwrap();
    refused_slowly(&members);
    fs::write(&file, text).unwrap();
    assert!(members.must(&["grow", "a4"]).contains("done: a1,a2,a3,a4"));
    members.assert_settled(&["a1", "a2", "a3", "a4"]);
}

/// One that does not answer may yet do so, so it is asked for a while.
fn refused_slowly(members: &Members) {
    let output = members.run(&["grow", "a4", "--timeout", "1s"]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    let last = said.lines().last().unwrap_or_default();
    assert!(last.contains("acceptor a4 does not answer"), "{said}");
    assert!(last.contains("a4 is configured at") && last.contains(":8199"), "{said}");
    assert!(last.contains("no step is half done: run the same command again"), "{said}");
}
