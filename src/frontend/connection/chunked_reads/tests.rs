use actix_web::HttpMessage;
use actix_web::test::TestRequest;
use futures::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::frontend::connection::read_scheduler::CHUNK_LINES;

/// A connection that has had its first turn, with nothing to take.
async fn connected() -> (TcpStream, ChunkedReader) {
    let (client, mut portions) = new().await;
    assert_eq!(turn(&mut portions).await, b"");
    while portions.waits.get() {
        tokio::task::yield_now().await;
    }
    (client, portions)
}

async fn new() -> (TcpStream, ChunkedReader) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (client, server) = tokio::join!(TcpStream::connect(address), listener.accept());
    (client.unwrap(), ChunkedReader::new(Either::Left(server.unwrap().0)))
}

/// What one turn takes: what is there before the connection is pending.
async fn turn(portions: &mut ChunkedReader) -> Vec<u8> {
    let mut taken = Vec::new();
    std::future::poll_fn(|cx| {
        let mut bytes = [0; 8192];
        let mut buf = ReadBuf::new(&mut bytes);
        match Pin::new(&mut *portions).poll_read(cx, &mut buf) {
            Poll::Pending => Poll::Ready(()),
            Poll::Ready(read) => {
                read.unwrap();
                assert!(!buf.filled().is_empty(), "it ended");
                taken.extend_from_slice(buf.filled());
                cx.waker().wake_by_ref();
                Poll::Pending
            }
        }
    })
    .await;
    taken
}

#[actix::test]
async fn an_offer_to_upgrade_is_ignored_in_the_head_alone() {
    let (mut client, mut portions) = connected().await;
    let activity = portions.activity();
    let head = "PUT / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\n\
                connection:upgrade\r\nX-Connection: upgrade\r\n\r\n";
    let ignored = head.replace(" Upgrade,", " ignored,");
    let ignored = ignored.replace("\nconnection:upgrade", "\nconnection:ignored");
    for length in [0, 8_000, 9_000, 15_000] {
        let body = format!("{}\nconnection: upgrade\nconnection: upgrade", "x".repeat(length));
        client.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        let (expected, mut taken) = (format!("{ignored}{body}"), Vec::new());
        while taken.len() < expected.len() {
            taken.extend(turn(&mut portions).await);
            tokio::task::yield_now().await;
        }
        assert!(taken == expected.as_bytes(), "{length}");
        activity.end(false);
    }
}

#[actix::test]
async fn a_turn_takes_a_portion_and_nothing_is_lost() {
    let (mut client, mut portions) = connected().await;
    let sent: Vec<u8> = (0..200_000_u32).flat_map(|n| n.to_string().into_bytes()).collect();
    let sent: Vec<u8> = sent
        .into_iter()
        .enumerate()
        .map(|(i, b)| if i % 7 == 0 && i < 70_000 { b'\n' } else { b })
        .collect();
    let expected = sent.clone();
    let sending = actix_web::rt::spawn(async move {
        client.write_all(&sent).await.unwrap();
        client
    });
    let (mut taken, mut turns) = (Vec::new(), 0);
    while taken.len() < expected.len() {
        let portion = turn(&mut portions).await;
        let lines = portion.iter().filter(|byte| **byte == b'\n').count();
        assert!(lines <= CHUNK_LINES && portion.len() < CHUNK_BYTES + 8192);
        turns += usize::from(!portion.is_empty());
        taken.extend(portion);
        tokio::task::yield_now().await;
    }
    assert!(taken == expected);
    assert!(turns >= 10_000 / CHUNK_LINES, "{turns}");
    drop(sending.await.unwrap());
    let end = portions.read(&mut [0; 10]).await.unwrap();
    assert_eq!(end, 0);
}

#[actix::test]
async fn who_sends_a_body_piece_by_piece_waits_for_turns_too() {
    let (mut client, mut portions) = connected().await;
    portions.activity().enter(Stage::ReadingBody { bytes: None });
    let mut taken = 0;
    for until in [CHUNK_BYTES / 2, CHUNK_BYTES] {
        assert!(!portions.waits.get());
        client.write_all(&[b'x'; CHUNK_BYTES / 2]).await.unwrap();
        while taken < until {
            portions.tcp().readable().await.unwrap();
            taken += turn(&mut portions).await.len();
        }
    }
    assert!(portions.waits.get());
}

#[actix::test]
async fn a_new_connection_waits_for_its_turn() {
    let (mut client, mut portions) = new().await;
    client.write_all(b"GET").await.unwrap();
    portions.tcp().readable().await.unwrap();
    assert_eq!(turn(&mut portions).await, b"");
    let mut bytes = [0; 3];
    portions.read_exact(&mut bytes).await.unwrap();
    assert_eq!(&bytes, b"GET");
}

#[actix::test]
async fn nothing_is_taken_while_an_answer_waits() {
    let (mut client, mut portions) = connected().await;
    let answer = vec![b'a'; 1 << 20];
    let mut sent = 0;
    let fill = |portions: &mut ChunkedReader, sent: &mut usize| {
        let waker = futures::task::noop_waker();
        let mut cx = Context::from_waker(&waker);
        while let Poll::Ready(written) = Pin::new(&mut *portions).poll_write(&mut cx, &answer) {
            *sent += written.unwrap();
        }
    };
    // The system has room for some.
    fill(&mut portions, &mut sent);
    client.write_all(b"GET").await.unwrap();
    portions.tcp().readable().await.unwrap();
    assert_eq!(turn(&mut portions).await, b"");
    let mut taken = vec![0; sent];
    client.read_exact(&mut taken).await.unwrap();
    portions.tcp().writable().await.unwrap();
    let written = portions.write(b"b").await.unwrap();
    assert_eq!((written, turn(&mut portions).await), (1, b"GET".to_vec()));
}

#[actix::test]
async fn a_connection_on_which_nobody_is_answered_ends() {
    let (_client, mut portions) = connected().await;
    tokio::time::pause();
    let activity = portions.activity();
    let mut request = TestRequest::default().to_srv_request();
    // While somebody is answered it lasts.
    activity.begin(&mut request);
    assert!(tokio::time::timeout(10 * INACTIVITY_TIMEOUT, portions.read_u8()).await.is_err());
    activity.end(false);
    let started = Instant::now();
    assert_eq!(portions.read(&mut [0; 10]).await.unwrap(), 0);
    assert!(started.elapsed() >= INACTIVITY_TIMEOUT && started.elapsed() < 2 * INACTIVITY_TIMEOUT);
}

#[actix::test]
async fn what_comes_next_waits_for_the_answer() {
    let (mut client, mut portions) = connected().await;
    let activity = portions.activity();
    let mut request = TestRequest::default().set_payload("body").to_srv_request();
    activity.begin(&mut request);
    client.write_all(b"next").await.unwrap();
    portions.tcp().readable().await.unwrap();
    assert_eq!(turn(&mut portions).await, b"");
    assert!(activity.leaves_body());
    let mut body = request.take_payload();
    assert_eq!(body.next().await.unwrap().unwrap(), "body");
    assert!(body.next().await.is_none() && !activity.leaves_body());
    assert_eq!(turn(&mut portions).await, b"");
    activity.end(false);
    assert_eq!(turn(&mut portions).await, b"next");
    client.write_all(b"more").await.unwrap();
    portions.tcp().readable().await.unwrap();
    activity.end(true);
    assert_eq!(portions.read(&mut [0; 10]).await.unwrap(), 0);
    // What comes still is thrown away, until nothing can come, in turns as well.
    assert!(futures::poll!(std::pin::pin!(portions.shutdown())).is_pending());
    assert!(portions.waits.get());
    let shutdown = tokio::time::timeout(Duration::from_millis(1), portions.shutdown()).await;
    assert!(shutdown.is_err());
    assert_eq!(client.read(&mut [0; 10]).await.unwrap(), 0);
    drop(client);
    portions.shutdown().await.unwrap();
}
