//! The threads that wait for a replica's disk.

use std::io;
use std::thread::JoinHandle;

use raft::{Job, Store};
use tokio::sync::mpsc::Receiver;

use crate::actors::corruption::CorruptionHandler;

const MAX_GROUP_JOBS: usize = 256;

/// Starts the thread that writes to a replica's disk. While one group is written, the next one
/// collects in the queue. The thread exits when all senders are dropped. Join it to be sure that
/// the disk is closed.
pub fn start_replica_storage(
    store: Store,
    jobs: Receiver<Job>,
    corruption: CorruptionHandler,
) -> io::Result<JoinHandle<()>> {
    let thread = std::thread::Builder::new().name("storage-replica".into());
    thread.spawn(move || run(store, jobs, &corruption))
}

fn run(mut store: Store, mut jobs: Receiver<Job>, corruption: &CorruptionHandler) {
    let syncer = store.syncer();
    let sync = || syncer.sync().unwrap_or_else(|error| corruption.exit("replica", &error));
    std::thread::scope(|scope| {
        // The channel holds one sync request, because a sync covers all earlier writes.
        let (request_sync, requests) = std::sync::mpsc::sync_channel(1);
        let thread = std::thread::Builder::new().name("sync-replica".into());
        let has_thread = thread.spawn_scoped(scope, move || requests.iter().for_each(|()| sync()));
        while let Some(first) = jobs.blocking_recv() {
            let mut group = vec![first];
            while group.len() < MAX_GROUP_JOBS
                && let Ok(job) = jobs.try_recv()
            {
                group.push(job);
            }
            // `Ok(true)` means that the staged writes still need a sync.
            match store.stage_jobs(group) {
                Ok(false) => {}
                Ok(true) if has_thread.is_ok() && store.should_overlap_sync() => {
                    _ = request_sync.try_send(())
                }
                Ok(true) => sync(),
                Err(error) => corruption.exit("replica", &error),
            }
        }
    });
}
