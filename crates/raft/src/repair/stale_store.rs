//! Detects stale copies of a store: a replica participates only after the other members have
//! confirmed that its data is current.
//!
//! An older copy of a data directory, or a store that lost the end of its log, has forgotten votes
//! and acknowledged entries (figure 2 of the paper: persistent state). A quorum that includes it
//! can elect a leader that lacks committed entries. So a starting replica announces the
//! [`Generation`] of its store. Each other member records that durably, and responds with the
//! generations it knows. If a member knows a later generation, or a different one with the same
//! count, data has been lost: the replica stops, or is [repaired](crate::repair).
//!
//! The replica participates once a quorum that includes it has recorded the generation, and every
//! other member has either done so or been unresponsive for a moment. Its own log may be old, so
//! the quorum is counted in the newest membership that it or any responding member knows.
//! Unresponsive members get the announcement later. While the log grows, the store is *marked* with
//! a new generation about once a second. That is announced too, so a copy of a running member is
//! detected.
//!
//! Responses carry the known generations of all members. So a member that is new, or was down,
//! learns what its peers know before it participates.
//!
//! A copy goes undetected if no member that responds before the replica participates has recorded a
//! later generation, or if it dates from when the member was the only voter. A copy that only lacks
//! writes made within about a second after its last mark also goes undetected.
//!
//! The newest data may be rejected too. A peer that is new, or was down, can record a copy's
//! generation. The newest data has the same count if it has only been opened since the copy was
//! taken, and the peer cannot distinguish the two. Even a learner that is starting must record
//! every generation in full, because it may be the only peer that hears of the newest one.
//!
//! Start at `enter`, which a starting replica calls. A *fenced* replica may have lost data, and
//! must be repaired before it announces.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use identity::ReplicaId;
use identity::generation::Generation;
use os::lock;
use tokio::time::{Instant, sleep};

use super::divergence::Divergence;
use super::fence::Fence;
use crate::condition::Event;
use crate::condition::cause::Cause;
use crate::core::Core;
use crate::discovery::Discovery;
use crate::discovery::reports::Reporter;
use crate::message::{Announcement, Call, Lane, Reply};
use crate::storage::job::Job;
use crate::transport::reachability::is_quorum;
use crate::trust::Trust;
use crate::trust::history::may_refute;
use crate::types::generations::KnownGenerations;

/// How long a replica waits for unresponsive members before it participates without them.
const SILENCE: Duration = Duration::from_millis(300);
/// The pause between announcements while a starting replica waits for a quorum to record one.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// The interval between new generations of a growing store, and between retried announcements.
const MARK_EVERY: Duration = Duration::from_secs(1);
/// How often to check whether the store has a new generation.
const TICK: Duration = Duration::from_millis(100);
/// How often a leader repeats its announcement to members that have already recorded it. A member
/// that was reverted to an old copy may know no current member, and so could not call one itself.
const REMIND_EVERY: Duration = Duration::from_secs(10);

/// The generation of this replica that each other member has recorded.
type RecordedGenerations = BTreeMap<ReplicaId, Generation>;

/// Announces the generations of this replica's store, and records those of its peers.
pub struct Announcer {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
    pub discovery: Arc<Discovery>,
    pub reporter: Arc<Reporter>,
    pub divergence: Arc<Divergence>,
    pub fence: Arc<Fence>,
}

impl Announcer {
    /// Waits until this replica may participate. Returns `None` if it has stopped.
    pub(crate) async fn enter(&self) -> Option<RecordedGenerations> {
        while self.fence.pass_fence().await {
            if let Some(noted) = self.announce_until_confirmed().await {
                tokio::task::spawn_local(self.fence.clone().reach_floor());
                return Some(noted);
            }
            // Retry only if the store is stale and awaits repair. Otherwise, storage has stopped.
            self.trust.is_fenced().then_some(())?;
        }
        None
    }

    /// Announces this replica until it may participate. Returns `None` if it stops or is stale.
    async fn announce_until_confirmed(&self) -> Option<RecordedGenerations> {
        let (began, mut noted) = (Instant::now(), RecordedGenerations::new());
        self.core
            .participation
            .set_reason("announcing this replica's restart to the other members".into());
        let mut has_checked_again = false;
        while !self.core.peers.has_ended() {
            // Short at first, so that one unresponsive member hardly delays the start.
            let timeout = began.elapsed().clamp(SILENCE, self.longest_silence());
            let checked = match self.divergence.check_start(timeout).await {
                Ok(checked) => checked,
                Err(why) => {
                    self.core.participation.warn(why);
                    sleep(RETRY_AFTER).await;
                    continue;
                }
            };
            self.announce(&mut noted, timeout).await?;
            let members = self.discovery.newest_members().await?;
            let own = self.generation();
            let others = members.nodes().map(|(id, _)| *id).filter(|id| *id != self.core.id);
            let (mut aware, silent): (BTreeSet<ReplicaId>, BTreeSet<ReplicaId>) =
                others.partition(|id| noted.get(id) == Some(&own));
            // `aware` members have recorded this generation. If one of them was not yet running
            // when `check_start` ran, repeat that check once. Members whose history contradicts
            // this replica's (`checked.others`) do not count towards the quorum.
            let is_checked = checked.all.is_empty() || aware.is_subset(&checked.all);
            if !is_checked && !std::mem::replace(&mut has_checked_again, true) {
                continue;
            }
            aware.retain(|id| !checked.others.contains(id));
            aware.insert(self.core.id);
            let has_waited = began.elapsed() >= SILENCE;
            if is_quorum(&aware, members.membership()) && (silent.is_empty() || has_waited) {
                // Advance the generation with the next vote or entry, to make earlier copies stale.
                lock(&self.core.log).generations.is_mark_due = true;
                self.discovery.knowledge.forget_reported();
                return self.trust.confirm().then_some(noted);
            }
            if !checked.others.is_empty() {
                self.core.participation.warn(format!(
                    "its data contradicts that of members {:?}; start all members, so that a \
                     majority decides",
                    checked.others
                ));
            } else if has_waited {
                self.core.participation.warn(format!(
                    "waiting for a majority of the members to acknowledge this replica's restart; \
                     there is no answer from {silent:?}: start them"
                ));
            }
            sleep(RETRY_AFTER).await;
        }
        None
    }

    /// Advances the store's generation about once a second while the log grows, and announces each
    /// generation. Keeps retrying unresponsive members.
    pub(crate) async fn go_on_announcing(self: Arc<Self>, mut noted: RecordedGenerations) {
        let mut due = Instant::now() + MARK_EVERY;
        let (mut announced, mut reminded) = (self.generation(), Instant::now());
        loop {
            self.core.tick(TICK).await;
            let is_due = Instant::now() >= due;
            if is_due {
                due = Instant::now() + MARK_EVERY;
                lock(&self.core.log).generations.is_mark_due = true;
                // Announce again to unresponsive members: one may have lost our generation.
                let contacts = self.core.contacts();
                noted.retain(|id, _| {
                    contacts.get(id).is_none_or(|contact| contact.silence < SILENCE)
                });
                if reminded.elapsed() >= REMIND_EVERY && self.core.leads() {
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

    /// The timeout of an announcement. A long election timeout means that members may be distant.
    fn longest_silence(&self) -> Duration {
        SILENCE.max(self.core.settings.election.max)
    }

    /// Announces the newest generation to all members that have not recorded it. Returns `None` if
    /// the replica has stopped, or turns out to be stale.
    async fn announce(&self, noted: &mut RecordedGenerations, timeout: Duration) -> Option<()> {
        let members = self.discovery.newest_members().await?;
        let own = self.generation();
        let left =
            members.nodes().filter(|(id, _)| **id != self.core.id && noted.get(*id) != Some(&own));
        let calls = left.map(async |(id, member)| {
            let call = Call::Announce(Announcement { generation: own, members: members.clone() });
            let reply = self.core.peers.call(*id, &member.peer_url, Lane::Members, call, timeout);
            (*id, reply.await)
        });
        let (me, mut learned) = (self.core.id, Vec::new());
        for (id, reply) in join_all(calls).await {
            match reply {
                Ok(Reply::Announced { known, members: newest }) => {
                    self.discovery.hear(newest);
                    let of_this = known.get(&me).copied().unwrap_or_default();
                    // A generation `continues` another if it is the same or has a higher count. If
                    // ours does not continue the peer's record, this store is stale, unless the
                    // peer may not refute it (see `note_announced`). `is_let_in_anyway` is true
                    // only in tests of deliberate bugs.
                    if of_this == own || self.core.is_let_in_anyway() {
                        noted.insert(id, own);
                    } else if !self.generation().continues(of_this) {
                        let reports = self.reporter.reports_with(id, &members, timeout).await;
                        if reports.is_some_and(|(own, witness)| !may_refute(&witness, &own)) {
                            continue;
                        }
                        let (known, own) = (of_this.count, self.generation().count);
                        let cause = Cause::OlderCopy { witness: id, known, own };
                        self.trust.handle(Event::Stale(cause));
                        return None;
                    }
                    learned.extend(known.into_iter().filter(|(id, _)| *id != me));
                }
                Ok(_) | Err(_) if self.core.peers.has_ended() => return None,
                Ok(_) | Err(_) => {}
            }
        }
        let known = self.core.generations();
        learned.retain(|(id, one)| known.is_plausible(*id, *one) && known.is_new(*id, *one));
        match learned.is_empty() {
            true => Some(()),
            false => self.note_known(learned).await.ok().map(drop),
        }
    }

    /// Records another replica's announcement, and responds with what this replica knows.
    pub(crate) async fn note_announced(
        &self,
        from: ReplicaId,
        Announcement { generation, members }: Announcement,
    ) -> Result<Reply, String> {
        // The sender looks stale if its generation does not continue the recorded one. But this
        // replica may not refute it if their applied entries conflict and this log has not changed
        // since the start (`has_served`): this store may be a fork that knows abandoned
        // generations. Then fail the call. The comparison has a short timeout, since the sender
        // will not wait long.
        if !generation.continues(self.core.generations().of(from))
            && !Box::pin(self.reporter.report(from)).await.has_served
            && let Some((own, other)) =
                Box::pin(self.reporter.reports_with(from, &members, SILENCE / 3)).await
            && !may_refute(&own, &other)
        {
            return Err(format!("replica {} has another history", self.core.id));
        }
        self.discovery.hear(members);
        let mut known = self.note_known(vec![(from, generation)]).await?;
        known.insert(self.core.id, self.generation());
        let members = self.discovery.newest_members().await.ok_or("the replica has stopped")?;
        Ok(Reply::Announced { known, members })
    }

    /// Durably records generations of other members, and returns all known generations.
    async fn note_known(
        &self,
        reported: Vec<(ReplicaId, Generation)>,
    ) -> Result<KnownGenerations, String> {
        let known = self.core.jobs.run(|done| Job::Note(reported, done)).await;
        known.map_err(|error| error.to_string())
    }

    fn generation(&self) -> Generation {
        lock(&self.core.log).generations.own
    }
}
