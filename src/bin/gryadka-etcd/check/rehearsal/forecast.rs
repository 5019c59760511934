//! Whether a rehearsal fits beside etcd, and what it predicts. No I/O.

use std::time::Duration;

use crate::check::report::LiveData;

/// What a switch takes without any data: restarting, agreeing on the cluster, and reconnecting.
const BASE_DOWNTIME: Duration = Duration::from_millis(1200);

/// Fails unless the free disk space and memory, where they are known, suffice with a fifth to spare
/// for etcd's own growth.
pub fn check_room(
    data: LiveData,
    snapshot_bytes: u64,
    free_bytes: [Option<u64>; 2],
) -> Result<(), String> {
    let needs = [("disk space", snapshot_bytes + data.store_bytes), ("memory", data.memory_bytes)];
    for ((what, bytes), free) in needs.into_iter().zip(free_bytes) {
        let needed = bytes + bytes / 5;
        if let Some(free) = free.filter(|free| *free < needed) {
            let (needed, free) = (needed >> 20, free >> 20);
            return Err(format!(
                "the rehearsal needs {needed} MiB of {what} beside etcd, but only {free} MiB are \
                 free, so it was not run"
            ));
        }
    }
    Ok(())
}

/// Describes the downtime to expect, and its effect on leases with these TTLs in seconds.
pub fn describe(conversion: Duration, loading: Duration, ttls: &[i64]) -> [String; 2] {
    // The real conversion loads the store once more, to apply the end of etcd's WAL.
    let downtime = (BASE_DOWNTIME + conversion + 2 * loading).as_secs_f64();
    let below = |seconds: f64| ttls.iter().filter(|ttl| (**ttl as f64) < seconds).count();
    // Clients renew after a third of the TTL, and give up when it has passed without a response.
    let (shorter, at_risk) = (below(downtime), below(1.5 * downtime) - below(downtime));
    let mut leases = format!("{shorter} of {} leases have a shorter TTL", ttls.len());
    if shorter > 0 {
        leases += ", so their holders will lose their locks";
    }
    if at_risk > 0 {
        leases += &format!("; the holders of {at_risk} others may give up before they can renew");
    }
    [format!("expect about {downtime:.1} s of downtime"), leases]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rehearsal_needs_room_for_the_snapshot_the_store_and_the_index() {
        let data = LiveData {
            member: 1,
            is_learner: false,
            versions: 1,
            store_bytes: 600,
            memory_bytes: 100,
        };
        let check = |disk, memory| check_room(data, 400, [disk, memory]);
        assert_eq!(check(Some(1200), Some(120)), Ok(()));
        assert_eq!(check(None, None), Ok(()));
        assert!(check(Some(1199), Some(120)).unwrap_err().contains("of disk space"));
        assert!(check(Some(1200), Some(119)).unwrap_err().contains("of memory"));
    }

    #[test]
    fn leases_are_counted_against_the_downtime() {
        let (conversion, loading) = (Duration::from_millis(2800), Duration::from_secs(1));
        let [downtime, leases] = describe(conversion, loading, &[5, 5, 8, 60]);
        assert_eq!(downtime, "expect about 6.0 s of downtime");
        assert!(leases.starts_with("2 of 4 leases") && leases.contains("of 1 others"), "{leases}");
        assert_eq!(describe(conversion, loading, &[9])[1], "0 of 1 leases have a shorter TTL");
    }
}
