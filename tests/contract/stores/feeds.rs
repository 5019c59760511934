//! TTLs and change feeds.

use std::assert_matches;
use std::time::Duration;

use caspaxos::{
    Call, Coverage, FeedPosition, Hint, Lifetime, Lineage, Observe, Observed, RegisterValue, Reply,
    Request, Version,
};
use kv::Command;

use super::Case;
use super::subject::{Subject, accept, ballot, key, list, prepare, put, read};

pub const CASES: &[Case] = &[
    ("reads and scans show leases", reads_and_scans_show_leases),
    ("feeds report accepted values", feeds_report_accepted_values),
    ("a reader that falls behind finds a gap", a_reader_that_falls_behind_finds_a_gap),
];

pub const DURABLE: &[Case] = &[("a crash keeps leases and ends feeds", a_crash_keeps_leases)];

fn leased_value(counter: u64) -> RegisterValue {
    let (set, lifetime) = (Command::Set("v".into()), Lifetime::Ttl(Duration::from_secs(7)));
    let (outcome, annotation) = Version::default().apply(&set, lifetime, counter, ballot(counter));
    let lineage = Lineage::default().extended(ballot(counter)).annotated(annotation);
    RegisterValue { record: outcome.after, lineage, ..RegisterValue::default() }
}

fn lease(name: &str, counter: u64) -> Call {
    accept(name, ballot(counter), leased_value(counter), ballot(counter))
}

fn observe(subject: &mut dyn Subject, request: Observe) -> Observed {
    match subject.ask(Call { request: Request::Observe(request), ..read("any") }) {
        Reply::Observed(observed) => observed,
        other => panic!("{other:?}"),
    }
}

/// The keys with their TTLs, read one entry per page.
fn scan(subject: &mut dyn Subject, coverage: Coverage) -> Vec<String> {
    let Request::List(mut request) = list("", None, 1).request else { unreachable!() };
    let mut found = Vec::new();
    loop {
        let scanned = observe(subject, Observe::Scan(coverage, request.clone()));
        let Observed::Scanned(page, annotations) = scanned else { panic!("{scanned:?}") };
        for (entry, annotation) in page.entries.iter().zip(annotations) {
            let ttl = annotation.and_then(|it| it.lease).map_or(0, |it| it.ttl().as_secs());
            found.push(format!("{} {ttl}", entry.key));
        }
        request.after = page.more_after;
        if request.after.is_none() {
            return found;
        }
    }
}

fn gap(subject: &mut dyn Subject, coverage: Coverage, from: Option<FeedPosition>) -> FeedPosition {
    match observe(subject, Observe::Feed(coverage, from)) {
        Observed::Gap(end) => end,
        other => panic!("no gap: {other:?}"),
    }
}

fn hints(subject: &mut dyn Subject, coverage: Coverage, from: &mut FeedPosition) -> Vec<Hint> {
    let observed = observe(subject, Observe::Feed(coverage, Some(*from)));
    let Observed::Hints(hints, next) = observed else { panic!("{observed:?}") };
    *from = next;
    hints
}

fn reads_and_scans_show_leases(subject: &mut dyn Subject) {
    subject.serve(&[lease("a", 1), lease("b", 1), lease("c", 1), put("b", 2, "permanent")]);
    let value = leased_value(1);
    let found =
        Observed::WasRead(ballot(1), value.record.clone(), value.lineage.annotation().unwrap());
    assert_eq!(subject.ask(read("a")), Reply::Observed(found));
    assert_eq!(
        subject.ask(prepare("a", ballot(5))),
        Reply::Prepared { accepted: ballot(1), value }
    );
    assert_matches!(subject.ask(read("b")), Reply::WasRead { .. });
    assert_eq!(scan(subject, Coverage::Leased), ["a 7", "c 7"]);
    assert_eq!(scan(subject, Coverage::All), ["a 7", "b 0", "c 7"]);
}

fn feeds_report_accepted_values(subject: &mut dyn Subject) {
    let [all, leased] = [Coverage::All, Coverage::Leased].map(|it| (it, gap(subject, it, None)));
    subject.serve(&[lease("a", 2), put("b", 3, "v")]);
    // A duplicate, a rejected value and a promise are not reported.
    subject.serve(&[lease("a", 2), lease("a", 1), prepare("c", ballot(9))]);
    subject.serve(&[put("a", 4, "v"), put("a", 6, "v")]);
    for ((coverage, mut position), expected) in [(all, &[2, 3, 4, 6][..]), (leased, &[2, 4])] {
        let found = hints(subject, coverage, &mut position);
        assert_eq!(found[0], Hint::new(key("a"), ballot(2), &leased_value(2)));
        assert_eq!(Vec::from_iter(found.iter().map(|hint| hint.accepted.counter)), expected);
        assert_eq!(hints(subject, coverage, &mut position), []);
        let ahead = FeedPosition::new(position.feed, u64::MAX);
        assert_eq!(gap(subject, coverage, Some(ahead)), position);
    }
}

fn a_reader_that_falls_behind_finds_a_gap(subject: &mut dyn Subject) {
    let slow = gap(subject, Coverage::All, None);
    let mut fast = slow;
    let calls: Vec<Call> = (1..=FeedPosition::CAPACITY + 1).map(|n| put("k", 2 * n, "")).collect();
    for batch in calls.chunks(FeedPosition::PAGE_HINTS) {
        subject.serve(batch);
        assert_eq!(hints(subject, Coverage::All, &mut fast).len(), batch.len());
    }
    assert_eq!(gap(subject, Coverage::All, Some(slow)), fast);
    let oldest =
        hints(subject, Coverage::All, &mut FeedPosition::new(slow.feed, slow.sequence + 1));
    assert_eq!((oldest.len(), oldest[0].accepted), (FeedPosition::PAGE_HINTS, ballot(4)));
}

fn a_crash_keeps_leases(subject: &mut dyn Subject) {
    let before = gap(subject, Coverage::Leased, None);
    subject.serve(&[lease("a", 1), lease("b", 1), put("b", 2, "permanent")]);
    subject.crash();
    assert_ne!(gap(subject, Coverage::Leased, Some(before)).feed, before.feed);
    assert_eq!(scan(subject, Coverage::Leased), ["a 7"]);
}
