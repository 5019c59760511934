//! `SCAN` and `DBSIZE`, from the pages of a directory listing.
//!
//! Each Redis database is a directory of *registers*, the cluster's keys that hold the Redis keys.
//! A page continues after a key name, but clients need a numeric cursor. So the node maps its
//! latest cursors to names. At the limit it evicts the oldest cursor, preferably from the clients
//! that hold the most (the `DominantGroup`).

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use config::User;
use kv::v2::{Failure, Page, PageRequest};
use kv::{Consistency, RequestError};
use redis_commands::{Reply, Scan};
use service::clients::{ConnectionAttributes, DominantGroup};
use service::{Service, clients};

use super::login::may_use;

const MAX_CURSORS: usize = 4096;
/// The smallest page to request. A smaller one would cost the acceptors just as much.
const MIN_PAGE_KEYS: usize = 500;
/// Bounds the reply, and the work of matching a pattern.
const MAX_PAGE_BYTES: usize = 256 << 10;

pub(super) struct Scans {
    service: Service,
    cursors: Mutex<Cursors>,
}

/// Maps each cursor to the key name that it continues after, and to its client. Oldest first.
#[derive(Default)]
struct Cursors(BTreeMap<u64, (String, ConnectionAttributes)>);

impl Cursors {
    /// Stores a key name and returns its new cursor. Cursors start at a random number, so that
    /// another node's cursor is not mistaken for one, and stay below 2^53 for JavaScript clients.
    fn remember(&mut self, after: String, owner: ConnectionAttributes) -> u64 {
        if self.0.len() >= MAX_CURSORS {
            let dominant = DominantGroup::among(self.0.values().map(|(_, owner)| *owner), owner);
            let first = self.0.iter().find(|(_, (_, owner))| !dominant.spares(*owner));
            let first = *first.expect("there are cursors").0;
            self.0.remove(&first);
        }
        let latest = self.0.last_key_value().map(|(cursor, _)| *cursor);
        let cursor = latest.unwrap_or_else(|| rand::random::<u64>() >> 12) + 1;
        self.0.insert(cursor, (after, owner));
        cursor
    }
}

impl Scans {
    pub fn new(service: Service) -> Scans {
        Scans { service, cursors: Mutex::default() }
    }

    /// The next page of the keys that `user` may read.
    pub async fn scan(&self, scan: &Scan, user: Option<&User>) -> Result<Reply, RequestError> {
        let after = self.cursors().0.get(&scan.cursor).map(|(after, _)| after.clone());
        let Some(after) = after.or((scan.cursor == 0).then(String::new)) else {
            let text = "ERR invalid cursor: it is too old, or belongs to another node";
            return Ok(Reply::error(text));
        };
        self.service.registers().probe().await?;
        let (keys, next) = self.page(scan, after, user).await?;
        let owner = clients::current_session().map_or_default(|it| it.traits());
        let cursor = next.map_or(0, |after| self.cursors().remember(after, owner));
        Ok(Reply::Array(vec![Reply::bulk(cursor.to_string()), Reply::Array(keys)]))
    }

    /// Counts the keys that `user` may read, page by page.
    pub async fn count(&self, scan: &Scan, user: Option<&User>) -> Result<Reply, RequestError> {
        self.service.registers().probe().await?;
        let (mut count, mut next) = (0, Some(String::new()));
        while let Some(after) = next {
            let page = self.page(scan, after, user).await?;
            (count, next) = (count + page.0.len(), page.1);
        }
        Ok(Reply::Integer(count as i64))
    }

    async fn page(
        &self,
        scan: &Scan,
        after: String,
        user: Option<&User>,
    ) -> Result<(Vec<Reply>, Option<String>), RequestError> {
        let mut request = PageRequest::new(scan.directory());
        (request.after, request.max_bytes) = (after, MAX_PAGE_BYTES);
        request.limit = scan.count.max(MIN_PAGE_KEYS);
        let (scan, user) = (scan.clone(), user.cloned());
        let select = move |page: Page| {
            let registers = page.nodes.into_iter().filter(|node| !node.dir).map(|node| node.key);
            let keys = registers
                .filter(|register| user.as_ref().is_none_or(|user| may_use(user, register)))
                .filter_map(|register| redis_commands::locate_key(register.as_str()))
                .filter(|(_, key)| scan.selects(key));
            (keys.map(|(_, key)| Reply::bulk(key)).collect(), page.next)
        };
        match self.service.page(request, Consistency::Linearizable, select).await {
            Ok(page) => Ok(page.value),
            Err(Failure::Refused(rejection)) => Err(rejection),
            Err(Failure::Rejected(error)) => Err(RequestError::Failed(error.cause)),
        }
    }

    fn cursors(&self) -> MutexGuard<'_, Cursors> {
        self.cursors.lock().expect("a panic ends the process")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_scans_without_end_displaces_only_its_own_cursors() {
        let [modest, greedy] =
            [1, 2].map(|host| ConnectionAttributes::of_address([10, 0, 0, host].into()));
        let mut cursors = Cursors::default();
        let kept = cursors.remember("a".into(), modest);
        let all = Vec::from_iter((0..=MAX_CURSORS).map(|_| cursors.remember("b".into(), greedy)));
        assert_eq!(cursors.0.len(), MAX_CURSORS);
        assert!(cursors.0.contains_key(&kept) && !cursors.0.contains_key(&all[0]));
    }
}
