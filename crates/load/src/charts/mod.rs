//! Charting shared by the dashboard, load reports and the failover benchmarks ("laboratory").
//! `svg` has helpers for SVG charts, and `uplot` embeds the library for interactive charts.

pub mod svg;
pub mod uplot;
