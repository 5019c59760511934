//! Lease renewals. They have their own admission limit, so no other load can starve them.

use std::time::Duration;

use etcd_proto::{Code, Error};
use futures::future::join_all;
use mvcc::{Command, Proposal};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::{FAILED_PROPOSALS, MAX_TIMED_KEYS, TIME_PER_KEY, V3, explain};
use crate::clients::{self, Holder};

/// How long one attempt may wait for a quorum.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The second attempt may take this many times as long while the member hears a leader.
const PATIENCE: u32 = 3;
/// How often a batch checks for a leader, and after how long without one it is set aside.
const LEADER_POLL: Duration = Duration::from_millis(100);
const LEADERLESS: Duration = Duration::from_millis(300);

/// The TTLs of the first leases, where 0 means that one does not exist, and why the next one was
/// not renewed.
type Renewed = (Vec<i64>, Option<Error>);

impl V3 {
    /// Renews leases concurrently. Once they are admitted, dropping the future cancels nothing.
    pub(crate) async fn renew(&self, ids: Vec<i64>) -> Renewed {
        if ids.is_empty() {
            return (Vec::new(), None);
        }
        let (v3, (mut caller, _waiting)) = (self.clone(), oneshot::channel::<()>());
        let holder = clients::holder();
        // All of it runs on the consensus loop, whose turns pace it. A client that reads no
        // responses then holds no permits either.
        let renewed = self.on_loop(async move |_| {
            let _permit = tokio::select! {
                biased;
                permit = v3.leases().admit(holder, ids.len()) => permit,
                () = caller.closed() => return None,
            };
            let timeout = TIMEOUT + TIME_PER_KEY * v3.status().keys.min(MAX_TIMED_KEYS) as u32;
            let results = v3.renew_with_leader(holder, &ids, timeout).await;
            let mut ttls = Vec::with_capacity(results.len());
            let error = results.into_iter().try_for_each(|ttl| ttl.map(|it| ttls.push(it))).err();
            Some((ttls, error))
        });
        renewed.await.ok().flatten().unwrap_or((Vec::new(), Some(Error::Stopped)))
    }

    /// Like [`V3::catch_up`], but for authorizing renewals, so it needs no permit. It ends with its
    /// caller, because nothing else bounds how many there are.
    pub(crate) async fn catch_up_to_renew(&self) -> Result<(), Error> {
        let (mut caller, _waiting) = oneshot::channel::<()>();
        let caught_up = self.on_loop(async move |replica| {
            tokio::select! {
                result = replica.catch_up(Instant::now() + TIMEOUT) => {
                    result.map_err(|refusal| explain(&replica, refusal))
                }
                () = caller.closed() => Err(Error::Stopped),
            }
        });
        caught_up.await.map_err(|_| Error::Stopped)?
    }

    /// Without a leader, a batch waits as a whole and then starts over. Thousands of renewals that
    /// each looked for a leader would starve the election.
    async fn renew_with_leader(
        &self,
        holder: Holder,
        ids: &[i64],
        timeout: Duration,
    ) -> Vec<Result<i64, Error>> {
        let give_up = Instant::now() + 2 * timeout;
        while Instant::now() < give_up {
            if !self.replica().hears_leader() {
                sleep(LEADER_POLL).await;
                continue;
            }
            self.leases().pace(holder).await;
            tokio::select! {
                biased;
                results = join_all(ids.iter().map(|id| self.renew_one(*id, timeout))) => return results,
                () = self.until_leaderless() => {}
            }
        }
        // One that was set aside may still take effect.
        vec![Err(Error::Timeout)]
    }

    async fn until_leaderless(&self) {
        let mut heard = Instant::now();
        loop {
            sleep(LEADER_POLL).await;
            if self.replica().hears_leader() {
                heard = Instant::now();
            } else if heard.elapsed() >= LEADERLESS {
                return;
            }
        }
    }

    async fn renew_one(&self, id: i64, timeout: Duration) -> Result<i64, Error> {
        let proposal = Proposal::new(&Command::Renew(id))?;
        let attempt = async |timeout| {
            let replica = self.replica();
            let result = replica.propose_v3(self.signed(&proposal), Instant::now() + timeout).await;
            result.inspect_err(|_| FAILED_PROPOSALS.inc()).map_err(|it| explain(replica, it))?
        };
        let mut renewed = attempt(timeout).await;
        if renewed == Err(Error::UserEmpty) {
            // This member may not have known that it needed a user.
            self.catch_up_to_renew().await?;
            self.readmit_login().await?;
            renewed = attempt(timeout).await;
        }
        // Renewing twice is harmless, and lets a stream outlast a leader that died with the request.
        if renewed.as_ref().is_err_and(|error| error.code() == Code::Unavailable) {
            // If the cluster is merely slow, ending the stream would waste all that is in flight.
            let patience = if self.replica().hears_leader() { PATIENCE } else { 1 };
            renewed = attempt(patience * timeout).await;
        }
        match renewed {
            Err(Error::LeaseNotFound) => Ok(0),
            renewed => Ok(renewed?.ttl),
        }
    }
}
