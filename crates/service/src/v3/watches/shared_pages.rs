//! Lets etcd v3 watchers that wait for the same *page* (a batch of old events from the store) share
//! one read. In `pages.rs`, a watcher calls `join` before it queues to read. At its turn it tries
//! `page`, and otherwise reads the page itself and calls `offer`.
//!
//! After a failure, many clients watch the same range again from the same revision. A page is kept
//! only while other watchers wait for it, and has its own memory reservation meanwhile.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mvcc::watch::{Fetch, Page, PageKey};
use os::lock;

use crate::memory::Reservation;

#[derive(Default)]
pub(super) struct SharedPages(Mutex<BTreeMap<PageKey, Wanted>>);

#[derive(Default)]
struct Wanted {
    waiters: usize,
    page: Option<(Page, Reservation)>,
}

/// One watcher's wait for a page, which ends when this is dropped.
pub(super) struct Waiter<'a> {
    pages: &'a SharedPages,
    fetch: &'a Fetch,
    key: PageKey,
}

impl SharedPages {
    pub fn join<'a>(&'a self, fetch: &'a Fetch) -> Waiter<'a> {
        lock(&self.0).entry(fetch.page_key()).or_default().waiters += 1;
        Waiter { pages: self, fetch, key: fetch.page_key() }
    }
}

impl Waiter<'_> {
    /// The page, if another watcher has read it and it does not go beyond this fetch's revisions.
    pub fn page(&self) -> Option<Page> {
        let all = lock(&self.pages.0);
        let (page, _) = all[&self.key].page.as_ref()?;
        self.fetch.accepts(page).then(|| page.clone())
    }

    /// Keeps `page` for the other waiters, if there are any and `reserve` finds memory for it.
    pub fn offer(&self, page: &Page, reserve: impl FnOnce() -> Option<Reservation>) {
        if let Some(wanted) = lock(&self.pages.0).get_mut(&self.key)
            && wanted.waiters > 1
            && wanted.page.is_none()
        {
            wanted.page = reserve().map(|memory| (page.clone(), memory));
        }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut all = lock(&self.pages.0);
        let wanted = all.get_mut(&self.key).expect("an entry stays while it has waiters");
        wanted.waiters -= 1;
        if wanted.waiters == 0 {
            all.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use etcd_proto::WatchCreateRequest;
    use etcd_proto::watch_request::RequestUnion;
    use mvcc::watch::{Hub, Limits};
    use mvcc::{Error, Machine, Reader, Rows};

    use super::*;
    use crate::node::context::Context;

    struct Empty;

    impl Rows for Empty {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Error> {
            Ok(None)
        }

        fn keys(&self, _: &[u8], _: &[u8], _: usize) -> Vec<Vec<u8>> {
            Vec::new()
        }
    }

    /// The fetch of a watcher whose hub is at `revision` and `compacted`.
    fn fetch(create: WatchCreateRequest, revision: i64, compacted: i64) -> Fetch {
        let mut hub = Hub::new(Limits::default());
        hub.skip_to(revision, compacted);
        hub.open(0);
        hub.request(0, &RequestUnion::CreateRequest(create));
        hub.demand(0);
        hub.next_delivery().unwrap().fetch.unwrap()
    }

    #[actix::test]
    async fn a_page_is_kept_only_for_those_who_wait_for_the_same_events() {
        let store = Reader::new(Machine::default().moment(), Empty);
        let budget = Context::default().memory().small_pages.clone();
        let reserve = || budget.try_reserve(100);
        let create =
            WatchCreateRequest { key: "k".into(), start_revision: 1, ..Default::default() };
        let first = fetch(create.clone(), 5, -1);
        let (pages, page) = (SharedPages::default(), first.clone().run(&store).unwrap());

        let reader = pages.join(&first);
        reader.offer(&page, reserve);
        assert_eq!((budget.used_bytes(), reader.page().is_some()), (0, false), "nobody waits");

        let later = fetch(create.clone(), 9, -1);
        let waiter = pages.join(&later);
        reader.offer(&page, || None);
        assert!(waiter.page().is_none(), "there was no memory");
        reader.offer(&page, reserve);
        drop(reader);
        assert!(waiter.page().is_some() && budget.used_bytes() > 0);

        for other in [
            fetch(create.clone(), 5, 1),
            fetch(WatchCreateRequest { key: "l".into(), ..create.clone() }, 5, -1),
            fetch(WatchCreateRequest { start_revision: 2, ..create.clone() }, 5, -1),
            fetch(WatchCreateRequest { prev_kv: true, ..create.clone() }, 5, -1),
            fetch(WatchCreateRequest { filters: vec![0], ..create.clone() }, 5, -1),
        ] {
            assert!(pages.join(&other).page().is_none(), "{other:?}");
        }
        drop(waiter);
        assert_eq!((budget.used_bytes(), lock(&pages.0).len()), (0, 0));
    }
}
