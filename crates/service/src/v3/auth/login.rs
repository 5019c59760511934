//! The credentials of one call, and the user that they authenticate.
//!
//! Each etcd v3 call gets a `Login`. `prove` verifies its credentials and stores the user (the
//! *principal*), and `check` compares that user with the call's `Requirement`. `auth/mod.rs` calls
//! both.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{LazyLock, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use config::Token;
use etcd_proto::Error;
use mvcc::{Auth, Principal};
use raft::TokenId;

use super::password_file::PasswordFile;
use crate::clients;
use crate::v3::V3;

static ANONYMOUS: LazyLock<Principal> = LazyLock::new(Principal::default);

/// The identity that a call requires while authentication is enabled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    Anyone,
    User,
    Root,
}

/// A call's credentials, which are checked only once authentication is seen to be enabled. The
/// result then holds for the whole call, so a stream outlasts the TTL of its token.
pub struct Login {
    requirement: Requirement,
    credentials: Option<Vec<u8>>,
    /// The authenticated user. A client certificate sets it from the start.
    proved: OnceLock<Principal>,
    /// The token that has proved the user, if one has.
    pub(super) token: OnceLock<TokenId>,
    /// The version (epoch) of the stored password that failed to match, so a retry skips the hash.
    /// No stored password has epoch 0.
    failed_epoch: AtomicU64,
}

impl Login {
    /// Creates a call's login. A certificate's `common_name` counts only without other credentials.
    pub fn new(
        requirement: Requirement,
        credentials: Option<&[u8]>,
        common_name: Option<&str>,
    ) -> Self {
        let credentials = credentials.filter(|it| !it.is_empty()).map(<[u8]>::to_vec);
        let name = common_name.filter(|_| credentials.is_none());
        let certified = name.map(|name| Principal { name: name.into(), ..Principal::default() });
        let proved = certified.map_or_else(OnceLock::new, OnceLock::from);
        Login { requirement, credentials, proved, token: OnceLock::new(), failed_epoch: 0.into() }
    }

    pub(crate) fn principal(&self) -> &Principal {
        self.proved.get().unwrap_or(&ANONYMOUS)
    }

    pub(crate) fn is_optional(&self) -> bool {
        self.requirement == Requirement::Anyone
    }

    /// Checks that the authenticated user meets the requirement.
    pub(crate) fn check(&self, auth: &Auth) -> Result<(), Error> {
        match self.requirement {
            Requirement::Anyone => Ok(()),
            Requirement::User => auth.rights(self.principal()).map(drop),
            Requirement::Root => auth.rights(self.principal())?.check_root(),
        }
    }

    /// Like `check`, for the time before authentication is enabled. Accepts only root with the
    /// password from `--root-password-file`.
    pub(crate) fn check_first_root(
        &self,
        file: impl FnOnce() -> Option<PasswordFile>,
    ) -> Result<(), Error> {
        if self.is_optional() {
            return Ok(());
        }
        let given = self.credentials.as_deref().and_then(without_scheme).ok_or(Error::UserEmpty)?;
        let file = file().ok_or(Error::AuthFailed)?;
        // `readings` are the file's password with and without cleanup. `Token::of` hashes, so that
        // the comparison's timing reveals nothing about the password.
        let expected = file.readings().map(|password| Token::of(&format!("root:{password}")));
        if expected.contains(&Token::of(&given)) { Ok(()) } else { Err(Error::AuthFailed) }
    }

    /// Verifies the credentials: a token or `NAME:PASSWORD`, optionally after `Bearer` or `Basic`.
    pub(crate) async fn prove(&self, auth: &Auth, v3: &V3) -> Result<(), Error> {
        let passwords = &v3.member.passwords;
        let unproved = self.credentials.as_deref().filter(|_| self.proved.get().is_none());
        let Some(credentials) = unproved else { return Ok(()) };
        let secret = without_scheme(credentials).ok_or(Error::InvalidAuthToken)?;
        let principal = match secret.split_once(':') {
            Some((name, password)) => {
                // A name with a colon can only be written with an escape.
                let unescaped = name.replace("%3A", ":");
                let name = if auth.account(name).is_ok() { name } else { &unescaped };
                let account =
                    auth.account(name).ok().inspect(|_| clients::note_login_attempt(name));
                let account = account.filter(|it| it.epoch != self.failed_epoch.load(Relaxed));
                let account = account.ok_or(Error::AuthFailed)?;
                let mut verified =
                    Box::pin(passwords.verify(password, &account.user.password)).await;
                // Retry without a BOM and line ends, in case a tool sent the raw password file.
                let cleaned = config::secret_text(password);
                if verified == Err(Error::AuthFailed) && cleaned != password {
                    verified = Box::pin(passwords.verify(cleaned, &account.user.password)).await;
                }
                if verified == Err(Error::AuthFailed) {
                    self.failed_epoch.store(account.epoch, Relaxed);
                }
                verified?;
                Principal { name: name.into(), epoch: account.epoch, is_member: false }
            }
            None => {
                let claims = v3.use_token(&secret).await.ok_or(Error::InvalidAuthToken)?;
                self.token.get_or_init(|| claims.id);
                claims.user
            }
        };
        clients::identify(&self.proved.get_or_init(|| principal).name);
        Ok(())
    }
}

fn without_scheme(credentials: &[u8]) -> Option<String> {
    let credentials = str::from_utf8(credentials).ok()?;
    match credentials.split_once(' ') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("bearer") => Some(rest.trim().into()),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("basic") => {
            String::from_utf8(STANDARD.decode(rest.trim()).ok()?).ok()
        }
        _ => Some(credentials.into()),
    }
}
