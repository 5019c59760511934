//! A panic exits the process. Otherwise it would stop one actor or thread, and leave half a node.
//!
//! A panic in the code that replicates or stores data means a broken invariant, and a restart could
//! spread the corruption. So the process then exits with a code after which the systemd unit does
//! not restart it. Any other panic aborts.

use std::process::{abort, exit};
use std::thread;
use std::time::Duration;

use crate::log_output;
use crate::node::BROKEN_STATUS;

/// How long flushing the logs and reporting a panic may take.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Path fragments of the code that replicates or stores data. A panic is classified by its source
/// file, so that no assertion, `expect` or index there is overlooked, openraft's included.
const GUARDED_SOURCES: [&str; 8] = [
    "crates/caspaxos/src/",
    "crates/raft/src/",
    "/openraft-",
    "crates/mvcc/src/",
    "crates/kv/src/tree/",
    "crates/acceptor-store/src/",
    "crates/storage/src/",
    "crates/kv/src/packed/",
];

/// Makes a panic on any thread exit the process. Each binary of this package calls this first.
pub fn end_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let file = panic.location().map_or("", |location| location.file());
        let is_guarded = GUARDED_SOURCES.iter().any(|source| file.contains(source));
        let end = move || if is_guarded { exit(BROKEN_STATUS) } else { abort() };
        // Start a watchdog that exits anyway, because reporting blocks if stderr is a full pipe.
        let _ = thread::Builder::new().spawn(move || {
            thread::sleep(REPORT_TIMEOUT);
            end()
        });
        log_output::flush();
        // Repeat the message as an error, because the journal logs the standard report as ordinary
        // output.
        if os::journal::is_journal(std::io::stderr()) {
            os::terminal::report_error(panic);
        }
        report(panic);
        end();
    }));
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;
    use std::process::Command;

    use caspaxos::{AcceptorId, Configuration, Epoch, Event, Proposer, Settings};
    use identity::Nonce;
    use kv::Key;
    use raft::{Job, Store, Vote};
    use storage::{Disk, Space, Writes};
    use tokio::sync::oneshot;

    use super::*;

    const CASE: &str = "GRYADKA_TEST_PANIC";

    fn break_invariant(case: &str) {
        match case {
            "raft" => {
                let disk = Disk::open(Path::new("data")).unwrap();
                let mut store = Store::open(disk, Nonce(1)).unwrap();
                for term in [2, 1] {
                    let vote = Job::SaveVote(Vote::new(term, 1), oneshot::channel().0);
                    store.run(vec![vote]).unwrap();
                }
            }
            "caspaxos" => {
                let acceptors = Configuration::uniform(Epoch(1), &[AcceptorId::from("a1")], 1, 1);
                let id = "p1".parse().unwrap();
                let mut proposer = Proposer::new(id, None, acceptors, Settings::default(), 1);
                for now in [2, 1].map(Duration::from_secs) {
                    let (key, submission) = (Key::try_from("k").unwrap(), kv::Command::Get.into());
                    let event = Event::Submitted { id: 1, key, submission, deadline: 2 * now };
                    proposer.handle(now, event, &mut Vec::new());
                }
            }
            "store" => Writes::default().remove(Space::Log, ""),
            _ => panic!("elsewhere"),
        }
    }

    #[test]
    fn a_broken_invariant_exits_with_70_and_another_panic_aborts() {
        if let Ok(case) = std::env::var(CASE) {
            end_on_panic();
            return break_invariant(&case);
        }
        let name =
            "process::panics::tests::a_broken_invariant_exits_with_70_and_another_panic_aborts";
        for (case, message, code, signal) in [
            ("raft", "is older", Some(70), None),
            ("caspaxos", "time goes back", Some(70), None),
            ("store", "a key of 0", Some(70), None),
            ("other", "elsewhere", None, Some(6)),
        ] {
            let directory = tempfile::tempdir().unwrap();
            std::fs::create_dir(directory.path().join("data")).unwrap();
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.args(["--exact", name, "--nocapture"]).env(CASE, case).current_dir(&directory);
            let output = child.output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(stderr.contains(message), "{case}: {stderr}");
            assert_eq!((output.status.code(), output.status.signal()), (code, signal), "{case}");
        }
    }

    #[test]
    fn every_crate_is_listed_as_guarded_or_not() {
        let unguarded = "backup cli client comparison config etcd-proto health identity lab \
                         linearizability load migrate net os peer redis-commands service";
        let guarded = GUARDED_SOURCES.iter().filter_map(|it| it.strip_prefix("crates/"));
        let guarded = guarded.filter_map(|it| it.split('/').next());
        let mut listed = Vec::from_iter(guarded.chain(unguarded.split(' ')));
        let crates = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("crates"));
        let mut found = Vec::from_iter(crates.unwrap().map(|it| it.unwrap().file_name()));
        listed.sort();
        listed.dedup();
        found.sort();
        assert_eq!(found, listed);
    }
}
