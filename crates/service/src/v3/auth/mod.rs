//! Authenticates etcd v3 clients and checks their permissions, as etcd's Auth service does. A `V3`
//! handle acts either for a client (`acting_for`) or for the cluster member itself, which may do
//! everything. Start at `admit_login`.
//!
//! A *principal* is the identity behind a request, and its *epoch* is the version of its password.
//! To *catch up* is to wait until this replica has applied all acknowledged writes.
//!
//! The state machine checks the permissions of writes, and reads are checked against the state that
//! they read. The checks here only reject unauthorized clients early, after trying to catch up.

pub(crate) mod login;
mod password_file;
pub(crate) mod passwords;
mod tokens;

use std::sync::Arc;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use login::Login;
use mvcc::{Auth, AuthChange, Principal, Proposal, Rights};
use password_file::PasswordFile;
use passwords::check_hash;
use tokio::sync::watch;

use super::{Caller, V3};

/// etcd's error text for a password login by a user without a password. It has no gRPC code.
const NO_PASSWORD: &str = "auth: authentication failed, password was given for no password user";

static MEMBER: Principal = Principal { name: String::new(), epoch: 0, is_member: true };

impl V3 {
    /// A handle whose requests have the permissions of a client.
    pub fn acting_for(&self, login: Login) -> V3 {
        let caller = Caller::Client(Arc::new(login));
        V3 { member: self.member.clone(), caller, encoding: self.encoding }
    }

    pub(super) fn as_member(&self) -> V3 {
        V3 { member: self.member.clone(), caller: Caller::Member, encoding: self.encoding }
    }

    /// The users and roles that this replica has applied.
    pub fn auth(&self) -> Arc<Auth> {
        self.replica().state().pin_v3().auth().clone()
    }

    /// Whether `--root-password-file` is set, but authentication has not been enabled yet.
    pub fn awaits_users(&self) -> bool {
        self.api().root_password_file.is_some() && !self.auth().is_enabled()
    }

    pub fn requires_login(&self) -> bool {
        self.api().root_password_file.is_some() || self.auth().is_enabled()
    }

    /// Reads the current contents of `--root-password-file`.
    pub fn root_password(&self) -> Result<PasswordFile, String> {
        let path = self.api().root_password_file.as_ref();
        PasswordFile::read(path.ok_or("there is no password file")?)
    }

    /// Signals when users or roles may have changed.
    pub fn auth_changes(&self) -> watch::Receiver<()> {
        self.member.feed.auth_changes.subscribe()
    }

    pub fn principal(&self) -> &Principal {
        match &self.caller {
            Caller::Member => &MEMBER,
            Caller::Client(login) => login.principal(),
        }
    }

    pub fn rights<'a>(&self, auth: &'a Auth) -> Result<Rights<'a>, Error> {
        auth.rights(self.principal())
    }

    /// Whether the client's identity still meets its call's `Requirement`, as far as is known here.
    pub fn check_login(&self) -> Result<(), Error> {
        match &self.caller {
            Caller::Client(login) if self.awaits_users() => {
                login.check_first_root(|| self.root_password().ok())
            }
            Caller::Client(login) => login.check(&self.auth()),
            Caller::Member => Ok(()),
        }
    }

    /// Whether the client may read a range, as far as this member knows.
    pub fn check_read(&self, key: &[u8], range_end: &[u8]) -> Result<(), Error> {
        self.rights(&self.auth())?.check_read(key, range_end)
    }

    /// Verifies the client's credentials and runs `check`. On a failure, catches up and retries.
    pub async fn confirm(&self, check: impl Fn(&V3) -> Result<(), Error>) -> Result<(), Error> {
        let attempt = async || self.prove().await.and_then(|()| check(self));
        if attempt().await.is_ok() {
            return Ok(());
        }
        // Catch up if possible: the user or its permission may be newer than this member's state.
        let _ = Box::pin(self.as_member().catch_up()).await;
        attempt().await
    }

    /// Rejects a call unless its client has the identity that it requires: any user, or root.
    pub async fn admit_login(&self) -> Result<(), Error> {
        match self.needs_no_login() {
            true => Ok(()),
            false => Box::pin(self.confirm(V3::check_login)).await,
        }
    }

    /// Checks the client's credentials again, after this member has caught up with the leader.
    pub async fn readmit_login(&self) -> Result<(), Error> {
        if self.needs_no_login() {
            return Ok(());
        }
        Box::pin(self.prove()).await?;
        self.check_login()
    }

    fn needs_no_login(&self) -> bool {
        !matches!(&self.caller, Caller::Client(it) if !it.is_optional()) || !self.requires_login()
    }

    async fn prove(&self) -> Result<(), Error> {
        let auth = self.auth();
        let (Caller::Client(login), true) = (&self.caller, auth.is_enabled()) else {
            return Ok(());
        };
        login.prove(&auth, self).await
    }

    /// Adds the caller's identity to a proposal, for the state machine to check. No cryptography is
    /// involved. While auth is disabled, the identity is omitted to save the bytes.
    pub(crate) fn signed(&self, proposal: &Proposal) -> Proposal {
        match self.auth().is_enabled() {
            true => proposal.signed(self.principal()),
            false => proposal.clone(),
        }
    }

    /// Checks a password against the current state, and returns a token.
    pub async fn log_in(&self, name: String, password: &str) -> Result<String, Error> {
        self.catch_up().await?;
        let auth = self.auth();
        if !auth.is_enabled() {
            return Err(Error::AuthNotEnabled);
        }
        let account = auth.account(&name).map_err(|_| Error::AuthFailed)?;
        if account.has_no_password() {
            return Err(Error::new(Code::Unknown, NO_PASSWORD));
        }
        self.member.passwords.verify(password, &account.user.password).await?;
        self.issue_token(Principal { name, epoch: account.epoch, is_member: false }).await
    }

    /// Issues a token with which this member calls other members on behalf of an admitted client.
    /// Those members check the user's permissions themselves.
    pub async fn delegated_token(&self) -> Result<String, Error> {
        let name = self.principal().name.clone();
        let epoch = self.auth().account(&name)?.epoch;
        self.issue_token(Principal { name, epoch, is_member: false }).await
    }

    async fn issue_token(&self, user: Principal) -> Result<String, Error> {
        // Create the signing key on first use. If several members offer one, the first offer wins.
        if self.auth().token_key().is_none() {
            let key = Bytes::copy_from_slice(&self.context().random::<32>());
            self.as_member().execute(AuthChange::OfferTokenKey(key).into()).await?;
            self.catch_up().await?;
        }
        let auth = self.auth();
        // Date the token by the leader's clock, or else by this member's, which is listed first.
        let clocks = self.context().clocks.of_replicas(self.member_id());
        let leader = self.replica().leader();
        let now = clocks.iter().copied().find(|(id, _)| Some(*id) == leader).unwrap_or(clocks[0]);
        Ok(tokens::issue(auth.token_key().ok_or(Error::AuthNotEnabled)?, &user, now))
    }

    /// Whether a user's stored hash matches `plain` and has the bcrypt version and cost of `hash`.
    /// If `plain` is empty, it must equal `hash`.
    pub async fn has_password(&self, name: &str, plain: &str, hash: &[u8]) -> Result<bool, Error> {
        self.catch_up().await?;
        let auth = self.auth();
        let Ok(account) = auth.account(name) else { return Ok(false) };
        let stored = &account.user.password;
        Ok(match plain {
            "" => !hash.is_empty() && *stored == hash,
            // A bcrypt hash begins with its version and cost. If those differ, it must be replaced.
            plain if stored.get(..7) == hash.get(..7) => {
                self.member.passwords.verify(plain, stored).await.is_ok()
            }
            _ => false,
        })
    }

    /// Returns the hash to store for a password that the client gave as either `plain` or `hash`.
    pub async fn password_hash(&self, plain: String, hash: Vec<u8>) -> Result<Bytes, Error> {
        match (plain.is_empty(), hash.is_empty()) {
            (_, true) => self.member.passwords.hash(plain).await,
            (true, false) => check_hash(&hash).map(|it| Bytes::from(it.to_owned())),
            (false, false) => {
                Err(Error::new(Code::InvalidArgument, "give either password or hashedPassword"))
            }
        }
    }
}
