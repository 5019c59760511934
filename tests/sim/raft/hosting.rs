//! Puts replicas on [hosts](crate::hosts) with little memory, and runs the server's tasks that keep
//! their accounts of room.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use config::{ApiConfig, AutoCompaction};
use etcd_proto::request_op::Request;
use etcd_proto::{Error, RequestOp, TxnRequest};
use health::capacity::ResourceAccount;
use raft::{ReplicaId, State};
use rand::RngExt;
use service::clients;
use service::node::context::Context;
use tokio::time::sleep;

use super::api::Api;
use super::machine::{self, Life, crash};
use super::runner::run_script;
use super::statistics::Statistics;
use super::world::World;
use crate::bugs::Bug;
use crate::hosts::{Client, Host, report_to};

pub const MEMBERS: [ReplicaId; 3] = [1, 2, 3];
const LEAST_BYTES: u64 = 768 << 10;
/// A simulated flood fills a host ten times as fast as a real one, so reports come as much sooner.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Default)]
pub struct Settings {
    pub fits_history: bool,
    pub quota_bytes: Option<u64>,
}

impl Settings {
    pub fn options(self) -> ApiConfig {
        ApiConfig { quota_bytes: self.quota_bytes, ..ApiConfig::default() }
    }
}

pub fn is_hosted(world: &World) -> bool {
    !world.hosts.borrow().is_empty()
}

/// Runs a script, which starts its cluster with [`bootstrap`].
pub fn run(
    seed: u64,
    bug: Option<Bug>,
    script: impl AsyncFnOnce(&Rc<World>) -> Result<(), String>,
) -> seeds::Run<Statistics> {
    let is_printed = seeds::number_from_environment("SIM_SEED").is_some();
    let run = run_script(seed, bug, is_printed, async |world| {
        script(world).await.unwrap_or_else(|why| world.fail(why));
    });
    (run.statistics, run.result)
}

/// Starts three members on unequal hosts.
pub async fn bootstrap(world: &Rc<World>, settings: Settings) {
    let hosts = MEMBERS.map(|id| (id, Host::draw(&mut world.random(), LEAST_BYTES)));
    world.hosts.borrow_mut().extend(hosts);
    world.settings.set(settings);
    world.segment_bytes.set(256 << 10);
    world.start_without_faults(MEMBERS.len() as u64).await;
}

pub fn host(world: &World, id: ReplicaId) -> Rc<Host> {
    world.hosts.borrow()[&id].clone()
}

fn context(world: &World, id: ReplicaId) -> Option<Arc<Context>> {
    Some(world.machines.borrow().get(&id)?.life.as_ref()?.api.get()?.context().clone())
}

/// The account of a member that runs.
pub fn account(world: &World, id: ReplicaId) -> Option<ResourceAccount> {
    Some(context(world, id)?.accountant.account())
}

/// Starts the tasks of a member that has a host.
pub fn start(world: &Rc<World>, id: ReplicaId, life: &Life) {
    let Some(host) = world.hosts.borrow().get(&id).cloned() else { return };
    let api = life.api.get().expect("it has started");
    let (v3, own, environment) =
        (api.v3().clone(), api.context().clone(), life.environment.clone());
    if world.settings.get().fits_history {
        life.spawn(v3.clone().compact_automatically(AutoCompaction::Fit));
    }
    let world = world.clone();
    life.spawn(async move {
        let survey = async {
            loop {
                v3.count_data();
                let measured = host.measure(&environment, &own);
                measured.unwrap_or_else(|why| world.fail(format!("member {id}: {why}")));
                sleep(own.survey_interval()).await;
            }
        };
        let gather = async {
            loop {
                report_to(&own, &MEMBERS.map(|id| context(&world, id)));
                sleep(REPORT_INTERVAL).await;
            }
        };
        tokio::join!(biased; survey, gather);
    });
}

/// Checks the limit after a write, also between two surveys.
pub fn check(world: &World, id: ReplicaId, state: &State) {
    let Some(host) = world.hosts.borrow().get(&id).cloned() else { return };
    let mut account = state.disk().account();
    account.memory.data_memory = state.data_memory();
    if host.used_bytes(&account) + host.others_bytes.get() > host.limit_bytes.get() {
        world.fail(format!("member {id} has passed its limit: {account:?}"));
    }
}

pub fn any_member(world: &World) -> ReplicaId {
    MEMBERS[world.random().random_range(0..MEMBERS.len())]
}

/// Crashes a member, and starts it again.
pub async fn restart(world: &Rc<World>, id: ReplicaId) {
    crash(world, id);
    sleep(Duration::from_millis(5)).await;
    machine::start(world, id);
}

/// Makes a request through a member.
pub async fn ask<T: 'static>(
    world: &World,
    id: ReplicaId,
    client: Client,
    request: impl AsyncFnOnce(Api) -> Result<T, Error> + 'static,
) -> Result<T, Error> {
    let task = async move |_, api: Api| {
        clients::scope(Some(client.connect(api.context())), request(api)).await
    };
    world.within(id, task).await.unwrap_or(Err(Error::Stopped))
}

pub fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|it| RequestOp { request: Some(it) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}
