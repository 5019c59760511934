//! Readers wait for no other thread's file access, and read neighbors together.

use std::assert_matches;
use std::collections::BTreeMap;
use std::ops::Bound::Unbounded;
use std::path::PathBuf;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};

use storage::engine::{Change, Directory, Durability, Error, File, Log, SimulatedDirectory};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Call {
    Read,
    Write,
    Sync,
}

/// The call to stop in, where to report that, and what resumes it.
type Stop = (Call, Sender<()>, Receiver<()>);

/// Counts reads, and stops the next thread that makes a call.
#[derive(Default)]
struct Probe {
    reads: AtomicUsize,
    stop: Mutex<Option<Stop>>,
}

impl Probe {
    fn pass(&self, call: Call) {
        let stop = self.stop.lock().unwrap().take_if(|stop| stop.0 == call);
        if let Some((_, stopped, resumed)) = stop {
            stopped.send(()).unwrap();
            resumed.recv_timeout(Duration::from_secs(60)).expect("others waited for this thread");
        }
    }

    /// Runs `meanwhile` while `work` is stopped in a call.
    fn during(&self, call: Call, work: impl FnOnce() + Send, meanwhile: impl FnOnce()) {
        let ((stopped, has_stopped), (resume, resumed)) = (channel(), channel());
        *self.stop.lock().unwrap() = Some((call, stopped, resumed));
        thread::scope(|scope| {
            scope.spawn(work);
            has_stopped.recv_timeout(Duration::from_secs(60)).unwrap();
            meanwhile();
            resume.send(()).unwrap();
        });
    }
}

struct Probed<T>(T, Arc<Probe>);

impl Directory for Probed<SimulatedDirectory> {
    fn names(&self) -> io::Result<Vec<String>> {
        self.0.names()
    }
    fn create(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Probed(self.0.create(name)?, self.1.clone())))
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(Probed(self.0.open(name)?, self.1.clone())))
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }
    fn rename(&self, name: &str, to: &str) -> io::Result<()> {
        self.0.rename(name, to)
    }
    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
    fn free_bytes(&self) -> io::Result<u64> {
        self.0.free_bytes()
    }
    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }
}

impl File for Probed<Arc<dyn File>> {
    fn size_bytes(&self) -> io::Result<u64> {
        self.0.size_bytes()
    }
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.1.reads.fetch_add(1, Relaxed);
        self.1.pass(Call::Read);
        self.0.read_at(buffer, offset)
    }
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.1.pass(Call::Write);
        self.0.write_at(bytes, offset)
    }
    fn clear(&self, offset: u64, bytes: u64) -> io::Result<()> {
        self.0.clear(offset, bytes)
    }
    fn sync(&self) -> io::Result<()> {
        self.1.pass(Call::Sync);
        self.0.sync()
    }
}

fn open(segment_bytes: u32) -> (Log, Arc<Probe>, SimulatedDirectory) {
    let (probe, files) = (Arc::<Probe>::default(), SimulatedDirectory::new(BTreeMap::new()));
    let (log, _) = Log::open(Probed(files.clone(), probe.clone()), segment_bytes, 1).unwrap();
    (log, probe, files)
}

fn put(log: &Log, key: &[u8], value: &[u8], durability: Durability) {
    log.commit(&[Change::Put { space: 0, key, value }], durability).unwrap();
}

#[test]
fn reads_and_commits_complete_while_a_frame_is_written() {
    for call in [Call::Write, Call::Sync] {
        let (log, probe, _) = open(8 << 10);
        put(&log, b"a", b"durable", Durability::Now);
        let write = || put(&log, b"b", b"being written", Durability::Now);
        probe.during(call, write, || {
            put(&log, b"c", b"queued", Durability::Later);
            let pairs = log.view().scan(0, (Unbounded, Unbounded), usize::MAX).unwrap();
            let values = Vec::from_iter(pairs.iter().map(|(_, value)| &value[..]));
            assert_eq!(values, [&b"durable"[..], b"being written", b"queued"]);
        });
    }
}

#[test]
fn a_stopped_reader_delays_nobody_and_outlives_its_segment() {
    let (log, probe, files) = open(8 << 10);
    put(&log, b"key", b"first", Durability::Now);
    let read = || assert_eq!(log.get(0, b"key").unwrap().unwrap()[..], *b"first");
    probe.during(Call::Read, read, || {
        for _ in 0..40 {
            put(&log, b"key", &[7; 2000], Durability::Now);
            assert_eq!(log.get(0, b"key").unwrap().unwrap()[..], [7; 2000]);
            while log.tidy().unwrap() {}
        }
        assert!(!files.files().contains_key("0000000001.log"));
    });
}

#[test]
fn neighbors_are_read_together_and_each_is_verified() {
    let (log, probe, files) = open(2 << 20);
    let keys = Vec::from_iter((0..500_u32).map(u32::to_be_bytes));
    let value = |key: &[u8]| key.repeat(512);
    keys.iter().rev().for_each(|key| put(&log, key, &value(key), Durability::Later));
    log.commit(&[], Durability::Now).unwrap();
    let (view, keys) = (log.view(), Vec::from_iter(keys.iter().map(|key| &key[..])));
    probe.reads.store(0, Relaxed);
    let values = view.get_many(0, &keys).unwrap();
    assert!(values.into_iter().eq(keys.iter().map(|key| Some(value(key).into()))));
    assert!(probe.reads.load(Relaxed) <= 20, "{:?}", probe.reads);

    files.open("0000000001.log").unwrap().write_at(&[0xff], 500_000).unwrap();
    assert_matches!(view.get_many(0, &keys), Err(Error::Damaged(_)));
    assert!(log.get(0, keys[0]).is_err());
}
