//! Closed-loop benchmark load from clients of any API: each client has one operation in flight. It
//! also fills a cluster with keys before a measurement.

use std::fmt::Display;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Connection;
use client::v3::Client;
use futures::future::{join_all, try_join_all};

use crate::bench::error::Result;
use crate::bench::meter::Outcome;
use crate::bench::options::{CLIENTS, VALUE};
use crate::bench::testbed::{Nodes, POLL, PROGRESS_TIMEOUT, Testbed};

/// The latencies of one client's successes, and the errors of its failures.
pub type Tally = (Vec<Duration>, Vec<String>);

/// A condition that holds for `duration` from now.
pub fn lasting(duration: Duration) -> impl Fn() -> bool + Copy {
    let began = Instant::now();
    move || began.elapsed() < duration
}

/// Repeats `operation` on each client while `goes_on` holds.
pub async fn repeat<C, T, E: Display>(
    clients: impl IntoIterator<Item = C>,
    goes_on: impl Fn() -> bool,
    operation: impl AsyncFn(&mut C) -> Result<T, E>,
) -> Result<Outcome> {
    let began = Instant::now();
    let loops = clients.into_iter().map(|client| run_client(client, &goes_on, &operation));
    outcome(join_all(loops).await, began.elapsed())
}

/// Runs `operation` once, and again while `goes_on` holds.
pub async fn run_client<C, T, E: Display>(
    mut client: C,
    goes_on: impl Fn() -> bool,
    operation: impl AsyncFn(&mut C) -> Result<T, E>,
) -> Tally {
    let (mut latencies, mut errors) = Tally::default();
    loop {
        let sent = Instant::now();
        match operation(&mut client).await {
            Ok(_) => latencies.push(sent.elapsed()),
            Err(error) => {
                errors.push(error.to_string());
                tokio::time::sleep(POLL).await;
            }
        }
        if !goes_on() {
            return (latencies, errors);
        }
    }
}

/// Combines the clients' tallies. A busy machine may cause some failures. It is an error if most
/// operations fail, because a result or a profile would then describe the handling of errors.
pub fn outcome(tallies: Vec<Tally>, elapsed: Duration) -> Result<Outcome> {
    let (latencies, errors): (Vec<_>, Vec<_>) = tallies.into_iter().unzip();
    let (latencies, errors) = (latencies.concat(), errors.concat());
    match (latencies.len(), errors.len()) {
        (succeeded, failed) if failed > succeeded => {
            Err(format!("{succeeded} succeeded, {failed} failed: {}", errors[0]).into())
        }
        (_, failed) => Ok(Outcome::new(latencies, failed as u64, elapsed)),
    }
}

/// Writes the key `k{n}` for each `n` below `count`, over the v2 API.
pub async fn fill_v2(testbed: &Testbed, count: u64) -> Result {
    if count == 0 {
        return Ok(());
    }
    let leader = testbed.select(Nodes::Leader).await[0];
    let clients = Vec::from_iter((0..CLIENTS).map(|_| testbed.v2_client(leader)));
    let write =
        async |client: &mut Connection, number| client.set(&format!("k{number}"), VALUE).await;
    fill(clients, count, write).await
}

/// Writes `count` keys with the same random value, over the v3 API.
pub async fn fill_v3(
    clients: &[Client],
    count: u64,
    key: fn(u64) -> String,
    value_bytes: usize,
) -> Result {
    let value = Bytes::from_iter(rand::random_iter().take(value_bytes));
    let write = async |client: &mut Client, number| client.put(key(number), value.clone()).await;
    fill(clients.to_vec(), count, write).await
}

/// Retries failures, because a server may stall briefly, as etcd does during a large snapshot.
async fn fill<C, T, E: Display>(
    clients: Vec<C>,
    count: u64,
    write: impl AsyncFn(&mut C, u64) -> Result<T, E>,
) -> Result {
    let (step, write) = (clients.len(), &write);
    let writers = clients.into_iter().zip(0..).map(|(mut client, first)| async move {
        for number in (first..count).step_by(step) {
            let may_retry = lasting(PROGRESS_TIMEOUT);
            while let Err(error) = write(&mut client, number).await {
                if !may_retry() {
                    return Err(format!("the keys cannot be written: {error}"));
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    });
    try_join_all(writers).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_fails_only_if_its_failures_prevail() {
        let with = |successes| {
            let failing = (Vec::new(), vec!["full".to_owned(); 5]);
            outcome(vec![(vec![POLL; successes], Vec::new()), failing], POLL)
        };
        assert_eq!(with(5).unwrap().failed, 5);
        assert_eq!(with(4).err().unwrap().to_string(), "4 succeeded, 5 failed: full");
    }
}
