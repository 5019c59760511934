//! Writes and reads a key, and works under a lock. Usage: `lock http://HOST:PORT`.

use std::error::Error;
use std::time::Duration;

use client::{Connection, Security};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = std::env::args().nth(1).ok_or("usage: lock http://HOST:PORT")?;
    // Connections are not `Send`, and a lock renews itself in a local task.
    tokio::task::LocalSet::new().run_until(report(&url)).await
}

async fn report(url: &str) -> Result<(), Box<dyn Error>> {
    let security = Security::from_environment()?;
    let mut store = Connection::new(url, Duration::from_secs(5)).with_security(&security);
    store.set("color", "green").await?;
    let color = store.get_value("color").await?.ok_or("the key is gone")?;
    println!("color is {}", String::from_utf8_lossy(&color));

    let mut lock = store.lock("locks/report", "host-a", Duration::from_secs(30));
    let lease = lock.acquire().await?;
    println!("locked with fencing token {}", lease.token);
    let work = tokio::time::sleep(Duration::from_secs(1));
    tokio::select! {
        () = work => {}
        // This cancels the work before another client can get the lock.
        why = lock.lost() => return Err(why.into()),
    }
    lock.release().await?;
    Ok(())
}
