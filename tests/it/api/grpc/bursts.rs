//! Bursts of small messages, each in an HTTP/2 frame of its own, as Go sends them.

use bytes::Bytes;
use client::v3::Client;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{WatchCreateRequest, WatchProgressRequest, WatchRequest};
use h2::client::{ResponseFuture, SendRequest};
use prost::Message;
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Cluster, Protocol};

/// By default h2 closes a connection with about 4,000 unread frames on a server, or 10,000 on a
/// client.
const BURST: usize = 12_000;

fn framed(message: &impl Message) -> Bytes {
    let length = (message.encoded_len() as u32).to_be_bytes();
    [&[0][..], &length, &message.encode_to_vec()].concat().into()
}

/// Opens a watch stream and queues the whole burst.
async fn send_burst(sender: &SendRequest<Bytes>, url: &str) -> ResponseFuture {
    let request = http::Request::post(format!("{url}/etcdserverpb.Watch/Watch"));
    let request = request.header("content-type", "application/grpc").body(()).unwrap();
    let mut sender = sender.clone().ready().await.unwrap();
    let (response, mut stream) = sender.send_request(request, false).unwrap();
    let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = framed(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
    (0..BURST).for_each(|_| stream.send_data(create.clone(), false).unwrap());
    response
}

#[tokio::test]
async fn a_burst_of_small_requests_is_served() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let socket = TcpStream::connect(cluster.host(0)).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let mut builder = h2::client::Builder::new();
    // With so small a window the handler must stop reading while the burst arrives.
    builder.initial_window_size(4096).data_frame_budget(usize::MAX);
    let (sender, connection) = builder.handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let mut body = send_burst(&sender, &cluster.url(0)).await.await.unwrap().into_body();
    let (mut unread, mut responses) = (Vec::new(), 0);
    while responses < BURST {
        let data = body.data().await.expect("the stream stays open").unwrap();
        body.flow_control().release_capacity(data.len()).unwrap();
        unread.extend(data);
        while let [0, 0, 0, 0, length, rest @ ..] = &unread[..]
            && let Some(message) = rest.get(..usize::from(*length))
        {
            let response = etcd_proto::WatchResponse::decode(message).unwrap();
            assert!(response.created && !response.canceled, "{response:?}");
            unread.drain(..5 + message.len());
            responses += 1;
        }
    }
}

/// Our server joins small responses into larger frames, so this one stands in for etcd.
async fn respond_with_bursts(listener: TcpListener) {
    let socket = listener.accept().await.unwrap().0;
    let mut connection = h2::server::handshake(socket).await.unwrap();
    let mut streams = Vec::new();
    while let Some(Ok((request, mut response))) = connection.accept().await {
        let head = http::Response::builder().header("content-type", "application/grpc");
        let mut stream = response.send_response(head.body(()).unwrap(), false).unwrap();
        for watch_id in 0..BURST as i64 {
            let response = etcd_proto::WatchResponse { watch_id, ..Default::default() };
            stream.send_data(framed(&response), false).unwrap();
        }
        streams.push((request, stream));
    }
}

#[tokio::test]
async fn the_client_survives_a_burst_of_small_responses_that_it_reads_late() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(respond_with_bursts(listener));
    let client = Client::connect(&url).await.unwrap();
    let progress = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    let open = async || client.open(WatchRequest { request_union: progress.clone() }).await;
    let (late, early) = (open().await.unwrap(), open().await.unwrap());
    // The first stream's burst has arrived by the time the second one's has been read.
    for mut stream in [early, late] {
        for watch_id in 0..BURST as i64 {
            assert_eq!(stream.next().await.unwrap().watch_id, watch_id);
        }
    }
}
