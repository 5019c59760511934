//! The hub on a real state machine. The Raft simulator covers faults and interleavings.

use bytes::Bytes;
use etcd_proto::watch_request::RequestUnion::{CancelRequest, CreateRequest, ProgressRequest};
use etcd_proto::{
    DeleteRangeRequest, PutRequest, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest,
};

use super::Store;
use crate::watch::{Hub, Limits, Page, Response, SharedCounters, StreamId};
use crate::{Command, KeyRange};

pub const STREAM: StreamId = 0;
const NOTHING: [&str; 0] = [];

pub struct Member {
    pub store: Store,
    pub hub: Hub,
}

impl Member {
    pub fn new(limits: Limits) -> Self {
        Member::with(Hub::new(limits))
    }

    fn with(mut hub: Hub) -> Self {
        hub.skip_to(1, -1);
        hub.open(STREAM);
        hub.demand(STREAM);
        Member { store: Store::default(), hub }
    }

    fn apply(&mut self, command: Command) {
        let changes = self.store.batch(&[command]).1.unwrap();
        self.hub.publish(&changes);
    }

    fn put(&mut self, key: impl Into<Bytes>) {
        self.apply(Command::Put(PutRequest { key: key.into(), ..PutRequest::default() }));
    }

    pub fn watch(&mut self, request: WatchCreateRequest) {
        self.hub.request(STREAM, &CreateRequest(request));
    }

    fn request_progress(&mut self) {
        self.hub.request(STREAM, &ProgressRequest(WatchProgressRequest {}));
    }

    pub fn responses(&mut self) -> Vec<Response> {
        let (reader, mut responses) = (self.store.reader(), Vec::new());
        while let Some(delivery) = self.hub.next_delivery() {
            if !delivery.responses.is_empty() {
                self.hub.demand(STREAM);
            }
            responses.extend(delivery.responses);
            if let Some(fetch) = delivery.fetch {
                self.hub.fetched(STREAM, fetch.run(&reader).unwrap());
            }
        }
        responses
    }

    fn read(&mut self) -> Vec<String> {
        self.responses().iter().map(describe).collect()
    }
}

fn describe(response: &Response) -> String {
    let it = response.decode();
    let revisions =
        Vec::from_iter(it.events.iter().flat_map(|it| &it.kv).map(|kv| kv.mod_revision));
    let what = match (it.created, it.canceled) {
        (true, true) => it.cancel_reason,
        (true, false) => "created".into(),
        (false, true) => format!("canceled at {}", it.compact_revision),
        _ if revisions.is_empty() => format!("progress {}", it.header.unwrap().revision),
        _ => format!("{revisions:?}{}", if it.fragment { "..." } else { "" }),
    };
    format!("{}: {what}", it.watch_id)
}

fn from(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: "a".into(),
        range_end: "c".into(),
        start_revision,
        ..Default::default()
    }
}

#[test]
fn every_kind_of_range_gets_exactly_its_keys() {
    let keys: [&[u8]; 11] =
        [b"\0", b"a", b"a\0", b"a/", b"a/b", b"a0", b"a0b", b"a\xff", b"b", b"\xff", b"\xff\xff"];
    let (mut member, mut ranges) = (Member::new(Limits::default()), Vec::new());
    for key in keys {
        for end in keys.into_iter().filter(|end| *end > key).chain([&b""[..], b"\0"]) {
            member.watch(WatchCreateRequest { key: key.into(), range_end: end.into(), ..from(0) });
            ranges.push(KeyRange::new(key.into(), end.into()));
        }
    }
    assert_eq!(member.read().len(), ranges.len());
    for key in keys {
        member.put(key);
        let responses = member.responses();
        let expected = (0..ranges.len()).filter(|id| ranges[*id].contains(key));
        assert!(responses.iter().map(|it| it.head.watch_id as usize).eq(expected), "{key:?}");
        let encoding = responses[0].events[0].as_ptr();
        assert!(responses.iter().all(|it| it.events[0].as_ptr() == encoding), "it is encoded once");
    }
    member.hub.close(STREAM);
    assert!(!member.hub.has_watchers());
}

#[test]
fn a_slow_watcher_reads_pages_of_history_before_any_progress() {
    let mut member =
        Member::new(Limits { recent_bytes: 150, delivery_bytes: 1, ..Limits::default() });
    member.watch(WatchCreateRequest { progress_notify: true, ..from(0) });
    assert_eq!(member.read(), ["0: created"]);
    ["a", "z", "b", "a", "z"].into_iter().for_each(|key| member.put(key));
    member.request_progress();
    member.hub.notify_progress();
    assert_eq!(member.read(), ["0: [2]", "0: [4]", "0: [5]", "-1: progress 6"]);
    (0..5).for_each(|_| member.hub.notify_progress());
    assert_eq!(member.read(), ["0: progress 6"]);
}

#[test]
fn a_watcher_in_the_future_gets_no_earlier_event_or_progress() {
    let mut member = Member::new(Limits::default());
    member.watch(WatchCreateRequest { progress_notify: true, ..from(4) });
    member.put("a");
    member.request_progress();
    assert_eq!(member.read(), ["0: created"]);
    member.hub.notify_progress();
    assert_eq!(member.read(), NOTHING);
    (0..2).for_each(|_| member.put("a"));
    member.request_progress();
    assert_eq!(member.read(), ["0: [4]", "-1: progress 4"]);
}

#[test]
fn compaction_cancels_only_the_watchers_that_need_earlier_revisions() {
    let mut member = Member::new(Limits { recent_bytes: 0, ..Limits::default() });
    member.watch(from(0));
    member.watch(WatchCreateRequest { key: "b".into(), ..from(0) });
    assert_eq!(member.read(), ["0: created", "1: created"]);
    (0..2).for_each(|_| member.put("a"));
    member.apply(Command::Compact(3));
    member.put("b");
    assert_eq!(member.read(), ["0: canceled at 3", "1: [4]"]);
    member.watch(from(2));
    member.watch(from(3));
    assert_eq!(member.read(), ["2: created", "2: canceled at 3", "3: created", "3: [3, 4]"]);
}

#[test]
fn a_revision_is_split_only_into_requested_fragments() {
    let mut member =
        Member::new(Limits { delivery_bytes: 1, fragment_bytes: 1, ..Limits::default() });
    ["a", "b"].into_iter().for_each(|key| member.put(key));
    member.watch(from(0));
    member.watch(WatchCreateRequest { fragment: true, ..from(0) });
    let all = DeleteRangeRequest { key: "a".into(), range_end: "c".into(), prev_kv: false };
    member.apply(Command::DeleteRange(all));
    assert_eq!(member.read()[2..], ["0: [4, 4]", "1: [4]...", "1: [4]"]);
}

/// For each response with events: its watcher, its last event, and the revision in its header.
fn headers(member: &mut Member) -> Vec<(i64, i64, i64)> {
    let header = |response: &Response| {
        let it = response.decode();
        Some((it.watch_id, it.events.last()?.kv.as_ref()?.mod_revision, it.header?.revision))
    };
    member.responses().iter().filter_map(header).collect()
}

#[test]
fn a_header_stays_at_the_last_event_while_more_are_pending() {
    for recent_bytes in [0, 1 << 20] {
        let mut member =
            Member::new(Limits { recent_bytes, delivery_bytes: 1, ..Limits::default() });
        member.watch(from(0));
        member.watch(WatchCreateRequest { key: "b".into(), ..from(0) });
        assert_eq!(member.read(), ["0: created", "1: created"]);
        ["a", "b", "z", "a"].into_iter().for_each(|key| member.put(key));
        let (one, other): (Vec<_>, Vec<_>) =
            headers(&mut member).into_iter().partition(|it| it.0 == 0);
        assert_eq!(one, [(0, 2, 2), (0, 3, 3), (0, 5, 5)]);
        // Only the recent events show at once that this watcher has nothing more to come.
        assert_eq!(other, [(1, 3, if recent_bytes > 0 { 5 } else { 3 })]);
    }
}

#[test]
fn fragments_have_the_header_of_their_revision() {
    let mut member = Member::new(Limits { fragment_bytes: 40, ..Limits::default() });
    ["a", "a1", "b"].into_iter().for_each(|key| member.put(key));
    member.watch(WatchCreateRequest { fragment: true, ..from(4) });
    member.apply(Command::DeleteRange(super::delete("a", "c")));
    ["a", "z"].into_iter().for_each(|key| member.put(key));
    member.watch(WatchCreateRequest { fragment: true, ..from(4) });
    let responses = member.responses();
    let events = responses.iter().filter(|it| it.head.watch_id == 1 && !it.head.created);
    let seen = events.map(|it| format!("{} at {}", describe(it), it.head.header.unwrap().revision));
    assert_eq!(Vec::from_iter(seen), ["1: [4, 5, 5]... at 5", "1: [5] at 5", "1: [6] at 7"]);
}

#[test]
fn the_page_of_a_canceled_watcher_does_not_reach_the_next_owner_of_its_id() {
    let mut member = Member::new(Limits::default());
    (0..2).for_each(|_| member.put("a"));
    member.watch(WatchCreateRequest { watch_id: 7, ..from(2) });
    let fetch = member.hub.next_delivery().unwrap().fetch.unwrap();
    member.hub.request(STREAM, &CancelRequest(WatchCancelRequest { watch_id: 7 }));
    member.watch(WatchCreateRequest { watch_id: 7, ..from(3) });
    member.hub.demand(STREAM);
    assert_eq!(member.read(), ["7: canceled at 0", "7: created"]);
    member.hub.fetched(STREAM, fetch.run(&member.store.reader()).unwrap());
    assert_eq!(member.read(), ["7: [3]"]);
}

#[test]
fn invalid_and_excess_watchers_are_rejected_and_the_stream_continues() {
    let mut member = Member::new(Limits { watchers: 1, ..Limits::default() });
    member.watch(WatchCreateRequest { watch_id: 7, ..from(0) });
    assert_eq!(member.read(), ["7: created"]);
    for (request, reason) in [
        (WatchCreateRequest { watch_id: 7, ..from(0) }, "-1: mvcc: duplicate watch ID"),
        (WatchCreateRequest { watch_id: -1, ..from(0) }, "-1: watch ID -1 is reserved"),
        (WatchCreateRequest { key: "c".into(), ..from(0) }, "-1: mvcc: watcher range is empty"),
        (WatchCreateRequest { filters: vec![2], ..from(0) }, "-1: unknown watch filter"),
        (from(-1), "-1: etcdserver: mvcc: required revision has been compacted"),
        (from(0), "-1: too many watchers"),
    ] {
        member.watch(request);
        assert!(member.read()[0].starts_with(reason), "{reason}");
    }
    member.put("a");
    assert_eq!(member.read(), ["7: [2]"]);
}

#[test]
fn the_hubs_of_a_replica_share_the_limit_on_watchers() {
    let (limits, common) = (Limits { watchers: 1, ..Limits::default() }, SharedCounters::default());
    let [mut one, mut other] = [(); 2].map(|()| Member::with(Hub::sharing(limits, common.clone())));
    one.watch(from(0));
    other.watch(from(0));
    assert_eq!(one.read(), ["0: created"]);
    assert!(other.read()[0].contains("too many watchers"));
    one.hub.close(STREAM);
    other.watch(from(0));
    other.put("a");
    assert_eq!(other.read(), ["1: created", "1: [2]"]);
}

#[test]
fn a_watcher_beyond_the_limit_on_names_is_told_so() {
    let mut member = Member::new(Limits::default());
    member.watch(WatchCreateRequest { key: vec![1; 64 << 20].into(), ..Default::default() });
    assert_eq!(member.read(), ["0: created"]);
    member.watch(from(0));
    assert!(member.read()[0].contains("may total 67108864 bytes"));
}

#[test]
fn the_hubs_of_a_replica_share_the_limit_on_ranges_with_one_prefix() {
    const RANGES: u16 = 4096;
    let common = SharedCounters::default();
    let mut members =
        [(); 16].map(|()| Member::with(Hub::sharing(Limits::default(), common.clone())));
    let is_accepted = |member: &mut Member, number: u16| {
        let key = [&b"a"[..], &number.to_be_bytes()].concat().into();
        member.watch(WatchCreateRequest { key, range_end: "z".into(), ..Default::default() });
        let response = member.read().remove(0);
        let is_created = response.ends_with("created");
        assert!(is_created || response.contains("4096 different ranges"), "{response}");
        is_created
    };
    assert!((0..RANGES).all(|number| is_accepted(&mut members[usize::from(number % 16)], number)));
    let [first, second, ..] = &mut members;
    assert!(!is_accepted(second, RANGES));
    assert!(is_accepted(second, 0), "a range that another hub has counts once");
    first.hub.close(STREAM);
    let accepted = (RANGES..2 * RANGES).take_while(|number| is_accepted(second, *number));
    assert_eq!(accepted.count(), 255, "one of the first hub's ranges is still watched");
}

/// A member whose watcher 0 has got the first of three deletions at revision 6, and the read of the
/// next one. Watcher 1 is idle.
fn amid_a_revision() -> (Member, crate::watch::Fetch) {
    let mut member = Member::new(Limits { delivery_bytes: 1, ..Limits::default() });
    ["a", "ab", "b", "c"].into_iter().for_each(|key| member.put(key));
    let all = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: false };
    member.apply(Command::DeleteRange(all));
    member.watch(WatchCreateRequest { fragment: true, prev_kv: true, ..from(6) });
    member.watch(from(0));
    let fetch = member.hub.next_delivery().unwrap().fetch.unwrap().in_parts();
    member.hub.fetched(STREAM, fetch.run(&member.store.reader()).unwrap());
    member.hub.demand(STREAM);
    let delivery = member.hub.next_delivery().unwrap();
    assert_eq!(Vec::from_iter(delivery.responses.iter().map(describe)), ["0: [6]..."]);
    member.hub.demand(STREAM);
    (member, delivery.fetch.unwrap())
}

#[test]
fn nothing_comes_between_the_parts_of_a_revision() {
    let (mut member, fetch) = amid_a_revision();
    member.put("a");
    member.watch(from(0));
    member.request_progress();
    assert_eq!(member.read(), NOTHING);
    member.hub.fetched(STREAM, fetch.run(&member.store.reader()).unwrap());
    let responses = member.responses();
    let expected = ["0: [6]...", "0: [6]", "2: created", "0: [7]", "1: [7]", "-1: progress 7"];
    assert_eq!(Vec::from_iter(responses.iter().map(describe)), expected);
    let deleted = responses[..2].iter().flat_map(|it| it.decode().events);
    assert_eq!(Vec::from_iter(deleted.map(|it| it.prev_kv.unwrap().key)), ["ab", "b"]);
}

#[test]
fn a_watcher_that_ends_amid_a_revision_releases_the_others() {
    for ending in ["canceled at 0", "canceled at 7", "canceled at 8"] {
        let (mut member, fetch) = amid_a_revision();
        member.put("a");
        member.apply(Command::Compact(7));
        let mut page = fetch.run(&member.store.reader()).unwrap();
        match ending {
            "canceled at 0" => {
                member.hub.request(STREAM, &CancelRequest(WatchCancelRequest { watch_id: 0 }))
            }
            "canceled at 8" => page = Page::refused("too large".into()),
            _ => {}
        }
        member.hub.fetched(STREAM, page);
        assert_eq!(member.read(), [&format!("0: {ending}"), "1: [7]"]);
    }
}

#[test]
fn a_page_is_not_shared_with_a_hub_that_has_not_reached_its_events() {
    let (mut ahead, mut behind) = (Member::new(Limits::default()), Member::new(Limits::default()));
    ["a", "b"].into_iter().for_each(|key| ahead.put(key));
    behind.put("a");
    let [long, short] = [&mut ahead, &mut behind].map(|member| {
        member.watch(from(2));
        member.hub.next_delivery().unwrap().fetch.unwrap()
    });
    let [long_page, short_page] =
        [&long, &short].map(|fetch| fetch.clone().run(&ahead.store.reader()).unwrap());
    assert!(long.page_key() == short.page_key());
    assert!(long.accepts(&short_page) && short.accepts(&short_page));
    assert!(!short.accepts(&long_page));
}

#[test]
fn parts_have_the_same_events_as_whole_pages() {
    use etcd_proto::request_op::Request::{RequestDeleteRange, RequestPut};
    let put = |key: &'static str| RequestPut(PutRequest { key: key.into(), ..<_>::default() });
    let all = DeleteRangeRequest { key: "0".into(), range_end: "b".into(), prev_kv: false };
    let success = [put("bb"), RequestDeleteRange(all), put("z"), put("b")];
    let success = success.map(|it| etcd_proto::RequestOp { request: Some(it) }).to_vec();
    for case in 0..60 {
        let mut member = Member::new(Limits { delivery_bytes: 1 + case * 40, ..Limits::default() });
        ["0", "a", "ab", "ac", "b"].into_iter().for_each(|key| member.put(key));
        member.apply(Command::Txn(etcd_proto::TxnRequest {
            success: success.clone(),
            ..<_>::default()
        }));
        member.put("a");
        let filters = [vec![], vec![0], vec![1]][case % 3].clone();
        let fragment = case % 2 == 0;
        let request = WatchCreateRequest { fragment, filters, prev_kv: true, ..from(2) };
        member.watch(request.clone());
        let expected = Vec::from_iter(member.responses().iter().flat_map(|it| it.decode().events));
        member.watch(request);
        let mut events = Vec::new();
        while let Some(delivery) = member.hub.next_delivery() {
            for response in delivery.responses.iter().filter(|it| !it.head.created) {
                events.extend(response.decode().events);
                let revision = |at: usize| Some(expected.get(at)?.kv.as_ref()?.mod_revision);
                let is_split = revision(events.len() - 1) == revision(events.len());
                assert!(response.head.fragment == is_split && (fragment || !is_split), "{case}");
            }
            if let Some(fetch) = delivery.fetch {
                member.hub.fetched(STREAM, fetch.in_parts().run(&member.store.reader()).unwrap());
            }
            member.hub.demand(STREAM);
        }
        assert_eq!(events, expected, "{case}");
    }
}
