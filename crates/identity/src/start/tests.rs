use super::*;

const REPAIRS: Flags = Flags {
    self_repair: true,
    is_alone: false,
    can_be_called: true,
    joins: false,
    replaces_cluster: false,
};

fn facts(record: Record) -> Facts {
    Facts { record, store_id: Some(7), set_aside: BTreeSet::new(), now: 1_000_000 }
}

/// Executes a plan on the facts, and returns the directories that it has deleted.
fn execute(facts: &mut Facts, response: Response) -> Vec<String> {
    let mut deleted = Vec::new();
    for action in plan(facts, REPAIRS, response).unwrap() {
        match action {
            Action::Write(record) | Action::Note(record) => facts.record = record,
            Action::SetAside(name) => assert!(facts.set_aside.insert(name)),
            Action::Delete(name) => deleted.push(name),
            _ => {}
        }
    }
    deleted
}

#[test]
fn only_a_member_with_self_repair_and_peers_runs_without_its_store() {
    let former = facts(Record { cluster: ClusterId::new(1), ..Record::default() });
    let all = [Flags::default(), REPAIRS, Flags { is_alone: true, ..REPAIRS }];
    let [resume, ask, rejoin, substitute] =
        [Mode::Resume, Mode::AskPeers, Mode::Rejoin, Mode::StandIn].map(Some);
    for (response, expected) in [
        (Response::Opened { is_member: true }, [resume; 3]),
        (Response::Opened { is_member: false }, [ask, rejoin, ask]),
        (Response::Unusable { is_damaged: true }, [None, substitute, None]),
        (Response::Unusable { is_damaged: false }, [None; 3]),
    ] {
        let found = all.map(|flags| plan(&former, flags, response.clone()).ok());
        assert_eq!(found, expected.map(|mode| Some(vec![Action::Run(mode?)])), "{response:?}");
    }
}

#[test]
fn only_a_corrupt_store_of_this_cluster_is_ever_deleted() {
    let mut facts = facts(Record::default());
    for cluster in [0, 1, 1, 2, 0] {
        execute(&mut facts, Response::QuorumConfirmed(ClusterId::new(cluster)));
    }
    assert!(facts.set_aside.contains("unidentified-2"), "the record is of another store");
    let cluster = ClusterId::new(1).unwrap();
    let whole = Response::Whole { cluster, members: BTreeMap::new(), was_admitted: false };
    facts.set_aside.insert(format!("damaged-{}-1", ClusterId::new(2).unwrap()));
    assert!(execute(&mut facts, whole.clone()).is_empty(), "stale stores are kept");
    execute(&mut facts, Response::Diverged);
    for _ in 0..3 {
        execute(&mut facts, Response::QuorumConfirmed(None));
    }
    assert_eq!(
        execute(&mut facts, whole.clone()),
        [1, 2].map(|it| format!("damaged-{cluster}-{it}"))
    );
    assert!(facts.kept().any(|it| *it == format!("kept-{cluster}-3")), "so is the diverged one");
    assert_eq!(plan(&facts, REPAIRS, whole), Ok(Vec::new()));
}

#[test]
fn only_recent_failures_and_repairs_that_never_end_condemn_a_disk() {
    for (response, count) in [(Response::Diverged, 10), (Response::QuorumConfirmed(None), 6)] {
        let mut facts =
            facts(Record { failures: vec![1; 9], attempts: vec![1; 9], ..Record::default() });
        for _ in 0..count {
            assert!(plan(&facts, REPAIRS, Response::Started).is_ok());
            execute(&mut facts, response.clone());
        }
        assert_eq!(plan(&facts, REPAIRS, Response::Started), Err(Error::KeepsFailing));
    }
}
