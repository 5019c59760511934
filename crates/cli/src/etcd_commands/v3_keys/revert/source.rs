//! Where the past keys of a revert come from.

use std::io;

use etcd_proto::ResponseHeader;
use os::terminal::warn;

use crate::keyspace::v3::when::When;
use crate::restore::revert_source::RevertSource;
use crate::restore::saved_keys::Draft;

pub struct Source {
    pub revision: i64,
    pub origin: Origin,
}

pub enum Origin {
    History {
        kept: RevertSource,
        /// A draft file of the past keys, which `keep` saves so that a revert can be resumed.
        copy: Option<Box<io::Result<Draft>>>,
        /// Whether an earlier run has begun to write.
        has_begun: bool,
    },
    /// The revision is compacted, and the keys come from the file that an earlier run saved.
    Resumed(RevertSource),
    /// A file or an archive, with the ID of its cluster if it names one.
    File(Option<u64>),
}

impl Source {
    /// Warns if a file does not seem to come from this cluster.
    pub(crate) fn check_origin(&self, present: ResponseHeader) {
        let Origin::File(cluster_id) = self.origin else { return };
        let why = match cluster_id {
            Some(id) if id != present.cluster_id => {
                format!("cluster {id:x}, but this is cluster {:x}", present.cluster_id)
            }
            _ if self.revision > present.revision => {
                format!("revision {}, which this cluster has not reached", self.revision)
            }
            Some(_) => return,
            None => return warn("note: a snapshot does not name the cluster that it comes from"),
        };
        warn(format!("warning: the keys come from {why}"));
    }

    /// Whether the target revision must stay in the history during the revert. A resumed revert
    /// does not need it: its keys are saved, and it must be able to finish.
    pub(crate) fn needs_history(&self) -> bool {
        matches!(&self.origin, Origin::History { has_begun: false, .. })
    }

    /// Saves the copy of the past keys, if there is one, so that an interrupted revert can resume.
    pub(crate) fn keep(&mut self, to: Option<When>) {
        if let Origin::History { kept, copy, .. } = &mut self.origin
            && let Some(copy) = copy.take()
        {
            kept.save(*copy, to);
        }
    }

    /// Removes the saved keys of a finished revert.
    pub fn release(self) {
        if let Origin::History { kept, .. } | Origin::Resumed(kept) = self.origin {
            kept.remove();
        }
    }
}
