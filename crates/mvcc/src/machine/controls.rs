//! The state that decides whether a command may run: users, roles and alarms.

use std::sync::Arc;

use etcd_proto::Error;

use crate::auth::{Auth, Slot};
use crate::machine::alarms::Alarms;
use crate::rows::{RowWrite, Rows};

/// The users, roles and alarms. Clones share each component until it changes.
#[derive(Clone, Default)]
pub struct Controls {
    pub auth: Arc<Auth>,
    /// The users and roles of an unfinished restore.
    pub staged: Arc<Auth>,
    pub alarms: Arc<Alarms>,
}

impl Controls {
    pub fn load(rows: &dyn Rows) -> Result<Self, Error> {
        Ok(Controls {
            auth: Auth::load(rows, Slot::Active)?.into(),
            staged: Auth::load(rows, Slot::Staged)?.into(),
            alarms: Alarms::load(rows)?.into(),
        })
    }

    /// The writes that turn the rows of an earlier clone into the rows of this state.
    pub(crate) fn writes_since(&self, before: &Controls) -> Vec<RowWrite> {
        let mut writes =
            Vec::from_iter((self.alarms != before.alarms).then(|| self.alarms.write()));
        for (slot, old, new) in
            [(Slot::Active, &before.auth, &self.auth), (Slot::Staged, &before.staged, &self.staged)]
        {
            if !Arc::ptr_eq(old, new) {
                writes.extend(new.writes_since(old, slot));
            }
        }
        writes
    }
}
