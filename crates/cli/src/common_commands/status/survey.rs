//! Extends the reports of `status` to the whole cluster: the other members, and who has the space.

use std::time::Duration;

use client::Endpoint;
use futures::future::join_all;
use health::Cause;

use super::Report;
use super::probe::status_at;
use crate::cluster::members::Skipped;
use crate::cluster::{ClusterHandle, Timeouts};
use crate::common_commands::usage;

/// Returns the reports that `read_given` yields, followed by those of the other members. All are
/// read together once the members are known, because a later one would make the others seem to lag.
pub(super) async fn with_other_members(
    given: &[Endpoint],
    read_given: impl Iterator<Item = impl Future<Output = Report>>,
    timeout: Duration,
) -> Vec<Report> {
    let cluster = ClusterHandle::new(given, Timeouts { dial: timeout, ..Timeouts::default() });
    let (all, Skipped(skipped)) = cluster.with_all_members().await;
    let found = all.nodes()[given.len()..].iter().map(|it| status_at(it.name(), it.url(), timeout));
    let (named, mut reports) = futures::join!(join_all(read_given), join_all(found));
    // A standby never becomes ready, so only a user who names it waits for it.
    for report in
        reports.iter_mut().filter(|it| it.status.replica.role.as_deref() == Some("learner"))
    {
        report.ready = report.ready.filter(|is_ready| *is_ready);
    }
    reports.extend(skipped.into_iter().map(|(node, why)| Report {
        node,
        ready: Some(false),
        reason: Some(why),
        ..Report::default()
    }));
    named.into_iter().chain(reports).collect()
}

/// If a member is short of space, adds the largest prefix to the report of one that has a quorum.
pub(super) async fn note_largest_prefix(statuses: &mut [Report]) {
    let is_short = |Report { status, .. }: &Report| {
        let mut findings = status.health.iter().flat_map(|it| it.findings());
        findings.any(|it| {
            it.cause.is_lack_of_space() || matches!(it.cause, Cause::QuotaLow | Cause::DiskLow)
        }) || status.memory_use.as_ref().is_some_and(|it| it.is_low)
    };
    if !statuses.iter().any(is_short) {
        return;
    }
    let serves = |it: &&mut Report| it.status.v3.is_some() && it.has_quorum();
    let Some(report) = statuses.iter_mut().find(serves) else { return };
    let largest = usage::largest(&ClusterHandle::at(report.client.as_deref())).await;
    report.largest_prefix = largest.unwrap_or_else(|error| Some(format!("unknown ({error})")));
}
