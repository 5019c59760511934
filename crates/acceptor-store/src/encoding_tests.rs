//! The stored form of registers.

use caspaxos::acceptor::Register;
use caspaxos::{Ballot, Incarnation, Lineage, RegisterValue};
use identity::FeatureLevel;
use kv::{Command, Record, RequestId, RequestTable, Submission, apply_once};
use storage::encoding::*;

fn ballot(counter: u64, proposer: &str, incarnation: u64) -> Ballot {
    let proposer = proposer.parse().unwrap();
    Ballot { counter, proposer, incarnation: Incarnation(incarnation) }
}

fn unhex(text: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&text[2 * at..2 * at + 2], 16).unwrap();
    (0..text.len() / 2).map(byte).collect()
}

fn registers() -> [Register; 3] {
    let first = ballot(300, "p2", 0x0123_4567_89ab_cdef);
    let second = ballot(301, "p1", u64::MAX);
    let record = Record {
        value: Some(b"\x00\xffhello".as_slice().into()),
        created_index: 7,
        modified_index: 1000,
    };
    let full = Register {
        promise: ballot(302, "p1", u64::MAX),
        accepted: second,
        value: RegisterValue {
            record,
            lineage: Lineage::default().extended(first).extended(second),
            requests: RequestTable::default(),
        },
    };
    let mut remembering = full.clone();
    let RegisterValue { record, requests, .. } = &mut remembering.value;
    let request_id = Some(RequestId::try_from("c:1").unwrap());
    let submission = Submission::new(Command::Set("v".into()), request_id);
    *record = apply_once(record, requests, &submission, 1001).outcome.after;
    [Register::default(), full, remembering]
}

/// What is on the disks of running clusters. When this test fails, the
/// format changed: add a feature level.
#[test]
fn the_format_on_disk_is_the_one_that_was_written() {
    for (register, golden) in registers().into_iter().zip(GOLDEN) {
        assert_eq!(hex(&encode(&register)), golden);
        assert_eq!(decode(&unhex(golden)), Ok(register));
    }
}

const GOLDEN: [&str; 3] = [
    "03000000000000000000000000",
    "03ae02027031ffffffffffffffffff01ad02027031ffffffffffffffffff01010700ff68656c6c6f07e8070002\
         01ac02027032ef9bafcdf8acd1910102ad02027031ffffffffffffffffff0100",
    "03ae02027031ffffffffffffffffff01ad02027031ffffffffffffffffff01010176e907e907000201ac0202\
         7032ef9bafcdf8acd1910102ad02027031ffffffffffffffffff010103633a31c2aab5db86a7b6f6f7010001\
         0700ff68656c6c6f07e807e907",
];

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn damaged_bytes_are_errors() {
    let good = encode(&Record::default());
    let mut longer = good.clone();
    longer.push(0);
    for bad in [&[][..], &good[..1], &good[..good.len() - 1], &longer] {
        assert!(decode::<Record>(bad).is_err(), "{bad:?}");
    }
    for level in FeatureLevel::supported() {
        let bytes = encode_at(level, &Record::default());
        assert_eq!((encoded_level(&bytes), decode(&bytes)), (Ok(level), Ok(Record::default())));
    }
    for other in [VERSION - 1, VERSION + FeatureLevel::NEWEST.number()] {
        let why = decode::<Record>(&[&[other], &good[1..]].concat()).unwrap_err();
        assert!(why.contains("move the data"), "{why}");
    }
}
