//! Lease renewals. They have their own admission limit, so no other load can starve them.

use std::time::Duration;

use etcd_proto::{Code, Error};
use futures::future::join_all;
use mvcc::{Bug, Command, Proposal};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::clients;
use crate::clients::Holder;
use crate::consensus::raft_loop::Task;
use crate::v3::{FAILED_PROPOSALS, MAX_TIMED_KEYS, Renew, TIME_PER_KEY, V3, explain};

/// How long one attempt may wait for a quorum at most.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout multiplier for the second attempt, while the member is in contact with a leader.
const RETRY_FACTOR: u32 = 3;
/// A batch of renewals checks for a leader every `LEADER_POLL`. It abandons its current attempt
/// once there has been no leader for `LEADERLESS`.
const LEADER_POLL: Duration = Duration::from_millis(100);
const LEADERLESS: Duration = Duration::from_millis(300);

/// The TTLs of the leases up to the first failure, and that failure's error. A TTL of 0 means that
/// the lease does not exist.
type Renewed = (Vec<i64>, Option<Error>);

impl Renew {
    /// Renews the leases on the consensus loop. The admission permit is released once they are
    /// renewed, so a client that does not read its responses holds no permits.
    pub async fn run(self) {
        let Renew { v3, holder, ids, mut reply } = self;
        let _permit = tokio::select! {
            biased;
            permit = v3.leases().admit(holder, ids.len()) => permit,
            () = reply.closed() => return,
        };
        let keys = v3.status().keys.min(MAX_TIMED_KEYS) as u32;
        let timeout = TIMEOUT.min(v3.context().timeout()) + TIME_PER_KEY * keys;
        let _ = reply.send(v3.renew_with_leader(holder, &ids, timeout).await);
    }
}

impl V3 {
    /// Renews leases concurrently. Once they are admitted, dropping the future cancels nothing.
    pub async fn renew(&self, ids: Vec<i64>) -> Renewed {
        if ids.is_empty() {
            return (Vec::new(), None);
        }
        let mut ttls = Vec::with_capacity(ids.len());
        let (reply, results) = oneshot::channel();
        let renewals = &self.member.renewals;
        renewals.send(Renew { v3: self.clone(), holder: clients::holder(), ids, reply });
        let results = renewals.wait(results).await.unwrap_or_else(|_| vec![Err(Error::Stopped)]);
        let error = results.into_iter().try_for_each(|ttl| ttl.map(|it| ttls.push(it))).err();
        (ttls, error)
    }

    /// Like [`V3::catch_up`], but for authorizing renewals, so it needs no permit. It is canceled
    /// with its caller, because nothing else limits the number of these calls.
    pub async fn catch_up_to_renew(&self) -> Result<(), Error> {
        let caught_up =
            self.raft().ask(TIMEOUT, Task::CatchUp).await.map_err(|_| Error::Stopped)?;
        caught_up.map_err(|rejection| explain(self.replica(), rejection))
    }

    /// Renews a batch of leases. While there is no leader, the batch waits as a whole and then
    /// starts over, as thousands of renewals that each looked for one would starve the election.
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
        // A dropped attempt may still take effect.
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
            // This member may not have known that auth is enabled.
            self.catch_up_to_renew().await?;
            self.readmit_login().await?;
            renewed = attempt(timeout).await;
        }
        // Retries once: renewing twice is harmless, and the leader may have died with the request.
        if renewed.as_ref().is_err_and(|error| error.code() == Code::Unavailable) {
            if self.has_bug(Bug::RetriesRenewalLocally) {
                return Ok(self.replica().state().v3().lease(id).map_or(0, |lease| lease.ttl));
            }
            // Wait longer if the leader is alive. A failure would end the client's stream, and
            // waste all of its renewals in flight.
            let factor = if self.replica().hears_leader() { RETRY_FACTOR } else { 1 };
            renewed = attempt(factor * timeout).await;
        }
        match renewed {
            Err(Error::LeaseNotFound) => Ok(0),
            renewed => Ok(renewed?.ttl),
        }
    }
}
