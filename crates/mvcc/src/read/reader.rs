//! `Reader`, which reads a point-in-time view (`ReadView`) of the keyspace within a memory budget.

use bytes::Bytes;
use etcd_proto::Error;
use etcd_proto::times::{TimesRequest, TimesResponse};

use crate::auth::{Auth, AuthData, Slot};
use crate::machine::ReadView;
use crate::read::query::{MAX_BUDGET_BYTES, Query};
use crate::rows::{Lease, Rows};

/// The keys and their history as of one [`ReadView`]. It delays physical compaction: drop it soon.
pub struct Reader {
    moment: ReadView,
    rows: Box<dyn Rows + Send + Sync>,
    budget_bytes: usize,
    spare_work_bytes: usize,
}

impl Reader {
    /// Creates a reader. `rows` must not change, and must be no older than `moment`.
    pub fn new(moment: ReadView, rows: impl Rows + Send + Sync + 'static) -> Self {
        Reader { moment, rows: Box::new(rows), budget_bytes: MAX_BUDGET_BYTES, spare_work_bytes: 0 }
    }

    /// Makes each read fail with [`Error::ResponseTooLarge`] rather than handle more than
    /// about this many bytes. The default and maximum is 2 GiB.
    pub fn set_budget(&mut self, bytes: usize) {
        self.budget_bytes = bytes.min(MAX_BUDGET_BYTES);
    }

    /// Gives scanning a separate 2 GiB allowance, so that the budget limits only a read's memory.
    pub fn allow_long_scans(&mut self) {
        self.spare_work_bytes = MAX_BUDGET_BYTES;
    }

    /// Fails with `ResponseTooLarge` if `bytes` exceeds the budget.
    pub fn check_budget(&self, bytes: usize) -> Result<(), Error> {
        self.query().charge(bytes)
    }

    /// The newest readable revision.
    pub fn revision(&self) -> i64 {
        self.moment.status().revision
    }

    /// The oldest readable revision; -1 before the first compaction.
    pub fn compacted(&self) -> i64 {
        self.moment.status().compacted
    }

    /// Looks up a lease. Leases are not versioned, so the result may be newer than this reader.
    pub fn lease(&self, id: i64) -> Option<Lease> {
        self.moment.index().lease(id)
    }

    /// All leases. As with [`Reader::lease`], they may be newer than this reader.
    pub fn leases(&self) -> Vec<Lease> {
        self.moment.index().read().leases.to_vec()
    }

    /// Iterates over all leases, without copying them all.
    pub fn each_lease(&self) -> impl Iterator<Item = Lease> {
        let after = move |id| self.moment.index().read().leases.after(id);
        std::iter::successors(after(None), move |lease| after(Some(lease.id)))
    }

    /// The keys of a lease, in order. They may be newer than this reader, like the lease itself.
    pub fn lease_keys(&self, id: i64) -> Vec<Bytes> {
        self.iter_lease_keys(id).map(Bytes::from).collect()
    }

    /// Iterates over the keys of a lease, without copying them all.
    pub fn iter_lease_keys(&self, id: i64) -> impl Iterator<Item = Vec<u8>> {
        self.moment.index().attached(id)
    }

    /// Returns the stored times of revisions. A later compaction may have removed the oldest ones.
    pub fn times(&self, request: TimesRequest) -> TimesResponse {
        self.moment.index().read().times.find(request, self.compacted(), self.revision())
    }

    /// The users and roles as of this reader's point-in-time view.
    pub fn auth(&self) -> &Auth {
        self.moment.auth()
    }

    /// The users and roles as of the same state that [`Reader::export`] reads.
    pub fn export_auth(&self) -> Result<AuthData, Error> {
        Ok(Auth::load(&*self.rows, Slot::Active)?.data())
    }

    pub(crate) fn query(&self) -> Query<'_> {
        let Reader { budget_bytes, spare_work_bytes, .. } = *self;
        Query { index: self.moment.index(), rows: &*self.rows, budget_bytes, spare_work_bytes }
    }
}
