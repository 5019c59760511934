//! What the operator reads on standard output.

use std::io::{self, IsTerminal, Write};
use std::sync::OnceLock;

/// The first thing that went wrong.
static FAILURE: OnceLock<io::Error> = OnceLock::new();

/// Prints a line. That it cannot be written stops no step: [`output_failure`] tells
/// it at the end.
pub fn say(line: &str) {
    print(format!("{line}\n").as_bytes());
}

/// Puts the cursor of a terminal at its upper left, and clears it.
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Prints lines that will be printed again: on a terminal in the place of all others.
pub(super) fn say_anew(lines: &[String]) {
    let clear = if io::stdout().is_terminal() { CLEAR } else { "" };
    say(&format!("{clear}{}", lines.join("\n")));
}

/// Prints these bytes and nothing else, as [`say`] does.
pub(super) fn print(bytes: &[u8]) {
    let mut output = io::stdout().lock();
    if let Err(error) = output.write_all(bytes).and_then(|()| output.flush()) {
        FAILURE.get_or_init(|| error);
    }
}

/// Why not all could be printed; `None` when it was, or when its reader has left,
/// who had what he wanted.
pub fn output_failure() -> Option<&'static io::Error> {
    FAILURE.get().filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
}

/// Whether standard output has failed or its reader has left.
pub(super) fn is_output_closed() -> bool {
    FAILURE.get().is_some()
}

/// Prints a line on standard error. Unlike `eprintln!`, it never panics.
pub(super) fn warn(line: impl std::fmt::Display) {
    let _ = writeln!(io::stderr(), "{line}");
}
