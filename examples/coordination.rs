//! Locks, leader election, service discovery and configuration with the Rust client.
//!
//! ```sh
//! cargo run --example coordination -- 127.0.0.1:8001 127.0.0.1:8002 127.0.0.1:8003
//! ```
//!
//! Each recipe plays all its roles in one process, and writes only under `example/`.

use std::error::Error;
use std::time::Duration;

use client::{Connection, Endpoint, Security, secure};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const TTL: Duration = Duration::from_secs(60);

#[cfg_attr(test, allow(dead_code, reason = "the integration tests call `run`"))]
fn main() -> Result<()> {
    secure(Security::from_environment()?);
    let nodes: Vec<String> = std::env::args().skip(1).collect();
    println!("{}", actix::System::new().block_on(run(&nodes))?);
    Ok(())
}

/// Runs all recipes and returns one line for each.
pub async fn run(nodes: &[String]) -> Result<String> {
    let lines = [
        lock(nodes).await?,
        election(connect(nodes)?).await?,
        discovery(connect(nodes)?).await?,
        configuration(connect(nodes)?).await?,
    ];
    Ok(lines.join("\n"))
}

fn connect(nodes: &[String]) -> Result<Connection> {
    let (first, others) = nodes.split_first().ok_or("usage: coordination HOST:PORT...")?;
    let mut connection = Connection::new(first.parse::<Endpoint>()?.url(), Duration::from_secs(5));
    for other in others {
        connection = connection.with_other(other.parse::<Endpoint>()?.url());
    }
    Ok(connection)
}

/// Three workers take turns at a read-modify-write that is not atomic.
async fn lock(nodes: &[String]) -> Result<String> {
    let mut store = connect(nodes)?;
    store.set("example/counter", "0").await?;
    let worker = async |name| -> Result<()> {
        let mut store = connect(nodes)?;
        let mut lock = store.lock("example/lock", name, TTL);
        // Send the lease's `token` along with writes to an external resource.
        lock.acquire().await?;
        let work = async {
            let next = counter(&mut store).await? + 1;
            store.set("example/counter", next.to_string()).await?;
            Ok(())
        };
        let result = tokio::select! {
            result = work => result,
            lost = lock.lost() => Err(lost.into()),
        };
        lock.release().await?;
        result
    };
    tokio::try_join!(worker("a"), worker("b"), worker("c"))?;
    Ok(format!("lock: the counter is {}", counter(&mut store).await?))
}

async fn counter(store: &mut Connection) -> Result<u64> {
    Ok(store.entry("example/counter").await?.ok_or("no counter")?.value.parse()?)
}

/// A standby takes over when the leader resigns.
async fn election(mut store: Connection) -> Result<String> {
    let mut primary = store.lock("example/leader", "host-a", TTL);
    let mut standby = store.lock("example/leader", "host-b", TTL);
    primary.acquire().await?;
    let first = store.leader("example/leader").await?.ok_or("no leader")?;
    tokio::try_join!(standby.acquire(), primary.release())?;
    let second = store.leader("example/leader").await?.ok_or("no leader")?;
    standby.release().await?;
    Ok(format!("election: {}, then {}", first.value, second.value))
}

/// An instance that stops refreshing its key drops out of the directory.
async fn discovery(mut store: Connection) -> Result<String> {
    store.set_with_ttl("example/web/a", "host-a:80", TTL).await?;
    store.set_with_ttl("example/web/b", "host-b:80", Duration::from_secs(1)).await?;
    let mut instances = store.watch_directory("example/web").await?;
    store.refresh("example/web/a", None, TTL).await?;
    while instances.entries().count() > 1 {
        instances.next().await?;
    }
    let live: Vec<&str> = instances.entries().map(|entry| entry.value.as_str()).collect();
    Ok(format!("discovery: {} is left", live.join(", ")))
}

/// A reader loads a setting and follows it without a gap.
async fn configuration(mut store: Connection) -> Result<String> {
    store.set("example/color", "green").await?;
    let mut color = store.watch("example/color").await?;
    let loaded = color.entries().next().ok_or("no color")?.value.clone();
    store.set("example/color", "blue").await?;
    Ok(format!("configuration: {loaded}, then {}", color.next().await?.entry.value))
}
