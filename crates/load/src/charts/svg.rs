//! Helpers for SVG charts: colours, legends and rendering to a string.

use std::error::Error;

use plotters::coord::Shift;
use plotters::prelude::*;

/// A drawing area in an SVG image.
pub type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;

/// The colours of curves, in their order.
pub const COLOURS: [RGBColor; 7] = [
    RGBColor(31, 119, 180),
    RGBColor(44, 160, 44),
    RGBColor(255, 127, 14),
    RGBColor(148, 103, 189),
    RGBColor(214, 39, 40),
    RGBColor(140, 86, 75),
    RGBColor(127, 127, 127),
];

/// The width of the legend, in pixels.
const NAMES_WIDTH: i32 = 90;

/// Draws a legend at the right of `area`, and returns the remaining area for the chart.
pub fn beside_names<'a, N: AsRef<str>>(
    area: &Area<'a>,
    names: impl IntoIterator<Item = N>,
) -> Result<Area<'a>, Box<dyn Error>> {
    let (chart, beside) = area.split_horizontally(area.dim_in_pixel().0 as i32 - NAMES_WIDTH);
    for (row, (name, colour)) in (0..).zip(names.into_iter().zip(COLOURS.iter().cycle())) {
        let y = 30 + 16 * row;
        beside.draw(&PathElement::new([(0, y), (12, y)], colour.stroke_width(2)))?;
        beside.draw(&Text::new(name.as_ref().to_owned(), (17, y - 6), ("sans-serif", 11)))?;
    }
    Ok(chart)
}

/// Renders an image of the given width and height, and returns it as SVG.
pub fn svg(
    size: (u32, u32),
    draw: impl FnOnce(&Area<'_>) -> Result<(), Box<dyn Error>>,
) -> Result<String, Box<dyn Error>> {
    let mut svg = String::new();
    let root = SVGBackend::with_string(&mut svg, size).into_drawing_area();
    root.fill(&WHITE)?;
    draw(&root)?;
    root.present()?;
    drop(root);
    Ok(svg)
}
