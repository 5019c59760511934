//! The model's users and alarms. A user has the root role, or no permission at all.

use std::collections::{BTreeMap, BTreeSet};

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{AlarmRequest, AlarmType};
use mvcc::{AuthChange, Command, Proposal};

/// The name of a user and of a role.
pub const ROOT: &str = "root";
/// The user who runs transactions.
pub const USER: &str = "client";

#[derive(Default)]
pub struct Access {
    is_enabled: bool,
    /// Whether each user has the root role.
    users: BTreeMap<String, bool>,
    pub alarms: BTreeSet<AlarmType>,
}

impl Access {
    /// Whether authentication can be enabled.
    pub fn has_users(&self) -> bool {
        self.is_root(ROOT) && self.users.contains_key(USER)
    }

    fn is_root(&self, name: &str) -> bool {
        self.users.get(name) == Some(&true)
    }

    pub fn admits(&self, proposal: &Proposal, command: &Command) -> bool {
        let principal = proposal.principal().expect("it is valid");
        // Only the transactions of users have a failure branch, and no member may vouch for them.
        let is_users = matches!(command, Command::Txn(txn) if !txn.failure.is_empty());
        let is_permitted =
            !self.is_enabled || (principal.is_member && !is_users) || self.is_root(&principal.name);
        let is_alarmed = self.alarms.contains(&AlarmType::Corrupt)
            || (self.alarms.contains(&AlarmType::Nospace) && proposal.may_grow());
        match command {
            Command::CountDown(_) => true,
            Command::Auth(_) | Command::Alarm(_) | Command::Renew(_) => is_permitted,
            _ => is_permitted && !is_alarmed,
        }
    }

    pub fn change(&mut self, change: AuthChange) {
        match change {
            AuthChange::SetEnabled(is_enabled) => self.is_enabled = is_enabled,
            AuthChange::AddUser(user) => {
                self.users.entry(String::from_utf8_lossy(&user.name).into()).or_default();
            }
            AuthChange::GrantRole(it) => _ = self.users.entry(it.user).and_modify(|it| *it = true),
            AuthChange::RevokeRole(it) => _ = self.users.insert(it.name, false),
            other => unreachable!("no operator sends {other:?}"),
        }
    }

    pub fn set_alarm(&mut self, request: &AlarmRequest) {
        match request.action() {
            AlarmAction::Activate => self.alarms.insert(request.alarm()),
            _ => self.alarms.remove(&request.alarm()),
        };
    }
}
