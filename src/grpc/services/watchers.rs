//! Tracks the ranges of a stream's watchers, to cancel any watcher whose permission is revoked.
//!
//! The Watch service calls `request` for each create request. Before it sends a response, it calls
//! `check` and `admit`, and cancels the watchers from `take_revoked`. `Auth` is a snapshot of
//! etcd's users and roles, and the `Principal` is the stream's user.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use etcd_proto::{Error, WatchCreateRequest, WatchResponse};
use mvcc::{Auth, KeyRange, Principal};
use service::clients::Grant;
use service::node::context::Context;

use crate::grpc::error::Result;

/// The watch ID of a progress notification for the whole stream.
const WHOLE_STREAM: i64 = -1;
const TOO_MANY: &str = "too many watchers on this member; cancel some or use another member";

#[derive(Default)]
pub struct Watchers {
    /// The range of each create request that has no response yet; `None` if it was rejected.
    /// Responses come in the order of the requests.
    requested: VecDeque<Option<KeyRange>>,
    /// Each watcher's range by watch ID; `None` once its permission is revoked.
    active: BTreeMap<i64, Option<KeyRange>>,
    /// The revoked watchers that the caller has yet to cancel.
    revoked: Vec<i64>,
    /// How many entries in `active` are revoked.
    revoked_count: usize,
    /// The permissions against which the unrevoked watchers were last checked.
    checked: Arc<Auth>,
    /// This stream's share of the member's watcher limit. It is created by the first request.
    grant: Option<Grant>,
    /// Whether the client waits for the next fragment of a response.
    is_split: bool,
}

impl Watchers {
    /// Records a create request, which is `Err` if it was denied. Returns the `cancel_reason` if it
    /// was denied or exceeds the watcher limit.
    pub fn request(
        &mut self,
        context: &Context,
        create: Result<&WatchCreateRequest>,
    ) -> Result<(), String> {
        // Keys are copied, so that they do not keep a connection buffer alive.
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        let range = create.map_err(|error| reason(&error)).and_then(|it| {
            let grant = self.grant.get_or_insert_with(|| context.watchers.nothing());
            match grant.claim(&context.clients, "watchers") {
                true => Ok(KeyRange::new(copy(&it.key), copy(&it.range_end))),
                false => Err(TOO_MANY.into()),
            }
        });
        self.requested.push_back(range.clone().ok());
        range.map(drop)
    }

    /// Revokes the watchers that `auth` no longer allows. Fails if their login is no longer valid.
    pub fn check(&mut self, auth: Arc<Auth>, principal: &Principal) -> Result<()> {
        if Arc::ptr_eq(&auth, &self.checked) {
            return Ok(());
        }
        self.checked = auth;
        for id in Vec::from_iter(self.active.keys().copied()) {
            self.check_watcher(id, principal)?;
        }
        Ok(())
    }

    fn check_watcher(&mut self, id: i64, principal: &Principal) -> Result<()> {
        if let Some(Some(range)) = self.active.get(&id)
            && self.checked.rights(principal)?.check_read(&range.key, &range.end).is_err()
        {
            self.active.insert(id, None);
            self.revoked.push(id);
            self.revoked_count += 1;
        }
        Ok(())
    }

    /// Releases the part of the watcher limit that this stream does not use.
    fn release(&mut self) {
        let count = self.active.len() + self.requested.len();
        self.grant.iter_mut().for_each(|grant| grant.shrink_to(count));
    }

    /// The watchers that must be canceled now.
    pub fn take_revoked(&mut self) -> Vec<i64> {
        std::mem::take(&mut self.revoked)
    }

    /// Whether a revision is partly sent. All other responses wait for its last fragment.
    pub fn is_split(&self) -> bool {
        self.is_split
    }

    /// Tracks a response from the `WatchStream`, and returns whether the client may see it.
    pub fn admit(&mut self, head: &mut WatchResponse, principal: &Principal) -> Result<bool> {
        let id = head.watch_id;
        let was_split = std::mem::take(&mut self.is_split);
        if head.created {
            if let Some(range) = self.requested.pop_front().flatten().filter(|_| !head.canceled) {
                self.active.insert(id, Some(range));
                self.check_watcher(id, principal)?;
            }
            self.release();
            return Ok(true);
        }
        if head.canceled {
            if self.active.remove(&id) == Some(None) {
                self.revoked_count -= 1;
                self.revoked.retain(|revoked| *revoked != id);
                (head.cancel_reason, head.compact_revision) = (reason(&Error::PermissionDenied), 0);
            }
            self.release();
            return Ok(true);
        }
        // A revoked watcher gets no events, and no progress notice that would claim it missed none.
        let is_admitted = match id {
            WHOLE_STREAM => self.revoked_count == 0,
            _ => !matches!(self.active.get(&id), Some(None)),
        };
        if was_split && !is_admitted {
            // End the stream: the Go client discards other responses while it awaits a fragment.
            let why = "a permission was revoked amid the fragments of a response";
            return Err(Error::new(etcd_proto::Code::Unavailable, why));
        }
        self.is_split = is_admitted && head.fragment;
        Ok(is_admitted)
    }
}

/// Formats a `cancel_reason` as Go prints a gRPC status, because clients compare that text.
pub fn reason(error: &Error) -> String {
    format!("rpc error: code = {:?} desc = {error}", error.code())
}
