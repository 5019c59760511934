//! Formats benchmark results and their goals as Markdown tables.
//!
//! A *series* has the values of one metric for one workload and server, one value per round. A
//! *goal* bounds the ratio of a series to a *baseline*, such as the same workload on etcd. The
//! *earlier build* is the gryadka build that `--before` names.

use std::collections::BTreeSet;

use super::goals::{Baseline, Bound, GOALS, Goal};
use super::results::{Metric, Results, Series};
use super::server::Server;
use crate::numbers::short;

const GOAL_COLUMNS: &str = "workload | server | metric | median (least to most) | compared with \
                            | ratio | goal | reached | limit";

impl Results {
    /// Formats a table of medians for each group of workloads, the goals, and any failures.
    pub fn markdown(&self) -> String {
        let groups = distinct(self.series.iter().map(|it| it.group));
        let mut parts = Vec::from_iter(groups.into_iter().map(|group| self.medians(group)));
        let goals = GOALS.iter().flat_map(|goal| self.series.iter().map(move |it| (goal, it)));
        let goals = Vec::from_iter(goals.filter_map(|(goal, series)| self.verdict(goal, series)));
        parts.extend((!goals.is_empty()).then(|| table(GOAL_COLUMNS, goals)));
        parts.extend(self.failures.iter().map(|failure| format!("{failure}\n")));
        parts.join("\n")
    }

    fn medians(&self, group: &str) -> String {
        let series = || self.series.iter().filter(|it| it.group == group);
        let metrics = BTreeSet::from_iter(series().map(|it| it.metric));
        let mut rows = Vec::new();
        for workload in distinct(series().map(|it| &it.workload)) {
            for server in
                distinct(series().filter(|it| it.workload == *workload).map(|it| it.server))
            {
                let cells = metrics.iter().map(|metric| self.cell(workload, server, *metric));
                rows.push(format!("{workload} | {server}{}", String::from_iter(cells)));
            }
        }
        let columns = String::from_iter(metrics.iter().map(|metric| format!(" | {metric}")));
        table(&format!("{group} | server{columns}"), rows)
    }

    /// Formats a median, and its ratio to the earlier build's if that was measured.
    fn cell(&self, workload: &str, server: Server, metric: Metric) -> String {
        let Some(series) = self.get(workload, server, metric) else { return " | -".into() };
        let earlier = self.get(workload, server.earlier(), metric).filter(|_| !server.is_earlier);
        let ratio = earlier.map(|earlier| series.over(earlier)).filter(|ratio| ratio.is_finite());
        let ratio = ratio.map_or(String::new(), |ratio| format!(" ({ratio:.2}x)"));
        format!(" | {}{ratio}", short(series.summary()))
    }

    /// Formats a goal's row for a series, if the goal applies to it and its baseline was measured.
    fn verdict(&self, goal: &Goal, series: &Series) -> Option<String> {
        let (&(names, bounded, baseline, servers, bound, limit), own) = (goal, series.summary());
        let Series { metric, workload, group, server, figures } = series;
        let is_named = names.split(' ').any(|name| name == workload || name == *group);
        if !is_named || *metric != bounded || !servers(*server) || server.is_earlier {
            return None;
        }
        let (other, ratio) = match baseline {
            Baseline::Nothing => ("-".into(), None),
            Baseline::Number(number) => (short(number), Some(own / number)),
            _ => {
                let (name, other) = self.baseline(baseline, series)?;
                (format!("{name}: {}", short(other.summary())), Some(series.over(other)))
            }
        };
        let (result, unit) = ratio.map_or((own, ""), |ratio| (ratio, "x"));
        let reached = |is_met| if is_met { "yes" } else { "no" };
        let verdict = match bound {
            Bound::AtLeast(least) => format!(">= {least}{unit} | {}", reached(result >= least)),
            Bound::AtMost(most) => format!("<= {most}{unit} | {}", reached(result <= most)),
            Bound::Shown => "- | -".into(),
        };
        let [least, most] =
            [f64::min, f64::max].map(|pick| short(figures.iter().copied().fold(own, pick)));
        let range = if figures.len() > 1 { format!(" ({least} to {most})") } else { String::new() };
        let (own, ratio) = (short(own), ratio.map_or("-".into(), |ratio| format!("{ratio:.3}x")));
        Some(format!(
            "{workload} | {server} | {metric} | {own}{range} | {other} | {ratio} | {verdict} | {limit}"
        ))
    }

    /// Finds the series that another is divided by, with a name for the difference between them.
    fn baseline(&self, baseline: Baseline, of: &Series) -> Option<(String, &Series)> {
        let Series { metric, workload, server, .. } = of;
        let on =
            |other: Server, metric| Some((other.to_string(), self.get(workload, other, metric)?));
        let within = |other: &str| Some((other.into(), self.get(other, *server, *metric)?));
        match baseline {
            Baseline::On(subject) => on(Server::of(subject), *metric),
            Baseline::OneThread => on(Server { threads: Some(1), ..*server }, *metric),
            Baseline::Earlier => on(server.earlier(), *metric),
            Baseline::CpuOf(subject) => on(Server::of(subject), Metric::CpuUs)
                .map(|(name, it)| (name + ", all threads", it)),
            Baseline::In(other) => within(other),
            Baseline::First => {
                let first = &self.series.iter().find(|it| it.group == of.group)?.workload;
                within(first).filter(|_| first != workload)
            }
            Baseline::Own(other) => Some((other.to_string(), self.get(workload, *server, other)?)),
            Baseline::Number(_) | Baseline::Nothing => None,
        }
    }
}

/// The items without repetitions, in order of first appearance.
pub fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut found = Vec::new();
    for item in items {
        if !found.contains(&item) {
            found.push(item);
        }
    }
    found
}

fn table(columns: &str, rows: Vec<String>) -> String {
    let rule = "---|".repeat(columns.split('|').count());
    let rows = String::from_iter(rows.iter().map(|row| format!("| {row} |\n")));
    format!("| {columns} |\n|{rule}\n{rows}")
}

#[cfg(test)]
mod tests {
    use super::super::results::Metric::*;
    use super::super::server::Subject::*;
    use super::*;

    /// Adds one value for each round.
    fn add(
        results: &mut Results,
        names: [&'static str; 2],
        server: Server,
        metric: Metric,
        values: &[f64],
    ) {
        for value in values {
            results.add(names[0], names[1], server, vec![(metric, *value)]);
        }
    }

    #[track_caller]
    fn assert_shows(results: &Results, text: &str) {
        assert!(results.markdown().contains(text), "{}", results.markdown());
    }

    #[test]
    fn goals_are_judged_round_by_round() {
        let (mut results, raft) = (Results::default(), Server::of(Raft));
        let (few, many) = (["keys", "keys-1000"], ["keys", "keys-100000"]);
        add(&mut results, few, raft, PerSecond, &[1_000.0, 500.0, 900.0]);
        add(&mut results, many, raft, PerSecond, &[600.0, 300.0, 300.0]);
        assert!(!results.markdown().contains("etcd"), "a goal needs its baseline");
        add(&mut results, many, Server::of(EtcdV2), PerSecond, &[150.0, 75.0, 300.0]);
        assert_shows(
            &results,
            "| 300.0 (300.0 to 600.0) | etcd v2: 150.0 | 4.000x | >= 2x | yes |",
        );
        assert_shows(&results, "| keys-1000: 900.0 | 0.600x | >= 0.7x | no |");
    }

    #[test]
    fn one_failure_in_one_round_misses_a_goal_of_our_servers() {
        let mut results = Results::default();
        add(&mut results, ["grpc", "range"], Server::of(EtcdV3), Failed, &[1.0]);
        assert!(!results.markdown().contains("goal"));
        add(&mut results, ["grpc", "range"], Server::of(Raft), Failed, &[0.0, 2.0, 0.0]);
        assert_shows(&results, "| range | Raft | failed | 2.00 (0 to 2.00) | - | - | <= 0 | no |");
    }

    #[test]
    fn the_busiest_of_four_threads_is_compared_with_all_of_etcd() {
        let (mut results, range) = (Results::default(), ["grpc", "range"]);
        add(&mut results, range, Server::of(EtcdV3), CpuUs, &[100.0]);
        add(&mut results, range, Server::of(Raft), BusiestThreadUs, &[20.0]);
        assert!(!results.markdown().contains("goal"));
        let threaded = Server { threads: Some(4), ..Server::of(Raft) };
        add(&mut results, range, threaded, BusiestThreadUs, &[10.0]);
        assert_shows(&results, "| 0.100x | <= 0.125x | yes |");
    }

    #[test]
    fn results_are_compared_with_the_earlier_build() {
        let (mut results, server) = (Results::default(), Server::of(Caspaxos));
        add(&mut results, ["redis", "redis-set"], server.earlier(), PerSecond, &[100.0]);
        add(&mut results, ["redis", "redis-set"], server, PerSecond, &[90.0]);
        assert_shows(&results, "| redis-set | CASPaxos | 90.0 (0.90x) |");
        assert_shows(&results, "| CASPaxos before: 100.0 | 0.900x | >= 0.95x | no |");
        add(&mut results, ["http", "http-get"], server.earlier(), CpuUs, &[20.0]);
        add(&mut results, ["http", "http-get"], server, CpuUs, &[22.0]);
        assert_shows(&results, "| CASPaxos before: 20.0 | 1.100x | <= 1.05x | no |");
    }

    #[test]
    fn a_failure_is_reported_and_is_an_error() {
        let mut results = Results::default();
        assert!(results.check().is_ok());
        results.failures.push("Raft by keys broke off: no disk".into());
        assert!(results.markdown().ends_with("no disk\n") && results.check().is_err());
    }
}
