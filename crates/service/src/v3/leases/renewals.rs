//! Renews etcd v3 leases. Renewals have their own admission limit, so no other load can starve
//! them.
//!
//! `V3::renew` runs on a client's thread, and sends a `Renew` message to the *consensus loop*, the
//! event loop that runs Raft. There `Renew::run` proposes a Raft command for each lease. The
//! *holder* is the client and connection, among which the limit is shared fairly. `is_planted!`
//! guards a deliberate bug that only tests can enable.

use std::time::Duration;

use etcd_proto::{Code, Error};
use futures::future::join_all;
use identity::is_planted;
use mvcc::{Command, Proposal};
use raft::{CommandBatch, LogCommand, to_v3_output};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::clients;
use crate::clients::Holder;
use crate::consensus::raft_loop::Task;
use crate::v3::{FAILED_PROPOSALS, MAX_TIMED_KEYS, Renew, TIME_PER_KEY, V3, explain};

/// How long one attempt may wait for a quorum at most.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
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
        // The timeout grows with the store, as a renewal may wait behind a delete of all keys.
        let keys = v3.status().keys.min(MAX_TIMED_KEYS) as u32;
        let timeout = ATTEMPT_TIMEOUT.min(v3.context().timeout()) + TIME_PER_KEY * keys;
        let renewing = v3.renew_with_leader(holder, &ids, timeout);
        // `abandoned` is canceled when a stopping node gives up on its requests in flight.
        let results = v3.context().abandoned.run_until_cancelled(renewing).await;
        let _ = reply.send(results.unwrap_or_else(|| vec![Err(Error::Timeout)]));
    }
}

impl V3 {
    /// Renews leases concurrently. Once they are admitted, dropping the future cancels nothing.
    pub async fn renew(&self, ids: Vec<i64>) -> Renewed {
        if ids.is_empty() {
            return (Vec::new(), None);
        }
        self.renew_token();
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
            self.raft().ask(ATTEMPT_TIMEOUT, Task::CatchUp).await.map_err(|_| Error::Stopped)?;
        caught_up.map_err(|rejection| explain(self.replica(), rejection))
    }

    /// Renews a batch of leases. While there is no leader, the batch waits as a whole and then
    /// starts over, as thousands of renewals that each looked for one would starve the election.
    ///
    /// `timeout` bounds one attempt, but the last retry may get `RETRY_FACTOR` times as long.
    /// `give_up` bounds only the waiting and starting over: attempts that have begun run to their
    /// end while there is a leader, even beyond that time.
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
            // Start one batch per turn of the event loop, so that Raft's heartbeats get through.
            self.leases().pace(holder).await;
            tokio::select! {
                biased;
                results = self.renew_with_retries(ids, timeout) => return results,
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

    async fn renew_with_retries(&self, ids: &[i64], timeout: Duration) -> Vec<Result<i64, Error>> {
        let mut ttls = self.attempt_renewals(ids, timeout).await;
        let needs_login = |error: &Error| *error == Error::UserEmpty;
        if let Some(first) = ttls.iter().position(|it| it.as_ref().is_err_and(needs_login)) {
            // This member may not have known that auth is enabled.
            let readmit = async {
                self.catch_up_to_renew().await?;
                self.readmit_login().await
            };
            match readmit.await {
                Ok(()) => self.retry_renewals(ids, &mut ttls, needs_login, timeout).await,
                Err(error) => {
                    ttls[first] = Err(error);
                    return ttls;
                }
            }
        }
        // Retries once: renewing twice is harmless, and the leader may have died with the request.
        let is_unavailable = |error: &Error| error.code() == Code::Unavailable;
        if is_planted!(RetriesRenewalLocally) {
            let local = |id| self.replica().state().v3().lease(id).map_or(0, |lease| lease.ttl);
            failed(ids, &mut ttls, is_unavailable).for_each(|(id, ttl)| *ttl = Ok(local(id)));
        }
        // Wait longer if the leader is alive. A failure would end the client's stream, and waste
        // all of its renewals in flight.
        let factor = if self.replica().hears_leader() { RETRY_FACTOR } else { 1 };
        self.retry_renewals(ids, &mut ttls, is_unavailable, factor * timeout).await;
        ttls
    }

    /// Retries the renewals whose error satisfies `is_meant`, and replaces their results.
    async fn retry_renewals(
        &self,
        ids: &[i64],
        ttls: &mut [Result<i64, Error>],
        is_meant: impl Fn(&Error) -> bool,
        timeout: Duration,
    ) {
        let (ids, ttls): (Vec<_>, Vec<_>) = failed(ids, ttls, is_meant).unzip();
        let again = self.attempt_renewals(&ids, timeout).await;
        ttls.into_iter().zip(again).for_each(|(ttl, new)| *ttl = new);
    }

    /// Proposes each renewal once. They travel in batches, because a future, a timer and a channel
    /// for each would cost more than applying it.
    async fn attempt_renewals(&self, ids: &[i64], timeout: Duration) -> Vec<Result<i64, Error>> {
        let (replica, mut batches) = (self.replica(), Vec::new());
        for id in ids {
            let proposal = match Proposal::new(&Command::Renew(*id)) {
                Ok(proposal) => self.signed(&proposal),
                Err(error) => return vec![Err(error); ids.len()],
            };
            CommandBatch::add(&mut batches, LogCommand::V3(proposal), timeout, ());
        }
        let deadline = Instant::now() + timeout;
        // `|_| false`: no renewal is withdrawn, even if its client has disconnected.
        let run = |it: CommandBatch<()>| replica.execute_all(it.commands, deadline, &|_| false);
        let results = join_all(batches.into_iter().map(run)).await.into_iter().flatten();
        let ttls = results.map(|executed| match executed.and_then(to_v3_output) {
            Ok(Err(Error::LeaseNotFound)) => Ok(0),
            Ok(output) => Ok(output?.ttl),
            Err(rejection) => {
                FAILED_PROPOSALS.inc();
                Err(explain(replica, rejection))
            }
        });
        ttls.collect()
    }
}

/// The leases whose error satisfies `is_meant`, each with its result.
fn failed<'a>(
    ids: &[i64],
    ttls: &'a mut [Result<i64, Error>],
    is_meant: impl Fn(&Error) -> bool,
) -> impl Iterator<Item = (i64, &'a mut Result<i64, Error>)> {
    ids.iter().copied().zip(ttls).filter(move |(_, ttl)| ttl.as_ref().is_err_and(&is_meant))
}
