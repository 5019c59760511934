//! Workloads of the v2 and raw APIs, which both protocols serve.

use std::time::Duration;

use client::Connection;

use crate::Result;
use crate::cluster::{Cluster, NODES, TIMEOUT};
use crate::load::{MANY, VALUE, random_key, repeat};

const LARGE_VALUE: &[u8] = &[b'v'; 64 << 10];
const SHORT_TTL: Duration = Duration::from_secs(1);

/// All of them. The cluster must have no TLS.
pub async fn keys(cluster: &Cluster) -> Result {
    v2(cluster).await?;
    raw(cluster).await?;
    println!("    increments");
    cluster
        .run(&format!("perseus run --quiet --duration 2s --connections 8 {}", cluster.endpoints()))
}

pub async fn v2(cluster: &Cluster) -> Result {
    let clients = |count, nodes| (0..count).map(move |it| cluster.connection(it % nodes));
    for (who, count, nodes) in
        [("many clients of one node", MANY, 1), ("many clients", MANY, NODES), ("one client", 1, 1)]
    {
        let put = async |client: &mut Connection| client.set(&random_key(), VALUE).await;
        repeat(&format!("v2 puts of {who}"), clients(count, nodes), put).await?;
        let get = async |client: &mut Connection| client.get(&random_key()).await;
        repeat(&format!("v2 reads of {who}"), clients(count, nodes), get).await?;
    }
    let create = async |client: &mut Connection| {
        let key = format!("services/{:016x}", rand::random::<u64>());
        if rand::random() {
            client.create(&key, VALUE).await
        } else {
            client.create_with_ttl(&key, VALUE, SHORT_TTL).await
        }
    };
    repeat("new v2 keys", clients(MANY, 1), create).await
}

async fn raw(cluster: &Cluster) -> Result {
    let (client, node) = (awc::Client::builder().timeout(TIMEOUT).finish(), cluster.url(0));
    let call = async |request: awc::ClientRequest, body: &'static [u8]| -> Result {
        let mut response = request.send_body(body).await?;
        response.body().await?;
        if !response.status().is_success() {
            return Err(response.status().to_string().into());
        }
        Ok(())
    };
    let url = || format!("{node}/{}", random_key());
    repeat("raw puts", 0..MANY, async |_| call(client.put(url()), VALUE).await).await?;
    repeat("raw reads", 0..MANY, async |_| call(client.get(url()), &[]).await).await?;
    let put_large = async |number: &mut usize| {
        call(client.put(format!("{node}/large{number}")), LARGE_VALUE).await
    };
    repeat("raw puts of large values", 0..8, put_large).await
}
