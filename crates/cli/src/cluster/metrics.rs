//! Reads a node's `/metrics`, which its client listener serves too.

use std::io;
use std::time::Duration;

use client::{Operator, OperatorError};
use health::Timings;

const MAX_BYTES: usize = 16 << 20;

/// The samples of one node.
pub struct Metrics(Vec<Sample>);

pub struct Sample {
    name: String,
    labels: Vec<(String, String)>,
    pub value: f64,
}

impl Metrics {
    pub async fn read(node: &Operator, timeout: Duration) -> Result<Metrics, OperatorError> {
        let mut text = Vec::new();
        let take = |bytes: &[u8]| {
            text.extend_from_slice(bytes);
            if text.len() > MAX_BYTES { Err(io::Error::other("too many metrics")) } else { Ok(()) }
        };
        node.download("/metrics", timeout, take).await?;
        Ok(Metrics::parse(&String::from_utf8_lossy(&text)))
    }

    /// Parses Prometheus's text format, and skips lines that are not samples.
    pub(crate) fn parse(text: &str) -> Metrics {
        Metrics(text.lines().filter(|it| !it.starts_with('#')).filter_map(Sample::parse).collect())
    }

    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Sample> {
        self.0.iter().filter(move |sample| sample.name == name)
    }

    /// The value of a metric that has only one sample.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.all(name).next().map(|sample| sample.value)
    }

    /// The value of the sample whose `label` is `text`.
    pub(crate) fn get_where(&self, name: &str, label: &str, text: &str) -> Option<f64> {
        self.all(name).find(|sample| sample.label(label) == text).map(|sample| sample.value)
    }

    /// The latencies of the disk and of the links.
    pub(crate) fn timings(&self) -> Timings {
        let links = self.all("gryadka_link_round_trip_seconds");
        Timings {
            sync_ms: self.get("gryadka_disk_sync_seconds").map(|seconds| seconds * 1000.0),
            round_trips_ms: links.map(|it| (it.label("name").into(), it.value * 1000.0)).collect(),
        }
    }
}

impl Sample {
    fn parse(line: &str) -> Option<Sample> {
        let (series, value) = line.rsplit_once(' ')?;
        let (name, mut rest) = series.split_once('{').unwrap_or((series, ""));
        let mut labels = Vec::new();
        while let Some((label, quoted)) = rest.split_once("=\"") {
            let (text, after) = unquote(quoted)?;
            labels.push((label.trim_start_matches(',').to_owned(), text));
            rest = after;
        }
        Some(Sample { name: name.to_owned(), labels, value: value.parse().ok()? })
    }

    /// Returns the value of a label. A missing label is empty, as in Prometheus.
    pub(crate) fn label(&self, name: &str) -> &str {
        self.labels.iter().find(|label| label.0 == name).map_or("", |label| &label.1)
    }

    /// The text of an info metric that has one label.
    pub(crate) fn only_label(&self) -> Option<String> {
        self.labels.first().map(|label| label.1.clone())
    }
}

/// Unescapes a label value up to its closing quote. Also returns the text after that quote.
fn unquote(quoted: &str) -> Option<(String, &str)> {
    let (mut text, mut characters) = (String::new(), quoted.chars());
    loop {
        text.push(match characters.next()? {
            '"' => return Some((text, characters.as_str())),
            '\\' => characters.next().map(|it| if it == 'n' { '\n' } else { it })?,
            other => other,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_may_contain_the_syntax_of_the_format() {
        let metrics = Metrics::parse(concat!(
            "# HELP up 1\nup 2e+03\nbroken{a=\"b 1\n",
            r#"info{name="a,kind=\"b\"} \\\n",kind="c"} 7"#,
        ));
        assert_eq!((metrics.get("up"), metrics.get("broken")), (Some(2000.0), None));
        assert_eq!(metrics.get_where("info", "name", "a,kind=\"b\"} \\\n"), Some(7.0));
        assert_eq!(metrics.get_where("info", "kind", "c"), Some(7.0));
        assert_eq!(metrics.get_where("info", "kind", "b"), None);
    }
}
