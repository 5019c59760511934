//! The v3 API on real processes while nodes are killed, paused, partitioned and sent snapshots:
//! transactions are strictly serializable, watches are ordered, gapless, unique and truthful in
//! progress, and no lease expires early.
//!
//! `bin/campaign v3-faults` runs it in full.

mod clients;
mod history;

use std::sync::Arc;
use std::thread::JoinHandle;

use clients::Clients;
use history::History;

use crate::consistency::chaos::matrix::Matrix;
use crate::support::campaign::rounds;
use crate::support::{Cluster, Protocol, file_at, freeze, own_address, wait_until};

#[test]
fn transactions_watches_and_leases_survive_faults() {
    let mut run = Run::start();
    for round in 0..rounds(1, 12) {
        for fault in [Run::partition, Run::pause, Run::kill] {
            run.wait_for_commits();
            // The leader, and in every other round a follower.
            let node = (run.cluster.leader().unwrap() + round % 2) % 3;
            fault(&mut run, node);
            run.cluster.wait_ready(node);
        }
        if round % 3 == 2 {
            (0..3).for_each(|node| run.cluster.kill(node));
            (0..3).for_each(|node| run.cluster.launch(node));
        }
    }
    run.wait_for_commits();
    run.clients.stop();
    let history = run.thread.join().expect("the clients found no violation");
    println!("{history}");
    history.check().unwrap();
    history.assert_that_tampering_is_detected();
}

struct Run {
    cluster: Cluster,
    clients: Arc<Clients>,
    thread: JoinHandle<History>,
    matrix_version: u64,
}

impl Run {
    fn start() -> Run {
        let address = own_address();
        let mut file = file_at(&address, Protocol::Raft, 3);
        (1..=3).for_each(|i| file["nodes"][format!("p{i}")]["chaos"] = true.into());
        file["raft"] = crate::support::shipped_timeouts();
        file["raft"]["snapshot_entries"] = rounds(40, 500).into();
        file["raft"]["keep_entries"] = rounds(40, 500).into();
        let cluster = Cluster::of_file(Protocol::Raft, &file, address);
        let clients = Arc::new(Clients::new(cluster.urls()));
        let shared = clients.clone();
        let thread = std::thread::spawn(move || actix::System::new().block_on(shared.run()));
        Run { cluster, clients, thread, matrix_version: 0 }
    }

    fn kill(&mut self, node: usize) {
        self.cluster.kill(node);
        self.wait_for_commits();
        self.cluster.launch(node);
    }

    fn pause(&mut self, node: usize) {
        freeze(self.cluster.node(node));
        self.wait_for_commits();
        self.cluster.node(node).signal("CONT");
    }

    /// Lasts until the node needs a snapshot, which it installs with its watchers connected.
    fn partition(&mut self, node: usize) {
        let cluster = &self.cluster;
        let index = |node, name| cluster.ask(node, "/raft")?["log"][name].as_u64();
        let installs = || cluster.log(node).matches("is installed").count();
        let before = installs();
        let mut matrix = Matrix { version: self.matrix_version, ..Matrix::of(cluster) };
        matrix.cut(node, (true, true));
        self.wait_until("the others have purged what the node lacks", || {
            let purged =
                index((node + 1) % 3, "purgedIndex").min(index((node + 2) % 3, "purgedIndex"));
            index(node, "lastIndex").is_some_and(|last| purged > Some(last))
        });
        matrix.heal();
        self.wait_until("the node installs a snapshot", || installs() > before);
        self.matrix_version = matrix.version;
    }

    fn wait_for_commits(&self) {
        let goal = self.clients.revision() + rounds(15, 100);
        self.wait_until("transactions commit", || self.clients.revision() >= goal);
    }

    fn wait_until(&self, what: &str, is_met: impl Fn() -> bool) {
        wait_until(what, || {
            assert!(!self.thread.is_finished(), "a client found a violation");
            is_met()
        });
    }
}
