//! Bytes at rest: a version byte, then postcard.

use postcard::ser_flavors::Size;
use serde::Serialize;
use serde::de::DeserializeOwned;

use identity::FeatureLevel;

/// The version byte at feature level 1. Each later level has the next one.
pub const VERSION: u8 = 3;

/// Encodes a value that every release since feature level 1 reads.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    encode_behind(VERSION, value, 0)
}

/// Encodes a value that needs a feature level. Its store must carry that level's stamp.
pub fn encode_at<T: Serialize + ?Sized>(level: FeatureLevel, value: &T) -> Vec<u8> {
    encode_behind(level.number().saturating_add(VERSION - 1), value, 0)
}

/// The feature level at which bytes were encoded; an error if this release does not support it.
pub fn encoded_level(bytes: &[u8]) -> Result<FeatureLevel, String> {
    let version = bytes.first().ok_or("it is empty")?;
    let level = FeatureLevel::new(version.saturating_sub(VERSION - 1));
    level.is_supported().then_some(level).ok_or_else(|| {
        format!(
            "it is in format {version}, which this release does not read; run the release that \
             wrote it, or move the data (docs/upgrade.md)"
        )
    })
}

/// A version byte and the postcard of a value, with room for `more_bytes` behind them. The
/// value is measured first: a buffer that grows copies large values several times.
pub fn encode_behind<T: Serialize + ?Sized>(version: u8, value: &T, more_bytes: usize) -> Vec<u8> {
    let encoded =
        postcard::serialize_with_flavor(value, Size::default()).and_then(|size: usize| {
            let mut bytes = Vec::with_capacity(1 + size + more_bytes);
            bytes.push(version);
            postcard::to_io(value, bytes)
        });
    encoded.expect("encoding into memory cannot fail")
}

/// Reads [`encode`] or [`encode_at`] back; the error says what is wrong with the bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    encoded_level(bytes)?;
    match postcard::take_from_bytes(&bytes[1..]) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(format!("{} bytes too many at its end", rest.len())),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use caspaxos::acceptor::Register;
    use caspaxos::{Ballot, Incarnation, Lineage, RegisterValue};
    use kv::{Command, Record, RequestId, RequestTable, Submission, apply_once};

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
}
