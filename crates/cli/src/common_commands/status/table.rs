//! Renders the reports of `gryadkactl status`: a row for each node, and the lines below.

use health::status::NodeStatus;
use serde_json::Value;

use super::{Report, summary};
use crate::output::format::Format;
use crate::output::table::{aligned, row};

pub(super) fn render(statuses: &[Report], format: Format, has_summary: bool) -> Vec<String> {
    if matches!(format, Format::Json) {
        return vec![format!("{:#}", Value::from_iter(statuses.iter().map(Report::to_json)))];
    }
    let summary = if has_summary { summary::lines(statuses) } else { Vec::new() };
    let mut notes = [troubles(statuses), summary].concat();
    summary::join_lines_of_dead_node(statuses, &mut notes);
    [aligned(&table(statuses)), notes].concat()
}

fn table(statuses: &[Report]) -> Vec<Vec<String>> {
    let columns =
        ["node", "ready", "role", "leader", "term", "applied", "lag", "up", "log", "release"];
    // A follower's own index says nothing about its lag.
    let indices = statuses.iter().filter_map(|it| it.status.replica.log.applied_index);
    let has_leader = statuses.iter().any(|it| it.status.replica.role.as_deref() == Some("leader"));
    let newest = indices.clone().max().filter(|_| has_leader || indices.count() > 1);
    let mut table = vec![row(columns)];
    for report in statuses {
        let NodeStatus { replica, disk, leader_name, uptime_seconds, .. } = &report.status;
        let ready = report.ready.map(|ready| match ready {
            true if !report.chaos.is_null() => "chaos",
            true => "yes",
            false => "no",
        });
        let applied = replica.log.applied_index;
        let log_bytes = disk.as_ref().and_then(|disk| disk.written_bytes);
        let cells = [
            Some(report.node.clone()),
            ready.map(str::to_owned),
            report.is_caspaxos().then(|| "proposer".into()).or(replica.role.clone()),
            leader_name.clone().flatten(),
            replica.term.map(|term| term.to_string()),
            applied.map(|index| index.to_string()),
            newest.zip(applied).map(|(newest, applied)| (newest - applied).to_string()),
            uptime_seconds.map(short_time),
            log_bytes.map(|bytes| format!("{} MB", bytes.div_ceil(1_000_000))),
            report.release.clone(),
        ];
        table.push(cells.map(|cell| cell.unwrap_or_else(|| "-".into())).into());
    }
    table
}

/// Formats seconds compactly: 59s, 59m, 47h, 3d.
fn short_time(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m", seconds / 60),
        3600..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Returns a line for each reason why a node is not ready, and for each problem that it reports.
fn troubles(statuses: &[Report]) -> Vec<String> {
    let lines = statuses.iter().flat_map(|Report { node, reason, troubles, .. }| {
        reason.iter().chain(troubles).map(move |why| format!("{node}: {why}"))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use health::status::read;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_table_fits_a_terminal_and_tells_who_lags() {
        let replica = |number: u64, role: &str, applied: u64| {
            json!({
                "node": format!("node-{number}"), "ready": true, "protocol": "raft", "role": role,
                "leaderName": "node-2", "term": 12, "log": { "appliedIndex": applied },
                "uptimeSeconds": 40_000 * number, "disk": { "writtenBytes": 750_000_000 }, "release": "0.10.2",
            })
        };
        let statuses = [replica(1, "follower", 1_234_000), replica(2, "leader", 1_234_567)];
        let lines = aligned(&table(&statuses.each_ref().map(read)));
        assert!(lines.iter().all(|line| line.len() <= 80), "{lines:#?}");
        assert!(lines[1].contains(" 567 ") && lines[1].contains("11h"), "{lines:#?}");
        let away =
            json!({ "node": "p3", "ready": false, "reason": "no answer", "troubles": ["x"] });
        assert_eq!(troubles(&[read(&away)]), ["p3: no answer", "p3: x"]);
    }
}
