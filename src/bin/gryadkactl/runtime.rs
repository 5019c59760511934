//! Runs a command, and exits with its exit code.

use std::fmt::Display;

use cli::output_failure;
use futures::future::LocalBoxFuture;
use futures::{FutureExt, TryFutureExt};
use gryadka::process::{self, fail};

use super::connection::hints;

const INTERRUPTED: i32 = 130;

/// Runs a command, and exits. After Ctrl-C or a stop signal, it prints `interrupted` instead.
pub fn run<E: Display>(
    command: impl Future<Output = Result<(), E>>,
    exit_status: fn(&E) -> i32,
    interrupted: &str,
) -> ! {
    let command = command.map_err(|error| (exit_status(&error), error.to_string()));
    run_boxed(command.boxed_local(), interrupted)
}

/// Runs blocking work on another thread, so that this one still notices Ctrl-C.
pub async fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("a panic ends the process")
}

/// Implements `run`. It is not generic, so that the runtime is compiled once for all commands.
pub fn run_boxed(command: LocalBoxFuture<'_, Result<(), (i32, String)>>, interrupted: &str) -> ! {
    // The system is never dropped, because that would wait for pending DNS lookups.
    let system = actix::System::new();
    let command = command
        .or_else(async |(status, error)| Err((status, hints::with_hints(status, error).await)));
    let result = system.block_on(async {
        actix::spawn(cli::reload_certificates());
        tokio::select! {
            biased;
            Ok(()) = tokio::signal::ctrl_c() => Err(true),
            _ = process::told_to_stop(false) => Err(false),
            result = command => Ok(result),
        }
    });
    match result {
        Ok(Ok(())) => end(),
        Ok(Err((status, error))) => fail(status, error),
        Err(is_sigint) => {
            os::terminal::warn(interrupted);
            if is_sigint {
                cli::pass_on_ctrl_c();
            }
            std::process::exit(INTERRUPTED)
        }
    }
}

/// Exits after a successful command: with 0, or with 1 if its output could not be written.
pub fn end() -> ! {
    match output_failure() {
        None => std::process::exit(0),
        Some(error) => {
            fail(1, format!("the command succeeded, but the output cannot be written: {error}"))
        }
    }
}
