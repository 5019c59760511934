//! Plots the per-second results of a run as SVG.

use plotters::prelude::*;

use super::LoadReport;
use crate::charts::svg::{Area, COLOURS, beside_names, svg};

const SIZE: (u32, u32) = (1000, 400);

impl LoadReport {
    /// Returns an SVG chart of the writes per second, with a line for each node or client.
    pub fn picture(&self) -> String {
        svg(SIZE, |area| self.draw(area)).expect("there is room in memory")
    }

    fn draw(&self, area: &Area<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let highest = self.seconds.iter().flatten().copied().max().unwrap_or_default().max(1);
        let area = beside_names(area, self.rows.iter().map(|row| &row.name))?;
        let mut chart = ChartBuilder::on(&area)
            .margin(10)
            .x_label_area_size(40)
            .y_label_area_size(60)
            .build_cartesian_2d(0..self.seconds.len() + 1, 0..highest + highest / 10 + 1)?;
        chart.configure_mesh().x_desc("seconds").y_desc("increments a second").draw()?;
        for (row, colour) in (0..self.rows.len()).zip(COLOURS.iter().cycle()) {
            let points = (1..).zip(&self.seconds).map(|(second, writes)| (second, writes[row]));
            chart.draw_series(LineSeries::new(points, colour.stroke_width(2)))?;
        }
        Ok(())
    }
}
