//! A converted member compares its [origin](super::origin) with the others', and acts on that.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;

use super::origin::{Origin, Verdict, judge};
use crate::message::Identity;
use crate::replica::Replica;
use crate::storage::job::Job;
use crate::storage::store::Seeding;
use crate::support::lock::lock;
use crate::transport::peers::End;
use identity::ReplicaId;

/// How long a member still responds before it exits, so that the others learn the reason too.
const LINGER: Duration = Duration::from_secs(1);

const RUN_ETCD: &str = "start etcd again on all members, wait until it is healthy, stop it with \
                        SIGTERM, and start this server again";
const RESTORE: &str = "choose one member's member/snap/db or a snapshot, move all data directories \
                       away, run `etcdutl snapshot restore --skip-hash-check` with that file on \
                       every member, and start this server again";

impl Replica {
    /// Fails with the reason why no cluster can be bootstrapped yet. If that is final, the replica
    /// has ended. Members that have not responded are left to the caller.
    pub(super) async fn compare_origins(
        &self,
        answers: &[(ReplicaId, Option<Identity>)],
    ) -> Result<(), String> {
        let Some(own) = lock(&self.log).origin.clone() else { return Ok(()) };
        let me = self.settings.id;
        let mut all = BTreeMap::from([(me, own.clone())]);
        for (id, identity) in answers {
            let Some(identity) = identity else { continue };
            let Some(origin) = Origin::from_words(&identity.nonces) else {
                return Err(format!(
                    "{} has no data from etcd; start it on etcd's data directory. If that is lost, \
                     remove the member in etcd first, and add it again afterwards",
                    self.describe(*id)
                ));
            };
            if origin.cluster != own.cluster {
                let other = self.describe(*id);
                let why =
                    format!("{other} has another etcd cluster ID or list of members; {RUN_ETCD}");
                return Err(self.give_up(why).await);
            }
            all.insert(*id, origin);
        }
        if all.len() <= answers.len() {
            return Ok(());
        }
        let at = |id| format!("{} (revision {})", self.describe(id), all[&id].revision);
        let why = match judge(me, &all) {
            Verdict::Bootstrap => return Ok(()),
            Verdict::Await(id) => {
                return Err(format!(
                    "etcd's data differs: {} lacks the latest writes; start it again",
                    at(id)
                ));
            }
            Verdict::Discard(id) => {
                self.discard_seed(own).await?;
                format!(
                    "etcd's data differs: {} lacks writes that {} has, because etcd stopped here \
                     earlier. Start this member again, unchanged: it will get the data from the \
                     others",
                    at(me),
                    at(id)
                )
            }
            Verdict::Unapplied(index) => format!(
                "etcd may have acknowledged entry {index} of its WAL, which the voters' databases \
                 lack; {RUN_ETCD}"
            ),
            Verdict::Diverged(one, other) => format!(
                "etcd's data differs: {} and {} do not share one history; {RESTORE}",
                at(one),
                at(other)
            ),
        };
        Err(self.give_up(why).await)
    }

    /// The others learn of it only after a restart, when Raft no longer has the entry either.
    async fn discard_seed(&self, origin: Origin) -> Result<(), String> {
        let (state, (done, result)) = (self.state.clone(), oneshot::channel());
        let discard = move || drop(done.send(Seeding::discard(&state, origin)));
        self.jobs.send(Job::Look(Box::new(discard))).await.map_err(|error| error.to_string())?;
        result.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
    }

    async fn give_up(&self, why: String) -> String {
        if self.settings.members.len() > 1 {
            sleep(LINGER).await;
        }
        self.peers.end(End::Refused(why.clone()));
        why
    }

    fn describe(&self, id: ReplicaId) -> String {
        format!("member {id:x} at {}", self.settings.members.get(&id).map_or("", String::as_str))
    }
}
