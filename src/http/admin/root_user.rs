//! `--root-password-file`: a member with this flag creates root and enables authentication.
//!
//! Until that is done it admits only root, with that password, so that root can restore a backup.

use std::time::Duration;

use etcd_proto::{AuthUserGrantRoleRequest, Error, User};
use mvcc::{AuthChange, ROOT};
use os::spawn_background;
use raft::AUTH_LEVEL;
use service::{RepeatedWarning, V3};

use crate::http::ClientState;

const RETRY_AFTER: Duration = Duration::from_millis(200);

impl ClientState {
    /// Starts a task that enables authentication whenever it is off, except during a restore.
    pub(crate) fn require_users(&self) {
        let Some(v3) = self.service.v3().filter(|_| self.api().root_password_file.is_some()) else {
            return;
        };
        let (state, mut changes, mut warning) =
            (self.clone(), v3.auth_changes(), RepeatedWarning::default());
        spawn_background(async move {
            loop {
                while v3.awaits_users() {
                    if let Err(why) = state.obtain_users(&v3).await {
                        warning.say(&format!("{}: clients are rejected until {why}", state.node));
                    }
                    tokio::time::sleep(RETRY_AFTER).await;
                }
                let Ok(()) = changes.changed().await else { return };
            }
        });
    }

    /// Whether `--root-password-file` is set and authentication is still off. False during a
    /// restore if that file is readable, because root can then log in to run the restore.
    pub(crate) fn lacks_users(&self) -> bool {
        let Some(v3) = self.service.v3().filter(V3::awaits_users) else { return false };
        self.check_no_restore_began(true).is_ok() || v3.root_password().is_err()
    }

    /// Catches up, to learn whether the cluster has users, and enables authentication if it is off.
    /// The error completes the sentence "clients are rejected until ...".
    async fn obtain_users(&self, v3: &V3) -> Result<(), String> {
        self.restore_mark().await.map_err(|why| format!("this member has caught up: {why}"))?;
        if !v3.awaits_users() {
            return Ok(());
        }
        self.enable_authentication(v3).await.map_err(|why| format!("there are users: {why}"))
    }

    /// Creates root and enables authentication. Each step is idempotent, as other members may race.
    async fn enable_authentication(&self, v3: &V3) -> Result<(), String> {
        let file = v3.root_password().map_err(|why| format!("--root-password-file: {why}"))?;
        let text = |error: Error| error.to_string();
        self.check_not_restoring().await.map_err(|rejection| rejection.to_string())?;
        self.upgrader().require(AUTH_LEVEL).await.map_err(|error| error.to_string())?;
        let hash = v3.password_hash(file.password().into(), Vec::new()).await.map_err(text)?;
        let mut is_set = false;
        for password in file.readings() {
            is_set |= v3.has_password(ROOT, password, &hash).await.map_err(text)?;
        }
        let user = User { name: ROOT.into(), password: hash, ..User::default() };
        let changes = [
            Some(AuthChange::AddUser(user.clone())),
            (!is_set && v3.auth().account(ROOT).is_ok()).then_some(AuthChange::SetPassword(user)),
            Some(AuthChange::AddRole(ROOT.into())),
            Some(AuthChange::GrantRole(AuthUserGrantRoleRequest {
                user: ROOT.into(),
                role: ROOT.into(),
            })),
            Some(AuthChange::SetEnabled(true)),
        ];
        for change in changes.into_iter().flatten().take_while(|_| v3.awaits_users()) {
            match v3.execute(change.into()).await {
                Ok(_) | Err(Error::UserExists | Error::RoleExists) => {}
                Err(error) => return Err(text(error)),
            }
        }
        Ok(())
    }
}
