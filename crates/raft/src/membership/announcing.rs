//! A replica tells the others that it is back, and takes part once they know that
//! its data is all that it had.
//!
//! An older copy of a member's data directory, or one whose log lost its end,
//! has forgotten for whom the member voted and what it acknowledged (figure 2 of
//! the paper: persistent state); with it a quorum can elect a leader that lacks
//! committed entries. So a replica announces the [`Generation`] of its store when
//! it starts, and each other member makes it durable before it answers what it now
//! knows. Who knows a later one, or another one with the same count, has seen data
//! that is gone: the replica ends, or is [repaired](crate::repair).
//!
//! It takes part when a quorum with it has noted the generation, and all others
//! have or were silent for a moment. It is told by a quorum of the newest members
//! that it knows or that the others answer with: its own log may be old. Those that
//! were silent are told later, and so are all others when the store is marked:
//! about once a second while it grows, so that a copy that was taken in a running
//! directory is noticed too.
//!
//! Answers tell what is known of all members, so that one that was away, or is new,
//! knows before it takes part what those that answer it know.
//!
//! What this cannot notice: a copy, when no member that answers before the replica
//! takes part had noted a later generation; nor what was written within about a
//! second after the last mark that the copy has; nor a copy from the time when the
//! member was the only voter.
//!
//! The newest data may be refused too. A peer that is new, or was away, can record a copy's
//! generation. The newest data has the same count if it has only been opened since the copy was
//! taken, and the peer cannot tell the two apart. Even a learner that is starting must record
//! every generation in full, because it may be the only peer that hears of the newest one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::generations::KnownGenerations;
use crate::message::{Announcement, Call, Lane, Reply};
use crate::planted::{Bug, is_planted};
use crate::repair::cause::Cause;
use crate::repair::condition::Event;
use crate::repair::history::may_refute;
use crate::repair::reports::Roster;
use crate::replica::Replica;
use crate::storage::job::Job;
use crate::transport::peers::End;
use crate::transport::reachability::is_quorum;
use crate::types::{Member, StoredMembership, membership_of};
use identity::ReplicaId;
use identity::generation::Generation;
use util::lock;

/// How long others may be silent before a replica takes part without them.
const SILENCE: Duration = Duration::from_millis(300);
/// How often it asks until then.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// How often the store is marked while it grows, and those are told again that were
/// silent.
const MARK_EVERY: Duration = Duration::from_secs(1);
/// How often it is looked whether the store has been marked.
const TICK: Duration = Duration::from_millis(100);

/// How often a leader announces itself to members that have noted it already. One may have been
/// reverted to a copy that knows none of today's members.
const REMIND_EVERY: Duration = Duration::from_secs(10);

/// What each other member has noted of this replica.
type Noted = BTreeMap<ReplicaId, Generation>;

impl Replica {
    /// Waits until this replica may take part; `None` when it has ended.
    pub(crate) async fn enter(&self) -> Option<Noted> {
        while self.pass_fence().await {
            if let Some(noted) = self.announce_until_confirmed().await {
                tokio::task::spawn_local(self.clone().reach_floor());
                return Some(noted);
            }
            // Unless it was found stale, its storage has stopped.
            self.doubt()?.1?;
        }
        None
    }

    /// Announces this replica until it may take part; `None` when it has ended or is stale.
    async fn announce_until_confirmed(&self) -> Option<Noted> {
        let (began, mut noted) = (Instant::now(), Noted::new());
        self.participation
            .set_reason("announcing this replica's restart to the other members".into());
        let mut has_checked_again = false;
        while !self.peers.has_ended() {
            // Short at first, so that one silent member hardly delays the start.
            let timeout = began.elapsed().clamp(SILENCE, self.longest_silence());
            let checked = match self.check_start(timeout).await {
                Ok(checked) => checked,
                Err(why) => {
                    self.participation.warn(why);
                    sleep(RETRY_AFTER).await;
                    continue;
                }
            };
            self.announce(&mut noted, timeout).await?;
            let members = self.newest_members().await?;
            let own = self.generation();
            let others = members.nodes().map(|(id, _)| *id).filter(|id| *id != self.settings.id);
            let (mut aware, silent): (BTreeSet<ReplicaId>, BTreeSet<ReplicaId>) =
                others.partition(|id| noted.get(id) == Some(&own));
            // A peer may have started between the two calls.
            let is_checked = checked.all.is_empty() || aware.is_subset(&checked.all);
            if !is_checked && !std::mem::replace(&mut has_checked_again, true) {
                continue;
            }
            aware.retain(|id| !checked.others.contains(id));
            aware.insert(self.settings.id);
            let has_waited = began.elapsed() >= SILENCE;
            if is_quorum(&aware, members.membership()) && (silent.is_empty() || has_waited) {
                // The first that is written from now on shows that it took part.
                lock(&self.log).generations.is_mark_due = true;
                self.discovery.forget_reported();
                return self.repair.confirm().then_some(noted);
            }
            if !checked.others.is_empty() {
                self.participation.warn(format!(
                    "its data contradicts that of members {:?}; start all members, so that a \
                     majority decides",
                    checked.others
                ));
            } else if has_waited {
                self.participation.warn(format!(
                    "waiting for a majority of the members to acknowledge this replica's restart; \
                     there is no answer from {silent:?}: start them"
                ));
            }
            sleep(RETRY_AFTER).await;
        }
        None
    }

    /// Has the store marked while it grows, and tells the others: those that were
    /// silent too, again and again.
    pub(crate) async fn go_on_announcing(self, mut noted: Noted) {
        let mut due = Instant::now() + MARK_EVERY;
        let (mut announced, mut reminded) = (self.generation(), Instant::now());
        loop {
            self.tick(TICK).await;
            let is_due = Instant::now() >= due;
            if is_due {
                due = Instant::now() + MARK_EVERY;
                lock(&self.log).generations.is_mark_due = true;
                // A member that has lost its store learns from an announcement where the others are.
                let contacts = self.contacts();
                noted.retain(|id, _| {
                    contacts.get(id).is_none_or(|contact| contact.silence < SILENCE)
                });
                if reminded.elapsed() >= REMIND_EVERY && self.leader() == Some(self.settings.id) {
                    reminded = Instant::now();
                    noted.clear();
                }
            }
            let own = self.generation();
            if own != announced || is_due {
                announced = own;
                if self.announce(&mut noted, self.longest_silence()).await.is_none() {
                    let Some(again) = self.enter().await else { return };
                    noted = again;
                }
            }
        }
    }

    /// A long election timeout means that members may be distant.
    fn longest_silence(&self) -> Duration {
        SILENCE.max(self.settings.election.1)
    }

    /// Tells the newest generation to all who have not noted it; `None` when that
    /// has ended the replica, or shown that it is stale.
    async fn announce(&self, noted: &mut Noted, timeout: Duration) -> Option<()> {
        let members = self.newest_members().await?;
        let own = self.generation();
        let left = members
            .nodes()
            .filter(|(id, _)| **id != self.settings.id && noted.get(*id) != Some(&own));
        let calls = left.map(async |(id, member)| {
            let call = Call::Announce(Announcement { generation: own, members: members.clone() });
            let reply = self.peers.call(*id, &member.peer_url, Lane::Members, call, timeout);
            (*id, reply.await)
        });
        let (me, mut learned) = (self.settings.id, Vec::new());
        for (id, reply) in join_all(calls).await {
            match reply {
                Ok(Reply::Announced { known, members: newest }) => {
                    self.hear(newest);
                    let of_this = known.get(&me).copied().unwrap_or_default();
                    if of_this == own || self.is_let_in_anyway() {
                        noted.insert(id, own);
                    } else if !self.generation().continues(of_this) {
                        let reports = self.reports_with(id, &members, timeout).await;
                        if reports.is_some_and(|(own, witness)| !may_refute(&witness, &own)) {
                            continue;
                        }
                        let (known, own) = (of_this.count, self.generation().count);
                        self.repair.handle(Event::Stale(Cause::OlderCopy {
                            witness: id,
                            known,
                            own,
                        }));
                        return None;
                    }
                    learned.extend(known.into_iter().filter(|(id, _)| *id != me));
                }
                Ok(_) | Err(_) if self.peers.has_ended() => return None,
                Ok(_) | Err(_) => {}
            }
        }
        let known = self.generations();
        learned.retain(|(id, one)| known.is_plausible(*id, *one) && known.is_new(*id, *one));
        match learned.is_empty() {
            true => Some(()),
            false => self.note_known(learned).await.ok().map(drop),
        }
    }

    pub(crate) fn is_let_in_anyway(&self) -> bool {
        let bugs = [Bug::OldCopyIsLetIn, Bug::EmptiedMemberIsLetIn];
        bugs.iter().any(|bug| is_planted(self.settings.bug, *bug))
    }

    /// Notes what another replica announces.
    pub(crate) async fn note_announced(
        &self,
        from: ReplicaId,
        Announcement { generation, members }: Announcement,
    ) -> Result<Reply, String> {
        // The caller goes on without this witness unless the response comes within its timeout.
        if !generation.continues(self.generations().of(from))
            && !Box::pin(self.report(from)).await.has_served
            && let Some((own, other)) =
                Box::pin(self.reports_with(from, &members, SILENCE / 3)).await
            && !may_refute(&own, &other)
        {
            return Err(format!("replica {} has another history", self.settings.id));
        }
        self.hear(members);
        let mut known = self.note_known(vec![(from, generation)]).await?;
        known.insert(self.settings.id, self.generation());
        let members = self.newest_members().await.ok_or(identity::reasons::REPLICA_STOPPED)?;
        Ok(Reply::Announced { known, members })
    }

    /// Notes generations of other members durably, and gives all that are known.
    async fn note_known(
        &self,
        told: Vec<(ReplicaId, Generation)>,
    ) -> Result<KnownGenerations, String> {
        let known = self.jobs.run(|done| Job::Note(told, done)).await;
        known.map_err(|error| error.to_string())
    }

    /// Keeps in mind which members another one knows, as long as this replica waits.
    fn hear(&self, members: StoredMembership) {
        if !self.peers.is_confirmed() {
            self.discovery.note_reported(members);
        }
    }

    /// The newest members that the log names or others have told; those that the
    /// replica was started with, where there are none yet. `None` when the replica
    /// has stopped.
    pub(crate) async fn newest_members(&self) -> Option<StoredMembership> {
        let in_log = match self.consensus.effective_membership().await {
            Ok(members) => members,
            Err(error) => {
                self.peers.end(End::Broken(error.to_string()));
                return None;
            }
        };
        let heard = self.discovery.reported();
        let newest = if heard.log_id() > in_log.log_id() { heard } else { in_log };
        if newest.nodes().next().is_some() {
            return Some(newest);
        }
        if let Some(reported) = self.reported_members() {
            return Some(reported);
        }
        let given = self.settings.members.iter();
        let member = |url: &String| Member { peer_url: url.clone(), nonce: None };
        let given: BTreeMap<ReplicaId, Member> =
            given.map(|(id, url)| (*id, member(url))).collect();
        let voters = given.keys().copied().collect();
        let founders = membership_of(vec![voters], given).expect("all voters are members");
        Some(StoredMembership::new(None, founders))
    }

    /// The members as others have reported them to a replica with a new store.
    fn reported_members(&self) -> Option<StoredMembership> {
        let Roster { voters, urls, .. } =
            Some(self.repair.roster()).filter(|it| it.since.is_some())?;
        let nodes = urls.into_iter().map(|(id, peer_url)| (id, Member { peer_url, nonce: None }));
        Some(StoredMembership::new(None, membership_of(voters, nodes.collect())?))
    }

    fn generation(&self) -> Generation {
        lock(&self.log).generations.own
    }
}
