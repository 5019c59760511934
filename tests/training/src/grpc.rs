//! Workloads of etcd's v3 API.

use std::cell::Cell;

use bytes::Bytes;
use client::v3::{Client, Status, prefix_range};
use etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, StatusRequest, TxnRequest,
    WatchCreateRequest,
};
use futures::future::try_join_all;

use crate::Result;
use crate::cluster::{Cluster, NODES, TIMEOUT};
use crate::load::{KEY_PREFIX, MANY, VALUE, random_key, repeat};

const OBJECTS: &str = "/registry/pods/";
const OBJECT_BYTES: usize = 2048;
const PAGE_OBJECTS: i64 = 500;
const WATCHERS: usize = 200;

pub async fn connect(cluster: &Cluster, node: usize) -> Result<Client> {
    Ok(Client::connect_with(&cluster.url(node), &cluster.security).await?.with_timeout(TIMEOUT))
}

/// The nodes with a connection to each. The leader comes first.
async fn members(cluster: &Cluster) -> Result<Vec<(usize, Client)>> {
    let mut members = Vec::new();
    for node in 0..NODES {
        let client = connect(cluster, node).await?;
        let status = client.call(StatusRequest {}).await?;
        let is_leader = status.header.is_some_and(|header| header.member_id == status.leader);
        members.insert(if is_leader { 0 } else { members.len() }, (node, client));
    }
    Ok(members)
}

/// `count` clients that share eight connections to these members.
async fn clients(
    cluster: &Cluster,
    members: &[(usize, Client)],
    count: usize,
) -> Result<Vec<Client>> {
    let connections = members.iter().cycle().take(8).map(|(node, _)| connect(cluster, *node));
    Ok(try_join_all(connections).await?.into_iter().cycle().take(count).collect())
}

/// Puts and reads of small values, by one client and by many.
pub async fn keys(cluster: &Cluster) -> Result {
    let all = members(cluster).await?;
    let (leader, follower) = (&all[..1], &all[1..2]);
    for (who, members, count) in [
        ("many clients of the leader", leader, MANY),
        ("many clients of all members", &all[..], MANY),
        ("eight clients", &all[..], 8),
        ("one client of the leader", leader, 1),
        ("one client of a follower", follower, 1),
    ] {
        let clients = clients(cluster, members, count).await?;
        let put = async |client: &mut &Client| client.put(random_key(), VALUE).await;
        repeat(&format!("puts of {who}"), &clients, put).await?;
        let get = async |client: &mut &Client| client.get(random_key()).await;
        repeat(&format!("reads of {who}"), &clients, get).await?;
    }
    Ok(())
}

/// What Kubernetes does: transactions, lists, watches, leases and a compaction.
pub async fn kubernetes(cluster: &Cluster) -> Result {
    let all = members(cluster).await?;
    let clients = clients(cluster, &all, MANY).await?;
    let (objects, value) = (Cell::new(0), Bytes::from_iter(rand::random_iter().take(OBJECT_BYTES)));
    let name = |number: u32| Bytes::from(format!("{OBJECTS}default/{number:08}"));
    let any = || name(rand::random_range(0..=objects.get()));

    let create = async |client: &mut &Client| {
        let key = name(objects.replace(objects.get() + 1));
        client.call(put_if(key, CompareResult::Equal, value.clone())).await
    };
    repeat("creations", &clients, create).await?;
    let update = async |client: &mut &Client| {
        client.call(put_if(any(), CompareResult::Greater, value.clone())).await
    };
    repeat("updates", &clients, update).await?;
    let list = async |client: &mut &Client| {
        let (key, range_end) = (any(), prefix_range(OBJECTS).1);
        client
            .call(RangeRequest { key, range_end, limit: PAGE_OBJECTS, ..Default::default() })
            .await
    };
    repeat("lists", &clients[..6], list).await?;
    watches(&clients).await?;
    repeat("leases", &clients, async |client| use_lease(client).await).await?;
    let delete = async |client: &mut &Client| {
        client.call(DeleteRangeRequest { key: any(), prev_kv: true, ..Default::default() }).await
    };
    repeat("deletes", &clients[..8], delete).await?;
    compact(&clients[0]).await
}

/// Writes many keys while a follower is down, and lets it catch up.
pub async fn catch_up(cluster: &mut Cluster) -> Result {
    let all = members(cluster).await?;
    let (clients, follower) = (clients(cluster, &all[..1], 4 * MANY).await?, all[1].0);
    drop(all);
    cluster.stop_node(follower)?;
    let put = async |client: &mut &Client| {
        client.put(format!("/jobs/{:016x}", rand::random::<u64>()), VALUE).await
    };
    for clients in [&clients[..], &clients[..], &clients[..1], &clients[..1]] {
        repeat("puts without a follower", clients, put).await?;
    }
    compact(&clients[0]).await?;
    println!("    catch-up");
    cluster.start_node(follower)?;
    cluster.wait_for(follower).await
}

/// Puts the value if the key's revision compares so with zero, and otherwise reads the key.
fn put_if(key: Bytes, comparison: CompareResult, value: Bytes) -> TxnRequest {
    let compare = Compare {
        result: comparison.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        range_end: Bytes::new(),
        target_union: Some(TargetUnion::ModRevision(0)),
    };
    let put = Request::RequestPut(PutRequest { key: key.clone(), value, ..Default::default() });
    let get = Request::RequestRange(RangeRequest { key, ..Default::default() });
    let [success, failure] = [put, get].map(|it| vec![RequestOp { request: Some(it) }]);
    TxnRequest { compare: vec![compare], success, failure }
}

async fn watches(clients: &[Client]) -> Result {
    let (key, range_end) = prefix_range(KEY_PREFIX);
    let watch = async |client: &Client| -> std::result::Result<(), Status> {
        let (key, range_end) = (key.clone(), range_end.clone());
        let mut stream =
            client.watch(WatchCreateRequest { key, range_end, ..Default::default() }).await?;
        loop {
            stream.next().await?;
        }
    };
    let put = async |client: &mut &Client| client.put(random_key(), VALUE).await;
    for count in [NODES, WATCHERS] {
        let name = format!("puts with {count} watchers");
        tokio::select! {
            result = try_join_all(clients.iter().cycle().take(count).map(watch)) => drop(result?),
            result = repeat(&name, clients, put) => result?,
        }
    }
    Ok(())
}

async fn use_lease(client: &Client) -> std::result::Result<(), Status> {
    let id = client.call(LeaseGrantRequest { ttl: 60, id: 0 }).await?.id;
    let key = format!("/leases/{id:x}").into();
    client.call(PutRequest { key, value: VALUE.into(), lease: id, ..Default::default() }).await?;
    let mut renewals = client.open(LeaseKeepAliveRequest { id }).await?;
    for _ in 0..3 {
        renewals.next().await?;
        renewals.send(LeaseKeepAliveRequest { id }).await?;
    }
    client.call(LeaseRevokeRequest { id }).await.map(drop)
}

async fn compact(client: &Client) -> Result {
    println!("    compaction");
    let revision = client.put("probe", "").await?.header.unwrap_or_default().revision;
    client.call(CompactionRequest { revision, physical: true }).await?;
    Ok(())
}
