//! Asks the user before a command deletes keys.

use std::fs::File;
use std::io::{IsTerminal, Write, stderr, stdin};

use crate::error::KeyError;

/// Asks for confirmation on the terminal. Fails unless the user answers yes.
pub async fn confirm(question: String) -> Result<(), KeyError> {
    let refused = |why: &str| Err(KeyError::Arguments(format!("{question} {why}")));
    if !stdin().is_terminal() {
        return refused("stdin is not a terminal; pass --yes to confirm");
    }
    let asked = question.clone();
    // Read on another thread, so that Ctrl-C is still noticed.
    let answer = tokio::task::spawn_blocking(move || {
        let mut answer = String::new();
        // Write to the terminal, so that the question is seen even if stderr is redirected.
        let mut terminal: Box<dyn Write> = match File::options().write(true).open("/dev/tty") {
            Ok(terminal) if !stderr().is_terminal() => Box::new(terminal),
            Ok(_) | Err(_) => Box::new(stderr()),
        };
        write!(terminal, "{asked} [y/N] ").and_then(|()| stdin().read_line(&mut answer))?;
        std::io::Result::Ok(answer)
    });
    match answer.await {
        Ok(Ok(answer)) if ["y", "Y", "yes"].contains(&answer.trim()) => Ok(()),
        _ => refused("cancelled; nothing was changed"),
    }
}
