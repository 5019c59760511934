//! The `ConnectionMatrix`, which decides whether messages between nodes are dropped or delayed.
//!
//! Row i, column j holds the drop probability and the added delay for messages from node i to node
//! j. A request from i to j uses `[i][j]`, its reply uses `[j][i]`, and a node's messages to itself
//! use `[i][i]`. The module is pure: the caller supplies the random numbers.

mod entry;
#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

pub use entry::{Delay, Probability};
use serde::{Deserialize, Serialize};

/// The maximum number of nodes in a matrix.
pub const MAX_MATRIX_NODES: usize = 64;

/// How a message is treated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// The message is delivered immediately.
    Deliver,
    /// The message is delivered after this delay.
    Delay(Duration),
    /// The message is dropped silently.
    Drop,
}

/// Why a matrix is invalid. Rows and columns are numbered from 0.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadMatrix {
    /// The wrong number of rows.
    #[error("{found} rows, not {expected}: one for each node")]
    Rows {
        /// The number of rows.
        found: usize,
        /// The number of nodes.
        expected: usize,
    },
    /// A row of the wrong length.
    #[error("row {row} has {found} values, not {expected}: one for each node")]
    Row {
        /// The index of the row.
        row: usize,
        /// The number of values in the row.
        found: usize,
        /// The number of nodes.
        expected: usize,
    },
    /// An invalid value.
    #[error("row {row}, column {column}: {value} {why}")]
    Value {
        /// The index of the row.
        row: usize,
        /// The index of the column.
        column: usize,
        /// The value as it was written.
        value: String,
        /// Why the value is invalid.
        why: &'static str,
    },
    /// The input starts like JSON, but is not a list of lists.
    #[error("not a list of rows, each a list of values: {0}")]
    Json(String),
    /// The node list is empty, is too long, or has duplicate names.
    #[error("nodes: {0}")]
    Nodes(String),
}

/// A value for each pair of nodes: rows send, columns receive.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Square<T>(Vec<Vec<T>>);

impl<T: Copy> Square<T> {
    /// Creates a matrix with the same value in every cell.
    fn filled(size: usize, value: T) -> Self {
        Square(vec![vec![value; size]; size])
    }

    /// The rows.
    pub fn rows(&self) -> &[Vec<T>] {
        &self.0
    }

    /// Returns a value. Panics if the row or column is out of range.
    pub fn get(&self, row: usize, column: usize) -> T {
        self.0[row][column]
    }

    /// Sets a value. Panics if the row or column is out of range.
    pub fn set(&mut self, row: usize, column: usize, value: T) {
        self.0[row][column] = value;
    }

    fn check_size(&self, size: usize) -> Result<(), BadMatrix> {
        if self.0.len() != size {
            return Err(BadMatrix::Rows { found: self.0.len(), expected: size });
        }
        match self.0.iter().position(|row| row.len() != size) {
            Some(row) => Err(BadMatrix::Row { row, found: self.0[row].len(), expected: size }),
            None => Ok(()),
        }
    }
}

impl<T: Copy + FromStr<Err = &'static str>> Square<T> {
    /// Parses a matrix of `size` nodes, from either a JSON list of lists or one line per row.
    /// Values are separated by spaces or commas, and lines that start with `#` are ignored.
    pub fn read(text: &str, size: usize) -> Result<Self, BadMatrix> {
        let words: Vec<Vec<String>> = match text.trim_start().starts_with('[') {
            true => {
                let rows: Vec<Vec<serde_json::Value>> = serde_json::from_str(text)
                    .map_err(|error| BadMatrix::Json(error.to_string()))?;
                let word = |value: serde_json::Value| match value {
                    serde_json::Value::String(text) => text,
                    other => other.to_string(),
                };
                rows.into_iter().map(|row| row.into_iter().map(word).collect()).collect()
            }
            false => {
                let lines = text.split(['\r', '\n']).map(str::trim);
                let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
                let is_gap = |c: char| c.is_whitespace() || c == ',';
                let words = |line: &str| {
                    let words = line.split(is_gap).filter(|word| !word.is_empty());
                    words.map(str::to_owned).collect()
                };
                lines.map(words).collect()
            }
        };
        let value = |row: usize, (column, value): (usize, String)| {
            value.parse().map_err(|why| BadMatrix::Value { row, column, value, why })
        };
        let row = |(row, words): (usize, Vec<String>)| {
            words.into_iter().enumerate().map(|word| value(row, word)).collect()
        };
        let rows = words.into_iter().enumerate().map(row).collect::<Result<_, _>>()?;
        let square = Square(rows);
        square.check_size(size)?;
        Ok(square)
    }
}

/// Writes one row per line, with spaces between the values.
impl<T: Copy + fmt::Display> fmt::Display for Square<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for row in &self.0 {
            let row: Vec<String> = row.iter().map(ToString::to_string).collect();
            writeln!(f, "{}", row.join(" "))?;
        }
        Ok(())
    }
}

/// A node of a matrix.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MatrixNode {
    /// The node's name.
    pub name: String,
    /// The node's peer URL, as in the other nodes' deployment files: `http://HOST:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
}

/// The drop probability and the added delay for every pair of nodes.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(try_from = "MatrixFields")]
pub struct ConnectionMatrix {
    /// Increases with each change, which shows whether a node has the latest matrix.
    pub version: u64,
    /// In the order of rows and columns.
    nodes: Vec<MatrixNode>,
    /// The probability that a message is dropped.
    pub drop: Square<Probability>,
    /// The delay that is added to a message.
    pub delay: Square<Delay>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MatrixFields {
    version: u64,
    nodes: Vec<MatrixNode>,
    drop: Vec<Vec<f64>>,
    delay: Option<Vec<Vec<String>>>,
}

impl TryFrom<MatrixFields> for ConnectionMatrix {
    type Error = BadMatrix;

    fn try_from(fields: MatrixFields) -> Result<Self, BadMatrix> {
        let MatrixFields { version, nodes, drop, delay } = fields;
        let drop = checked(drop)?;
        let delay = match delay {
            Some(delay) => checked(delay)?,
            None => Square::filled(nodes.len(), Delay::NONE),
        };
        let matrix = ConnectionMatrix { version, nodes, drop, delay };
        matrix.check()?;
        Ok(matrix)
    }
}

fn checked<Raw, T>(rows: Vec<Vec<Raw>>) -> Result<Square<T>, BadMatrix>
where
    Raw: Clone + ToString,
    T: TryFrom<Raw, Error = &'static str>,
{
    let value = |row: usize, column: usize, raw: Raw| {
        let bad = |why| BadMatrix::Value { row, column, value: raw.to_string(), why };
        T::try_from(raw.clone()).map_err(bad)
    };
    let row = |(row, raws): (usize, Vec<Raw>)| {
        raws.into_iter().enumerate().map(|(column, raw)| value(row, column, raw)).collect()
    };
    rows.into_iter().enumerate().map(row).collect::<Result<_, _>>().map(Square)
}

impl ConnectionMatrix {
    /// Creates a matrix that neither drops nor delays messages.
    pub fn healthy(version: u64, nodes: Vec<MatrixNode>) -> Result<Self, BadMatrix> {
        let size = nodes.len();
        let drop = Square::filled(size, Probability::NEVER);
        let matrix =
            ConnectionMatrix { version, nodes, drop, delay: Square::filled(size, Delay::NONE) };
        matrix.check()?;
        Ok(matrix)
    }

    fn check(&self) -> Result<(), BadMatrix> {
        let size = self.nodes.len();
        if size == 0 || size > MAX_MATRIX_NODES {
            return Err(BadMatrix::Nodes(format!(
                "{size} are listed; expected 1 to {MAX_MATRIX_NODES}"
            )));
        }
        for (at, node) in self.nodes.iter().enumerate() {
            if self.nodes[..at].iter().any(|other| other.name == node.name) {
                return Err(BadMatrix::Nodes(format!("two are called {:?}", node.name)));
            }
        }
        self.drop.check_size(size)?;
        self.delay.check_size(size)
    }

    /// The nodes, in the order of rows and columns.
    pub fn nodes(&self) -> &[MatrixNode] {
        &self.nodes
    }

    /// Whether the matrix neither drops nor delays messages.
    pub(crate) fn is_healthy(&self) -> bool {
        let never = |row: &Vec<Probability>| row.iter().all(|p| *p == Probability::NEVER);
        let none = |row: &Vec<Delay>| row.iter().all(|delay| *delay == Delay::NONE);
        self.drop.rows().iter().all(never) && self.delay.rows().iter().all(none)
    }

    /// Returns the row and column index of the node with this name.
    pub(crate) fn place_of(&self, name: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.name == name)
    }

    /// Returns the row and column index of the node with this peer URL.
    pub(crate) fn place_of_peer(&self, url: &str) -> Option<usize> {
        self.nodes.iter().position(|node| node.peer.as_deref() == Some(url))
    }

    /// Decides how to treat a message between two nodes, which are given by index. `random_source`
    /// holds two random numbers in `[0, 1)`: one for the drop and one for the jitter.
    pub(crate) fn delivery(&self, from: usize, to: usize, random_source: [f64; 2]) -> Delivery {
        if random_source[0] < self.drop.get(from, to).get() {
            return Delivery::Drop;
        }
        match self.delay.get(from, to) {
            Delay::NONE => Delivery::Deliver,
            delay => Delivery::Delay(delay.drawn(random_source[1])),
        }
    }

    /// Drops all messages between the node at this index and the other nodes.
    pub fn isolate(&mut self, place: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != place) {
            self.drop.set(place, other, Probability::ALWAYS);
            self.drop.set(other, place, Probability::ALWAYS);
        }
    }

    /// Drops all messages between groups, and none within a group. A node that is in no group is
    /// isolated.
    pub fn partition(&mut self, groups: &[Vec<usize>]) {
        let size = self.nodes.len();
        for (from, to) in (0..size).flat_map(|from| (0..size).map(move |to| (from, to))) {
            let is_together =
                groups.iter().any(|group| group.contains(&from) && group.contains(&to));
            let drop =
                if from == to || is_together { Probability::NEVER } else { Probability::ALWAYS };
            self.drop.set(from, to, drop);
        }
    }

    /// Removes all drops and delays.
    pub fn heal(&mut self) {
        let size = self.nodes.len();
        self.drop = Square::filled(size, Probability::NEVER);
        self.delay = Square::filled(size, Delay::NONE);
    }
}
