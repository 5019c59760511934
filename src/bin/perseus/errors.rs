//! Rejects bad arguments, and reports failures with their exit codes.

use std::process::ExitCode;

pub fn count<const MAX: usize>(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX).contains(&count) => Ok(count),
        _ => Err(format!("\"{text}\" is not a count; give a number from 1 to {MAX}")),
    }
}

pub fn failed(why: &str) -> ExitCode {
    eprintln!("error: {why}");
    ExitCode::FAILURE
}

pub fn bad_arguments(message: &str) -> ExitCode {
    eprintln!("{message}");
    ExitCode::from(2)
}
