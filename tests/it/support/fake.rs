//! An HTTP server that reads requests properly and answers them badly, alone or in
//! front of a node.

use std::future::pending;
use std::io;
use std::net::TcpListener as StdListener;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufStream};
use tokio::net::{TcpListener, TcpStream};

use super::own_address;

/// What is done with a request once it was read.
#[derive(Clone)]
pub enum Behaviour {
    /// Answers with this status and body, and keeps the connection.
    Answer(u16, String),
    /// Answers 200 with a chunked body, so that its length is not announced.
    AnswerInChunks(String),
    /// Sends this whole HTTP response.
    Verbatim(String),
    /// Closes the connection.
    CloseInsteadOfAnswer,
    /// Resets the connection.
    ResetInsteadOfAnswer,
    /// Closes the connection when half of the answer is sent.
    CloseInsideAnswer,
    /// Says nothing.
    NeverAnswer,
    /// Says nothing more when half of the answer is sent.
    StopInsideAnswer,
    /// Has a node at `host` answer. What the judge keeps back is lost to the client, whose
    /// connection ends.
    Forward { host: String, judge: Judge },
}

/// Whether the answer of a node is passed on.
pub type Judge = Arc<Mutex<dyn FnMut(&[u8]) -> bool + Send>>;

/// A server at an address of its own.
pub struct Fake {
    url: String,
    seen: Arc<Seen>,
}

#[derive(Default)]
struct Seen {
    connections: AtomicUsize,
    lost: AtomicUsize,
    writes: Mutex<Vec<String>>,
}

impl Fake {
    /// Does the same with every request, on the runtime of the test.
    pub fn start(behaviour: Behaviour) -> Fake {
        let (fake, listener) = Fake::bind();
        tokio::spawn(accept(listener, fake.seen.clone(), move |_: &str| behaviour.clone()));
        fake
    }

    /// Does with each request (method, target and body) as it is told, on a thread of its
    /// own.
    pub fn on_a_thread(behave: impl Fn(&str) -> Behaviour + Clone + Send + 'static) -> Fake {
        let (fake, listener) = Fake::bind();
        let seen = fake.seen.clone();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(accept(listener, seen, behave));
        });
        fake
    }

    /// Stands in front of the node at `host`.
    pub fn before(host: String, judge: impl FnMut(&[u8]) -> bool + Send + 'static) -> Fake {
        let judge: Judge = Arc::new(Mutex::new(judge));
        Fake::on_a_thread(move |_| Behaviour::Forward { host: host.clone(), judge: judge.clone() })
    }

    fn bind() -> (Fake, StdListener) {
        let listener = StdListener::bind((own_address(), 0)).expect("a free port");
        listener.set_nonblocking(true).expect("a socket");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        (Fake { url, seen: Arc::default() }, listener)
    }

    /// The base address.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// How many connections were opened.
    pub fn connections(&self) -> usize {
        self.seen.connections.load(Ordering::Relaxed)
    }

    /// How many answers were kept back.
    pub fn lost(&self) -> usize {
        self.seen.lost.load(Ordering::Relaxed)
    }

    /// The requests that would have changed something: method, target and body.
    pub fn writes(&self) -> Vec<String> {
        self.seen.writes.lock().unwrap().clone()
    }
}

async fn accept(
    listener: StdListener,
    seen: Arc<Seen>,
    behave: impl Fn(&str) -> Behaviour + Clone + Send + 'static,
) {
    let listener = TcpListener::from_std(listener).expect("a listener");
    while let Ok((stream, _)) = listener.accept().await {
        seen.connections.fetch_add(1, Ordering::Relaxed);
        let (seen, behave) = (seen.clone(), behave.clone());
        tokio::spawn(async move {
            // It ends with an error when the client leaves, as it should.
            let _ = serve(stream, &seen, behave).await;
        });
    }
}

async fn serve(
    stream: TcpStream,
    seen: &Seen,
    behave: impl Fn(&str) -> Behaviour,
) -> io::Result<()> {
    const HALF: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{\"action\"";
    let (mut stream, mut node) = (buffered(stream)?, None);
    loop {
        let message = read_message(&mut stream).await?;
        let request = summary(&message);
        // Like any server that speaks only HTTP/1, it rejects the start of HTTP/2.
        if request.starts_with("PRI * ") {
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n").await?;
            return stream.flush().await;
        }
        if !request.starts_with("GET ") {
            seen.writes.lock().unwrap().push(request.clone());
        }
        let answer = match behave(&request) {
            Behaviour::Answer(status, body) => {
                let length = body.len();
                format!("HTTP/1.1 {status} Said\r\nContent-Length: {length}\r\n\r\n{body}").into()
            }
            Behaviour::AnswerInChunks(body) => {
                let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
                format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).into()
            }
            Behaviour::Verbatim(response) => response.into(),
            Behaviour::CloseInsteadOfAnswer => return Ok(()),
            Behaviour::ResetInsteadOfAnswer => return stream.get_ref().set_zero_linger(),
            Behaviour::NeverAnswer => pending().await,
            half @ (Behaviour::CloseInsideAnswer | Behaviour::StopInsideAnswer) => {
                stream.write_all(HALF).await?;
                stream.flush().await?;
                match half {
                    Behaviour::CloseInsideAnswer => return Ok(()),
                    _ => pending().await,
                }
            }
            Behaviour::Forward { host, judge } => {
                let node = match &mut node {
                    Some(node) => node,
                    none => none.insert(buffered(TcpStream::connect(host).await?)?),
                };
                node.write_all(&message).await?;
                node.flush().await?;
                let answer = read_message(node).await?;
                if !(judge.lock().expect("no judge panics"))(&answer) {
                    seen.lost.fetch_add(1, Ordering::Relaxed);
                    return Ok(());
                }
                answer
            }
        };
        stream.write_all(&answer).await?;
        stream.flush().await?;
    }
}

fn buffered(stream: TcpStream) -> io::Result<BufStream<TcpStream>> {
    stream.set_nodelay(true)?;
    Ok(BufStream::new(stream))
}

/// Reads one request or answer, its body included.
async fn read_message(stream: &mut BufStream<TcpStream>) -> io::Result<Vec<u8>> {
    let mut message = Vec::new();
    while !message.ends_with(b"\r\n\r\n") {
        if stream.read_until(b'\n', &mut message).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let head = String::from_utf8_lossy(&message).to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
    let length = length.and_then(|length| length.trim().parse().ok()).unwrap_or(0);
    let head_end = message.len();
    message.resize(head_end + length, 0);
    stream.read_exact(&mut message[head_end..]).await?;
    Ok(message)
}

/// Method, target and body of a request.
fn summary(message: &[u8]) -> String {
    let text = String::from_utf8_lossy(message);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let line: Vec<&str> = head.split(' ').take(2).collect();
    format!("{} {body}", line.join(" "))
}
