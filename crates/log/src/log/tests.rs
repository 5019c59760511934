//! Which locks a read takes.

use std::sync::mpsc::channel;

use super::*;
use crate::simulated::SimulatedDirectory;

#[test]
fn reads_complete_while_a_writer_and_another_reader_hold_their_locks() {
    let (log, _) = Log::open(SimulatedDirectory::default(), 8 << 10, 1).unwrap();
    for (key, durability) in [(b"a", Durability::Now), (b"b", Durability::Later)] {
        log.commit(&[Change::Put { space: 0, key, value: key }], durability).unwrap();
    }
    let _writer = (log.shared.offers.lock(), lock(&log.upkeep), log.shared.lock());
    let _reader = log.shared.readable();
    let (log, (done, is_done)) = (log.clone(), channel());
    thread::spawn(move || {
        let (view, all) = (log.view(), (Bound::Unbounded, Bound::Unbounded));
        for key in [b"a", b"b"] {
            assert_eq!(log.get(0, key).unwrap().unwrap(), key);
            assert_eq!(view.get_many(0, &[key]).unwrap(), [Some(Bytes::from_static(key))]);
            assert!(log.contains(0, key) && view.contains(0, key));
        }
        assert_eq!((view.scan(0, all, 999).unwrap().len(), view.keys(0, all, 9).len()), (2, 2));
        assert_eq!(view.last(0).unwrap().unwrap().1, b"b");
        drop(view);
        done.send(()).unwrap();
    });
    is_done.recv_timeout(Duration::from_secs(60)).unwrap();
}
