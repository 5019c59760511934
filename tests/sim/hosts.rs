//! Hosts with little memory, for the simulations that fill it.
//!
//! The nodes run the server's account of room. A host only knows its limit and what its node really
//! holds, as a kernel does.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use health::capacity::{Measurement, ResourceAccount};
use rand::RngExt;
use rand::rngs::SmallRng;
use service::clients::Session;
use service::node::context::Context;

use crate::environment::Simulated;

const BASE_BYTES: u64 = 32 << 10;

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Client {
    Flooder,
    Modest,
}

impl Client {
    pub fn connect(self, context: &Context) -> Arc<Session> {
        Session::open(&context.clients, SocketAddr::from(([10, 0, 0, self as u8 + 1], 1)))
    }
}

#[derive(Default)]
pub struct Host {
    /// The limit with which it has started.
    usual_bytes: u64,
    pub limit_bytes: Cell<u64>,
    /// What other programs hold.
    pub others_bytes: Cell<u64>,
    response_bytes: Cell<u64>,
}

/// A response that its client has not read yet.
pub struct Unsent(Rc<Host>, u64);

impl Drop for Unsent {
    fn drop(&mut self) {
        self.0.response_bytes.update(|bytes| bytes - self.1);
    }
}

impl Host {
    /// One with between `least_bytes` and twice as much.
    pub fn draw(random: &mut SmallRng, least_bytes: u64) -> Rc<Host> {
        let usual_bytes = random.random_range(least_bytes..2 * least_bytes);
        Rc::new(Host { usual_bytes, limit_bytes: usual_bytes.into(), ..Host::default() })
    }

    pub fn hold(self: &Rc<Self>, bytes: usize) -> Unsent {
        self.response_bytes.update(|held| held + bytes as u64);
        Unsent(self.clone(), bytes as u64)
    }

    pub fn used_bytes(&self, account: &ResourceAccount) -> u64 {
        let data_memory = account.memory.data_memory;
        BASE_BYTES
            + data_memory.live_bytes()
            + data_memory.history_bytes
            + self.response_bytes.get()
    }

    /// Lets the node measure itself, after it has counted its data. Fails where a kernel would
    /// kill it.
    pub fn measure(&self, environment: &Simulated, context: &Context) -> Result<(), String> {
        let measurement = Measurement {
            limit_bytes: self.limit_bytes.get(),
            others_bytes: self.others_bytes.get(),
            base_bytes: BASE_BYTES,
            used_bytes: self.used_bytes(&context.accountant.account()),
            socket_bytes: 0,
        };
        *environment.memory.lock().unwrap() = Some(measurement);
        let account = context.measure_memory();
        match measurement.used_bytes + measurement.others_bytes <= measurement.limit_bytes {
            true => Ok(()),
            false => Err(format!("it has passed its limit: {account:?}")),
        }
    }

    /// Gives it another limit, unless that would take memory which the node has been promised.
    pub fn change_limit(&self, random: &mut SmallRng, account: &ResourceAccount) {
        let bytes = self.usual_bytes * random.random_range(80..125) / 100;
        let promised_bytes =
            account.memory.counted_bytes() + account.memory.data_memory.set_aside_bytes;
        if bytes > self.limit_bytes.get() || promised_bytes < bytes / 10 * 9 {
            self.limit_bytes.set(bytes);
        }
    }
}

/// Gives a node the reports of all members, if it asks. A member that is down has none.
pub fn report_to(context: &Context, members: &[Option<Arc<Context>>]) {
    if context.accountant.needs_reports() {
        let reports = members.iter().map(|it| it.as_ref().map(|it| it.accountant.report()));
        context.accountant.note_reports(&Vec::from_iter(reports));
    }
}

/// Whether an error says that there is no room.
pub fn is_shortage(error: &etcd_proto::Error) -> bool {
    error.to_string().contains("space exceeded")
}
