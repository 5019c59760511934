//! Load from one Redis connection, as an application's client library sends it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep_until};

use crate::bench::error::Result;
use crate::bench::meter::Outcome;
use crate::bench::options::KEYS;

/// The interval between commands in `Load::Renewals`: 2,000 commands a second.
const PERIOD: Duration = Duration::from_micros(500);
const COMMANDS_PER_RENEWAL: u64 = 20;
const RENEWAL: &str = "EVAL \"if redis.call('get', KEYS[1]) == ARGV[1] then return \
    redis.call('pexpire', KEYS[1], 3000) else return redis.error_reply('lost') end\" 1 lock me\r\n";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Load {
    Incr,
    /// `INCR` and `EXPIRE` in one packet, which counts as one operation.
    IncrAndExpire,
    /// Increments at a fixed rate, mixed with lock renewals. Only the renewals' latency counts.
    Renewals,
}

impl Load {
    /// Returns the commands of operation `number`, how many replies it gets, and if it is timed.
    fn operation(self, number: u64) -> (String, usize, bool) {
        let key = number % KEYS;
        match self {
            Load::Renewals if number == 0 => ("SET lock me PX 3000\r\n".into(), 1, false),
            Load::Renewals if number.is_multiple_of(COMMANDS_PER_RENEWAL) => {
                (RENEWAL.into(), 1, true)
            }
            Load::Renewals | Load::Incr => (format!("INCR n{key}\r\n"), 1, self == Load::Incr),
            Load::IncrAndExpire => (format!("INCR n{key}\r\nEXPIRE n{key} 600\r\n"), 2, true),
        }
    }
}

/// Keeps up to `depth` operations in flight.
pub async fn drive(
    address: SocketAddr,
    load: Load,
    depth: usize,
    duration: Duration,
) -> Result<Outcome> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (reader, mut writer) = stream.into_split();
    let mut replies = BufReader::new(reader).lines();
    // Warm up by writing every key, because a key's first write takes an extra round trip.
    writer
        .write_all(String::from_iter((0..KEYS).map(|key| Load::Incr.operation(key).0)).as_bytes())
        .await?;
    for _ in 0..KEYS {
        replies.next_line().await?;
    }

    let (window, began) = (Semaphore::new(depth), Instant::now());
    let (sent, mut in_flight) = mpsc::unbounded_channel();
    let send = async {
        let (sent, mut packet) = (sent, String::new());
        for number in (0..).take_while(|_| began.elapsed() < duration) {
            let due = if load == Load::Renewals { began + PERIOD * number as u32 } else { began };
            if window.available_permits() == 0 || due > Instant::now() {
                writer.write_all(std::mem::take(&mut packet).as_bytes()).await?;
            }
            if due > Instant::now() {
                sleep_until(due).await;
            }
            let permit = window.acquire().await.expect("it is never closed");
            let (text, count, is_timed) = load.operation(number);
            packet += &text;
            let _ = sent.send((permit, count, is_timed.then(Instant::now)));
        }
        writer.write_all(packet.as_bytes()).await
    };
    let receive = async {
        let (mut succeeded, mut failed, mut latencies) = (0, 0, Vec::new());
        while let Some((_permit, count, sent_at)) = in_flight.recv().await {
            let mut is_done = true;
            for _ in 0..count {
                let reply = replies.next_line().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
                is_done &= !reply.starts_with('-');
            }
            *if is_done { &mut succeeded } else { &mut failed } += 1;
            latencies.extend(sent_at.map(|at: Instant| at.elapsed()));
        }
        Ok(Outcome { succeeded, ..Outcome::new(latencies, failed, began.elapsed()) })
    };
    Ok(tokio::try_join!(send, receive)?.1)
}
