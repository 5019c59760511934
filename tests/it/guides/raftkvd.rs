//! raftexample's and raftkv's transcripts: the commands of docs/start/raftexample.md, run as
//! they stand there, but on an address of the test's own.

use std::collections::BTreeMap;
use std::process::Command;

use crate::support::{
    Process, checkout, own_address, program, request, start, use_programs, wait_for_end, wait_until,
};
use serde_json::{Value, json};
use tempfile::TempDir;

const GUIDE: &str = include_str!("../../../docs/start/raftexample.md");
const PROCFILE: &str = include_str!("../../../configs/Procfile");

/// What an operator has: a checkout, and terminals in which members run.
struct Terminals {
    /// They end, and show their logs when the test failed, before the directory
    /// goes.
    members: BTreeMap<u64, Process>,
    dir: TempDir,
    address: String,
}

impl Terminals {
    fn new() -> Terminals {
        Terminals { dir: checkout(), address: own_address(), members: BTreeMap::new() }
    }

    /// The three members of the Procfile.
    fn of_procfile() -> Terminals {
        let mut terminals = Terminals::new();
        for (id, command) in procfile() {
            terminals.launch(id, command);
        }
        (1..=3).for_each(|id| terminals.wait_ready(id));
        terminals
    }

    /// Starts a member with a command of the guide or the Procfile.
    fn launch(&mut self, id: u64, command: &str) {
        let command = format!("exec {} --host {}", self.here(command), self.address);
        let log = self.dir.path().join(format!("{id}.log"));
        self.members.insert(id, start(self.bash(&command), &log));
    }

    fn start(&mut self, id: u64, command: &str) {
        self.launch(id, command);
        self.wait_ready(id);
    }

    fn restart(&mut self, id: u64) {
        let command = procfile().find(|(other, _)| *other == id).expect("of the Procfile").1;
        self.start(id, command);
    }

    fn wait_ready(&self, id: u64) {
        let url = format!("{}/readyz", self.url(id));
        wait_until(&format!("{url} is ready"), || {
            request("GET", &url, None).is_ok_and(|answer| answer.status == 200)
        });
    }

    /// Runs one of the guide's `curl` lines; what it prints, and the status.
    fn curl(&self, command: &str) -> (String, u16) {
        let shown = command.replace("curl ", "curl -s -w '\\n%{http_code}' ");
        let output = self.bash(&self.here(&shown)).output().expect("bash");
        let text = String::from_utf8(output.stdout).expect("a text");
        let (body, status) = text.rsplit_once('\n').expect("a status");
        (body.to_owned(), status.parse().expect("a status"))
    }

    fn here(&self, command: &str) -> String {
        command.replace("127.0.0.1", &self.address)
    }

    fn bash(&self, command: &str) -> Command {
        crate::support::require_for_script(command);
        let mut bash = Command::new("bash");
        bash.args(["-c", command]).current_dir(self.dir.path());
        use_programs(&mut bash);
        bash
    }

    fn url(&self, id: u64) -> String {
        format!("http://{}:{id}2380", self.address)
    }

    fn put(&self, id: u64, key: &str, value: &str) -> u16 {
        crate::support::put(&format!("{}/{key}", self.url(id)), value.as_bytes()).status
    }

    fn get(&self, id: u64, key: &str) -> String {
        crate::support::get(&format!("{}/{key}", self.url(id))).text().to_owned()
    }

    fn add(&self, through: u64, id: u64) -> (String, u16) {
        let command =
            format!("curl http://127.0.0.1:{through}2380/{id} -d http://127.0.0.1:{id}2379");
        self.curl(&command)
    }

    fn remove(&self, through: u64, id: u64) -> (String, u16) {
        self.curl(&format!("curl http://127.0.0.1:{through}2380/{id} -XDELETE"))
    }

    /// Removes a member, and asks again where nobody can tell what came of it, as
    /// on a machine that is too busy to answer in time.
    fn remove_surely(&self, through: u64, id: u64) {
        let mut answer = self.remove(through, id);
        wait_until("the removal is answered", || {
            let is_answered = ![503, 504].contains(&answer.1);
            if !is_answered {
                answer = self.remove(through, id);
            }
            is_answered
        });
        assert_eq!(answer, (String::new(), 204));
    }

    fn leader(&self, through: u64) -> Option<u64> {
        let answer = request("GET", &format!("{}/v2/members/leader", self.url(through)), None);
        answer.ok()?.json()["id"].as_str().map(|id| id.parse().expect("a small number"))
    }

    fn wait_for_leader(&self, through: u64) -> u64 {
        let mut leader = None;
        wait_until("there is a leader", || {
            leader = self.leader(through);
            leader.is_some()
        });
        leader.expect("there is one")
    }

    /// The members that a member knows: whether each of them votes.
    fn members(&self, through: u64) -> BTreeMap<u64, bool> {
        let list = crate::support::get(&format!("{}/v2/members", self.url(through))).json();
        let members = list["members"].as_array().expect("a list").iter();
        let id = |member: &Value| member["id"].as_str().unwrap().parse().unwrap();
        members.map(|member| (id(member), member["isLearner"].is_null())).collect()
    }

    fn wait_until_it_votes(&self, through: u64, id: u64) {
        wait_until(&format!("member {id} votes"), || self.members(through).get(&id) == Some(&true));
    }

    /// A member that was removed says so and ends by itself.
    fn expect_farewell(&mut self, id: u64) {
        let status = wait_for_end(self.members.get_mut(&id).expect("it was started"));
        let log = self.members[&id].log();
        assert_eq!(status.code(), Some(0), "{log}");
        let line = log.lines().rfind(|line| line.contains("removed from the cluster"));
        let line = line.unwrap_or_else(|| panic!("{log}"));
        let directory = format!("raftexample-{id}");
        for part in [&format!("member {id} was removed"), "can be deleted", directory.as_str()] {
            assert!(line.contains(part), "no {part:?} in {line}");
        }
        assert!(!log.contains("ERROR"), "{log}");
    }
}

/// The commands of the Procfile, by member.
fn procfile() -> impl Iterator<Item = (u64, &'static str)> {
    let lines = PROCFILE.lines().filter(|line| !line.starts_with('#'));
    (1..).zip(lines.map(|line| line.split_once(": ").expect("a name and a command").1))
}

/// The command of the guide that begins so, without the comment behind it.
fn guide(begin: &str) -> String {
    let lines = || GUIDE.lines().map(|line| line.split("  #").next().unwrap_or(line));
    let found = |begin| lines().find(|line| line.starts_with(begin));
    let members = found("C=").expect("the guide names the members").trim_start_matches("C=");
    let command = found(begin).unwrap_or_else(|| panic!("the guide has {begin}"));
    command.replace("$C", members)
}

#[test]
fn a_single_member_keeps_what_it_was_given() {
    let mut terminals = Terminals::new();
    let start = &guide("bin/raftkvd --id 1");
    terminals.start(1, start);
    let put = &guide("curl -L http://127.0.0.1:12380/my-key -XPUT -d hello");
    assert_eq!(terminals.curl(put), (String::new(), 204));
    let get = put.strip_suffix(" -XPUT -d hello").expect("it ends so");
    assert_eq!(terminals.curl(get), ("hello".into(), 200));
    for end in ["KILL", "TERM"] {
        terminals.members[&1].signal(end);
        wait_for_end(terminals.members.get_mut(&1).unwrap());
        terminals.start(1, start);
        assert_eq!(terminals.curl(get), ("hello".into(), 200), "after SIG{end}");
    }
}

#[test]
fn a_single_member_warns_of_a_longer_list_of_members() {
    let mut terminals = Terminals::new();
    let alone = guide("bin/raftkvd --id 1");
    terminals.start(1, &alone);
    let warning = "members that its cluster does not have";
    assert!(!terminals.members[&1].log().contains(warning));
    terminals.members.remove(&1);

    let others = "http://127.0.0.1:22379,http://127.0.0.1:32379";
    terminals.start(1, &alone.replace(":12379", &format!(":12379,{others}")));
    let line = format!("{warning}: {}", terminals.here(others).replace(',', ", "));
    wait_until("it warns", || terminals.members[&1].log().contains(&line));
}

/// etcd's clients ask for the members first.
#[test]
fn who_is_ready_is_among_the_members_with_its_client_url() {
    let mut terminals = Terminals::new();
    for (id, command) in procfile() {
        terminals.launch(id, command);
    }
    for id in 1..=3 {
        terminals.wait_ready(id);
        let list = crate::support::get(&format!("{}/v2/members", terminals.url(id))).json();
        let urls = &list["members"][id as usize - 1]["clientURLs"];
        assert_eq!(*urls, json!([terminals.url(id)]), "{list}");
    }
}

#[test]
fn three_members_one_stopped_one_added_one_removed() {
    let mut terminals = Terminals::of_procfile();
    for (writer, reader) in [(1, 2), (2, 3), (3, 1)] {
        let value = format!("foo{writer}");
        assert_eq!(terminals.put(writer, "my-key", &value), 204);
        assert_eq!(terminals.get(reader, "my-key"), value);
    }
    // One member is stopped; the others go on.
    terminals.members.get_mut(&2).unwrap().kill();
    let put = &guide("curl -L http://127.0.0.1:12380/my-key -XPUT -d bar");
    assert_eq!(terminals.curl(put), (String::new(), 204));
    let get = &guide("curl -L http://127.0.0.1:32380/my-key");
    assert_eq!(terminals.curl(get), ("bar".into(), 200));
    terminals.restart(2);
    let get = &guide("curl -L http://127.0.0.1:22380/my-key");
    assert_eq!(terminals.curl(get), ("bar".into(), 200));
    // A fourth one is added before it runs.
    let (body, status) = terminals.curl(&guide("curl -L http://127.0.0.1:12380/4 -XPOST"));
    let state: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!((status, &state["state"], &state["id"]), (202, &"learner".into(), &4.into()));
    assert!(state["reason"].as_str().unwrap().contains("--join"), "{body}");
    terminals.start(4, &guide("bin/raftexample --id 4"));
    terminals.wait_until_it_votes(1, 4);
    assert_eq!(terminals.get(4, "my-key"), "bar");
    assert_eq!(terminals.put(4, "my-key", "four"), 204);
    // One is removed and ends by itself, now and when it is started again.
    let delete = &guide("curl -L http://127.0.0.1:12380/3 -XDELETE");
    match (terminals.wait_for_leader(1), terminals.curl(delete)) {
        // A leader that hands over has only a moment to respond to a forwarded request.
        (3, (_, 504)) => terminals.remove_surely(1, 3),
        (_, answer) => assert_eq!(answer, (String::new(), 204)),
    }
    terminals.expect_farewell(3);
    let command = procfile().find(|(id, _)| *id == 3).unwrap().1;
    terminals.launch(3, command);
    terminals.expect_farewell(3);
    assert_eq!(terminals.members(4).into_keys().collect::<Vec<_>>(), [1, 2, 4]);
    assert_eq!(terminals.get(1, "my-key"), "four");
}

#[test]
fn a_learner_serves_reads_and_votes_only_once_it_is_promoted() {
    let mut terminals = Terminals::new();
    let command = |id: u64, more: &str| {
        let peers: Vec<_> = (1..=id).map(|id| format!("http://127.0.0.1:{id}2379")).collect();
        format!("bin/raftexample --id {id} --cluster {} --port {id}2380{more}", peers.join(","))
    };
    let call = |terminals: &Terminals, method: &str, body: Value| {
        let url = format!("{}/v3/cluster/member/{method}", terminals.url(1));
        let body = body.to_string();
        request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap().json()
    };
    terminals.start(1, &command(1, ""));
    for (id, is_learner) in [(2, true), (3, false)] {
        let url = terminals.here(&format!("http://127.0.0.1:{id}2379"));
        let added = call(&terminals, "add", json!({ "peerURLs": [url], "isLearner": is_learner }));
        assert_eq!(added["member"]["ID"], id.to_string(), "{added}");
    }
    terminals.start(2, &command(2, " --join"));
    assert_eq!(terminals.put(2, "k", "v"), 204);
    assert_eq!(terminals.add(1, 2).1, 409);

    // A new term begins. Its leader promotes member 3, and would have promoted member 2 before.
    terminals.members.get_mut(&1).unwrap().kill();
    terminals.start(1, &command(1, ""));
    assert_eq!(terminals.get(2, "k"), "v");
    terminals.start(3, &command(3, " --join"));
    terminals.wait_until_it_votes(1, 3);
    let mut members = Value::Null;
    wait_until("a leader lists the members", || {
        members = call(&terminals, "list", json!({ "linearizable": true }));
        members["code"] != json!(14)
    });
    assert_eq!(members["members"][1]["isLearner"], true, "{members}");
    assert_eq!(members["members"][1]["clientURLs"], json!([terminals.url(2)]));

    wait_until("the learner is promoted", || {
        call(&terminals, "promote", json!({ "ID": 2 }))["code"] != json!(9)
    });
    terminals.wait_until_it_votes(1, 2);
}

#[test]
fn a_member_that_was_down_when_it_was_removed_learns_it() {
    let mut terminals = Terminals::of_procfile();
    terminals.members.get_mut(&3).unwrap().kill();
    terminals.wait_for_leader(1);
    terminals.remove_surely(1, 3);
    let command = procfile().find(|(id, _)| *id == 3).unwrap().1;
    terminals.launch(3, command);
    terminals.expect_farewell(3);
    assert_eq!(terminals.put(1, "k", "v"), 204);
}

#[test]
fn a_leader_that_removes_itself_leaves_a_cluster_that_serves() {
    let mut terminals = Terminals::of_procfile();
    let leader = terminals.wait_for_leader(1);
    let other = 1 + leader % 3;
    let (body, status) = terminals.remove(leader, leader);
    assert!([204, 503, 504].contains(&status), "{status} {body}");
    // Who lost the answer may ask again.
    terminals.remove_surely(other, leader);
    assert_eq!(terminals.put(other, "k", "v"), 204);
    terminals.expect_farewell(leader);
    assert_eq!(terminals.members(other).len(), 2);
}

#[test]
fn what_would_harm_the_cluster_is_refused() {
    let mut terminals = Terminals::of_procfile();
    terminals.wait_for_leader(1);
    let refused = |(body, status): (String, u16), part: &str| {
        assert_eq!(status, 409, "{body}");
        assert!(body.contains(part), "{body}");
    };
    // The address of a member, and a member that is there.
    let same = "curl http://127.0.0.1:22380/7 -d http://127.0.0.1:32379";
    refused(terminals.curl(same), "is member 3 already");
    let moved = "curl http://127.0.0.1:22380/3 -d http://127.0.0.1:33379";
    refused(terminals.curl(moved), "member 3 already exists");
    assert_eq!(terminals.remove(1, 9).1, 404);
    // One of three is down, and the new leader knows: a removal of another one
    // would leave no majority.
    let down = terminals.wait_for_leader(1);
    let (one, other) = (1 + down % 3, 1 + (down + 1) % 3);
    terminals.members.get_mut(&down).unwrap().kill();
    wait_until("another one leads", || terminals.leader(one).is_some_and(|id| id != down));
    refused(terminals.remove(one, other), "not a majority");
    assert_eq!(terminals.members(one).len(), 3);
    // But the one that is down may go; its id may never come back.
    terminals.remove_surely(one, down);
    refused(terminals.add(other, down), "never used");
    assert_eq!(terminals.put(other, "k", "v"), 204);
}

#[test]
fn a_member_that_runs_says_that_it_must_be_added_and_then_votes_at_once() {
    let mut terminals = Terminals::of_procfile();
    assert_eq!(terminals.put(1, "k", "v"), 204);
    terminals.launch(4, &guide("bin/raftexample --id 4"));
    let url = format!("http://{}:42379", terminals.address);
    let told = format!("has no member 4 yet; add it: curl -X POST http://A-MEMBER/4 -d {url}");
    wait_until("member 4 says so", || terminals.members[&4].log().contains(&told));
    let answer = crate::support::put(&format!("{}/k", terminals.url(4)), b"w");
    assert_eq!(answer.status, 503);
    assert!(answer.text().contains(&told), "{}", answer.text());
    assert_eq!(terminals.members(1).len(), 3);
    assert_eq!(terminals.add(1, 4), (String::new(), 204));
    terminals.wait_ready(4);
    assert_eq!(terminals.members(1).get(&4), Some(&true));
    assert_eq!(terminals.add(2, 4), (String::new(), 204), "who lost the answer may ask again");
    assert_eq!(terminals.get(4, "k"), "v");
}

#[test]
fn members_that_cannot_be_reached_hold_nobody_up() {
    let mut terminals = Terminals::of_procfile();
    terminals.wait_for_leader(1);
    // Two changes at once: both are done in turn, or one is told to come again.
    let (four, five) = std::thread::scope(|scope| {
        let four = scope.spawn(|| terminals.add(1, 4));
        let five = scope.spawn(|| terminals.add(2, 5));
        (four.join().unwrap(), five.join().unwrap())
    });
    for (body, status) in [&four, &five] {
        assert!([202, 409].contains(status), "{status} {body}");
    }
    assert!(four.1 == 202 || five.1 == 202, "{four:?} {five:?}");
    for id in [4, 5] {
        assert_eq!(terminals.add(3, id).1, 202, "the same again is no harm");
    }
    // Neither counts for the majority, so one of the three may still fail.
    assert_eq!(terminals.put(2, "k", "v1"), 204);
    terminals.members.get_mut(&1).unwrap().kill();
    let mut last = 0;
    wait_until("the two others commit", || {
        last = terminals.put(2, "k", "v2");
        last == 204
    });
    assert_eq!(terminals.get(3, "k"), "v2");
    let members = terminals.members(2);
    assert_eq!(members.values().filter(|votes| **votes).count(), 3, "{members:?}");
}

#[test]
fn a_member_that_is_started_at_another_address_is_refused() {
    let mut terminals = Terminals::of_procfile();
    let command = procfile().find(|(id, _)| *id == 3).expect("of the Procfile").1;
    terminals.members.get_mut(&3).unwrap().kill();
    terminals.launch(3, &command.replace(":32379", ":32389"));
    let status = wait_for_end(terminals.members.get_mut(&3).unwrap());
    let log = terminals.members[&3].log();
    assert_eq!(status.code(), Some(2), "{log}");
    let said = log.lines().rfind(|line| line.starts_with("raft")).expect("why");
    for part in [":32389", "start it at", ":32379", "DELETE", "never used"] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
    // The others elect one of them, and where it was it is welcome.
    terminals.wait_for_leader(1);
    terminals.restart(3);
    assert_eq!(terminals.put(3, "k", "v"), 204);
}

#[test]
fn a_torn_tail_is_cut_and_damage_is_refused() {
    let mut terminals = Terminals::new();
    let start = &guide("bin/raftkvd --id 1");
    terminals.start(1, start);
    for number in 0..20 {
        assert_eq!(terminals.put(1, &format!("k{number}"), "some text"), 204);
    }
    terminals.members.get_mut(&1).unwrap().kill();
    // What a power cut in the middle of a write leaves: some sectors of it.
    let path = terminals.dir.path().join("raftkvd-1/store/0000000001.log");
    let mut content = std::fs::read(&path).unwrap();
    let end = content.iter().rposition(|byte| *byte != 0).unwrap().next_multiple_of(512);
    content[end + 512..end + 1024].fill(7);
    std::fs::write(&path, &content).unwrap();
    let store = path.parent().unwrap().to_str().unwrap();
    let log = |arguments: &[&str]| {
        let mut command = Command::new(program("gryadkactl"));
        let output = command.arg("log").args(arguments).output().unwrap();
        let said = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(said).unwrap())
    };
    let verify = || log(&["verify", store]);
    let (status, said) = verify();
    let line = format!("bytes at {end} are an incomplete final frame");
    assert!(status == Some(0) && said.contains(&line), "{said}");
    // What the last change did is in the log, and not in the state yet.
    let shown = "state 0\tk0\t#1 \"some text\"\n";
    assert_eq!(log(&["dump", store, "--key", "k0"]), (Some(0), shown.into()));
    terminals.start(1, start);
    assert_eq!(verify().0, Some(2), "it runs");
    let line = format!("0000000001.log: cut off at byte {end}: ");
    let log = terminals.members[&1].log();
    assert!(log.contains(&line), "no {line:?} in {log}");
    assert_eq!(terminals.get(1, "k19"), "some text");
    terminals.members.get_mut(&1).unwrap().kill();
    // A byte in the middle of what was acknowledged.
    let mut content = std::fs::read(&path).unwrap();
    let middle = content.windows(9).position(|at| at == b"some text").unwrap();
    content[middle] ^= 1;
    std::fs::write(&path, content).unwrap();
    let (status, said) = verify();
    let place = "0000000001.log is damaged at offset ";
    assert!(status == Some(1) && said.contains(place), "{said}");
    terminals.launch(1, start);
    let status = wait_for_end(terminals.members.get_mut(&1).unwrap());
    let log = terminals.members[&1].log();
    assert_eq!(status.code(), Some(2), "{log}");
    let said = log.lines().rfind(|line| line.starts_with("raftkvd: ")).expect("why");
    for part in ["raftkvd-1/store", "0000000001.log", "offset", "damaged", "DELETE", "never used"] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
}

#[test]
fn a_damaged_member_is_rebuilt_by_one_command() {
    let mut terminals = Terminals::of_procfile();
    assert_eq!(terminals.put(1, "k", "some text"), 204);
    assert_eq!(terminals.get(2, "k"), "some text");
    let rebuild = &guide("bin/raftexample --id 2 --rebuild");
    let told = |terminals: &mut Terminals, command: &str, status: i32| {
        terminals.launch(22, command);
        let ended = wait_for_end(terminals.members.get_mut(&22).unwrap());
        let log = terminals.members[&22].log();
        assert_eq!(ended.code(), Some(status), "{log}");
        log
    };
    assert!(told(&mut terminals, rebuild, 1).contains("in use"), "it runs");
    terminals.members.get_mut(&2).unwrap().kill();
    let store = terminals.dir.path().join("raftexample-2/store");
    let path = store.join("0000000001.log");
    let mut content = std::fs::read(&path).unwrap();
    let middle = content.windows(9).position(|at| at == b"some text").unwrap();
    content[middle] ^= 1;
    std::fs::write(&path, content).unwrap();
    let former = procfile().find(|(id, _)| *id == 2).unwrap().1;
    assert!(
        told(&mut terminals, &former.replace(" --self-repair", ""), 2)
            .contains("raftkvd --rebuild")
    );
    let elsewhere = rebuild.replace("22379", "22389");
    assert!(told(&mut terminals, &elsewhere, 1).contains("does not belong to the cluster"));
    assert_eq!(terminals.members(1).into_keys().collect::<Vec<_>>(), [1, 2, 3]);
    assert!(store.exists());
    terminals.start(2, rebuild);
    terminals.wait_until_it_votes(1, 4);
    assert_eq!(terminals.members(1).into_keys().collect::<Vec<_>>(), [1, 3, 4]);
    assert_eq!(terminals.get(2, "k"), "some text");
    assert!(!store.exists());
    // The former commands start nobody any more, and its log says which one does.
    let log = terminals.members[&2].log();
    let (_, options) = log.split_once("start it with ").expect("how it is started");
    let (options, _) = options.split_once(" from now on").expect("how it is started");
    let options = options.to_owned();
    terminals.members.get_mut(&2).unwrap().kill();
    assert!(
        told(&mut terminals, &former.replace(" --self-repair", ""), 2).contains("its data is gone")
    );
    // The same command again starts the same member, as that of its log does.
    for command in [rebuild, &format!("bin/raftexample {options} --port 22380")] {
        terminals.start(2, command);
        assert_eq!(terminals.get(2, "k"), "some text");
        assert_eq!(terminals.members(1).into_keys().collect::<Vec<_>>(), [1, 3, 4]);
        terminals.members.get_mut(&2).unwrap().kill();
    }
}

#[test]
fn one_member_is_enough_for_a_new_cluster() {
    let mut terminals = Terminals::of_procfile();
    assert_eq!(terminals.put(1, "k", "v"), 204);
    assert_eq!(terminals.get(1, "k"), "v");
    terminals.members.values_mut().for_each(Process::kill);
    let former = procfile().next().expect("a member").1;
    terminals.launch(1, &format!("{former} --force-new-cluster --yes-i-lose"));
    let ended = wait_for_end(terminals.members.get_mut(&1).unwrap());
    assert_eq!(ended.code(), Some(0), "{}", terminals.members[&1].log());
    terminals.start(1, former);
    assert_eq!(terminals.get(1, "k"), "v");
    assert_eq!(terminals.members(1).into_keys().collect::<Vec<_>>(), [1]);
}
