//! Whether a cluster that calls an empty replica is its own. Another cluster may have had its URL.
//!
//! A name tells clusters apart before their calls arrive here. Without one, the replica needs a
//! second sign in its flags.

use std::time::Duration;

use tokio::time::Instant;

use crate::message::Identity;
use crate::planted::ShortcutBug;
use crate::repair::reports::{RepairCall, RepairReply};
use crate::replica::Replica;
use identity::{ClusterId, FeatureLevel, ReplicaId};

/// How long the calls of another cluster are ignored. The member that responded may have lagged.
const DISREGARD_TIME: Duration = Duration::from_secs(10);
/// How releases up to 0.5.0 reject [`RepairCall::Retired`].
const UNREADABLE: &str = "not a valid peer message";

impl Replica {
    /// Drops the responses of members that only a caller has named, unless their cluster shows a
    /// second sign.
    pub(super) async fn drop_strangers(&self, answers: &mut Vec<(ReplicaId, Option<Identity>)>) {
        let (me, given, asked) = (self.settings.id, &self.settings.members, self.seed_members());
        let announced = self.discovery.announced();
        let is_given = |id: &ReplicaId| given.get(id) == asked.get(id);
        // Flags that list only itself, or that ask to join, can say nothing more.
        if self.options.trusts_callers
            || self.settings.joins
            || given.len() == 1
            || self.peers.cluster().get().is_some()
            || given.iter().any(|(id, url)| *id != me && announced.get(id) == Some(url))
            || ShortcutBug::TrustsAnyCaller.is_planted()
        {
            return;
        }
        // If its founders had these URLs too, it shares the flags.
        let mut identities = answers.iter().filter_map(|(_, identity)| identity.as_ref());
        let had_other_urls = identities.any(|it| it.founders.keys().eq(given.keys()));
        let (mut foreign, mut is_older) = (None, false);
        for (id, identity) in answers.iter().filter(|(id, _)| !is_given(id)) {
            let Some(identity @ Identity { cluster: Some(cluster), .. }) = identity else {
                continue;
            };
            let Some(url) = asked.get(id) else { continue };
            if self.shares_flags_with(*cluster, identity) {
                return;
            }
            let timeout = self.election_timeout();
            match self.ask(*cluster, (*id, url), RepairCall::Retired, timeout).await {
                Ok((RepairReply::Retired(retired), _)) => {
                    // Peers that it still lists may have moved. IDs alone are too common to be a sign.
                    let peers = || given.keys().filter(|id| **id != me);
                    let has_moved = |id| announced.contains_key(id) && !had_other_urls;
                    if peers().any(|id| retired.contains(id))
                        && peers().all(|id| retired.contains(id) || has_moved(id))
                    {
                        return;
                    }
                    foreign = Some(*cluster);
                }
                Err(why) if why.contains(UNREADABLE) => is_older = true,
                Ok(_) | Err(_) => {}
            }
        }
        // An earlier release cannot tell, and a repair must not wait for its upgrade.
        if is_older && foreign.is_none() {
            return;
        }
        answers.retain(|(id, _)| given.contains_key(id));
        answers.iter_mut().filter(|(id, _)| !is_given(id)).for_each(|(_, it)| *it = None);
        if let Some(cluster) = foreign {
            log::warn!(
                "replica {me}: cluster {cluster}, with the members {announced:?}, calls this \
                 replica's URL, but has none of the peers in its flags, so it is ignored; to join \
                 that cluster on purpose, start this replica with those members"
            );
            self.discovery.disregard(cluster, Instant::now() + DISREGARD_TIME);
        }
    }

    /// Whether a member was started with the same list, or its cluster was bootstrapped with it.
    fn shares_flags_with(&self, cluster: ClusterId, other: &Identity) -> bool {
        FeatureLevel::supported().any(|level| self.founding(level) == other.started_with)
            || self.founding_level(cluster, &other.founders).is_some()
    }
}
