//! The browser charting library uPlot 1.6.32, as distributed. Its licence is in `assets/uplot`.

/// The library, which defines `uPlot`.
pub const SCRIPT: &str = include_str!("../../assets/uplot/uPlot.iife.min.js");
/// The library's style sheet.
pub const STYLE: &str = include_str!("../../assets/uplot/uPlot.min.css");
