//! Updates a node's `health::capacity::ResourceAccount`, which decides whether there is room for a
//! write, with the current size of its process, data and *traffic* (connections and messages in
//! transit). The server and the simulators call these functions periodically. Each update also
//! resizes the limits that depend on the free memory.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use health::capacity::{DataMemory, ResourceAccount, Stage};
use identity::is_planted;
use storage::{Disk, Space};

use crate::memory::connections::plausible_bytes;
use crate::memory::meter;
use crate::node::context::Context;

/// The memory of a CASPaxos key's TTL timer, excluding a copy of the key's name.
const TTL_BYTES: u64 = 400;

impl Context {
    /// Records the memory of the process and its traffic. If the process cannot be measured, its
    /// previous measurement is kept.
    pub fn measure_memory(&self) -> ResourceAccount {
        let measurement = self.environment.memory();
        let connection_bytes = self.open_bytes(measurement.unwrap_or_default().socket_bytes);
        let mut traffic = self.memory().traffic();
        traffic.queued_bytes += self.calls.bytes();
        let account = self.update_account(|account| {
            account.memory.measurement = measurement.unwrap_or(account.memory.measurement);
            traffic.connection_bytes = plausible_bytes(connection_bytes, &account.memory);
            account.memory.traffic = traffic;
        });
        // This may close connections, if they hold too much memory.
        self.limit_open(&account);
        account
    }

    /// Records the memory and disk usage of a CASPaxos node's data, given its number of TTL timers.
    pub fn count_registers(&self, disk: Option<&Disk>, ttls: u64) -> ResourceAccount {
        let [registers, dead] = [Space::Registers, Space::Dead]
            .map(|space| disk.map_or_default(|disk| disk.index_memory(space)));
        // A deleted key has a register (its stored state), and an entry of the same size in
        // `Space::Dead`. Both count as history until they are garbage-collected. `total_bytes`
        // covers the indexes of all spaces.
        let history_bytes = (2 * dead.space_bytes).min(dead.total_bytes);
        let data_memory = DataMemory {
            key_bytes: dead.total_bytes - history_bytes,
            ttl_bytes: ttls * (TTL_BYTES + registers.mean_name_bytes),
            history_bytes,
            ..DataMemory::default()
        };
        let usage = disk.map_or_default(|disk| disk.occupancy(disk.size_bytes(), 0));
        self.count_data(data_memory, |account| account.disk = usage)
    }

    /// Records the memory of the data, and updates the ranking of the heaviest writers.
    pub(crate) fn count_data(
        &self,
        mut data_memory: DataMemory,
        change: impl FnOnce(&mut ResourceAccount),
    ) -> ResourceAccount {
        if is_planted!(DeletesAreFree) {
            data_memory.set_aside_bytes = 0;
        }
        self.accountant.rank(self.environment.now(), &self.clients);
        self.update_account(|account| {
            account.memory.data_memory = data_memory;
            change(account);
        })
    }

    fn update_account(&self, change: impl FnOnce(&mut ResourceAccount)) -> ResourceAccount {
        let account = self.accountant.shared_account.update(change);
        self.memory().resize(&account.memory);
        self.calls.fit(account.memory.pool_bytes());
        account
    }

    /// The time until the next measurement, which is shorter when less memory is free.
    pub fn survey_interval(&self) -> Duration {
        meter::interval(&self.accountant.account().memory.measurement)
    }

    /// Measures the memory now, and then periodically until the context is dropped. That runs on a
    /// dedicated thread, so a busy event loop cannot delay it.
    pub fn start_measuring(self: &Arc<Self>) -> io::Result<()> {
        self.measure_memory();
        let context = Arc::downgrade(self);
        thread::Builder::new().name("memory".into()).spawn(|| keep_measuring(context)).map(drop)
    }

    /// How often each thread should return its freed memory to the system.
    pub fn release_interval(&self) -> Duration {
        match self.accountant.account().stage {
            Stage::Ample => Duration::from_secs(3),
            Stage::Low => Duration::from_secs(1),
            _ => Duration::from_millis(200),
        }
    }

    /// Periodically returns the calling thread's freed memory to the system.
    pub async fn keep_releasing(self: Arc<Self>) {
        loop {
            tokio::time::sleep(self.release_interval()).await;
            os::allocator::release_freed_memory();
        }
    }
}

fn keep_measuring(context: Weak<Context>) {
    while let Some(account) = context.upgrade().map(|context| context.measure_memory()) {
        thread::sleep(meter::interval(&account.memory.measurement));
    }
}
