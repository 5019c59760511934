//! A lease that nobody renews must outlast an outage, and then expire despite constant elections.

use std::rc::Rc;
use std::time::Duration;

use etcd_proto::LeaseGrantRequest;
use mvcc::Command;
use rand::RngExt;
use tokio::time::{Instant, sleep};

use super::clients::execute;
use super::model::TTL;
use crate::bugs::Bug;
use crate::raft::faults::hand_over;
use crate::raft::focus::{Focus, Scenario, Workload};
use crate::raft::is_found;
use crate::raft::world::World;

const LEASE: i64 = 3;
const OUTAGE: Duration = Duration::from_millis(2_500);
/// How much of the outage may count, for messages that were in flight when it began.
const SLACK: Duration = Duration::from_millis(500);
/// Shorter than a leader's grace period.
const TERM: Duration = Duration::from_millis(250);
/// Several times the TTL and the grace period, on the slowest clock too.
const DEADLINE: Duration = Duration::from_secs(30);

/// Runs in half of the seeds, on a healed cluster.
pub async fn outlast(world: &Rc<World>) {
    if world.random().random_bool(0.5) {
        return;
    }
    let Some(members) = world.heal_after(Vec::new()).await else { return };
    execute(world, Command::Grant(LeaseGrantRequest { id: LEASE, ttl: TTL.as_secs() as i64 }))
        .await;
    let renewed_at = || world.model.borrow().renewed_at(LEASE);
    let Some(granted) = renewed_at().filter(|_| members.len() > 1) else { return };

    world.note(|| "all members are partitioned from each other".into());
    // Not by cuts, which the delayed end of an earlier fault could mend.
    world.network.parameters.borrow_mut().loss = 1.0;
    sleep(OUTAGE).await;
    world.network.parameters.borrow_mut().loss = 0.0;

    let mended = Instant::now();
    while renewed_at().is_some() {
        if mended.elapsed() > DEADLINE {
            return world.fail("elections keep an abandoned lease alive".into());
        }
        hand_over(world);
        sleep(TERM).await;
    }
    if granted.elapsed() < TTL + OUTAGE - SLACK {
        world
            .fail(format!("the outage counted against a lease that lived {:?}", granted.elapsed()));
    }
}

#[test]
fn finds_outages_that_count_against_v3_leases() {
    is_found(
        Bug::OutagesCountAgainstLeases,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["the outage counted"],
    );
}

#[test]
fn finds_elections_that_keep_v3_leases_alive() {
    is_found(
        Bug::ElectionsKeepLeases,
        Focus::Only(Workload::V3, Scenario::Behind),
        &["elections keep"],
    );
}
