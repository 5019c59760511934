//! Decides whether a data directory belongs to a current member, a removed one or another cluster.
//! In Kubernetes, volumes outlive their members, so `gryadkactl` runs this in each pod. It then
//! starts the server, which calls [`plan`](super::plan).
//!
//! The member ID on a volume decides whose it is. URLs change, so they prove nothing here.

use std::collections::BTreeSet;

use crate::{ClusterId, ReplicaId};

/// The identity that a data directory records. A field that cannot be read is `None`.
#[derive(Clone, Copy, Debug)]
pub struct Stored {
    pub cluster: Option<ClusterId>,
    pub id: Option<ReplicaId>,
    pub has_store: bool,
}

/// The cluster's membership, as confirmed by a quorum.
#[derive(Clone, Debug)]
pub struct Listing {
    pub cluster: ClusterId,
    /// The members whose data the cluster may still rely on.
    pub ids: BTreeSet<ReplicaId>,
    pub place: ListedMember,
}

/// The member, if any, that the cluster lists under the name of this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedMember {
    /// The cluster lists no member under this name.
    Nothing,
    /// A member that has never run.
    Added,
    /// A Raft member that has run, or any CASPaxos acceptor.
    Started,
}

/// What to do with the directory. To *set it aside* is to move its data away and start empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryStatus {
    /// The server starts on the directory as it is, and its own plan decides the rest.
    Resume,
    /// The directory is empty and no cluster responds, so the server starts and may bootstrap one.
    Bootstrap,
    /// The directory is empty and the cluster lists this host, so the server starts and joins it.
    Join,
    /// The cluster has to add the member first.
    Wait,
    /// The directory is a removed member's, or has no store. It is set aside, and may be deleted
    /// once the new member is healthy.
    Former,
    /// The directory is set aside permanently, because it may belong to another cluster.
    Foreign,
}

/// Decides how the directory relates to the cluster. `stored` is `None` for an empty directory, and
/// `listing` is `None` if no quorum responds. Without a `listing`, it is never set aside.
pub fn standing(stored: Option<Stored>, listing: Option<&Listing>) -> DirectoryStatus {
    let (stored, Listing { cluster, ids, place }) = match (stored, listing) {
        (None, None) => return DirectoryStatus::Bootstrap,
        (Some(_), None) => return DirectoryStatus::Resume,
        (None, Some(listing)) if listing.place == ListedMember::Nothing => {
            return DirectoryStatus::Wait;
        }
        (None, Some(_)) => return DirectoryStatus::Join,
        (Some(stored), Some(listing)) => (stored, listing),
    };
    let is_own = stored.cluster == Some(*cluster);
    let is_listed = stored.id.is_some_and(|id| ids.contains(&id));
    let was_removed = is_own && stored.id.is_some() && !is_listed;
    // Data that the cluster may rely on must stay in place. That is so in two cases:
    //
    // - The directory has a listed member's ID, and does not name another cluster. A member that is
    //   still joining has no cluster ID yet.
    // - The cluster counts on a started member at this host, and the directory is not provably a
    //   removed member's. If it is unreadable or the wrong volume, the server decides about it.
    if is_listed && (is_own || stored.cluster.is_none())
        || *place == ListedMember::Started && !was_removed
    {
        DirectoryStatus::Resume
    } else if was_removed || !stored.has_store {
        DirectoryStatus::Former
    } else {
        DirectoryStatus::Foreign
    }
}

#[cfg(test)]
mod tests {
    use super::DirectoryStatus::{Bootstrap, Foreign, Former, Join, Resume, Wait};
    use super::ListedMember::{Added, Nothing, Started};
    use super::*;

    #[test]
    fn a_volume_is_judged_by_its_member_id() {
        // The cluster has the ID 7 and the members 1 and 2. A 0 stands for what cannot be read.
        for (what, stored, place, expected) in [
            ("a first start", None, None, Bootstrap),
            ("a restart of all", Some((7, 3)), None, Resume),
            ("a restart", Some((7, 1)), Some(Started), Resume),
            ("a new URL or name", Some((7, 1)), Some(Nothing), Resume),
            ("a restart while it joins", Some((0, 1)), Some(Added), Resume),
            ("a lost volume", None, Some(Started), Join),
            ("a new pod", None, Some(Nothing), Wait),
            ("the same, once added", None, Some(Added), Join),
            ("a removed member", Some((7, 3)), Some(Nothing), Former),
            ("the same, added again", Some((7, 3)), Some(Added), Former),
            ("an old copy of such a volume", Some((7, 3)), Some(Started), Former),
            ("a member's unreadable files", Some((7, 0)), Some(Started), Resume),
            ("unreadable files of nobody", Some((7, 0)), Some(Nothing), Foreign),
            ("the time before a recovery", Some((8, 1)), Some(Nothing), Foreign),
            ("a member on the wrong volume", Some((8, 3)), Some(Started), Resume),
        ] {
            let stored = stored.map(|(cluster, id)| Stored {
                cluster: ClusterId::new(cluster),
                id: Some(id).filter(|id| *id != 0),
                has_store: true,
            });
            let cluster = ClusterId::new(7).unwrap();
            let listing = place.map(|place| Listing { cluster, ids: [1, 2].into(), place });
            assert_eq!(standing(stored, listing.as_ref()), expected, "{what}");
        }
    }
}
