use std::assert_matches;

use super::*;

fn quorum(names: &str, size: usize) -> Quorum {
    Quorum { acceptors: names.split_whitespace().map(AcceptorId::from).collect(), size }
}

fn of(prepare: Quorum, accept: Quorum) -> Configuration {
    Configuration { prepare, accept, ..Configuration::uniform(Epoch(1), &[], 0, 0) }
}

#[test]
fn an_acceptor_that_returns_empty_holds_nothing_for_earlier_quorums() {
    let step = |from: &Configuration, names, is_rescanned| {
        let (prepare, accept, addresses) = (quorum(names, 3), quorum(names, 3), BTreeMap::new());
        from.after(ConfigurationStep { from: from.epoch, prepare, accept, addresses, is_rescanned })
    };
    let five = of(quorum("a b c d e", 3), quorum("a b c d e", 3));
    let four = step(&five, "a b c d", false).unwrap();
    // A value on a, b and e would be missed by c, d and the empty e.
    assert_matches!(step(&four, "a b c d e", false), Err(UnsafeConfiguration::Hidden { .. }));
    assert!(step(&four, "a b c d e", true).is_ok());
}

/// Whether every pick of quorums meets, by trying all of them.
fn meets_by_enumeration(prepare: &Quorum, accept: &Quorum) -> bool {
    let picks = |quorum: &Quorum| -> Vec<Vec<AcceptorId>> {
        (0..1u32 << quorum.acceptors.len())
            .filter(|mask| mask.count_ones() as usize == quorum.size)
            .map(|mask| {
                let chosen = quorum.acceptors.iter().enumerate();
                chosen.filter(|(i, _)| mask >> i & 1 == 1).map(|(_, id)| id.clone()).collect()
            })
            .collect()
    };
    let accepts = picks(accept);
    picks(prepare).iter().all(|p| accepts.iter().all(|a| p.iter().any(|id| a.contains(id))))
}

#[test]
fn validation_agrees_with_trying_every_pair_of_quorums() {
    let lists = ["a", "a b", "a b c", "b c d", "a b c d", "c d e", "a b c d e"];
    for prepare_list in lists {
        for accept_list in lists {
            for p in 1..=prepare_list.split(' ').count() {
                for a in 1..=accept_list.split(' ').count() {
                    let prepare = quorum(prepare_list, p);
                    let accept = quorum(accept_list, a);
                    let meets = meets_by_enumeration(&prepare, &accept);
                    let config = of(prepare, accept);
                    assert_eq!(config.validate().is_ok(), meets, "{config:?}");
                }
            }
        }
    }
}

#[test]
fn quorum_sizes_and_lists_are_checked() {
    for (names, size) in [("a b c", 0), ("a b c", 4), ("", 1), ("a b a", 2)] {
        let quorum = quorum(names, size);
        let config = of(quorum.clone(), quorum);
        assert!(config.validate().is_err(), "{names} {size}");
    }
}

#[test]
fn the_digest_is_that_of_acceptors_and_quorums_alone() {
    let of = |prepare: (&str, usize), accept: (&str, usize)| {
        of(quorum(prepare.0, prepare.1), quorum(accept.0, accept.1))
    };
    let three = of(("a b c", 2), ("a b c", 2));
    // As acceptors have it on their disks.
    assert_eq!(three.digest(), 731_229_592_947_331_484);
    let mut elsewhere = of(("c a b", 2), ("b c a", 2));
    elsewhere.epoch = Epoch(7);
    elsewhere.held.push(quorum("a b", 1));
    elsewhere.addresses.insert("a".into(), AcceptorAddress("http://10.0.0.1:8101".into()));
    assert_eq!(elsewhere.digest(), three.digest());

    let others = [
        of(("a b c", 1), ("a b c", 2)),
        of(("a b c", 2), ("a b c", 1)),
        of(("a b c", 1), ("a b c", 3)),
        of(("a b c", 3), ("a b c", 1)),
        of(("a b", 2), ("a b c", 2)),
        of(("a b c", 2), ("a b", 2)),
        of(("a b c d", 2), ("a b c", 2)),
        of(("a b c", 2), ("a b c d", 2)),
        of(("a b d", 2), ("a b d", 2)),
        of(("ab c", 2), ("ab c", 2)),
        of(("a bc", 2), ("a bc", 2)),
        of(("abc", 2), ("abc", 2)),
    ];
    let mut digests: Vec<u64> = others.iter().map(Configuration::digest).collect();
    digests.push(three.digest());
    digests.sort_unstable();
    digests.dedup();
    assert_eq!(digests.len(), others.len() + 1, "each has a digest of its own");
}

fn step(from: u64, prepare: Quorum, accept: Quorum, is_rescanned: bool) -> ConfigurationStep {
    ConfigurationStep {
        from: Epoch(from),
        prepare,
        accept,
        addresses: BTreeMap::new(),
        is_rescanned,
    }
}

/// The way from three to five and back, where each step is needed.
#[test]
fn steps_that_would_hide_values_are_refused() {
    let (three, four, five) = ("a b c", "a b c d", "a b c d e");
    let first = Configuration::uniform(Epoch(1), &quorum(three, 2).acceptors, 2, 2);
    let at_once = first.after(step(1, quorum(five, 3), quorum(five, 3), false));
    assert_matches!(at_once, Err(UnsafeConfiguration::Hidden { .. }));
    let accept = first.after(step(1, quorum(three, 2), quorum(four, 3), false)).unwrap();
    assert_eq!((accept.epoch, &accept.held), (Epoch(2), &vec![quorum(three, 2)]));
    let unscanned = accept.after(step(2, quorum(four, 3), quorum(four, 3), false)).unwrap();
    assert!(!unscanned.is_settled());
    let hidden = unscanned.after(step(3, quorum(five, 3), quorum(five, 3), false));
    assert_matches!(hidden, Err(UnsafeConfiguration::Hidden { .. }));
    let even = unscanned.after(step(3, quorum(four, 3), quorum(four, 3), true)).unwrap();
    assert!(even.is_settled());
    let odd = even.after(step(4, quorum(five, 3), quorum(five, 3), false)).unwrap();
    let odd = odd.after(step(5, quorum(five, 3), quorum(five, 3), true)).unwrap();
    // Back in plain reverse order: the second step would hide values.
    let even = odd.after(step(6, quorum(four, 3), quorum(four, 3), false)).unwrap();
    let plain = even.after(step(7, quorum(three, 2), quorum(four, 3), false));
    assert_matches!(plain, Err(UnsafeConfiguration::Hidden { .. }));
    let scanned = even.after(step(7, quorum(three, 2), quorum(four, 3), true)).unwrap();
    let three = scanned.after(step(8, quorum(three, 2), quorum(three, 2), false)).unwrap();
    assert_eq!(three.epoch, Epoch(9));
    let mismatch = three.after(step(8, quorum("a", 1), quorum("a", 1), true));
    assert_matches!(mismatch, Err(UnsafeConfiguration::Mismatch { .. }));
}

#[test]
fn who_has_not_heard_of_a_step_misses_nothing() {
    let three = |prepare, accept| (quorum("a b c", prepare), quorum("a b c", accept));
    let (prepare, accept) = three(2, 2);
    let reads_one = Configuration::uniform(Epoch(1), &prepare.acceptors, 1, 3);
    let at_once = reads_one.after(step(1, prepare.clone(), accept.clone(), true));
    assert_eq!(at_once, Err(UnsafeConfiguration::Missed { prepare: 1, accept: 2 }));
    let (_, all) = three(2, 3);
    let reads_two = reads_one.after(step(1, prepare.clone(), all, true)).unwrap();
    assert!(reads_two.after(step(2, prepare.clone(), accept.clone(), true)).is_ok());
    // Who changes keys by this one has asked all for a promise.
    let reads_two = Configuration::uniform(Epoch(1), &prepare.acceptors, 2, 2);
    let (prepare, accept) = three(3, 1);
    assert!(reads_two.after(step(1, prepare, accept, true)).is_ok());
}
