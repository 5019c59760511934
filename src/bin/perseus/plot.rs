//! Opens the destination of `--plot`, and keeps the text report out of it.

use std::io::{self, Write};
use std::path::Path;

use cli::{FileKind, is_stream};

/// Where a plot is written.
pub type Plot = Box<dyn Write>;

/// Opens the plot file. Call it before the run, so that a bad path does not waste the run.
pub fn open_plot(path: Option<&Path>) -> Result<Option<Plot>, String> {
    let plot = path.map(|path| FileKind::Plot.create(path));
    plot.transpose().map_err(|error| format!("--plot {error}"))
}

pub fn draw(plot: &mut Plot, svg: &str) -> io::Result<()> {
    plot.write_all(svg.as_bytes()).and_then(|()| plot.flush())
}

/// Returns the stream for the text report: standard output, or standard error if the plot uses it.
pub fn report_output(plot: Option<&Path>) -> Box<dyn Write + Send> {
    if plot.is_some_and(is_stream) { Box::new(io::stderr()) } else { Box::new(io::stdout()) }
}
