//! Repeats an operation for a fixed time, so that the training takes as long on every machine.

use std::fmt::Display;
use std::time::{Duration, Instant};

use futures::future::join_all;

use crate::Result;

/// How long each workload runs.
const DURATION: Duration = Duration::from_millis(1500);
/// The number of clients in a workload with many.
pub const MANY: usize = 64;
/// A small value, as in a lock or a setting.
pub const VALUE: &[u8] = &[b'v'; 100];

/// `perseus` keeps its counters in other keys.
pub const KEY_PREFIX: &str = "item";

/// One of a thousand keys.
pub fn random_key() -> String {
    format!("{KEY_PREFIX}{}", rand::random_range(0..1000))
}

/// The outcomes of one client's operations.
#[derive(Default)]
pub struct Tally {
    successes: usize,
    failures: usize,
    last_error: Option<String>,
}

/// Runs `operation` in a loop for each of the clients, and reports the outcome.
pub async fn repeat<C, T, E: Display>(
    name: &str,
    clients: impl IntoIterator<Item = C>,
    operation: impl AsyncFn(&mut C) -> std::result::Result<T, E>,
) -> Result {
    let loops = clients.into_iter().map(|client| run_client(client, &operation));
    report(name, &join_all(loops).await)
}

pub async fn run_client<C, T, E: Display>(
    mut client: C,
    operation: impl AsyncFn(&mut C) -> std::result::Result<T, E>,
) -> Tally {
    let (began, mut tally) = (Instant::now(), Tally::default());
    while began.elapsed() < DURATION {
        match operation(&mut client).await {
            Ok(_) => tally.successes += 1,
            Err(error) => {
                tally.failures += 1;
                tally.last_error = Some(error.to_string());
            }
        }
    }
    tally
}

/// A busy machine may cause some failures. It is an error if they prevail, because the profile
/// would then describe the handling of errors.
pub fn report(name: &str, tallies: &[Tally]) -> Result {
    let successes: usize = tallies.iter().map(|it| it.successes).sum();
    let failures: usize = tallies.iter().map(|it| it.failures).sum();
    let counts = format!("{name}: {successes} succeeded, {failures} failed");
    match tallies.iter().find_map(|it| it.last_error.as_ref()) {
        Some(error) if failures > successes => return Err(format!("{counts}: {error}").into()),
        Some(_) | None => println!("    {counts}"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_fails_only_if_its_failures_prevail() {
        let tallies = |successes| {
            let failing = Tally { successes: 0, failures: 5, last_error: Some("full".into()) };
            [Tally { successes, ..Tally::default() }, failing]
        };
        assert!(report("puts", &tallies(5)).is_ok());
        let error = report("puts", &tallies(4)).unwrap_err();
        assert_eq!(error.to_string(), "puts: 4 succeeded, 5 failed: full");
    }
}
