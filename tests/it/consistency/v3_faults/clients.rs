//! Clients that run transactions, watch and hold leases, and record what they see.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::{Duration, Instant};

use client::v3::{Client, Status, prefix_range};
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    Event, LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, WatchCreateRequest,
    WatchProgressRequest, WatchRequest, WatchResponse,
};
use futures::future::join_all;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tokio::time::{sleep, timeout};

use super::history::{History, KEYS, Transaction, WATCHED, keys_read, reached, revision_of};
use crate::support::TIMEOUT;

const PAUSE: Duration = Duration::from_millis(20);
const TTL: Duration = Duration::from_secs(2);

pub struct Clients {
    urls: Vec<String>,
    /// The highest revision in any transaction's response.
    revision: AtomicI64,
    is_stopping: AtomicBool,
    /// The last revision of the run, once it is known.
    end: AtomicI64,
}

impl Clients {
    pub fn new(urls: Vec<String>) -> Clients {
        Clients { urls, revision: 1.into(), is_stopping: false.into(), end: i64::MAX.into() }
    }

    pub fn revision(&self) -> i64 {
        self.revision.load(SeqCst)
    }

    pub fn stop(&self) {
        self.is_stopping.store(true, SeqCst);
    }

    pub async fn run(&self) -> History {
        let writers = async {
            let transactions = join_all((0..6).map(|number| self.transact(number)));
            let leases = join_all((0..3).map(|node| self.hold_leases(node)));
            let written = futures::join!(transactions, leases);
            // No watcher sees this key, so each needs a progress notification to finish.
            let last = self.retry(0, async |client| client.put("end", "").await).await;
            self.end.store(last.header.unwrap().revision, SeqCst);
            written
        };
        let watchers = join_all([Some(0), Some(1), Some(2), None].map(|node| self.watch(node)));
        let ((transactions, leases), watches) = futures::join!(writers, watchers);
        let logs = (0..3).map(|node| self.retry(node, async |client| self.replay(client).await));
        let (logs, expiries) = (join_all(logs).await, leases.iter().sum());
        History { transactions: transactions.concat(), watches, logs, expiries }
    }

    async fn transact(&self, number: usize) -> Vec<Transaction> {
        let mut random = SmallRng::seed_from_u64(number as u64);
        let (mut all, mut known) = (Vec::new(), Vec::<etcd_proto::KeyValue>::new());
        let mut client = self.connect(number).await;
        while !self.is_stopping.load(SeqCst) {
            let [key, other] = KEYS.sample_array(&mut random).unwrap();
            let mut transaction = Transaction {
                id: format!("{number}.{}", all.len()),
                key,
                expected: known.iter().find(|kv| kv.key == key).map_or(0, |kv| kv.mod_revision),
                other,
                deletes_other: random.random_bool(0.3),
                is_read_only: random.random_bool(0.3),
                floor: self.revision(),
                response: None,
            };
            transaction.response = client.call(transaction.request()).await.ok();
            match &transaction.response {
                Some(response) => {
                    self.revision.fetch_max(response.header.unwrap().revision, SeqCst);
                    known = keys_read(response).to_vec();
                }
                None => client = self.connect(number).await,
            }
            all.push(transaction);
            sleep(PAUSE.mul_f32(random.random())).await;
        }
        all
    }

    /// Stays at one node, or without one moves to the next every few responses.
    async fn watch(&self, home: Option<usize>) -> Vec<WatchResponse> {
        let (mut seen, mut node) = (Vec::new(), 0);
        let mut last_response = Instant::now();
        while seen.last().map_or(0, reached) < self.end.load(SeqCst) {
            node = home.unwrap_or(node + 1);
            let (before, turns) = (seen.len(), if home.is_some() { 1000 } else { 10 });
            let outcome = self.follow(self.connect(node).await, turns, &mut seen).await;
            if seen.len() > before {
                last_response = Instant::now();
            }
            assert!(last_response.elapsed() < TIMEOUT, "a watch stalled: {outcome:?}");
        }
        seen
    }

    /// Resumes after `seen`. Progress requests race with the events, the first with the backlog.
    async fn follow(
        &self,
        client: Client,
        turns: usize,
        seen: &mut Vec<WatchResponse>,
    ) -> Result<(), Status> {
        let mut stream =
            client.watch(events_after(seen.last().map_or(0, reached), WATCHED)).await?;
        assert!(stream.next().await?.created);
        let mut asks = true;
        for _ in 0..turns {
            if asks {
                let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
                stream.send(WatchRequest { request_union: Some(progress) }).await?;
            }
            let response = timeout(PAUSE * 5, stream.next()).await.ok().transpose()?;
            asks = response.as_ref().is_none_or(|response| !response.events.is_empty());
            seen.extend(response.inspect(|it| assert!(!it.canceled, "{it:?}")));
            if seen.last().map_or(0, reached) >= self.end.load(SeqCst) {
                break;
            }
        }
        Ok(())
    }

    /// All events of the run, as one node has stored them.
    async fn replay(&self, client: Client) -> Result<Vec<Event>, Status> {
        let (mut log, end) = (Vec::new(), self.end.load(SeqCst));
        let mut stream = client.watch(events_after(0, "")).await?;
        while log.last().map_or(0, revision_of) < end {
            log.extend(timeout(TIMEOUT, stream.next()).await.expect("more events")?.events);
        }
        log.retain(|event| revision_of(event) <= end);
        Ok(log)
    }

    /// Renews leases at one node and sees them expire at another. Returns how many expired.
    async fn hold_leases(&self, node: usize) -> usize {
        let mut expiries = 0;
        while !self.is_stopping.load(SeqCst) {
            let (id, mut promised) = self.retry(node, attach_lease).await;
            for _ in 0..(node + expiries) % 4 {
                sleep(TTL / 4).await;
                let (client, sent) = (self.connect(node).await, Instant::now());
                let renewal =
                    async { client.open(LeaseKeepAliveRequest { id }).await?.next().await };
                match timeout(TTL, renewal).await {
                    Ok(Ok(renewed)) if renewed.ttl > 0 => promised = sent + TTL,
                    Ok(Ok(_)) => assert!(Instant::now() >= promised, "lease {id} ended early"),
                    Ok(Err(_)) | Err(_) => {}
                }
            }
            while self
                .retry(node + 1, async |it| it.get(format!("lease/{id}")).await)
                .await
                .is_some()
            {
                assert!(promised.elapsed() < TIMEOUT * 2, "lease {id} never expires");
                sleep(PAUSE * 2).await;
            }
            // A slow machine only makes this later.
            let early = promised.saturating_duration_since(Instant::now());
            assert!(early.is_zero(), "lease {id} expired {early:?} early");
            expiries += 1;
        }
        expiries
    }

    async fn connect(&self, node: usize) -> Client {
        self.retry(node, async |client| Ok(client)).await
    }

    async fn retry<T>(&self, node: usize, call: impl AsyncFn(Client) -> Result<T, Status>) -> T {
        let (url, began) = (&self.urls[node % self.urls.len()], Instant::now());
        loop {
            match async { call(Client::connect(url).await?).await }.await {
                Ok(result) => return result,
                Err(status) => assert!(began.elapsed() < TIMEOUT, "{url}: {status}"),
            }
            sleep(PAUSE).await;
        }
    }
}

/// Returns a new lease that has a key, and the time until which it must live.
async fn attach_lease(client: Client) -> Result<(i64, Instant), Status> {
    let promised = Instant::now() + TTL;
    let lease = client.call(LeaseGrantRequest { ttl: TTL.as_secs() as i64, id: 0 }).await?.id;
    let key = format!("lease/{lease}").into();
    client.call(PutRequest { key, lease, ..Default::default() }).await?;
    Ok((lease, promised))
}

fn events_after(revision: i64, prefix: &str) -> WatchCreateRequest {
    let ((key, range_end), start_revision) = (prefix_range(prefix), revision + 1);
    WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() }
}
