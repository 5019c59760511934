//! A torn log, a corrupt store, and the loss of all members but one.

use super::*;
use crate::support::wait_for_log;

#[test]
fn a_torn_tail_is_cut_and_damage_is_refused() {
    let mut terminals = Terminals::new();
    let start = &guide("bin/raftexample --id 1").replace("raftexample", "raftkvd");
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
    wait_for_log(&terminals.members[&1], &line);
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
        told(&mut terminals, &format!("{former} --self-repair=false"), 2)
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
    let log = wait_for_log(&terminals.members[&2], " from now on");
    let (_, options) = log.split_once("start it with ").expect("how it is started");
    let (options, _) = options.split_once(" from now on").expect("how it is started");
    let options = options.to_owned();
    terminals.members.get_mut(&2).unwrap().kill();
    assert!(
        told(&mut terminals, &format!("{former} --self-repair=false"), 2)
            .contains("its data is gone")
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
