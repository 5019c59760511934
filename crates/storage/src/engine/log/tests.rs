//! Which locks a read takes.

use std::sync::mpsc::channel;

use super::*;
use crate::engine::file_system::simulated::SimulatedDirectory;

#[test]
fn reads_complete_while_a_writer_and_another_reader_hold_their_locks() {
    let (log, _) = Log::open(SimulatedDirectory::default(), 8 << 10, 1).unwrap();
    for (key, durability) in [(b"a", Durability::Now), (b"b", Durability::Later)] {
        log.commit(&[Change::Put { space: 0, key, value: key }], durability).unwrap();
    }
    let _writer = (log.shared.offers.lock(), lock(&log.maintenance), log.shared.lock());
    let _reader = log.shared.readable();
    let (log, (done, is_done)) = (log.clone(), channel());
    thread::spawn(move || {
        let (view, all) = (log.view(), (Bound::Unbounded, Bound::Unbounded));
        for key in [b"a", b"b"] {
            assert_eq!(log.get(0, key).unwrap().unwrap(), key[..]);
            assert_eq!(view.get_many(0, &[key]).unwrap(), [Some(Bytes::from_static(key))]);
            assert!(log.contains(0, key) && view.contains(0, key));
        }
        assert_eq!((view.scan(0, all, 999).unwrap().len(), view.keys(0, all, 9).len()), (2, 2));
        assert_eq!(view.last(0).unwrap().unwrap().1, "b");
        drop(view);
        done.send(()).unwrap();
    });
    is_done.recv_timeout(Duration::from_secs(60)).unwrap();
}

/// A file of which nothing is in memory. It counts the ranges that are prefetched.
struct Cold(Arc<dyn crate::engine::File>, Arc<AtomicUsize>);

impl crate::engine::File for Cold {
    fn size_bytes(&self) -> io::Result<u64> {
        self.0.size_bytes()
    }
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        assert_eq!(self.1.load(Ordering::Relaxed), 3, "all are requested before the first wait");
        self.0.read_at(buffer, offset)
    }
    fn read_cached_at(&self, _: &mut [u8], _: u64) -> io::Result<bool> {
        Ok(false)
    }
    fn prefetch(&self, _: u64, _: u64) {
        self.1.fetch_add(1, Ordering::Relaxed);
    }
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_at(bytes, offset)
    }
    fn clear(&self, offset: u64, bytes: u64) -> io::Result<()> {
        self.0.clear(offset, bytes)
    }
    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}

#[test]
fn cold_values_are_requested_together_and_may_be_given_up() {
    let (log, _) = Log::open(SimulatedDirectory::default(), 8 << 10, 1).unwrap();
    let keys: [&[u8]; 3] = [b"a", b"b", b"c"];
    for key in keys {
        log.commit(&[Change::Put { space: 0, key, value: &[7; 5000] }], Durability::Now).unwrap();
    }
    assert!(crate::engine::without_waiting(|| log.get(0, b"a")).is_some());
    let prefetched = Arc::new(AtomicUsize::new(0));
    for file in log.shared.readable_mut(&log.shared.lock()).files.values_mut() {
        *file = Arc::new(Cold(file.clone(), prefetched.clone()));
    }
    assert!(crate::engine::without_waiting(|| log.get(0, b"a")).is_none());
    let values = log.view().get_many(0, &keys).unwrap();
    assert_eq!(values, vec![Some(Bytes::from_static(&[7; 5000])); 3]);
}
