//! Plots the results of a fault experiment as SVG, for `Results::write`.
//!
//! A *run* injects one fault into one *target* (a system under test), while a client on each node
//! increments a counter. An outage, or *silence*, is a time without a successful increment.
//! `Run::others_silence_ms()[0]` is the longest one during the fault, at the nodes that were not
//! hit.

use load::charts::svg::{Area, COLOURS, beside_names, svg};
use plotters::prelude::*;

use super::fault::Fault;
use super::results::Results;
use super::run::Run;
use super::statistics::CLASSES;

type Drawn = Result<(), Box<dyn std::error::Error>>;

/// The width and height of one chart.
const PANEL: (u32, u32) = (460, 200);

impl Results {
    /// Returns SVG charts with their file names: one per fault, with a typical run of each target,
    /// and one with the distribution of outage lengths for all faults.
    pub(crate) fn pictures(&self) -> Vec<(String, String)> {
        let mut pictures = Vec::new();
        for fault in &self.faults {
            let runs: Vec<&Run> =
                self.targets.iter().filter_map(|it| self.typical(&it.name, *fault)).collect();
            let size = (2 * PANEL.0, PANEL.1 * runs.len().max(1) as u32);
            let draw = |root: &Area<'_>| {
                for (row, run) in root.split_evenly((runs.len(), 2)).chunks(2).zip(&runs) {
                    draw_successes(&row[0], run)?;
                    draw_latencies(&row[1], run)?;
                }
                Ok(())
            };
            if !runs.is_empty() {
                pictures.push((format!("{fault}.svg"), drawn(size, draw)));
            }
        }
        let rows = self.faults.len().div_ceil(2).max(1);
        let draw = |root: &Area<'_>| {
            let areas = root.split_evenly((rows, 2));
            let mut panels = areas.iter().zip(&self.faults);
            panels.try_for_each(|(area, fault)| self.draw_spread(area, *fault))
        };
        pictures.push(("silences.svg".into(), drawn((2 * PANEL.0, PANEL.1 * rows as u32), draw)));
        pictures
    }

    /// The run with the median outage length.
    fn typical(&self, target: &str, fault: Fault) -> Option<&Run> {
        let mut runs: Vec<&Run> = self.runs_of(target, fault).collect();
        runs.sort_by(|one, other| {
            one.others_silence_ms()[0].total_cmp(&other.others_silence_ms()[0])
        });
        runs.get(runs.len() / 2).copied()
    }

    /// Draws the cumulative distribution of the runs' longest outages.
    fn draw_spread(&self, area: &Area<'_>, fault: Fault) -> Drawn {
        let title = format!("{fault}: runs whose longest silence was at most so many ms");
        let area = beside_names(area, self.targets.iter().map(|target| &target.name))?;
        let mut chart = ChartBuilder::on(&area)
            .margin(8)
            .caption(title, ("sans-serif", 13))
            .x_label_area_size(25)
            .y_label_area_size(35)
            .build_cartesian_2d((1.0..20_000.0_f64).log_scale(), 0.0..1.0)?;
        chart.configure_mesh().x_labels(5).y_labels(3).draw()?;
        for (target, colour) in self.targets.iter().zip(COLOURS.iter().cycle()) {
            let runs = self.runs_of(&target.name, fault);
            let mut silences: Vec<f64> =
                runs.map(|run| run.others_silence_ms()[0].max(1.0)).collect();
            silences.sort_by(f64::total_cmp);
            let count = silences.len() as f64;
            let steps = (0..).zip(&silences).flat_map(|(before, silence)| {
                [(*silence, f64::from(before) / count), (*silence, f64::from(before + 1) / count)]
            });
            chart.draw_series(LineSeries::new(steps, colour.stroke_width(2)))?;
        }
        Ok(())
    }
}

fn drawn(size: (u32, u32), draw: impl FnOnce(&Area<'_>) -> Drawn) -> String {
    svg(size, draw).expect("there is room in memory")
}

/// The start and end of the fault, and the end of the run, in seconds since its start.
fn times(run: &Run) -> (f64, f64, f64) {
    let [before, during, after] = run.windows;
    let seconds = |at: u64| (at - before.from) as f64 / 1e9;
    (seconds(during.from), seconds(during.to), seconds(after.to))
}

/// Draws each node's increments per second, and shades the duration of the fault.
fn draw_successes(area: &Area<'_>, run: &Run) -> Drawn {
    let (begin, end, over) = times(run);
    let counts = run.nodes.iter().flat_map(|node| &node.by_tenth_of_second);
    // The factor 10 converts a count per tenth of a second to a rate, and 11 adds 10% of headroom.
    let highest = f64::from(counts.copied().max().unwrap_or(1).max(1)) * 11.0;
    let names = (0..run.nodes.len()).map(|node| match run.victim == Some(node) {
        true => format!("node {} (hit)", node + 1),
        false => format!("node {}", node + 1),
    });
    let mut chart = ChartBuilder::on(&beside_names(area, names)?)
        .margin(8)
        .caption(format!("{}, {}: increments/s", run.target, run.fault), ("sans-serif", 13))
        .x_label_area_size(25)
        .y_label_area_size(45)
        .build_cartesian_2d(0.0..over, 0.0..highest)?;
    chart.configure_mesh().disable_mesh().y_labels(4).draw()?;
    let fault = Rectangle::new([(begin, 0.0), (end, highest)], RED.mix(0.1).filled());
    chart.draw_series([fault])?;
    for (node, colour) in run.nodes.iter().zip(COLOURS.iter().cycle()) {
        let counts = (0..).zip(&node.by_tenth_of_second);
        let points =
            counts.map(|(tenth, count)| (f64::from(tenth) / 10.0, f64::from(*count) * 10.0));
        chart.draw_series(LineSeries::new(points, colour.stroke_width(1)))?;
    }
    Ok(())
}

/// Draws a heat map of latencies over time, for all nodes together.
fn draw_latencies(area: &Area<'_>, run: &Run) -> Drawn {
    let (begin, end, over) = times(run);
    let mut chart = ChartBuilder::on(area)
        .margin(8)
        .caption("how long they took, in ms", ("sans-serif", 13))
        .x_label_area_size(25)
        .y_label_area_size(45)
        .build_cartesian_2d(0.0..over, 0.0..CLASSES as f64)?;
    // A *class* is a histogram bucket: 0 to 1 ms, 1 to 2 ms, 2 to 4 ms and so on. Each tick is the
    // lower bound of a bucket.
    let class = |y: &f64| format!("{}", (1_u32 << (y.round() as u32)) / 2);
    let mut mesh = chart.configure_mesh();
    mesh.disable_mesh().y_labels(6).y_label_formatter(&class).draw()?;
    let cells = (0..).zip(&run.latencies).flat_map(|(tenth, classes)| {
        let all: u32 = classes.iter().sum();
        let cells = (0..).zip(classes).filter(|(_, count)| **count > 0);
        cells.map(move |(class, count)| {
            let (x, y) = (f64::from(tenth) / 10.0, f64::from(class));
            let part = f64::from(*count) / f64::from(all);
            // A minimum opacity keeps a single outlier visible.
            let colour = COLOURS[0].mix(0.15 + 0.85 * part);
            Rectangle::new([(x, y), (x + 0.1, y + 1.0)], colour.filled())
        })
    });
    chart.draw_series(cells)?;
    let edges = [begin, end].map(|at| PathElement::new([(at, 0.0), (at, CLASSES as f64)], RED));
    chart.draw_series(edges)?;
    Ok(())
}
