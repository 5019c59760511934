//! `Handle`'s calls on keys. Each copies its arguments, and runs `Connection`'s method of that name.

use std::time::Duration;

use bytes::Bytes;

use super::Handle;
#[cfg(doc)]
use crate::Connection;
use crate::{ClientError, Entry, Expected, KeyNode, Leader, Written};

impl Handle {
    /// Reads a key. See [`Connection::get`].
    pub async fn get(&self, key: &str) -> Result<Option<KeyNode>, ClientError> {
        let key = key.to_owned();
        self.request(async move |it| it.get(&key).await).await
    }

    /// Reads the exact bytes of a key's value. See [`Connection::get_value`].
    pub async fn get_value(&self, key: &str) -> Result<Option<Bytes>, ClientError> {
        let key = key.to_owned();
        self.request(async move |it| it.get_value(&key).await).await
    }

    /// Lists a directory. See [`Connection::list`].
    pub async fn list(&self, directory: &str) -> Result<Vec<Entry>, ClientError> {
        let directory = directory.to_owned();
        self.request(async move |it| it.list(&directory).await).await
    }

    /// Reads the current holder of a lock. See [`Connection::leader`].
    pub async fn leader(&self, key: &str) -> Result<Option<Leader>, ClientError> {
        let key = key.to_owned();
        self.request(async move |it| it.leader(&key).await).await
    }

    /// Writes a value. See [`Connection::set`].
    pub async fn set(&self, key: &str, value: impl AsRef<[u8]>) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        self.request(async move |it| it.set(&key, value).await).await
    }

    /// Writes a value if the key is absent. See [`Connection::create`].
    pub async fn create(&self, key: &str, value: impl AsRef<[u8]>) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        self.request(async move |it| it.create(&key, value).await).await
    }

    /// Writes a value if the key is present. See [`Connection::update`].
    pub async fn update(&self, key: &str, value: impl AsRef<[u8]>) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        self.request(async move |it| it.update(&key, value).await).await
    }

    /// Writes a value that expires. See [`Connection::set_with_ttl`].
    pub async fn set_with_ttl(
        &self,
        key: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        self.request(async move |it| it.set_with_ttl(&key, value, ttl).await).await
    }

    /// Creates a key that expires. See [`Connection::create_with_ttl`].
    pub async fn create_with_ttl(
        &self,
        key: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        self.request(async move |it| it.create_with_ttl(&key, value, ttl).await).await
    }

    /// Writes a value if the key is as expected. See [`Connection::compare_and_swap`].
    pub async fn compare_and_swap(
        &self,
        key: &str,
        expected: Expected<'_>,
        value: impl AsRef<[u8]>,
    ) -> Result<Written, ClientError> {
        let (key, value) = (key.to_owned(), value.as_ref().to_vec());
        let expected = Condition::from(expected);
        self.request(async move |it| it.compare_and_swap(&key, expected.as_expected(), value).await)
            .await
    }

    /// Restarts the TTL of a key. See [`Connection::refresh`].
    pub async fn refresh(
        &self,
        key: &str,
        expected: Option<Expected<'_>>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let (key, expected) = (key.to_owned(), expected.map(Condition::from));
        self.request(async move |it| {
            it.refresh(&key, expected.as_ref().map(Condition::as_expected), ttl).await
        })
        .await
    }

    /// Removes a key. See [`Connection::delete`].
    pub async fn delete(&self, key: &str) -> Result<Written, ClientError> {
        let key = key.to_owned();
        self.request(async move |it| it.delete(&key).await).await
    }

    /// Removes a key if it is as expected. See [`Connection::compare_and_delete`].
    pub async fn compare_and_delete(
        &self,
        key: &str,
        expected: Expected<'_>,
    ) -> Result<Written, ClientError> {
        let (key, expected) = (key.to_owned(), Condition::from(expected));
        self.request(async move |it| it.compare_and_delete(&key, expected.as_expected()).await)
            .await
    }
}

/// An [`Expected`] that owns its value.
enum Condition {
    Index(u64),
    Value(Vec<u8>),
    Both(u64, Vec<u8>),
}

impl From<Expected<'_>> for Condition {
    fn from(expected: Expected<'_>) -> Condition {
        match expected {
            Expected::Index(index) => Condition::Index(index),
            Expected::Value(value) => Condition::Value(value.to_vec()),
            Expected::Both { index, value } => Condition::Both(index, value.to_vec()),
        }
    }
}

impl Condition {
    fn as_expected(&self) -> Expected<'_> {
        match self {
            Condition::Index(index) => Expected::Index(*index),
            Condition::Value(value) => Expected::Value(value),
            Condition::Both(index, value) => Expected::Both { index: *index, value },
        }
    }
}
