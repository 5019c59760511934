//! Converts samples to the cells of a [`Table`]: a metric, a subject and a result for each round.

use serde_json::{Map, Value, json};

use super::sample::{Sample, Server};
use crate::bench::table::Metric;
use crate::bench::{Subject, Table};

/// The table metrics for which a sample has a result.
fn figures(sample: &Sample) -> Vec<(Metric, Subject, f64)> {
    let Server::Cluster(subject, None) = sample.server else { return Vec::new() };
    let grpc = |[rate, p99, cpu]: [Metric; 3]| {
        let p99 = sample.p99_ms.map(|ms| (p99, ms));
        let errors = (Metric::GrpcErrors, sample.failed as f64);
        [(rate, sample.per_second), (cpu, sample.cpu_us), errors].into_iter().chain(p99).collect()
    };
    let figures: Vec<_> = match sample.row {
        "put" => grpc([Metric::GrpcPut, Metric::GrpcPutP99, Metric::GrpcPutCpu]),
        "range" => grpc([Metric::GrpcRange, Metric::GrpcRangeP99, Metric::GrpcRangeCpu]),
        "v2-put" if subject == Subject::EtcdV2 => vec![(Metric::Put, sample.per_second)],
        "v2-put" => vec![(Metric::V2Put, sample.per_second)],
        _ => Vec::new(),
    };
    figures.into_iter().map(|(metric, figure)| (metric, subject, figure)).collect()
}

/// Adds the samples to a table.
pub fn note(samples: &[Sample], table: &mut Table) {
    for (metric, subject, figure) in samples.iter().flat_map(figures) {
        table.note(metric, subject, figure);
    }
}

/// Serializes the samples and then their table cells into one array. Some consumers expect samples
/// and others cells, so every element has the fields of both. A sample gets its workload's rate in
/// each round as `figures`, and a cell gets its other fields from its first sample.
pub fn json(samples: &[Sample]) -> Vec<Value> {
    let mut all = Vec::from_iter(samples.iter().map(|sample| {
        let subject = match sample.server {
            Server::Cluster(subject, _) => json!(subject),
            Server::Redis => json!("redis"),
        };
        let rounds = samples.iter().filter(|it| (it.row, it.server) == (sample.row, sample.server));
        let rates = Vec::from_iter(rounds.map(|it| it.per_second));
        merged(sample, json!({ "subject": subject, "figures": rates }))
    }));
    let mut table = Table::default();
    note(samples, &mut table);
    for cell in table.cells().iter().map(|cell| json!(cell)) {
        let is_same = |other: &Value| ["metric", "subject"].iter().all(|it| other[it] == cell[it]);
        let is_source = |sample: &&Sample| {
            let mut figures = figures(sample).into_iter();
            figures.any(|it| is_same(&json!({ "metric": it.0, "subject": it.1 })))
        };
        if let Some(first) = samples.iter().find(is_source).filter(|_| !all.iter().any(is_same)) {
            all.push(merged(first, cell));
        }
    }
    all
}

fn merged(sample: &Sample, cell: Value) -> Value {
    let fields = [json!(sample), cell].into_iter().flat_map(|object| match object {
        Value::Object(fields) => fields,
        _ => Map::new(),
    });
    Value::Object(fields.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(row: &'static str, subject: Subject, per_second: f64) -> Sample {
        Sample {
            row,
            server: Server::of(subject),
            per_second,
            failed: 0,
            median_ms: None,
            p99_ms: Some(3.0),
            cpu_us: 40.0,
            busiest_thread: "main".into(),
            busiest_thread_us: 20.0,
            main_thread_us: 20.0,
        }
    }

    #[test]
    fn every_element_is_both_a_sample_and_a_cell() {
        let all = json(&[
            sample("put", Subject::Raft, 100.0),
            sample("put", Subject::Raft, 200.0),
            sample("v2-put", Subject::Raft, 300.0),
            sample("v2-put", Subject::EtcdV2, 400.0),
        ]);
        let brief = |it: &Value| {
            json!([it["metric"], it["subject"], it["figures"], it["per_second"]]).to_string()
        };
        let expected = [
            r#"["put","raft",[100.0,200.0],100.0]"#,
            r#"["put","raft",[100.0,200.0],200.0]"#,
            r#"["v2-put","raft",[300.0],300.0]"#,
            r#"["v2-put","etcd-v2",[400.0],400.0]"#,
            r#"["grpc-put","raft",[100.0,200.0],100.0]"#,
            r#"["grpc-put-cpu","raft",[40.0,40.0],100.0]"#,
            r#"["grpc-errors","raft",[0.0,0.0],100.0]"#,
            r#"["grpc-put-p99","raft",[3.0,3.0],100.0]"#,
            r#"["put","etcd-v2",[400.0],400.0]"#,
        ];
        assert_eq!(Vec::from_iter(all.iter().map(brief)), expected);
    }
}
