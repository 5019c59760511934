//! raftexample's and raftkv's transcripts: the commands of docs/origins/raftexample.md, run as
//! they stand there, but on an address of the test's own.

mod members;
mod repairs;

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    Process, checkout, own_address, program, request, start, use_programs, wait_for_end,
    wait_for_value, wait_until,
};

const GUIDE: &str = include_str!("../../../../docs/origins/raftexample.md");
const PROCFILE: &str = include_str!("../../../../Procfile");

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
    let start = &guide("bin/raftexample --id 1");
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
fn the_single_member_must_move_away_before_three_start() {
    let mut terminals = Terminals::new();
    let alone = &guide("bin/raftexample --id 1");
    let of_three = procfile().next().unwrap().1;
    terminals.start(1, alone);
    assert_eq!(terminals.put(1, "k", "alone"), 204);
    for end in ["KILL", "INT"] {
        terminals.members[&1].signal(end);
        wait_for_end(terminals.members.get_mut(&1).unwrap());
        terminals.launch(1, of_three);
        let status = wait_for_end(terminals.members.get_mut(&1).unwrap());
        let log = terminals.members[&1].log();
        assert_eq!(status.code(), Some(2), "{log}");
        for part in ["raftexample-1 has the data of a cluster of one", "move that directory away"] {
            assert!(log.contains(part), "no {part:?} in {log}");
        }
        // The failed start has kept the data.
        terminals.start(1, alone);
        assert_eq!(terminals.get(1, "k"), "alone");
    }

    terminals.members.remove(&1);
    assert!(terminals.bash(&guide("mv raftexample-1")).status().unwrap().success());
    procfile().for_each(|(id, command)| terminals.launch(id, command));
    (1..=3).for_each(|id| terminals.wait_ready(id));
    assert_eq!(terminals.put(1, "k", "of three"), 204);
    assert_eq!(terminals.get(3, "k"), "of three");
}

#[test]
fn a_single_member_that_has_grown_starts_with_the_longer_list() {
    let mut terminals = Terminals::new();
    let alone = guide("bin/raftexample --id 1");
    let pair = alone.replace(":12379", ":12379,http://127.0.0.1:22379");
    terminals.start(1, &alone);
    assert_eq!(terminals.put(1, "k", "v"), 204);
    assert_eq!(terminals.add(1, 2).1, 202);
    terminals.start(2, &(pair.replace("--id 1", "--id 2").replace("12380", "22380") + " --join"));
    terminals.wait_until_it_votes(1, 2);
    terminals.members.get_mut(&1).unwrap().kill();
    terminals.start(1, &pair);
    assert_eq!(terminals.get(1, "k"), "v");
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
    wait_for_value([1, 2, 4], || terminals.members(4).into_keys().collect::<Vec<_>>());
    assert_eq!(terminals.get(1, "my-key"), "four");
}
