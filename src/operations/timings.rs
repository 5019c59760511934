//! Collects a node's recent sync time and round trips.

use std::time::Duration;

use health::Timings;
use kv::SILENT;
use raft::Replica;
use storage::Disk;

pub fn timings(disk: Option<&Disk>, replica: Option<&Replica>) -> Timings {
    let milliseconds = |time: Duration| time.as_secs_f64() * 1000.0;
    let mut timings = Timings {
        sync_ms: disk.and_then(|disk| disk.log().sync_time()).map(milliseconds),
        ..Timings::default()
    };
    let Some(replica) = replica else { return timings };
    let members = replica.state().members();
    for (id, raft::Contact { silence, distance, .. }) in replica.contacts() {
        // The round trips to a member that has stopped responding are no longer current.
        let is_current = !distance.is_zero() && silence < SILENT + 2 * distance;
        if let Some(profile) = members.profiles.get(&id).filter(|_| is_current) {
            timings.round_trips_ms.insert(profile.name.clone(), milliseconds(distance));
        }
    }
    timings
}
