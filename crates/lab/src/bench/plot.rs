//! Draws benchmark results as SVG line charts, side by side.

use load::charts::svg::{Area, COLOURS, beside_names, svg};
use plotters::prelude::*;

use crate::numbers::short;

/// A line chart with named curves. Points are evenly spaced, one per tick, and the y-axis starts
/// at zero.
pub struct Panel {
    /// The chart's title.
    pub title: String,
    /// The x-axis label of each point.
    pub ticks: Vec<String>,
    /// The curves, by name; some may lack points.
    pub curves: Vec<(String, Vec<Option<f64>>)>,
}

const PANEL: (u32, u32) = (460, 320);

/// Draws the panels, two in a row.
pub fn draw(panels: &[Panel]) -> Result<String, Box<dyn std::error::Error>> {
    let (columns, rows) = (panels.len().clamp(1, 2), panels.len().div_ceil(2).max(1));
    let size = (PANEL.0 * columns as u32, PANEL.1 * rows as u32);
    svg(size, |root| {
        let areas = root.split_evenly((rows, columns));
        areas.iter().zip(panels).try_for_each(|(area, panel)| draw_panel(area, panel))
    })
}

fn draw_panel(area: &Area<'_>, panel: &Panel) -> Result<(), Box<dyn std::error::Error>> {
    let highest = panel.curves.iter().flat_map(|(_, curve)| curve.iter().flatten());
    let highest = highest.copied().fold(1.0, f64::max) * 1.1;
    let last = panel.ticks.len().saturating_sub(1) as f64;
    let tick = |x: &f64| match panel.ticks.get(x.round() as usize) {
        Some(text) if (x - x.round()).abs() < 0.01 => text.clone(),
        // The axis also has ticks between the points, which get no label.
        _ => String::new(),
    };
    let area = beside_names(area, panel.curves.iter().map(|(name, _)| name))?;
    let mut chart = ChartBuilder::on(&area)
        .margin(10)
        .caption(&panel.title, ("sans-serif", 15))
        .x_label_area_size(30)
        .y_label_area_size(50)
        .build_cartesian_2d(-0.2..last + 0.2, 0.0..highest)?;
    let mut mesh = chart.configure_mesh();
    mesh.disable_x_mesh().x_labels(2 * panel.ticks.len()).x_label_formatter(&tick);
    mesh.y_labels(6).y_label_formatter(&|y| short(*y)).draw()?;
    for ((_, curve), colour) in panel.curves.iter().zip(COLOURS.iter().cycle()) {
        let points = (0..).zip(curve).filter_map(|(x, y)| Some((f64::from(x), (*y)?)));
        let line = LineSeries::new(points, colour.stroke_width(2)).point_size(3);
        chart.draw_series(line)?;
    }
    Ok(())
}
