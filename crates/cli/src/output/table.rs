//! Lays out tables.

use os::terminal::escaped;

pub(crate) fn row<const N: usize>(cells: [&str; N]) -> Vec<String> {
    cells.map(str::to_owned).to_vec()
}

/// Formats a table as lines with left-aligned columns.
pub(crate) fn aligned(table: &[Vec<String>]) -> Vec<String> {
    let width = |column: usize| {
        let cells = table.iter().filter(|row| row.len() > column + 1).map(|row| &row[column]);
        cells.map(|cell| escaped(cell).chars().count()).max().unwrap_or(0)
    };
    let columns = table.iter().map(Vec::len).max().unwrap_or(0);
    let widths: Vec<usize> = (0..columns).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().map(|cell| escaped(cell)).enumerate();
        let line = cells.map(|(at, cell)| format!("{cell:<width$}  ", width = widths[at]));
        line.collect::<String>().trim_end().to_owned()
    };
    table.iter().map(line).collect()
}
