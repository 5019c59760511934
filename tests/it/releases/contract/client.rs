//! A program against the `client` crate of release 0.10.0. It only has to compile.

#![allow(dead_code, reason = "nothing here runs")]

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use etcd_proto as pb;
use gryadka::client::v3::{Bidirectional, Client, Code, Duplex, Status, Unary, prefix_range};
use gryadka::client::{
    BadEndpoint, Bounds, Change, ChangeKind, ClientError, ClusterPin, Conflict, ConflictReason,
    Connection, Endpoint, Entry, ErrorKind, Expected, KeyNode, Leader, Lease, Lock, LockLost,
    MAX_ANSWER_BYTES, Operator, OperatorError, Pages, Retries, Security, StatedOutcome,
    TOKEN_VARIABLE, Tls, TlsError, TlsFiles, Watcher, Written, http_client, peer_url, secure,
};
use serde_json::Value;
use tokio::time::Instant;

const TIME: Duration = Duration::ZERO;

fn settings(path: PathBuf) -> Result<(), Box<dyn Error>> {
    let _: (&str, usize, String) = (TOKEN_VARIABLE, MAX_ANSWER_BYTES, peer_url(""));
    let files = TlsFiles { authorities: path.clone(), own: Some((path.clone(), path)) };
    let tls: Tls = Tls::load(files)?;
    let _: Result<(), TlsError> = tls.reload();
    let _: Result<(), TlsError> = tls.require(net::tls::Purpose::Server, vec![String::new()]);
    let _: (bool, u64, Option<std::time::SystemTime>) =
        (tls.has_name(""), tls.generation(), tls.expires());
    tls.set_names(vec![String::new()], vec![String::new()]);
    let _ = (tls.client(), tls.server(net::tls::Callers::All), tls.server_with_http2());
    let _ = (tls.caller(&[]), tls.distrusted(&[]));
    secure(Security { tls: Some(tls), token: Some(String::new()) });
    let _: [Security; 2] = [Security::from_environment()?, Security::default()];
    http_client(Bounds { connections: 1, connect: TIME, handshake: TIME, idle: TIME });
    let _: Result<(), String> = ClusterPin::default().check("", "");
    match Endpoint::new("", "").or("".parse()) {
        Ok(endpoint) => drop([endpoint.name(), endpoint.url()].map(str::to_owned)),
        Err(BadEndpoint::Address { url: text } | BadEndpoint::Name { name: text }) => drop(text),
    }
    Ok(())
}

async fn keys(security: &Security, pin: &ClusterPin) -> Result<(), ClientError> {
    let store = Connection::new("", TIME).with_other("").with_security(security).with_pin(pin);
    let store = store.with_retries(Some(Retries { tries: 1, within: TIME })).with_stale_reads();
    let mut store = store.with_retries(Some(Retries::default())).with_deadline(Instant::now());
    store.set_deadline(Instant::now());
    let _: Option<KeyNode> = store.get("").await?;
    let _: Option<Bytes> = store.get_value("").await?;
    let _: [Written; 9] = [
        store.create("", "").await?,
        store.set("", b"").await?,
        store.update("", "").await?,
        store.compare_and_swap("", Expected::Index(1), "").await?,
        store.delete("").await?,
        store.compare_and_delete("", Expected::Value(b"")).await?,
        store.set_with_ttl("", "", TIME).await?,
        store.create_with_ttl("", "", TIME).await?,
        store.refresh("", Some(Expected::Both { index: 1, value: b"" }), TIME).await?,
    ];
    let _: [bool; 3] = [
        store.create_directory("", Some(TIME)).await?,
        store.set_directory_ttl("", TIME).await?,
        store.delete_directory("").await?,
    ];
    let _: (Vec<Entry>, Option<Entry>) = (store.list("").await?, store.entry("").await?);
    let mut pages = Pages::of("").with_hidden(true).with_values(true).with_limit(Some(1));
    let _: Option<Vec<Entry>> = store.next_page(&mut pages).await?;
    let _: [bool; 2] = [pages.is_finished(), pages.omits_hidden()];
    Ok(())
}

fn results(written: Written, entry: Entry, error: ClientError) {
    let _: Result<Vec<Entry>, String> = Entry::from_listing(&Value::Null);
    let _: (bool, bool, Option<Duration>) = (entry.is_inside(""), entry.is_directory, entry.ttl);
    let _: (String, String) = (entry.key, entry.value);
    let _: [u64; 2] = [entry.created_index, entry.modified_index];
    let _: (String, u64) = match written {
        Written::Done { before: _, after: KeyNode { value, created_index, modified_index } } => {
            (value, created_index.max(modified_index))
        }
        Written::Conflict(Conflict { reason, cause, index }) => match reason {
            ConflictReason::CompareFailed | ConflictReason::Exists => (cause, index),
        },
        Written::NotFound { index } => (String::new(), index),
    };
    let _: [bool; 4] =
        [error.is_unknown(), error.may_pass(), error.is_cluster_mismatch(), error.is_network()];
    let ClientError { endpoint, kind, mutation: _ } = error;
    let _: String = match kind {
        ErrorKind::Connect(why) | ErrorKind::Closed(why) | ErrorKind::BadBody(why) => why,
        ErrorKind::Status { status: _, outcome, error_code: _, message } => match outcome {
            Some(StatedOutcome::Failed | StatedOutcome::Unknown) | None => message,
        },
        ErrorKind::Timeout(_) | ErrorKind::IsDirectory => endpoint,
    };
}

async fn coordination(mut store: Connection) -> Result<(), Box<dyn Error>> {
    let mut lock: Lock = store.lock("", "", TIME);
    let _: Option<Lease> = lock.try_acquire().await?;
    let [lease, ..]: [Lease; 3] = [lock.acquire().await?, lock.lease()?, lock.renewed().await?];
    let _: (u64, [Instant; 2]) = (lease.token, [lease.stop_at, lease.valid_until]);
    let _: [Duration; 2] = [lease.time_to_stop(), lease.time_valid()];
    let _ = [LockLost::NotAcquired, LockLost::NotRenewed, LockLost::Revoked, LockLost::Rejected];
    let _: (LockLost, bool) = (lock.lost().await, lock.release().await?);
    let _: Option<(String, u64)> = store.leader("").await?.map(|it: Leader| (it.value, it.token));
    let [mut watcher, _]: [Watcher; 2] = [store.watch("").await?, store.watch_directory("").await?];
    let _: Option<&Entry> = watcher.entries().next();
    let change: Change = watcher.next().await?;
    let _ = [change.kind, ChangeKind::Set, ChangeKind::Delete, ChangeKind::Expire];
    let _: Entry = change.entry;
    Ok(())
}

async fn operator(security: &Security, pin: &ClusterPin) -> Result<(), OperatorError> {
    let node = Operator::new("").with_security(security).with_pin(pin).on_behalf_of(Some(""));
    let _: (&str, Option<String>) = (node.url(), node.cluster_id(TIME).await?);
    let _: (Option<String>, Value) = node.identify(TIME).await?;
    let _: Option<u64> = node.etcd_index(TIME).await?;
    let _: [Value; 6] = [
        node.get("", TIME).await?,
        node.post("", &Value::Null, TIME).await?,
        node.put("", &Value::Null, TIME).await?,
        node.post_text("", "", TIME).await?,
        node.post_bytes("", Bytes::new(), TIME).await?,
        node.delete("", TIME).await?,
    ];
    let _: Option<[String; 2]> = match node.download("", TIME, |_: &[u8]| Ok(())).await {
        Ok(()) => None,
        Err(OperatorError::Silent { url, why }) => Some([url, why]),
        Err(OperatorError::Refused { url: _, status: _, code, message }) => Some([code, message]),
    };
    Ok(())
}

async fn v3(security: &Security, any: impl Unary, first: impl Bidirectional) -> Result<(), Status> {
    let client = Client::connect("").await.or(Client::connect_with("", security).await)?;
    let client = client.authenticate("", "").await?.with_timeout(TIME).with_metadata("", "");
    let _: pb::PutResponse = client.put("", "").await?;
    let _: Option<pb::KeyValue> = client.get("").await?;
    let (key, range_end): (Bytes, Bytes) = prefix_range("");
    let range = pb::RangeRequest { key, range_end, ..Default::default() };
    let _: pb::RangeResponse = client.call(range.clone()).await?;
    let _: pb::RangeResponse = client.call_at("", range.clone()).await?;
    let _: Option<pb::RangeResponse> = client.stream_at("", range).await?.message().await?;
    let _ = (client.call(any).await?, client.open(first).await?);
    let mut watch: Duplex<pb::WatchRequest> = client.watch(Default::default()).await?;
    watch.send(pb::WatchRequest::default()).await?;
    let _: pb::WatchResponse = watch.next().await?;
    Err(Status::new(Code::Ok, ""))
}
