//! Writes to standard output and standard error without panicking, and escapes text for terminals.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use std::sync::{LazyLock, OnceLock};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use log::Level;

use crate::journal::{is_journal, with_priority};

static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());

/// The first error in writing to standard output.
static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Prints a line. A write error does not stop the command; [`output_failure`] reports it at the
/// end. On a terminal, control characters other than newline and tab are escaped.
pub fn say(line: &str) {
    let line = if *IS_TERMINAL { for_terminal(line) } else { line.into() };
    print(format!("{line}\n").as_bytes());
}

/// Moves the cursor to the top left, and clears the terminal.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Prints one frame of a refreshing display. A terminal is cleared first.
pub(super) fn redraw(lines: &[String]) {
    if *IS_TERMINAL {
        print(CLEAR.as_bytes());
    }
    say(&lines.join("\n"));
}

/// Prints a value in the `simple` format. Text gets a newline. Binary data is escaped on a
/// terminal, and otherwise written unchanged.
pub(super) fn print_value(value: &[u8]) {
    let is_binary = |c: char| c.is_control() && !"\t\n\r".contains(c);
    match str::from_utf8(value) {
        Ok(text) if *IS_TERMINAL || !text.contains(is_binary) => say(text),
        Err(_) if *IS_TERMINAL => say(&value.escape_ascii().to_string()),
        Ok(_) | Err(_) => print(value),
    }
}

/// Prints exactly these bytes. Errors are handled as in [`say`].
pub(super) fn print(bytes: &[u8]) {
    let mut output = io::stdout().lock();
    if let Err(error) = output.write_all(bytes).and_then(|()| output.flush()) {
        FAILURE.get_or_init(|| error);
    }
}

/// Returns the first error in writing to standard output. A broken pipe is not an error, because
/// it only means that the reader has had enough.
pub fn output_failure() -> Option<&'static io::Error> {
    FAILURE.get().filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
}

/// Whether standard output has failed or was closed by its reader.
pub(super) fn is_output_closed() -> bool {
    FAILURE.get().is_some()
}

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

pub(super) fn spinner(template: &'static str) -> ProgressBar {
    styled(ProgressBar::new_spinner(), template)
}

pub(super) fn key_bar(keys: u64) -> ProgressBar {
    styled(ProgressBar::new(keys), "{bar:30} {pos}/{len} keys, {eta} left")
}

fn styled(bar: ProgressBar, template: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("a constant");
    bar.with_style(style).with_finish(ProgressFinish::AndClear)
}

/// Keeps a key or table cell on one line, without control characters.
pub(super) fn escaped(text: &str) -> Cow<'_, str> {
    escape_where(text, is_control)
}

fn for_terminal(text: &str) -> Cow<'_, str> {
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
