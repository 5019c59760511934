//! Writes to standard error without panicking, and escapes text for terminals.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

use log::Level;

use crate::journal::{is_journal, with_priority};

/// Prints a line on standard error. Unlike `eprintln!`, it never panics.
pub fn warn(line: impl std::fmt::Display) {
    let line = line.to_string();
    write_error_line(if line.starts_with("warning:") { Level::Warn } else { Level::Info }, &line);
}

/// Prints why the process fails on standard error, with error priority in systemd's journal.
pub fn report_error(line: impl std::fmt::Display) {
    write_error_line(Level::Error, &line.to_string());
}

fn write_error_line(level: Level, line: &str) {
    let line = if io::stderr().is_terminal() {
        for_terminal(line)
    } else if is_journal(io::stderr()) {
        with_priority(level, line).into()
    } else {
        line.into()
    };
    let _ = writeln!(io::stderr(), "{line}");
}

/// Keeps a key or table cell on one line, without control characters.
pub fn escaped(text: &str) -> Cow<'_, str> {
    escape_where(text, is_control)
}

/// Escapes control characters other than newline and tab.
pub fn for_terminal(text: &str) -> Cow<'_, str> {
    escape_where(text, |c| is_control(c) && !matches!(c, '\n' | '\t'))
}

/// Whether `c` is a control character, a Unicode line separator or a bidirectional override.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes the chosen characters as JSON does, so that JSON output keeps its meaning.
fn escape_where(text: &str, needs_escape: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return text.into();
    }
    let mut escaped = String::new();
    for c in text.chars() {
        match c {
            _ if !needs_escape(c) => escaped.push(c),
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ => escaped += &format!("\\u{:04x}", u32::from(c)),
        }
    }
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_controls_are_escaped_and_json_stays_valid() {
        let text = "я\\\n\t\r\x1b\u{9b}\u{202e}";
        assert_eq!(escaped(text), r"я\\n\t\r\u001b\u009b\u202e");
        assert_eq!(for_terminal(text), "я\\\n\t\\r\\u001b\\u009b\\u202e");
        let json = serde_json::to_string(text).unwrap();
        assert_eq!(serde_json::from_str::<String>(&for_terminal(&json)).unwrap(), text);
    }
}
