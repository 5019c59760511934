//! Observes Raft elections through the admin API.
//!
//! Terms never decrease, so two samples around a request reveal every election between
//! them. A slow machine only moves the samples further apart.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::{Cluster, request};

const POLL: Duration = Duration::from_millis(100);

/// Samples a cluster until it is dropped.
pub struct Elections {
    observer: Arc<Observer>,
    client_urls: Vec<String>,
    _stop: mpsc::Sender<()>,
}

struct Observer {
    admin_urls: Vec<String>,
    samples: Mutex<Vec<Sample>>,
}

struct Sample {
    completed: Instant,
    /// The highest term seen so far.
    term: u64,
    /// For each node, whether it responded and knew no leader of that term.
    is_leaderless: Vec<bool>,
}

impl Elections {
    pub fn watch(cluster: &Cluster) -> Elections {
        let admin_urls = (0..cluster.size()).map(|node| cluster.admin_url(node)).collect();
        let observer = Arc::new(Observer { admin_urls, samples: Mutex::default() });
        observer.sample();
        let ((stop, stopped), polling) = (mpsc::channel(), observer.clone());
        std::thread::spawn(move || {
            while stopped.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                polling.sample();
            }
        });
        Elections { observer, client_urls: cluster.urls(), _stop: stop }
    }

    /// Whether, between `from` and now, the term rose or the node at `url` had no leader.
    pub fn any_since(&self, from: Instant, url: &str) -> bool {
        self.observer.sample();
        let samples = self.observer.samples.lock().unwrap();
        let first = samples.iter().rposition(|sample| sample.completed <= from).unwrap_or(0);
        let node = self.client_urls.iter().position(|each| each == url);
        samples[first..].iter().any(|sample| {
            sample.term > samples[first].term || node.is_some_and(|it| sample.is_leaderless[it])
        })
    }
}

impl Observer {
    fn sample(&self) {
        let view = |url: &String| {
            let response = request("GET", &format!("{url}/raft"), None).ok()?;
            let status = (response.status == 200).then(|| response.json())?;
            let leader = status.get("leader").expect("/raft reports the leader");
            Some((status["term"].as_u64()?, !leader.is_null()))
        };
        let views: Vec<_> = self.admin_urls.iter().map(view).collect();
        let mut samples = self.samples.lock().unwrap();
        let known = samples.last().map_or(0, |sample| sample.term);
        let term = views.iter().flatten().map(|(term, _)| *term).fold(known, u64::max);
        let is_leaderless =
            views.iter().map(|it| it.is_some_and(|it| it != (term, true))).collect();
        samples.push(Sample { completed: Instant::now(), term, is_leaderless });
    }
}
