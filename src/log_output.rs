//! Writes logs on threads of their own, so that a full disk or a blocked pipe stalls nothing.
//!
//! Lines wait in bounded memory. Those that do not fit, or cannot be written, are counted, and a
//! marker takes their place once writing works again.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use prometheus::{IntCounter, IntCounterVec, register_int_counter_vec};

const MAX_WAITING_BYTES: usize = 4 << 20;
/// [`Output::push_and_wait`] waits this long. After a timeout, it skips waits for `NO_WAIT_PERIOD`.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);
const NO_WAIT_PERIOD: Duration = Duration::from_secs(30);
/// How long lines are batched for one write, unless a caller is waiting for them.
const BATCH_TIME: Duration = Duration::from_millis(10);
/// How soon a marker that could not be written is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// How long an exiting process waits for each log.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);

static ALL: Mutex<Vec<Output>> = Mutex::new(Vec::new());

static LOST_LINES: LazyLock<IntCounterVec> = LazyLock::new(|| {
    let help = "Lines that a log has lost because its file or pipe did not take them.";
    register_int_counter_vec!("gryadka_lost_log_lines_total", help, &["log"])
        .expect("it is registered once")
});

/// Formats the line that replaces a given number of lost lines.
pub type Marker = Box<dyn Fn(u64) -> String + Send>;

/// A handle to a log's writer thread. Clones share the log.
#[derive(Clone)]
pub struct Output(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    has_work: Condvar,
    has_written: Condvar,
    lost_lines: IntCounter,
}

#[derive(Default)]
struct State {
    waiting: Vec<u8>,
    /// The number of lines that were dropped after the queued ones.
    dropped: u64,
    /// How many batches the thread has taken, and how many it has finished.
    taken: u64,
    finished: u64,
    /// Whether a caller is waiting for the queued lines, so that they are written without delay.
    is_awaited: bool,
    is_asleep: bool,
    no_wait_until: Option<Instant>,
}

impl Output {
    /// Starts a log's writer thread. `name` labels the thread and the log's metric.
    pub fn start(name: &str, writer: Box<dyn Write + Send>, marker: Marker) -> io::Result<Output> {
        let (state, has_work, has_written) = Default::default();
        let lost_lines = LOST_LINES.with_label_values(&[name]);
        let output = Output(Arc::new(Shared { state, has_work, has_written, lost_lines }));
        let own = output.clone();
        std::thread::Builder::new()
            .name(format!("{name}-log"))
            .spawn(move || own.run(writer, marker))?;
        lock(&ALL).push(output.clone());
        Ok(output)
    }

    /// Queues whole lines, or drops them if the queue is full.
    pub fn push(&self, lines: &[u8]) {
        let mut state = lock(&self.0.state);
        // After a drop, keep dropping until the thread takes the batch. The gap then lies at the
        // batch's end, where one marker can stand for all of it.
        if state.dropped == 0 && state.waiting.len() < MAX_WAITING_BYTES {
            state.waiting.extend_from_slice(lines);
        } else {
            state.dropped += count_lines(lines);
            self.0.lost_lines.inc_by(count_lines(lines));
        }
        if std::mem::take(&mut state.is_asleep) {
            self.0.has_work.notify_one();
        }
    }

    /// Queues lines and waits until they are written, so that they survive if the process is
    /// killed. Does not wait if a recent wait has timed out.
    pub fn push_and_wait(&self, lines: &[u8]) {
        self.push(lines);
        if lock(&self.0.state).no_wait_until < Some(Instant::now()) && !self.wait(WRITE_TIMEOUT) {
            lock(&self.0.state).no_wait_until = Some(Instant::now() + NO_WAIT_PERIOD);
        }
    }

    /// Waits until the thread has handled all lines so far. Returns false on a timeout.
    fn wait(&self, timeout: Duration) -> bool {
        let mut state = lock(&self.0.state);
        let has_more = !state.waiting.is_empty() || state.dropped > 0;
        // Wait for the batch that the thread took last, or for the next one if lines are queued.
        let batch = state.taken + u64::from(has_more);
        state.is_awaited |= has_more;
        self.0.has_work.notify_one();
        let waited =
            self.0.has_written.wait_timeout_while(state, timeout, |it| it.finished < batch);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }

    fn run(&self, mut writer: Box<dyn Write + Send>, marker: Marker) {
        // `unmarked` counts the lost lines that no marker reports yet. `is_torn` means that a
        // failed write has left the file in the middle of a line.
        let (mut unmarked, mut is_torn) = (0, false);
        loop {
            let (lines, dropped) = self.next_batch(unmarked > 0);
            let mut write = |bytes: &[u8]| {
                if is_torn && write_some(&mut writer, b"\n") == 0 {
                    return 0;
                }
                let written = write_some(&mut writer, bytes);
                is_torn = bytes[..written].last().is_some_and(|last| *last != b'\n');
                written
            };
            // Writes the marker for `count` lost lines, and returns how many remain unreported.
            let mark = |count: u64, write: &mut dyn FnMut(&[u8]) -> usize| {
                let line = marker(count);
                if count == 0 || write(line.as_bytes()) == line.len() { 0 } else { count }
            };
            // No line may follow a gap that has no marker. So if the earlier marker still cannot be
            // written, this batch is lost too.
            unmarked = mark(unmarked, &mut write);
            let written = if unmarked == 0 { write(&lines) } else { 0 };
            let failed = count_lines(&lines[written..]);
            self.0.lost_lines.inc_by(failed);
            unmarked = mark(unmarked + failed + dropped, &mut write);
            lock(&self.0.state).finished += 1;
            self.0.has_written.notify_all();
        }
    }

    /// Waits for lines, or for the time to retry a marker. Also returns how many were dropped.
    fn next_batch(&self, has_marker: bool) -> (Vec<u8>, u64) {
        let (Shared { has_work, .. }, state) = (&*self.0, lock(&self.0.state));
        let sleep = |state: &mut State| {
            state.is_asleep = state.waiting.is_empty() && state.dropped == 0;
            state.is_asleep
        };
        let timeout = if has_marker { RETRY_AFTER } else { Duration::MAX };
        let woken = has_work.wait_timeout_while(state, timeout, sleep);
        let state = woken.unwrap_or_else(PoisonError::into_inner).0;
        let collected = has_work.wait_timeout_while(state, BATCH_TIME, |it| !it.is_awaited);
        let mut state = collected.unwrap_or_else(PoisonError::into_inner).0;
        (state.is_awaited, state.taken) = (false, state.taken + 1);
        (std::mem::take(&mut state.waiting), std::mem::take(&mut state.dropped))
    }
}

/// Waits until the queued lines of all logs are written, with a timeout for each log.
pub fn flush() {
    service::clients::audit::write_counts();
    let all = lock(&ALL).clone();
    for output in all {
        output.wait(EXIT_TIMEOUT);
    }
}

/// Flushes the logs and exits.
pub fn exit(status: i32) -> ! {
    flush();
    std::process::exit(status)
}

/// Ignores poisoning, because the log must still work after a panic, in order to report it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn count_lines(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Returns how many bytes were written before the first error.
fn write_some(writer: &mut dyn Write, bytes: &[u8]) -> usize {
    let mut written = 0;
    while written < bytes.len() {
        match writer.write(&bytes[written..]) {
            Ok(count @ 1..) => written += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Ok(0) | Err(_) => break,
        }
    }
    let _ = writer.flush();
    written
}

/// A file that is opened again once logrotate has moved or removed it.
pub struct RotatedFile {
    path: PathBuf,
    file: File,
}

impl RotatedFile {
    /// Opens a file for appending. A new file is readable only by its owner.
    pub fn open(path: &Path) -> io::Result<RotatedFile> {
        let file = File::options().create(true).append(true).mode(0o600).open(path)?;
        Ok(RotatedFile { path: path.into(), file })
    }

    /// Returns the file that is at the path, reopening it if it has been rotated.
    pub(crate) fn current(&mut self) -> &File {
        let identity = |file: io::Result<fs::Metadata>| file.ok().map(|it| (it.dev(), it.ino()));
        if identity(fs::metadata(&self.path)) != identity(self.file.metadata())
            && let Ok(reopened) = RotatedFile::open(&self.path)
        {
            *self = reopened;
        }
        &self.file
    }
}

impl Write for RotatedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.current().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, channel};

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// A writer that accepts only the allowed number of bytes, and blocks until first allowed some.
    struct Disk {
        allowances: Receiver<usize>,
        free: Option<usize>,
        written: Arc<Mutex<Vec<u8>>>,
    }

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let free = self.free.get_or_insert_with(|| self.allowances.recv().unwrap());
            *free += self.allowances.try_iter().sum::<usize>();
            let count = bytes.len().min(*free);
            *free -= count;
            lock(&self.written).extend_from_slice(&bytes[..count]);
            if count == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(count) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn start() -> (Output, impl Fn(usize), impl Fn() -> String) {
        let ((allow, allowances), written) = (channel(), Arc::<Mutex<Vec<u8>>>::default());
        let disk = Disk { allowances, free: None, written: written.clone() };
        let output = Output::start("test", Box::new(disk), Box::new(|it| format!("lost {it}\n")));
        let text = move || String::from_utf8(lock(&written).clone()).unwrap();
        (output.unwrap(), move |bytes| allow.send(bytes).unwrap(), text)
    }

    #[test]
    fn a_blocked_log_stops_nobody_and_then_accounts_for_every_line() {
        let ((output, allow, text), line) = (start(), "x".repeat(9_999) + "\n");
        (0..1000).for_each(|_| output.push_and_wait(line.as_bytes()));
        allow(1 << 30);
        assert!(output.wait(LONG));
        let text = text();
        let lost: usize =
            text.lines().last().unwrap().strip_prefix("lost ").unwrap().parse().unwrap();
        assert!(lost > 0 && text.lines().count() - 1 + lost == 1000, "{lost}");
    }

    #[test]
    fn a_full_disk_leaves_a_marker_on_a_line_of_its_own() {
        let (output, allow, text) = start();
        allow(6);
        output.push(b"one\ntwo\nthree\n");
        assert!(output.wait(LONG));
        allow(100);
        output.push(b"four\n");
        assert!(output.wait(LONG));
        assert_eq!(text(), "one\ntw\nlost 2\nfour\n");
    }

    #[test]
    fn a_file_that_was_moved_is_opened_again() {
        let directory = tempfile::tempdir().unwrap();
        let [path, rotated] = ["log", "log.1"].map(|name| directory.path().join(name));
        let mut file = RotatedFile::open(&path).unwrap();
        file.write_all(b"old").unwrap();
        fs::rename(&path, &rotated).unwrap();
        file.write_all(b"new").unwrap();
        assert_eq!([rotated, path].map(|it| fs::read_to_string(it).unwrap()), ["old", "new"]);
    }
}
