//! `Connection`'s operations on the directories of etcd's v2 API: listing, creating and deleting
//! them. A directory is *explicit* if it is stored itself, and not just implied by the keys inside
//! it. Reads retry through an outage, with backoff (`Outage`).

use std::time::Duration;

use awc::http::Method;
use serde_json::Value;

use super::backoff::Outage;
use super::exchange::Response;
use super::pages::Pages;
use super::position::Position;
use super::request::{Parameters, Request, encoded, path};
use super::{Connection, ttl};
use crate::operator::MAX_BYTES;
use crate::{ClientError, Entry, ErrorKind, Written};

const DIRECTORY_NOT_EMPTY: u16 = 108;

impl Connection {
    /// Lists the keys and directories inside `directory`, recursively and parents first. Hidden
    /// names (which start with `_`) are left out. A missing directory is empty. The read is
    /// linearizable, and fails over to other nodes for [`Retries::within`](crate::Retries::within).
    /// A directory too large or deep for one response is read with [`Connection::next_page`].
    pub async fn list(&mut self, directory: &str) -> Result<Vec<Entry>, ClientError> {
        let name = normalized(directory);
        let mut entries = self.read_any_size(&name, true).await?;
        entries.retain(|entry| entry.is_inside(&name));
        Ok(entries)
    }

    /// Reads one key or directory with its TTL. Fails over like [`Connection::list`].
    pub async fn entry(&mut self, key: &str) -> Result<Option<Entry>, ClientError> {
        let name = normalized(key);
        if name.is_empty() {
            return Ok(Some(Entry { is_directory: true, ..Entry::default() }));
        }
        let entries = self.read_any_size(&name, false).await?;
        Ok(entries.into_iter().find(|entry| entry.key == name))
    }

    /// Creates a directory; false if the name is taken. CASPaxos has no explicit directories.
    pub async fn create_directory(
        &mut self,
        name: &str,
        ttl: Option<Duration>,
    ) -> Result<bool, ClientError> {
        let mut query = vec![("prevExist", "false".into())];
        query.extend(ttl.map(ttl::parameter));
        self.change_directory(Method::PUT, name, query).await
    }

    /// Makes a directory expire with all its contents; false if it is missing. As in etcd, a
    /// key of that name would be overwritten instead.
    pub async fn set_directory_ttl(
        &mut self,
        name: &str,
        ttl: Duration,
    ) -> Result<bool, ClientError> {
        let query = vec![("prevExist", "true".into()), ttl::parameter(ttl)];
        self.change_directory(Method::PUT, name, query).await
    }

    /// Removes a directory; false if it is missing or not empty. As in etcd, a key of that name
    /// would be removed instead.
    pub async fn delete_directory(&mut self, name: &str) -> Result<bool, ClientError> {
        let deleted = self.change_directory(Method::DELETE, name, Vec::new()).await;
        deleted.or_else(|error| match error.kind {
            ErrorKind::Status { error_code: Some(DIRECTORY_NOT_EMPTY), .. } => Ok(false),
            _ => Err(error),
        })
    }

    async fn change_directory(
        &mut self,
        method: Method,
        name: &str,
        mut query: Parameters,
    ) -> Result<bool, ClientError> {
        query.push(("dir", "true".into()));
        let request = Request::of(method, format!("{}?{}", path(name), encoded(query)));
        let written = self.mutate(Request { is_for_directory: true, ..request }).await?;
        Ok(matches!(written, Written::Done { .. }))
    }

    /// Reads in one request, or in pages if the response is too large or too deeply nested.
    async fn read_any_size(
        &mut self,
        name: &str,
        is_recursive: bool,
    ) -> Result<Vec<Entry>, ClientError> {
        match self.read_tree(name, is_recursive).await {
            Err(ClientError {
                kind: ErrorKind::Status { status: 413, .. } | ErrorKind::BadBody(_),
                ..
            }) => {}
            read => return read.map(|(entries, _)| entries),
        }
        let mut pages = Pages::of(name).with_limit((!is_recursive).then_some(1));
        let mut entries = Vec::new();
        while let Some(page) = self.next_page(&mut pages).await? {
            entries.extend(page);
        }
        Ok(entries)
    }

    /// Reads the key or directory `name`. Also returns the position at which a watch should start.
    pub(super) async fn read_tree(
        &mut self,
        name: &str,
        is_recursive: bool,
    ) -> Result<(Vec<Entry>, Option<Position>), ClientError> {
        let scope = if is_recursive { "&recursive=true&sorted=true&dir=true" } else { "" };
        let request = Request::of(Method::GET, format!("{}?quorum=true{scope}", path(name)));
        let request = Request { max_response_bytes: MAX_BYTES, ..request };
        let mut outage = Outage::default();
        loop {
            let error = match self.exchange(&request).await {
                Ok(response) => match entries_in(&response) {
                    Ok(entries) => return Ok((entries, response.position)),
                    Err(kind) => self.error(&Method::GET, kind),
                },
                Err(error) => error,
            };
            outage.back_off(self, error).await?;
        }
    }
}

fn entries_in(response: &Response) -> Result<Vec<Entry>, ErrorKind> {
    if response.status != 200 {
        // A missing key is an empty listing. Any other status is an error.
        return response.answer().read().map(|_absent| Vec::new());
    }
    let body: Value = serde_json::from_slice(&response.body)
        .map_err(|error| ErrorKind::BadBody(error.to_string()))?;
    let node = body.get("node").ok_or_else(|| ErrorKind::BadBody("missing `node`".into()))?;
    Entry::from_listing(node).map_err(ErrorKind::BadBody)
}

/// A name as servers report it: without empty, `.` and `..` segments.
pub(super) fn normalized(name: &str) -> String {
    let mut segments = Vec::new();
    for segment in name.split('/') {
        match segment {
            "" | "." => {}
            ".." => segments.truncate(segments.len().saturating_sub(1)),
            segment => segments.push(segment),
        }
    }
    segments.join("/")
}
