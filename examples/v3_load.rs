//! Loads an etcd v3 endpoint with puts or linearizable reads, and prints how many it did a second.
//!
//! ```sh
//! cargo run --release --example v3_load -- http://127.0.0.1:2379 put 64 3
//! ```
//!
//! The numbers are the concurrent calls and the seconds. `GRYADKA_CACERT`, `GRYADKA_CERT` and
//! `GRYADKA_KEY` name the files for TLS.

use std::error::Error;
use std::time::{Duration, Instant};

use client::Security;
use client::v3::{Client, Status};
use futures::future::try_join_all;

const KEYS: u32 = 1_000;
const CALLS_PER_CONNECTION: usize = 8;

async fn call_until(end: Instant, client: &Client, writes: bool) -> Result<u32, Status> {
    let mut count = 0;
    while Instant::now() < end {
        let key = format!("key/{}", rand::random_range(0..KEYS));
        match writes {
            true => drop(client.put(key, &[b'v'; 100][..]).await?),
            false => drop(client.get(key).await?),
        }
        count += 1;
    }
    Ok(count)
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [url, kind, calls, seconds] = &arguments[..] else {
        return Err("expected URL, put or range, CALLS and SECONDS".into());
    };
    let writes = match kind.as_str() {
        "put" => true,
        "range" => false,
        other => return Err(format!("{other:?} is not put or range").into()),
    };
    let (calls, seconds): (usize, u32) = (calls.parse()?, seconds.parse()?);
    let security = Security::from_environment()?;
    actix::System::new().block_on(async {
        let connections = 0..calls.div_ceil(CALLS_PER_CONNECTION);
        let clients =
            try_join_all(connections.map(|_| Client::connect_with(url, &security))).await?;
        let began = Instant::now();
        let end = began + Duration::from_secs(seconds.into());
        let callers = clients.iter().cycle().take(calls).map(|it| call_until(end, it, writes));
        let count: u32 = try_join_all(callers).await?.iter().sum();
        println!("{:.0}", f64::from(count) / began.elapsed().as_secs_f64());
        Ok(())
    })
}
