//! Checks what the clients saw. Revisions claim a serial order, so no search is needed: the
//! checker replays that order, and verifies that it explains every response and respects real time.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use client::v3::prefix_range;
use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::event::EventType;
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{
    Compare, DeleteRangeRequest, Event, KeyValue, PutRequest, RangeRequest, RequestOp, TxnRequest,
    TxnResponse, WatchResponse,
};

const PREFIX: &str = "k/";
pub const WATCHED: &str = "k/w";
pub const KEYS: [&str; 8] = ["k/1", "k/2", "k/3", "k/4", "k/w1", "k/w2", "k/w3", "k/w4"];

type State = BTreeMap<Bytes, KeyValue>;

macro_rules! ensure {
    ($holds:expr, $($why:tt)*) => {
        if !$holds {
            return Err(format!($($why)*));
        }
    };
}

/// Reads all keys. Then, if `key` has the expected revision, writes `id` to it and changes `other`.
#[derive(Clone, Debug)]
pub struct Transaction {
    pub id: String,
    pub key: &'static str,
    pub expected: i64,
    pub other: &'static str,
    pub deletes_other: bool,
    pub is_read_only: bool,
    /// The highest revision that any client had received when this was sent.
    pub floor: i64,
    /// `None` if the outcome is unknown.
    pub response: Option<TxnResponse>,
}

impl Transaction {
    pub fn request(&self) -> TxnRequest {
        let op = |request| RequestOp { request: Some(request) };
        let put = |key: &'static str| {
            let (key, value) = (key.into(), self.id.clone().into());
            op(Request::RequestPut(PutRequest { key, value, ..Default::default() }))
        };
        let (key, range_end) = prefix_range(PREFIX);
        let read = op(Request::RequestRange(RangeRequest { key, range_end, ..Default::default() }));
        let delete = DeleteRangeRequest { key: self.other.into(), ..Default::default() };
        let mut success = vec![read.clone()];
        if !self.is_read_only {
            let delete = op(Request::RequestDeleteRange(delete));
            success
                .extend([put(self.key), if self.deletes_other { delete } else { put(self.other) }]);
        }
        let compare = Compare {
            key: self.key.into(),
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(self.expected)),
            ..Default::default()
        };
        TxnRequest { compare: vec![compare], success, failure: vec![read] }
    }

    fn succeeds_in(&self, state: &State) -> bool {
        state.get(self.key.as_bytes()).map_or(0, |kv| kv.mod_revision) == self.expected
    }

    /// Runs it on the model, and returns its events.
    fn apply(&self, state: &mut State, mod_revision: i64) -> Vec<Event> {
        if self.is_read_only || !self.succeeds_in(state) {
            return Vec::new();
        }
        let change = |(key, deletes): (&'static str, bool)| {
            let prev_kv = state.remove(key.as_bytes());
            let mut kv = KeyValue { key: key.into(), mod_revision, ..Default::default() };
            if deletes {
                return Some(Event {
                    r#type: EventType::Delete.into(),
                    kv: Some(kv),
                    prev_kv: Some(prev_kv?),
                });
            }
            kv.value = self.id.clone().into();
            (kv.create_revision, kv.version) = prev_kv
                .as_ref()
                .map_or((mod_revision, 1), |it| (it.create_revision, it.version + 1));
            state.insert(key.into(), kv.clone());
            Some(Event { r#type: EventType::Put.into(), kv: Some(kv), prev_kv })
        };
        [(self.key, false), (self.other, self.deletes_other)]
            .into_iter()
            .filter_map(change)
            .collect()
    }

    /// The revision of its acknowledged write.
    fn wrote(&self) -> Option<i64> {
        let response = self.response.as_ref().filter(|it| it.succeeded && !self.is_read_only)?;
        Some(response.header?.revision)
    }
}

#[derive(Clone)]
pub struct History {
    pub transactions: Vec<Transaction>,
    /// The events and progress notifications that each watcher received during the faults.
    pub watches: Vec<Vec<WatchResponse>>,
    /// All events, read from each node afterwards.
    pub logs: Vec<Vec<Event>>,
    pub expiries: usize,
}

impl History {
    pub fn check(&self) -> Result<(), String> {
        ensure!(self.logs.iter().all(|log| *log == self.logs[0]), "the nodes' histories differ");
        let states = self.replay()?;
        for it in &self.transactions {
            let Some(response) = &it.response else { continue };
            let read_at = response.header.unwrap().revision - i64::from(it.wrote().is_some());
            let state = &states[read_at as usize];
            ensure!(read_at >= it.floor, "stale read: {it:?}");
            ensure!(state.values().eq(keys_read(response)), "wrong read: {it:?} in {state:?}");
            ensure!(response.succeeded == it.succeeds_in(state), "wrong branch: {it:?}");
        }
        self.watches.iter().try_for_each(|responses| self.check_watch(responses))
    }

    /// The model's state at each revision.
    fn replay(&self) -> Result<Vec<State>, String> {
        let mut unapplied: BTreeMap<_, _> =
            self.transactions.iter().map(|it| (it.id.as_bytes(), it)).collect();
        // The first write has revision 2.
        let (mut states, mut state) = (vec![State::new(); 2], State::new());
        for events in self.logs[0].chunk_by(|a, b| revision_of(a) == revision_of(b)) {
            let (first, revision) = (kv(&events[0]), states.len() as i64);
            ensure!(first.mod_revision == revision, "revision {revision} is missing");
            if first.key.starts_with(PREFIX.as_bytes()) {
                let it = unapplied.remove(&first.value[..]);
                let it = it.ok_or_else(|| format!("invented or repeated write: {events:?}"))?;
                let is_in_place = it.response.is_none() || it.wrote() == Some(revision);
                ensure!(is_in_place && revision > it.floor, "misplaced at {revision}: {it:?}");
                ensure!(it.apply(&mut state, revision) == events, "wrong {events:?} for {it:?}");
            }
            states.push(state.clone());
        }
        let lost = unapplied.values().find(|it| it.wrote().is_some());
        ensure!(lost.is_none(), "lost write: {lost:?}");
        Ok(states)
    }

    /// Each response must hold exactly the events since the one before it, up to its revision.
    fn check_watch(&self, responses: &[WatchResponse]) -> Result<(), String> {
        let is_watched = |event: &&Event| kv(event).key.starts_with(WATCHED.as_bytes());
        let mut log = self.logs[0].iter().filter(is_watched).peekable();
        let (mut previous, end) = (0, self.logs[0].last().map_or(0, revision_of));
        for response in responses {
            let revision = reached(response);
            ensure!(revision >= previous, "watch went back from {previous}: {response:?}");
            let due = std::iter::from_fn(|| log.next_if(|event| revision_of(event) <= revision));
            // A write of unknown outcome may commit after the end of the log.
            let received = response.events.iter().filter(|event| revision_of(event) <= end);
            ensure!(due.eq(received), "watch is wrong after {previous}: {response:?}");
            previous = revision;
        }
        Ok(())
    }

    /// Shows that the checker is not vacuous on this history.
    pub fn assert_that_tampering_is_detected(&self) {
        let detects = |symptom: &str, tamper: &dyn Fn(&mut History)| {
            let mut history = self.clone();
            tamper(&mut history);
            let found = history.check().expect_err(symptom);
            assert!(found.starts_with(symptom), "{found}");
        };
        let find =
            |test: fn(&Transaction) -> bool| self.transactions.iter().position(test).unwrap();
        let write = find(|it| it.wrote().is_some());
        let read = find(|it| it.wrote().is_none() && it.response.is_some());
        let events = self.watches[0].iter().position(|it| !it.events.is_empty()).unwrap();
        detects("stale read", &|it| it.transactions[read].floor = i64::MAX);
        detects("wrong", &|it| it.transactions[write].expected += 1);
        detects("lost write", &|it| {
            it.transactions
                .push(Transaction { id: "lost".into(), ..self.transactions[write].clone() })
        });
        detects("watch", &|it| drop(it.watches[0].remove(events)));
        detects("watch", &|it| it.watches[0].insert(events, self.watches[0][events].clone()));
        // Progress that overtakes its events.
        detects("watch", &|it| {
            let early = WatchResponse { events: Vec::new(), ..self.watches[0][events].clone() };
            it.watches[0].insert(events, early);
        });
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unknown = self.transactions.iter().filter(|it| it.response.is_none()).count();
        let sizes = self.watches.iter().flatten().map(|response| response.events.len());
        write!(f, "{} transactions ({unknown} unknown), ", self.transactions.len())?;
        write!(f, "{} watch events, ", sizes.clone().sum::<usize>())?;
        write!(f, "{} progress notifications, ", sizes.filter(|size| *size == 0).count())?;
        write!(f, "{} lease expiries", self.expiries)
    }
}

pub fn keys_read(response: &TxnResponse) -> &[KeyValue] {
    match &response.responses[0].response {
        Some(Response::ResponseRange(range)) => &range.kvs,
        other => panic!("not a range: {other:?}"),
    }
}

/// The revision up to which a response claims that the watcher has all events.
pub fn reached(response: &WatchResponse) -> i64 {
    response.events.last().map_or(response.header.unwrap().revision, revision_of)
}

pub fn revision_of(event: &Event) -> i64 {
    kv(event).mod_revision
}

fn kv(event: &Event) -> &KeyValue {
    event.kv.as_ref().expect("an event has a key")
}
