//! What the disk has to write for large values.

use std::collections::BTreeMap;

use storage::engine::{Change, Durability, Log, SimulatedDirectory};

/// Before small changes their place is filled with zeros, which writes everything twice.
#[test]
fn large_values_are_written_once() {
    const BYTES: usize = 256 << 10;
    let directory = SimulatedDirectory::new(BTreeMap::new());
    let (log, _) = Log::open(directory.clone(), 2 << 20, 1).unwrap();
    let write = |count| {
        let before = directory.written_bytes();
        for _ in 0..count {
            let change = Change::Put { space: 0, key: b"key", value: &[7; BYTES] };
            log.commit(&[change], Durability::Now).unwrap();
            while log.tidy().unwrap() {}
        }
        (directory.written_bytes() - before) as f64 / (count * BYTES) as f64
    };
    // It learns by these that they are large.
    write(8);
    let written = write(40);
    assert!(written < 1.1, "each byte was written {written:.2} times");
}
