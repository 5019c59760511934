//! What the pure core and the codec take, with no disk and no socket.
//!
//! ```text
//! cargo bench --bench core
//! ```

use std::hint::black_box;
use std::time::Duration;

use caspaxos::acceptor::Register;
use caspaxos::{
    AcceptorId, Age, Ballot, Call, Configuration, Effect, Epoch, Event, Proposer, ProposerId,
    RegisterRequest, RegisterValue, Reply, Request, Settings, acceptor,
};
use divan::Bencher;
use identity::ClusterId;
use kv::{Command, Key, Record, apply};
use peer::{Batch, BatchCalls, decode, encode};

#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;

const VALUE: [u8; 100] = [b'v'; 100];

fn ballot(counter: u64) -> Ballot {
    let proposer: ProposerId = "p1".parse().expect("a name");
    Ballot { counter, proposer, ..Ballot::ZERO }
}

fn value() -> RegisterValue {
    let bytes = Some(VALUE.to_vec().into());
    RegisterValue {
        record: Record { value: bytes, created_index: 1, modified_index: 7 },
        ..RegisterValue::default()
    }
}

fn key(number: usize) -> Key {
    Key::try_from(format!("k{number}").as_str()).expect("a key")
}

#[divan::bench]
fn kv_apply_set(bencher: Bencher) {
    let (record, command) = (value().record, Command::Set(VALUE.to_vec().into()));
    bencher.bench(|| apply(black_box(&record), black_box(&command), 8));
}

#[divan::bench]
fn acceptor_accept(bencher: Bencher) {
    let register = Register { promise: ballot(8), accepted: ballot(7), value: value() };
    let accept = RegisterRequest::Accept { ballot: ballot(8), value: value(), next: ballot(9) };
    bencher.bench(|| acceptor::step(black_box(&register), black_box(&accept)));
}

/// A proposer whose acceptors agree at once.
fn change(proposer: &mut Proposer, id: u64, key: Key) {
    let (now, deadline) = (Duration::ZERO, Duration::from_secs(3));
    let submission = Command::Set(VALUE.to_vec().into()).into();
    let mut events = vec![Event::Submitted { id, key, submission, deadline }];
    let mut effects = Vec::new();
    while let Some(event) = events.pop() {
        proposer.handle(now, event, &mut effects);
        for effect in effects.drain(..) {
            let Effect::Send { to, token, call, .. } = effect else { continue };
            let reply = match call.request {
                Request::Register(_, RegisterRequest::Prepare { .. }) => {
                    Reply::Prepared { accepted: Ballot::ZERO, value: RegisterValue::default() }
                }
                _ => Reply::Accepted,
            };
            events.push(Event::Replied { token, from: to, reply: Some(reply) });
        }
    }
}

#[divan::bench]
fn proposer_change_on_a_cached_promise(bencher: Bencher) {
    let acceptors = ["a1", "a2", "a3"].map(AcceptorId::from);
    let nearest = Some(acceptors[0].clone());
    let settings = Settings { nearest, ..Settings::default() };
    let configuration = Configuration::uniform(Epoch(1), &acceptors, 2, 2);
    let id = "p1".parse().expect("a name");
    let mut proposer = Proposer::new(id, ClusterId::new(7), configuration, settings, 1);
    let mut count = 0;
    bencher.bench_local(|| {
        count += 1;
        change(&mut proposer, count, key(count as usize % 1000));
    });
}

/// 64 accepts for one acceptor.
fn batch() -> Batch {
    let call = |number| {
        let request = Request::Register(
            key(number),
            RegisterRequest::Accept { ballot: ballot(8), value: value(), next: ballot(9) },
        );
        Call { cluster: ClusterId::new(7), epoch: Epoch(1), age: Age(0), request }
    };
    Batch {
        cluster: "demo".into(),
        sender: "p1".into(),
        timeout_ms: 1000,
        calls: BatchCalls::Acceptor { to: "a1".into(), calls: (0..64).map(call).collect() },
    }
}

#[divan::bench]
fn rpc_encode_64_accepts(bencher: Bencher) {
    let batch = batch();
    bencher.bench_local(|| encode(black_box(&batch)));
}

#[divan::bench]
fn rpc_decode_64_accepts(bencher: Bencher) {
    let bytes = encode(&batch());
    bencher
        .with_inputs(|| bytes.clone())
        .bench_values(|bytes| decode::<Batch>(&bytes).expect("it was encoded"));
}

fn main() {
    divan::main();
}
