//! Hashes and checks passwords with bcrypt, as etcd does, on a few blocking threads.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bcrypt::{HashParts, Version};
use bytes::Bytes;
use etcd_proto::{Code, Error};
use os::lock;
use ring::hmac::{self, HMAC_SHA256, Key};
use tokio::time::sleep;

use crate::clients;
use crate::clients::{Grant, Holder, Limit};
use crate::node::context::Context;
use crate::v3::errors::v3_error;

/// The highest bcrypt cost. One hash takes seconds at this cost, and each step doubles that.
const MAX_COST: u32 = 16;
/// bcrypt ignores the bytes of a password beyond this length.
const MAX_PASSWORD_BYTES: usize = 72;
/// Hashing uses half of the cores, up to this many.
const MAX_THREADS: usize = 4;
/// How many passwords may wait for a thread.
const MAX_WAITING: usize = 256;
/// The capacity of each cache: correct passwords and wrong passwords.
const MAX_KNOWN: usize = 16_384;
/// Delays the rejection of a password that is known to be wrong, so that its clients do not spin.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

pub(crate) struct Passwords {
    context: Arc<Context>,
    cost: u32,
    threads: Limit,
    known: Arc<Mutex<VerificationCache>>,
    /// The random HMAC key for the digests in `known`, so that the cache holds no password.
    digest_key: Key,
    /// Derives the IDs under which `threads` queues users and addresses.
    hasher: RandomState,
}

/// Cached results, keyed by a digest of hash and password. HTTP clients send their password with
/// every request, and clients with an old password keep trying it.
#[derive(Default)]
struct VerificationCache {
    right: HashSet<Vec<u8>>,
    wrong: HashSet<Vec<u8>>,
}

impl VerificationCache {
    fn is_right(&self, digest: &[u8]) -> Option<bool> {
        let is_right = self.right.contains(digest);
        (is_right || self.wrong.contains(digest)).then_some(is_right)
    }

    fn insert(&mut self, digest: Vec<u8>, is_right: bool) {
        let digests = if is_right { &mut self.right } else { &mut self.wrong };
        if digests.len() >= MAX_KNOWN {
            digests.clear();
        }
        digests.insert(digest);
    }
}

impl Passwords {
    pub fn new(context: Arc<Context>, cost: u32) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Passwords {
            cost: cost.min(MAX_COST),
            threads: Limit::with_queue((cores / 2).clamp(1, MAX_THREADS), MAX_WAITING),
            known: Arc::default(),
            hasher: RandomState::new(),
            digest_key: Key::new(HMAC_SHA256, &context.random::<32>()),
            context,
        }
    }

    pub(crate) async fn hash(&self, password: String) -> Result<Bytes, Error> {
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(invalid(format!("a password has at most {MAX_PASSWORD_BYTES} bytes")));
        }
        let cost = self.cost;
        let salt = self.context.random();
        let hash = move || bcrypt::hash_with_salt(password, cost, salt);
        // A new password has no stored hash yet, so all of them queue as one user.
        let hash = self.context.blocking(self.thread(b"").await?, hash).await;
        let hash = hash.map_err(v3_error)?.map_err(invalid)?;
        Ok(hash.format_for_version(Version::TwoA).into())
    }

    /// Fails with [`Error::AuthFailed`] unless the password matches the hash.
    pub async fn verify(&self, password: &str, hash: &[u8]) -> Result<(), Error> {
        let password = &password.as_bytes()[..password.len().min(MAX_PASSWORD_BYTES)];
        let digest = hmac::sign(&self.digest_key, &[hash, password].concat()).as_ref().to_vec();
        let is_right = lock(&self.known).is_right(&digest);
        match is_right {
            Some(true) => return Ok(()),
            Some(false) => {
                sleep(FAILURE_DELAY).await;
                return Err(Error::AuthFailed);
            }
            None => {}
        }
        // Report only a cost that is too high. Any other invalid hash counts as a wrong password.
        let hash = check_hash(hash).map_err(|error| match error.code() {
            Code::FailedPrecondition => error,
            _ => Error::AuthFailed,
        })?;
        let thread = self.thread(hash.as_bytes()).await?;
        let (hash, password, known) = (hash.to_owned(), password.to_vec(), self.known.clone());
        let verify = move || {
            // Checks the cache again: a client with the same password may have filled it meanwhile.
            let is_right = lock(&known).is_right(&digest);
            let is_right =
                is_right.unwrap_or_else(|| bcrypt::verify(password, &hash).unwrap_or(false));
            lock(&known).insert(digest, is_right);
            if is_right { Ok(()) } else { Err(Error::AuthFailed) }
        };
        self.context.blocking(thread, verify).await.map_err(v3_error)?
    }

    /// Waits for a hashing thread. No client is authenticated yet, so the threads are shared fairly
    /// among users, each identified by its stored `hash`, and then among each user's addresses.
    async fn thread(&self, hash: &[u8]) -> Result<Grant, Error> {
        let address = clients::current_session().map(|session| session.peer.ip());
        let (client, connection) = (self.hasher.hash_one(hash), self.hasher.hash_one(address));
        self.threads.take_for(Holder { client, connection }, 1).await.map_err(|_| {
            clients::note_rejection("password checks");
            Error::TooManyRequests
        })
    }
}

/// Rejects a hash that could never be verified.
pub(crate) fn check_hash(hash: &[u8]) -> Result<&str, Error> {
    let hash = str::from_utf8(hash).ok().filter(|it| it.is_ascii()).unwrap_or_default();
    let parts: HashParts = hash.parse().map_err(|_| invalid("the hash is not bcrypt's"))?;
    if parts.get_cost() > MAX_COST {
        let why = format!("the password's bcrypt cost exceeds {MAX_COST}; set the password again");
        return Err(Error::new(Code::FailedPrecondition, why));
    }
    Ok(hash)
}

fn invalid(why: impl ToString) -> Error {
    Error::new(Code::InvalidArgument, why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wrong_passwords_of_one_user_do_not_keep_another_out() {
        let passwords =
            Passwords { threads: Limit::with_queue(1, 8), ..Passwords::new(Arc::default(), 4) };
        let agent = passwords.hash("new".into()).await.unwrap();
        let other = passwords.hash("right".into()).await.unwrap();
        let busy = passwords.thread(&agent).await.unwrap();
        let guesses = Vec::from_iter((0..20).map(|number| format!("old {number}")));
        let guesses = guesses.iter().map(|guess| passwords.verify(guess, &agent));
        let all = guesses.chain([passwords.verify("right", &other)]);
        let (mut results, ()) =
            futures::join!(futures::future::join_all(all), async { drop(busy) });
        assert_eq!(results.pop(), Some(Ok(())));
        assert_eq!(results.iter().filter(|it| **it == Err(Error::AuthFailed)).count(), 7);

        let _busy = passwords.thread(&other).await.unwrap();
        assert_eq!(passwords.verify("old 0", &agent).await, Err(Error::AuthFailed), "it is known");
    }

    #[tokio::test]
    async fn only_the_right_password_matches_and_costs_are_bounded() {
        let (passwords, longest) =
            (Passwords::new(Arc::default(), 4), "x".repeat(MAX_PASSWORD_BYTES));
        let hash = passwords.hash(longest.clone()).await.unwrap();
        assert!(hash.starts_with(b"$2a$04$"));
        for _ in 0..2 {
            assert_eq!(passwords.verify(&longest, &hash).await, Ok(()));
            assert_eq!(passwords.verify(&longest[1..], &hash).await, Err(Error::AuthFailed));
        }
        assert_eq!(passwords.verify("", b"").await, Err(Error::AuthFailed));
        let costly = [b"$2a$31$", &hash[7..]].concat();
        assert_eq!(
            passwords.verify("", &costly).await.unwrap_err().code(),
            Code::FailedPrecondition
        );
        assert!(passwords.hash(longest + "x").await.is_err());
    }
}
