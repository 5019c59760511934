//! Collects the samples of one scrape into Prometheus's metric families.

use std::collections::BTreeMap;

use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};

/// The families by name. A metric without a sample has no family.
#[derive(Default)]
pub struct Samples(pub BTreeMap<&'static str, MetricFamily>);

/// Pairs of a label's name and value.
type Labels<'a> = &'a [(&'a str, &'a str)];

/// A number, a boolean, or `None` if the node has no value.
pub trait Value {
    fn number(self) -> Option<f64>;
}

macro_rules! numbers {
    ($($type:ty),*) => {
        $(impl Value for $type {
            fn number(self) -> Option<f64> {
                Some(self as f64)
            }
        })*
    };
}
numbers!(u64, i64, usize, f64);

impl Value for bool {
    fn number(self) -> Option<f64> {
        Some(self.into())
    }
}

impl<T: Value> Value for Option<T> {
    fn number(self) -> Option<f64> {
        self?.number()
    }
}

impl Samples {
    pub fn gauge(&mut self, name: &'static str, labels: Labels, value: impl Value, help: &str) {
        self.add(MetricType::GAUGE, name, labels, value.number(), help);
    }

    pub fn counter(&mut self, name: &'static str, labels: Labels, value: impl Value, help: &str) {
        self.add(MetricType::COUNTER, name, labels, value.number(), help);
    }

    /// Adds a gauge whose value is given in milliseconds, and is exported in seconds.
    pub fn milliseconds(&mut self, name: &'static str, labels: Labels, ms: impl Value, help: &str) {
        self.gauge(name, labels, ms.number().map(|ms| ms * 0.001), help);
    }

    fn add(
        &mut self,
        kind: MetricType,
        name: &'static str,
        labels: Labels,
        value: Option<f64>,
        help: &str,
    ) {
        let Some(value) = value else { return };
        let mut labels = Vec::from_iter(labels.iter().map(|(name, value)| {
            let mut pair = LabelPair::default();
            pair.set_name((*name).into());
            pair.set_value((*value).into());
            pair
        }));
        labels.sort();
        let mut sample = Metric::from_label(labels);
        if kind == MetricType::COUNTER {
            let mut counter = Counter::default();
            counter.set_value(value);
            sample.set_counter(counter);
        } else {
            let mut gauge = Gauge::default();
            gauge.set_value(value);
            sample.set_gauge(gauge);
        }
        let family = self.0.entry(name).or_default();
        family.set_name(name.into());
        family.set_help(help.into());
        family.set_field_type(kind);
        family.mut_metric().push(sample);
    }
}
