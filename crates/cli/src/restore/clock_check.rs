//! Compares this host's clock, from which a restore derives its floors, with the members' clocks.
//! A slow clock repeats fencing tokens now, and a fast one makes the next restore repeat them.

use std::time::Duration;

use crate::cluster::ClusterHandle;
use crate::error::ControlError;

const MAX_SKEW: Duration = Duration::from_mins(3);

/// Fails if most of the members that report a time disagree with this host.
pub async fn check(target: &ClusterHandle) -> Result<(), ControlError> {
    let skews = target.ask_all(async |node| {
        let date = node.date(target.timeouts().dial).await;
        Ok(date.map(|it| it.elapsed().unwrap_or_else(|ahead| ahead.duration())))
    });
    let mut skews = Vec::from_iter(skews.await.into_iter().flatten().flatten());
    skews.sort();
    match skews.get(skews.len().saturating_sub(1) / 2) {
        Some(skew) if *skew > MAX_SKEW => Err(ControlError::Refused(format!(
            "this host's clock differs from the members' by {} s, and new fencing tokens are \
             derived from it. No key was written. Set the wrong clock, or use --exact-bump",
            skew.as_secs()
        ))),
        _ => Ok(()),
    }
}
