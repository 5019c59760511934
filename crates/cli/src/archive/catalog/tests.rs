use super::*;
use crate::archive::name::Kind;

fn files(all: &[(u32, i64, i64, i64)]) -> Vec<FileName> {
    let file = |&(timeline, after, last, time)| {
        let kind = if after == last { Kind::Full } else { Kind::Segment };
        FileName { timeline, after, last, time: Time(time), kind, link: None }
    };
    let mut files = Vec::from_iter(all.iter().map(file));
    files.sort();
    files
}

#[test]
fn names_are_parsed_only_as_they_are_written() {
    for name in [
        "0001_000000000042_2026-12-30T14-05-00.123Z.backup",
        "0002_000000000043_000000000043_2026-12-30T14-05-01.000Z.changes",
        "0002_000000000043_2026-12-30T14-05-03.000Z_00000000000a-01000002-00000000000c.idle",
    ] {
        assert_eq!(FileName::parse(name).unwrap().to_string(), name);
        assert_eq!(FileName::parse(&format!("{name}.partial")), None);
        assert_eq!(FileName::parse(&name[1..]), None);
    }
}

#[test]
fn a_missing_segment_or_a_new_timeline_ends_a_period() {
    let all = files(&[
        (1, 3, 9, 1),
        (1, 5, 5, 2),
        (1, 9, 12, 3),
        (1, 14, 20, 5),
        (1, 20, 20, 6),
        (2, 20, 25, 7),
    ]);
    let periods =
        Chain::split(&all).into_iter().map(|it| (it.start().map(|it| it.last), it.last()));
    assert!(periods.eq([(Some(5), 12), (Some(20), 20), (None, 25)]));
}

#[test]
fn everything_from_the_oldest_kept_time_on_stays_restorable() {
    let all = files(&[
        (1, 5, 5, 10),
        (1, 5, 9, 20),
        (1, 9, 15, 35),
        (1, 12, 12, 30),
        (2, 1, 1, 90),
        (2, 1, 1, 95),
    ]);
    let chains = Chain::split(&all);
    let times = |oldest, is_lost| {
        let files = obsolete(&chains, Time(oldest), Time(999), &|_, _| is_lost);
        Vec::from_iter(files.iter().map(|it| it.time.0))
    };
    assert_eq!(times(29, false), [0; 0]);
    assert_eq!(times(89, false), [10, 20]);
    assert_eq!(times(999, false), [30, 35, 20, 10, 90]);
    // A lost cluster's last full backup stays, with the changes after it.
    assert_eq!(times(999, true), [10, 20, 90]);
    let is_lost = |last, is_same| chains[0].is_lost(&files(&[(2, last, last, 0)])[0], is_same);
    assert_eq!([is_lost(14, true), is_lost(15, false), is_lost(15, true)], [true, true, false]);
}

#[test]
fn only_a_witnessed_increment_covers_the_v2_keys_of_later_times() {
    let mut link = Link::start(1, 1);
    let all = [
        // Format 2, which has no increments.
        (Kind::Full, 0),
        (Kind::Idle, 90),
        (Kind::Full, 100),
        (Kind::Idle, 190),
        (Kind::Increment, 200),
        (Kind::Idle, 400),
        (Kind::Increment, 459),
        (Kind::Idle, 500),
        // The follower was stopped.
        (Kind::Increment, 700),
        (Kind::Idle, 900),
    ];
    let all = all.map(|(kind, seconds)| {
        link = link.next(kind, 7);
        let time = Time(seconds * 1000);
        FileName { timeline: 1, after: 5, last: 5, time, kind, link: Some(link) }
    });
    let spans = Chain::split(&all)[0].spans_without_v2();
    assert_eq!(spans, [Time(0)..Time(200_000), Time(500_000)..Time(700_000)]);
}

#[test]
fn a_backup_with_a_wrong_time_does_not_decide_what_is_deleted() {
    let count = |time, oldest| {
        let all = files(&[(1, 1, 1, 10), (2, 2, 2, 20), (3, 3, 3, time), (4, 4, 4, 40)]);
        obsolete(&Chain::split(&all), Time(oldest), Time(50), &|_, _| false).len()
    };
    assert_eq!([count(1, 15), count(1, 25), count(999_999, 45)], [0, 1, 3]);
}
