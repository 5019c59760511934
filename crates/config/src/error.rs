//! The errors for an invalid configuration.

use std::fmt;
use std::path::{Path, PathBuf};

/// The exit code for an invalid configuration or invalid arguments. Other failures exit with 1.
pub const EXIT_BAD_CONFIG: i32 = 2;

/// Why a configuration file is invalid: one line that names the file, the path inside it, the value
/// and the remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {problem}", .file.display())]
pub struct ConfigError {
    file: PathBuf,
    problem: Problem,
}

/// A [`ConfigError`] without the file name, which `in_file` adds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Problem {
    /// The JSON path, such as `actors.proposer.quorum.read`. Empty for the whole document.
    path: String,
    message: String,
}

impl Problem {
    /// The maximum length of a message in characters, since it may quote a large value.
    const MAX_CHARS: usize = 600;

    pub fn at(path: impl Into<String>, message: impl Into<String>) -> Problem {
        Problem { path: one_line(&path.into()), message: one_line(&message.into()) }
    }

    pub fn in_file(self, file: &Path) -> ConfigError {
        ConfigError { file: file.to_path_buf(), problem: self }
    }

    /// Appends further advice to the message.
    pub fn and(self, more: &str) -> Problem {
        Problem::at(self.path, format!("{}, {more}", self.message))
    }

    /// Translates the path, for example from a deployment file to its cluster file.
    pub fn map_path(self, rename: impl FnOnce(&str) -> String) -> Problem {
        Problem { path: one_line(&rename(&self.path)), message: self.message }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path.as_str() {
            "" => f.write_str(&self.message),
            path => write!(f, "{path}: {}", self.message),
        }
    }
}

/// Replaces control characters and truncates, so that a file's contents cannot garble the terminal.
fn one_line(text: &str) -> String {
    let plain = |c: char| if c.is_control() { '?' } else { c };
    let mut line: String = text.chars().map(plain).take(Problem::MAX_CHARS).collect();
    if text.chars().nth(Problem::MAX_CHARS).is_some() {
        line.push('…');
    }
    line
}

/// Joins names for a message, and truncates a long list.
pub(super) fn listed<T: fmt::Display>(names: impl IntoIterator<Item = T>) -> String {
    const MOST: usize = 20;
    let mut names: Vec<String> =
        names.into_iter().take(MOST + 1).map(|name| name.to_string()).collect();
    match names.len() {
        0 => return "none".to_owned(),
        n if n > MOST => names[MOST] = "…".to_owned(),
        _ => (),
    }
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_one_bounded_line() {
        let problem = Problem::at("a\nb", "x".repeat(2_000));
        let text = problem.in_file(Path::new("f.json")).to_string();
        assert!(text.starts_with("f.json: a?b: xxx"), "{text}");
        assert!(text.ends_with("x…") && text.len() < 700, "{text}");
    }

    #[test]
    fn a_list_of_names_is_bounded() {
        assert_eq!(listed(Vec::<u8>::new()), "none");
        assert_eq!(listed(1..=3), "1, 2, 3");
        assert!(listed(1..=20).ends_with(", 20"));
        assert!(listed(1..=90).ends_with(", 20, …"));
    }
}
