use std::assert_matches;

use super::*;

fn wanted(is_raft: bool, replicas: Ordinal) -> DesiredState {
    DesiredState {
        name: "g".into(),
        kind: Kind { is_raft, ..Kind::default() },
        replicas,
        ..DesiredState::default()
    }
}

/// One letter for each pod of the StatefulSet, and then a `-` for each member without a pod.
///
/// `m` is a healthy member, `o` an outdated one and `d` one that is down. `x` is both of the
/// latter, and `w` waits to be added.
fn facts(wanted: &DesiredState, pods: &str) -> Facts {
    let pod = |letter| {
        let is_healthy = "mo".contains(letter);
        Pod {
            exists: letter != '-',
            kind: wanted.kind,
            is_outdated: "ox".contains(letter),
            is_running: is_healthy || letter == 'w',
            has_started: is_healthy || letter == 'w' && !wanted.kind.is_raft,
            is_ready: is_healthy,
            is_serving: true,
            is_healthy,
            since: GRACE_PERIOD,
            version: Some(("1".into(), u64::from(letter == 'o'))),
            ..Pod::default()
        }
    };
    let all = BTreeSet::from_iter((0..).zip(pods.chars()).filter(|it| it.1 != 'w').map(|it| it.0));
    let are_confirmed = 2 * pods.matches(['m', 'o']).count() > all.len();
    Facts {
        replicas: pods.trim_end_matches('-').len() as Ordinal,
        owns_replicas: false,
        pods: format!("{pods:-<7}").chars().map(pod).collect(),
        members: Members { are_confirmed, all, ..Members::default() },
    }
}

/// The steps of a hook, in words. After an update, a pod is like the letter `updated`.
fn run(wanted: &DesiredState, pods: &str, updated: &str) -> String {
    let (mut pods, mut tried, mut steps) = (pods.to_owned(), AttemptedSteps::new(), Vec::new());
    loop {
        let mut now = facts(wanted, &pods);
        for (n, pod) in (0..).zip(&mut now.pods) {
            pod.is_serving = !tried.contains_key(&Step::Serve(n, false));
        }
        let step = next_step(wanted, &now, &tried);
        let mut set = |n: Ordinal, letter| pods.replace_range(n as usize..=n as usize, letter);
        steps.push(match step {
            Step::Replace(n, Reason::Update { evicts }) => {
                set(n, updated);
                format!("{} {n}", if evicts { "evict" } else { "delete" })
            }
            Step::Replace(n, Reason::MovesClients) => format!("move {n}"),
            Step::Serve(n, false) => format!("hide {n}"),
            Step::ApplyUsers => "users".into(),
            Step::ConfirmUsers(n) => format!("confirm {n}"),
            Step::Add(n) => {
                set(n, "m");
                format!("add {n}")
            }
            Step::Remove(n) if now.pod(n).exists => {
                set(n, "w");
                format!("remove {n}")
            }
            Step::Remove(n) => {
                pods.truncate(n as usize);
                format!("remove {n}")
            }
            Step::Scale(count) => {
                pods = pods.replace('-', updated).chars().take(count as usize).collect();
                format!("scale {count}")
            }
            Step::Done => return steps.join(", "),
            Step::Wait(why) => return format!("{}; {why}", steps.join(", ")),
            ref other => panic!("{other:?} after {steps:?}"),
        });
        tried.insert(step, true);
    }
}

#[test]
fn members_are_added_then_updated_then_removed() {
    for (is_raft, replicas, pods, expected) in [
        (true, 3, "mmm", ""),
        (true, 3, "ooo", "evict 2, evict 1, evict 0"),
        (true, 3, "oww", "add 1, add 2, evict 0"),
        (false, 3, "mww", "add 1, add 2"),
        (false, 3, "oow", "delete 1, delete 0, add 2"),
        (true, 2, "ooo", "evict 1, evict 0, hide 2, move 2, remove 2, scale 2"),
        (true, 1, "mmm", "hide 2, hide 1, move 1, move 2, remove 2, scale 2, remove 1, scale 1"),
        (false, 1, "mdm", "hide 2, hide 1, remove 1, remove 2, scale 1"),
        (true, 2, "oox", "remove 2, scale 2, evict 1, evict 0"),
        // `kubectl apply` deletes the pods first.
        (true, 2, "mm-", "remove 2"),
        (false, 1, "m--", "scale 3, hide 2, hide 1, remove 2, scale 2, remove 1, scale 1"),
        (true, 3, "doo", "; g-2 is not replaced while another member is unhealthy"),
        (true, 2, "dmm", "; not all members are healthy"),
        (true, 3, "ddo", "; the cluster has no quorum"),
    ] {
        assert_eq!(run(&wanted(is_raft, replicas), pods, "m"), expected, "{pods} to {replicas}");
    }
}

#[test]
fn every_member_has_the_users_before_the_hook_is_done() {
    for (is_raft, pods, expected) in [
        (true, "mm", "users"),
        (false, "mm", "confirm 0, confirm 1"),
        (false, "mw", "add 1, confirm 0, confirm 1"),
        (false, "mom", "evict 1, confirm 0, confirm 1, hide 2, remove 2, scale 2"),
    ] {
        let mut wanted = wanted(is_raft, 2);
        wanted.kind.has_users = true;
        assert_eq!(run(&wanted, pods, "m"), expected);
    }
}

#[test]
fn an_update_that_fails_has_removed_no_member() {
    for is_raft in [true, false] {
        let steps = run(&wanted(is_raft, 3), "ooooo", "d");
        assert!(steps.starts_with("evict 2; g-2 does not stay healthy"), "{steps}");
        let steps = run(&wanted(is_raft, 2), "oo-", "d");
        assert!(steps.starts_with("scale 3; g-1 is not replaced"), "{steps}");
    }
}

#[test]
fn each_fact_has_its_step() {
    type Edit = fn(&mut DesiredState, &mut Facts);
    let cases: [(&str, Edit, Step); 10] = [
        ("mmm", |_, it| it.owns_replicas = true, Step::DisownReplicas),
        ("mmm", |_, it| it.pods[1].is_serving = false, Step::Serve(1, true)),
        ("mmo", |_, it| it.pods[2].is_running = false, Step::Replace(2, Reason::IsDown)),
        ("mmw", |_, it| it.pods[2].has_restarted = true, Step::Replace(2, Reason::HasLeftovers)),
        ("mmw", |_, it| it.pods[0].claim_bytes = 1, Step::Enlarge(2, 0)),
        ("mmm", |_, it| it.members.unsettled = [2].into(), Step::Add(2)),
        ("mmmm", |_, it| it.members.unsettled = [3].into(), Step::Remove(3)),
        ("mmmw", |_, it| it.members.needs_rescan = true, Step::Rescan),
        ("mmm", |it, _| it.finished_release = "1".into(), Step::FinishUpgrade),
        ("mmm", |it, _| it.finished_release = "2".into(), Step::Done),
    ];
    for (pods, edit, expected) in cases {
        let mut wanted = wanted(false, 3);
        let mut facts = facts(&wanted, pods);
        edit(&mut wanted, &mut facts);
        assert_eq!(next_step(&wanted, &facts, &AttemptedSteps::new()), expected);
    }
}

#[test]
fn nothing_is_done_to_the_pods_of_two_clusters() {
    let wanted = wanted(true, 1);
    let mut facts = facts(&wanted, "mmm");
    (facts.pods[0].cluster, facts.pods[1].cluster) = (Some("new".into()), Some("old".into()));
    assert_matches!(next_step(&wanted, &facts, &AttemptedSteps::new()), Step::Fail(_));
}

#[test]
fn no_pod_is_replaced_by_one_of_another_kind() {
    let running = Kind { is_raft: true, has_tls: true, has_users: true };
    for (kind, sign) in [
        (Kind { is_raft: false, ..running }, "For caspaxos with TLS, restore"),
        (Kind { has_tls: false, ..running }, "For raft without TLS, restore"),
        (Kind { has_users: false, ..running }, "the cluster has users"),
    ] {
        let facts = facts(&DesiredState { kind: running, ..wanted(true, 3) }, "ooo");
        let step =
            next_step(&DesiredState { kind, ..wanted(true, 3) }, &facts, &AttemptedSteps::new());
        assert_matches!(&step, Step::Fail(why) if why.contains(sign));
    }
}

#[test]
fn a_change_is_judged_before_it_is_applied() {
    type Edit = fn(&mut Change);
    let cases: [(&str, Ordinal, Edit, &str); 11] = [
        ("ddm", 3, |_| (), "Accept"),
        ("mmm", 1, |_| (), "Accept"),
        ("mmm", 1, |it| it.rendered_replicas = 1, "RemoveFirst"),
        ("mmm", 1, |it| (it.rendered_replicas, it.changes_more) = (1, true), "on its own"),
        ("dmm", 1, |_| (), "could lose its quorum"),
        ("mdd", 1, |_| (), "has no quorum"),
        ("wwm", 1, |_| (), "would leave no member"),
        ("mmm", 3, |it| it.identity.1 = "other".into(), "restore a backup"),
        ("mmm", 3, |it| it.changes_storage = true, "persistence cannot be changed"),
        ("mmm", 3, |it| it.requires_login = Some(true), "the cluster has users"),
        ("ddd", 3, |it| it.had_users = true, "no pod is ready to tell"),
    ];
    for (pods, replicas, edit, expected) in cases {
        let (wanted, mut change) =
            (wanted(true, replicas), Change { rendered_replicas: 3, ..Change::default() });
        edit(&mut change);
        let verdict = format!("{:?}", check_change(&wanted, &change, &facts(&wanted, pods)));
        assert!(verdict.contains(expected), "{pods} to {replicas}: {verdict}");
    }
}
