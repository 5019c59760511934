//! Charting shared by the dashboard, load reports and the laboratory.

pub mod picture;
pub mod uplot;
