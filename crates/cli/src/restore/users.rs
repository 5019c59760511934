//! etcd's users and roles in a restore.
//!
//! They are sent first, but the cluster activates them only when it admits clients again. So the
//! restore's own requests are not denied, and the keys of an aborted restore are still protected.

use backup::Entry;
use os::terminal::warn;
use serde::Deserialize;

use crate::error::ControlError;

/// The maximum total size of users and roles that a cluster can store.
const MAX_BYTES: usize = 8 << 20;

/// The current authentication mode of a cluster that can restore users.
#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Authentication {
    Disabled,
    Enabled,
    UsersFile,
}

#[derive(Default)]
pub struct Users {
    entries: Vec<Entry>,
    bytes: usize,
    /// Whether authentication was enabled, and the auth revision.
    state: Option<(bool, u64)>,
}

impl Users {
    pub fn add(&mut self, entry: &Entry) -> Result<(), ControlError> {
        self.bytes += entry.size_bytes();
        if self.bytes > MAX_BYTES {
            return Err(ControlError::Arguments(format!(
                "users and roles exceed {MAX_BYTES} bytes"
            )));
        }
        match *entry {
            Entry::Auth { enabled, revision } => self.state = Some((enabled, revision)),
            _ => self.entries.push(entry.clone()),
        }
        Ok(())
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.state.is_some_and(|(enabled, _)| enabled)
    }

    /// Drops the users and roles, with a warning, unless the target accepts them. Unless
    /// `allows_open`, it fails if they have authentication enabled and the target cannot store
    /// them.
    pub(crate) fn fit(
        &mut self,
        target: Option<Authentication>,
        allows_open: bool,
    ) -> Result<(), ControlError> {
        let why = match target {
            None if self.is_enabled() && !allows_open => {
                return Err(ControlError::Refused(
                    "the backup has authentication enabled, which needs a gryadka Raft cluster at \
                     feature level 3 and the admin role. No key was written. To restore the keys \
                     without the users, add --allow-open"
                        .into(),
                ));
            }
            None => "they need a gryadka Raft cluster at feature level 3",
            Some(Authentication::UsersFile) => "the cluster has a users file",
            Some(Authentication::Enabled) if !self.is_enabled() => {
                "the cluster has authentication enabled, and the backup does not"
            }
            Some(Authentication::Enabled | Authentication::Disabled) => return Ok(()),
        };
        self.leave_out(why);
        Ok(())
    }

    /// Drops the users and roles, and says why if there are any.
    pub(crate) fn leave_out(&mut self, why: &str) {
        if std::mem::take(self).entries().next().is_some() {
            warn(format!("warning: the backup's users and roles are left out: {why}"));
        }
    }

    /// Returns the entries in the order in which they are sent.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Entry> {
        let state = self.state.or((!self.entries.is_empty()).then_some((false, 1)));
        let last = state.map(|(enabled, revision)| Entry::Auth { enabled, revision });
        self.entries.iter().cloned().chain(last)
    }
}
