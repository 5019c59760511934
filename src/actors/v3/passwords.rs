//! Hashes and checks passwords with bcrypt, as etcd does, on a few blocking threads.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use bcrypt::{HashParts, Version};
use bytes::Bytes;
use etcd_proto::{Code, Error};
use ring::hmac::{self, HMAC_SHA256, Key};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::raft::lock;

/// One hash takes seconds at this cost, and each step doubles that.
const MAX_COST: u32 = 16;
/// bcrypt ignores the rest.
const MAX_PASSWORD_BYTES: usize = 72;
/// Hashing uses half of the cores, up to this many.
const MAX_THREADS: usize = 4;
/// How many passwords may wait for a thread.
const MAX_WAITING: usize = 256;
/// How many successful checks are remembered.
const MAX_VERIFIED: usize = 16_384;

pub(super) struct Passwords {
    cost: u32,
    threads: Arc<Semaphore>,
    waiting: Semaphore,
    /// Digests of hashes with their passwords. HTTP clients send theirs with every request.
    verified: Arc<Mutex<HashSet<Vec<u8>>>>,
    digest_key: Key,
}

impl Passwords {
    pub fn new(cost: u32) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Passwords {
            cost: cost.min(MAX_COST),
            threads: Arc::new(Semaphore::new((cores / 2).clamp(1, MAX_THREADS))),
            waiting: Semaphore::new(MAX_WAITING),
            verified: Arc::default(),
            digest_key: Key::new(HMAC_SHA256, &rand::random::<[u8; 32]>()),
        }
    }

    pub async fn hash(&self, password: String) -> Result<Bytes, Error> {
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(invalid(format!("a password has at most {MAX_PASSWORD_BYTES} bytes")));
        }
        let cost = self.cost;
        let hash = move || bcrypt::hash_with_salt(password, cost, rand::random());
        let hash = run(self.thread().await?, hash).await?.map_err(invalid)?;
        Ok(hash.format_for_version(Version::TwoA).into())
    }

    /// Fails with [`Error::AuthFailed`] unless the password is that of the hash.
    pub async fn verify(&self, password: &str, hash: &[u8]) -> Result<(), Error> {
        let password = &password.as_bytes()[..password.len().min(MAX_PASSWORD_BYTES)];
        let digest = hmac::sign(&self.digest_key, &[hash, password].concat()).as_ref().to_vec();
        if lock(&self.verified).contains(&digest) {
            return Ok(());
        }
        let hash = check_hash(hash).map_err(|error| match error.code() {
            Code::FailedPrecondition => error,
            _ => Error::AuthFailed,
        })?;
        let (hash, password, verified) =
            (hash.to_owned(), password.to_vec(), self.verified.clone());
        let verify = move || {
            // Clients that start together often have the same password.
            let is_known = lock(&verified).contains(&digest);
            if !is_known && !bcrypt::verify(password, &hash).unwrap_or(false) {
                return Err(Error::AuthFailed);
            }
            let mut verified = lock(&verified);
            if verified.len() >= MAX_VERIFIED {
                verified.clear();
            }
            verified.insert(digest);
            Ok(())
        };
        run(self.thread().await?, verify).await?
    }

    async fn thread(&self) -> Result<OwnedSemaphorePermit, Error> {
        let _place = self.waiting.try_acquire().map_err(|_| Error::TooManyRequests)?;
        Ok(self.threads.clone().acquire_owned().await.expect("nobody closes it"))
    }
}

/// Rejects a hash that could never be verified.
pub(super) fn check_hash(hash: &[u8]) -> Result<&str, Error> {
    let hash = str::from_utf8(hash).ok().filter(|it| it.is_ascii()).unwrap_or_default();
    let parts: HashParts = hash.parse().map_err(|_| invalid("the hash is not bcrypt's"))?;
    if parts.get_cost() > MAX_COST {
        let why = format!("the password's bcrypt cost exceeds {MAX_COST}; set the password again");
        return Err(Error::new(Code::FailedPrecondition, why));
    }
    Ok(hash)
}

/// The thread stays taken even if the caller leaves.
async fn run<T: Send + 'static>(
    thread: OwnedSemaphorePermit,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let task = tokio::task::spawn_blocking(move || {
        let _thread = thread;
        work()
    });
    task.await.map_err(|_| Error::Stopped)
}

fn invalid(why: impl ToString) -> Error {
    Error::new(Code::InvalidArgument, why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_right_password_matches_and_costs_are_bounded() {
        let (passwords, longest) = (Passwords::new(4), "x".repeat(MAX_PASSWORD_BYTES));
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
