//! Writes results to standard output, without panicking, or to a file. Also shows progress.

pub(crate) mod destination;
pub(crate) mod format;
pub(crate) mod prompt;
pub(crate) mod table;

use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::{LazyLock, OnceLock};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use os::terminal::for_terminal;

use crate::error::KeyError;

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

/// Writes the value of a key to a file, which it replaces.
pub(crate) fn save(path: &Path, value: &[u8]) -> Result<(), KeyError> {
    let failed = |error| KeyError::Silent(format!("{}: {error}", path.display()));
    std::fs::write(path, value).map_err(failed)
}
