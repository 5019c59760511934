//! A web server whose tasks share one handle. Usage: `axum http://HOST:PORT`, with a node's address.
//!
//! `curl -X POST 127.0.0.1:3000/visits` adds one to a counter under a lock, and a `GET` reads it.

use std::error::Error;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use client::{Connection, Handle, Security};
use tokio::net::TcpListener;

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let url = std::env::args().nth(1).ok_or("usage: axum http://HOST:PORT")?;
    serve(TcpListener::bind("127.0.0.1:3000").await?, url).await
}

/// Serves the counter that the node at `url` stores.
pub async fn serve(listener: TcpListener, url: String) -> Result<(), Failure> {
    let security = Security::from_environment()?;
    let connect = move || Connection::new(&url, Duration::from_secs(5)).with_security(&security);
    let visits = get(async |State(store)| respond(read(&store).await))
        .post(async |State(store)| respond(visit(store).await));
    let app = Router::new().route("/visits", visits).with_state(Handle::spawn(connect)?);
    Ok(axum::serve(listener, app).await?)
}

fn respond(count: Result<u64, Failure>) -> (StatusCode, String) {
    match count {
        Ok(count) => (StatusCode::OK, format!("{count}\n")),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")),
    }
}

async fn read(store: &Handle) -> Result<u64, Failure> {
    Ok(store.get("visits").await?.map_or(Ok(0), |node| node.value.parse())?)
}

/// axum cancels the handler of a visitor who disconnects, which would leave the lock to expire.
async fn visit(store: Handle) -> Result<u64, Failure> {
    tokio::spawn(add_visit(store)).await?
}

async fn add_visit(store: Handle) -> Result<u64, Failure> {
    let mut lock = store.lock("locks/visits", "web", Duration::from_secs(30));
    lock.acquire().await?;
    let work = async {
        let count = read(&store).await? + 1;
        store.set("visits", count.to_string()).await?;
        Ok::<_, Failure>(count)
    };
    // After an error, the write may still take effect, so the lock is left to expire.
    let count = tokio::select! {
        count = work => count?,
        why = lock.lost() => return Err(why.into()),
    };
    lock.release().await?;
    Ok(count)
}
