//! HTTP connections, through [`ChunkedReader`] and the real HTTP server on a loopback socket.
//!
//! Sent as it is, the input must neither hang nor panic the server. Sent as the bodies of
//! valid requests, it must arrive unchanged. Its first byte sets the size of the writes.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use actix_http::HttpService;
use actix_service::{Service, ServiceFactory, map_config};
use actix_web::dev::AppConfig;
use actix_web::{App, HttpResponse, web};
use bytes::Bytes;
use futures::FutureExt;
use gryadka::http::{Activity, ChunkedReader, Stream};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::Target;

const HANG: Duration = Duration::from_secs(60);
const SEEDS: [&[u8]; 3] = [
    b"\x07GET / HTTP/1.1\r\nHost: x\r\n\r\nGET /b HTTP/1.0\n\n",
    b"\xffPUT / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, x\r\nContent-Length: 2\r\n\r\nab",
    b"\x10PUT / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
];

pub fn target() -> Target {
    let system = actix::System::new();
    let listener = system.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let run = move |input: &[u8]| {
        let timed = async { tokio::time::timeout(HANG, run(&listener, input)).await };
        system.block_on(timed).expect("the connection hangs")
    };
    Target { seeds: SEEDS.map(Vec::from).into(), run: Box::new(run) }
}

async fn run(listener: &TcpListener, input: &[u8]) -> bool {
    let Some((&step, body)) = input.split_first() else { return false };
    let step = usize::from(step).pow(2) / 4 + 1;
    let requests = requests(body, step);
    assert_eq!(exchange(listener, &requests, step, false).await, [body; 3]);
    // The server may end a pipeline early, with `Connection: close`.
    let pipelined = exchange(listener, &[requests.concat()], step, false).await;
    assert!((1..=3).contains(&pipelined.len()) && pipelined.iter().all(|found| found == body));
    !exchange(listener, &[body.into()], step, true).await.is_empty()
}

/// Three requests with this body; the second is chunked.
fn requests(body: &[u8], chunk_bytes: usize) -> [Vec<u8>; 3] {
    let head = |fields: &str| format!("PUT / HTTP/1.1\r\nHost: x\r\n{fields}\r\n\r\n").into_bytes();
    let length = format!("Content-Length: {}", body.len());
    let mut parts = vec![head("Transfer-Encoding: chunked")];
    for chunk in body.chunks(chunk_bytes).chain([&b""[..]]) {
        parts.extend([format!("{:x}\r\n", chunk.len()).into(), chunk.into(), "\r\n".into()]);
    }
    let sized = |fields: &str| [&head(fields), body].concat();
    [sized(&length), parts.concat(), sized(&format!("{length}\r\nConnection: close"))]
}

/// Awaits a response between messages. Returns the request bodies that the server received.
async fn exchange(
    listener: &TcpListener,
    messages: &[Vec<u8>],
    step: usize,
    shuts_down: bool,
) -> Vec<Bytes> {
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (server, _) = listener.accept().await.unwrap();
    for socket in [&client, &server] {
        socket.set_nodelay(true).unwrap();
        // Otherwise closed connections would use up the ports.
        SockRef::from(socket).set_linger(Some(Duration::ZERO)).unwrap();
    }
    let send = async move {
        for (number, message) in messages.iter().enumerate() {
            let mut response = Vec::new();
            while number > 0 && !response.ends_with(b"\r\n\r\n") {
                assert_ne!(client.read_buf(&mut response).await?, 0, "closed without a response");
            }
            for chunk in message.chunks(step) {
                client.write_all(chunk).await?;
                tokio::task::yield_now().await;
            }
        }
        if shuts_down {
            client.shutdown().await?;
        }
        tokio::io::copy(&mut client, &mut tokio::io::sink()).await
    };
    // The server may reset the connection after a malformed request.
    let (bodies, _sent) = tokio::join!(actix::spawn(serve(server)), send);
    bodies.unwrap()
}

async fn serve(socket: TcpStream) -> Vec<Bytes> {
    let (portions, bodies) =
        (ChunkedReader::new(Stream::Left(socket)), Rc::new(RefCell::new(Vec::new())));
    let (activity, received): (Rc<Activity>, _) = (portions.activity(), bodies.clone());
    let app = App::new()
        .wrap_fn(move |mut request, service| {
            let activity = activity.clone();
            activity.begin(&mut request);
            service.call(request).inspect(move |_| activity.end(activity.leaves_body()))
        })
        .default_service(web::to(move |body: Bytes| {
            received.borrow_mut().push(body);
            HttpResponse::NoContent()
        }));
    let builder = HttpService::build().client_request_timeout(2 * HANG).keep_alive(2 * HANG);
    let factory = builder.h1(map_config(app, |()| AppConfig::default()));
    let _malformed = factory.new_service(()).await.unwrap().call((portions, None)).await;
    bodies.take()
}
