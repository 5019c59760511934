//! uPlot 1.6.32, which draws charts in a browser, as its package has it; the licence is
//! beside it.

/// The library, which defines `uPlot`.
pub const SCRIPT: &str = include_str!("../assets/uplot/uPlot.iife.min.js");
/// What it needs of styles.
pub const STYLE: &str = include_str!("../assets/uplot/uPlot.min.css");
